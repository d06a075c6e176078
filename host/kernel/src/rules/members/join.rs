//! Joining: which nodes are admitted, and how members enter the queue and return to it. See
//! `protocol.md#joining`.
//!
//! The super that receives a hello checks it with [`State::check_hello`]. If the hello has new data, a [`Join`] goes
//! through the log, is checked again, and takes effect at the next settlement. Keys cost nothing, so one machine could
//! join with any number of them. Joins are therefore limited per round and per network group. The size of each network
//! group, of the queue and of the table of members is limited, too.

use super::network_limit::Network;
use super::reception::full_retry_ms;
use crate::base::limits::{HELLOS_ROUND, PONG_ADDRESS_CHARS};
use crate::model::checks::Service;
use crate::model::members::outages::Outages;
use crate::model::members::{
    Absence, AdmissionError, Hello, HelloRejection, Member, Profile, QueueState, Terms, is_printable, network,
};
use crate::rules::standing::ban::Ban;
use crate::{
    Effects, Feature, FeatureLevel, Ip, Join, NodeId, ProtocolVersion, Rejection, Reply, ReportOutdated, RoundId,
    State, is_name,
};

impl State {
    /// Checks a hello. `Ok(true)`: the node must first join through the log. `Ok(false)`: the node is in the queue or
    /// entering it, and the hello has no new data.
    pub fn check_hello(&self, hello: &Hello) -> Result<bool, HelloRejection> {
        let join = &hello.join;
        let ours = self.group.cluster.to_string();
        if hello.cluster != ours && hello.cluster != self.group.cluster.id {
            return Err(HelloRejection::WrongCluster { ours, ancestors: self.ancestors_for(&hello.cluster) });
        }

        let existing = self.members.get(&join.node);
        if self.is_retired(&join.node) {
            return Err(HelloRejection::Retired);
        }
        self.terms_at_super(join, hello.advertises_loopback).map_err(HelloRejection::NotAdmitted)?;
        if !self.settings.active.accept_versions.accepts(join.version) {
            return Err(HelloRejection::Outdated { accept: self.settings.active.accept_versions.to_string() });
        }
        if let Some(member) = existing
            && let Some(Ban { until, .. }) = member.active_ban(self.rounds.settled)
        {
            let until_ms = self.round_end_ms(until);
            let reason = member.profile.reason.clone();
            return Err(HelloRejection::Banned { until, until_ms, reason });
        }

        if self.settings.active.requires_declared_port() {
            if join.port != hello.source_port {
                return Err(HelloRejection::PortMismatch { declared: join.port, seen: hello.source_port });
            }
            if hello.port_taken {
                return Err(HelloRejection::PortTaken);
            }
        }

        if let Some(retry_ms) = hello.busy_ms {
            return Err(HelloRejection::Busy { retry_ms });
        }
        match self.check_join(join) {
            Ok(()) => Ok(existing.is_none_or(|member| member.is_changed_by(join, self.settings.level))),
            Err(Rejection::WrongRole) => Err(HelloRejection::WrongRole),
            Err(Rejection::SlowDown) => Err(HelloRejection::SlowDown { retry_ms: self.settings.active.interval_ms }),
            Err(Rejection::Full { what }) => {
                Err(HelloRejection::Full { what, retry_ms: full_retry_ms(self.settings.active.interval_ms) })
            }
            Err(Rejection::Malformed { what, .. }) => Err(HelloRejection::Malformed { what }),
            // The checks above cover every other reason to reject a join.
            Err(_) => Err(HelloRejection::Busy { retry_ms: self.settings.active.interval_ms }),
        }
    }

    /// Adds a member that has never said hello. It is outside of the queue.
    pub(crate) fn add_absent_member(&mut self, node: NodeId, name: String, ip: Ip) {
        let join = Join {
            node,
            name,
            version: ProtocolVersion::default(),
            software: String::new(),
            ip,
            port: 0,
            rest: None,
            now_ms: self.clock.stamp_ms,
            service: None,
            invitation: None,
        };

        let group = self.members.enter_network(&join.node, &join.ip);
        self.add_member(&join, group, join.now_ms);
        if let Some(member) = self.members.get_mut(&node) {
            member.hot.left_at = self.rounds.settled;
        }
    }

    /// The terms of a join in the log. Only its super knows the address that it advertises, and has checked that before.
    fn terms_for(&self, join: &Join) -> Result<Option<&Terms>, AdmissionError> {
        self.terms_at_super(join, true)
    }

    fn terms_at_super(&self, join: &Join, advertises_loopback: bool) -> Result<Option<&Terms>, AdmissionError> {
        // This key joins as the member whose key it replaces.
        if self.is_next_key(&join.node) {
            return Ok(None);
        }
        let now_ms = self.clock.stamp_ms.max(join.now_ms);
        self.check_admission(&join.node, &join.ip, advertises_loopback, join.invitation, now_ms)
    }

    fn check_join(&self, join: &Join) -> Result<(), Rejection> {
        if self.group.has_seat(join.node) || self.records.validators.get(&join.node).is_some() {
            return Err(Rejection::WrongRole);
        }
        // Nobody has the key of a listed member.
        if self.members.get(&join.node).is_some_and(Member::is_listed) {
            return Err(Rejection::WrongRole);
        }
        self.check_join_fields(join)?;

        if self.is_retired(&join.node) {
            return Err(Rejection::Retired);
        }
        self.terms_for(join).map_err(Rejection::Admission)?;
        if self.is_next_key(&join.node) {
            return Err(Rejection::SlowDown);
        }

        let existing = self.members.get(&join.node);
        if let Some(Ban { until, reason, .. }) = existing.and_then(|member| member.active_ban(self.rounds.settled)) {
            return Err(Rejection::Banned { until, reason: reason.into() });
        }
        self.check_join_limits(join, existing)
    }

    fn check_join_fields(&self, join: &Join) -> Result<(), Rejection> {
        if !join.name.is_empty() && !is_name(&join.name) {
            return Err(Rejection::malformed("the name: use at most 32 characters of a-z, 0-9 and -"));
        }
        if !is_printable(&join.software, 32) {
            return Err(Rejection::malformed("the software version: use at most 32 printable characters"));
        }
        if !join.rest.as_ref().is_none_or(|rest| is_printable(rest, PONG_ADDRESS_CHARS)) {
            return Err(Rejection::malformed("the REST address: use at most 64 printable characters"));
        }
        if let Some(service) = join.service_at(self.settings.level)
            && let Err(error) = service.check().and_then(|()| service.check_level(self.settings.level))
        {
            return Err(Rejection::malformed(format!("the service: {error}")));
        }

        let settings = &self.settings.active;
        if !settings.accept_versions.accepts(join.version) {
            return Err(Rejection::OutdatedVersion { accept: settings.accept_versions.to_string() });
        }
        Ok(())
    }

    fn check_join_limits(&self, join: &Join, existing: Option<&Member>) -> Result<(), Rejection> {
        let enters = enters_queue(existing);
        let is_new_in_group = changes_network(existing, &join.ip);
        let returns = returns_after_removal(existing);
        if enters {
            self.check_queue_capacity(existing.is_none(), returns)?;
        }

        for network in self.limited_networks(&join.ip, self.is_closed()) {
            self.check_place(network, existing)?;
            if enters && !returns || is_new_in_group {
                self.check_network_joins(network)?;
            }
        }

        if existing
            .is_some_and(|member| member.is_changed_by(join, self.settings.level) && self.is_over_hello_limit(member))
        {
            return Err(Rejection::SlowDown);
        }
        Ok(())
    }

    /// Whether the member has used up its hellos for this round.
    fn is_over_hello_limit(&self, member: &Member) -> bool {
        let (round, hellos) = member.profile.hellos;
        round.0 == self.rounds.settled.0 && hellos >= HELLOS_ROUND
    }

    /// Whether a [`ReportOutdated`] must go through the log, for a node with a version that is not accepted. This is
    /// the case if the node is a member that has not used up its hellos, and the state does not yet show it as outdated
    /// with this version.
    pub fn should_log_outdated(&self, node: &NodeId, version: ProtocolVersion) -> bool {
        self.members.get(node).is_some_and(|member| {
            let is_outdated = matches!(member.hot.queue_state, QueueState::Outdated | QueueState::OutOutdated);
            (!is_outdated || member.profile.version != version) && !self.is_over_hello_limit(member)
        })
    }

    /// Checks that the queue, the joins of this round and the table of members have capacity for one more member.
    /// `is_new`: whether it needs a new row in the table. `returns`: whether it returns after a restore, which does not
    /// count as a join.
    pub(super) fn check_queue_capacity(&self, is_new: bool, returns: bool) -> Result<(), Rejection> {
        let settings = &self.settings.active;
        let returned = self.restores.history.as_ref().map_or(0, |restored| restored.returned);
        let entering = u64::from(self.members.joins).saturating_add(u64::from(returned));
        if (self.members.queue.len() as u64).saturating_add(entering) >= settings.members {
            return Err(Rejection::Full { what: format!("the queue: {} members", settings.members) });
        }
        if !returns && u64::from(self.members.joins) >= settings.joins_round {
            return Err(Rejection::SlowDown);
        }

        let rows = settings.known_members();
        if is_new && self.members.len() as u64 >= rows {
            return Err(Rejection::Full { what: format!("the table of members: {rows} rows") });
        }
        Ok(())
    }

    /// Checks that a network has not used up its joins of this round.
    fn check_network_joins(&self, network: Network) -> Result<(), Rejection> {
        let groups = self.groups_in(network);
        let is_inside = |index: u32| groups.clone().any(|group| group.index == index);
        let joins = self.members.group_joins.iter().filter(|(index, _)| is_inside(*index));
        if joins.map(|(_, joins)| u64::from(*joins)).sum::<u64>() >= self.settings.active.joins_group_round {
            return Err(Rejection::SlowDown);
        }
        Ok(())
    }

    pub(crate) fn join(&mut self, join: &Join, effects: &mut Effects) -> Result<Reply, Rejection> {
        let now_ms = self.advance_time(join.now_ms);
        self.check_join(join)?;
        let terms = self.terms_for(join).map_err(Rejection::Admission)?.cloned();

        let settled = self.rounds.settled;
        let level = self.settings.level;
        let existing = self.members.get(&join.node);
        let returns = returns_after_removal(existing);
        let uses_group_join = enters_queue(existing) && !returns || changes_network(existing, &join.ip);
        let group = self.members.enter_network(&join.node, &join.ip);
        if uses_group_join {
            self.members.note_group_join(group);
        }

        let new = !self.members.contains_key(&join.node);
        if new {
            self.add_member(join, group, now_ms);
        }
        if let Some(terms) = terms {
            self.apply_terms(join, terms);
        }
        if new {
            self.restore_owner(join.node);
        }

        let Some(member) = self.members.get_mut(&join.node) else { return Err(Rejection::UnknownNode) };
        let was_out = member.hot.queue_state.is_out();
        member.apply_join(join, group, settled, level);
        member.profile.count_hello(settled);

        match member.hot.queue_state {
            QueueState::Queued | QueueState::Entering => {}
            // This join cancels a goodbye or an outdated version that has not taken effect yet.
            QueueState::Leaving | QueueState::Outdated => {
                member.hot.queue_state = QueueState::Queued;
                member.profile.returned_at = level.has(Feature::GoodbyeOutlastsReturn).then_some(settled);
            }
            QueueState::Out | QueueState::OutOutdated => member.hot.queue_state = QueueState::Entering,
        }

        if was_out {
            if returns && self.restores.history.is_some() {
                self.restores.note_return();
            } else {
                self.members.note_join();
            }
            self.end_ban(join.node, now_ms, effects);
        }
        Ok(Reply::Joined { new })
    }

    /// Adds a new member, out of the queue.
    pub(crate) fn add_member(&mut self, join: &Join, group: u32, now_ms: u64) {
        let settled = self.rounds.settled;

        let profile = Profile {
            number: self.members.next_number,
            name: join.name.clone(),
            version: join.version,
            software: join.software.clone(),
            ip: join.ip,
            port: join.port,
            address: None,
            rest: join.rest.clone(),
            joined: settled,
            joined_ms: now_ms,
            class: 0,
            network_group: group,
            goodbyes: Vec::new(),
            reason: String::new(),
            decided_by: None,
            claim: None,
            hellos: (settled, 0),
            owner: None,
            returned_at: None,
            service: None,
            without_service_since: None,
            list_entry: None,
            labels: None,
            outages: self.has(Feature::Outages).then(|| Outages::of_new_member(now_ms).into()),
            restriction_changed_ms: None,
            operator_windows: None,
            last_ban: None,
            ban_terms: None,
        };
        self.members.add(join.node, profile);
    }

    pub(crate) fn mark_outdated(&mut self, outdated: &ReportOutdated) -> Result<Reply, Rejection> {
        let now_ms = self.advance_time(outdated.now_ms);
        let node = outdated.node;
        let version = outdated.version;
        let accept = &self.settings.active.accept_versions;
        if accept.accepts(version) {
            return Ok(Reply::Done);
        }
        if self.members.contains_key(&node) && !self.should_log_outdated(&node, version) {
            return Err(Rejection::SlowDown);
        }

        let member = self.members.get_mut(&node).ok_or(Rejection::UnknownNode)?;
        // If its old version is still accepted, the change was voluntary: treat it as a goodbye.
        let is_voluntary = accept.accepts(member.profile.version);
        if is_voluntary && matches!(member.hot.queue_state, QueueState::Queued | QueueState::Entering) {
            member.profile.count_goodbye(now_ms)?;
        }

        member.profile.version = version;
        member.profile.count_hello(self.rounds.settled);
        let was_entering = member.hot.queue_state == QueueState::Entering;
        member.hot.queue_state = match member.hot.queue_state {
            QueueState::Queued | QueueState::Leaving | QueueState::Outdated => QueueState::Outdated,
            QueueState::Entering | QueueState::Out | QueueState::OutOutdated => QueueState::OutOutdated,
        };

        if was_entering {
            member.hot.left_at = self.rounds.settled;
            self.release_join(&node);
        }
        Ok(Reply::Done)
    }
}

impl State {
    /// Subtracts the join of a member that does not enter the queue after all. Otherwise one key that joins and leaves
    /// repeatedly would use up the joins of all others.
    pub(crate) fn release_join(&mut self, node: &NodeId) {
        let Some(member) = self.members.get(node) else { return };
        let is_return = member.hot.absence == Absence::RemovedBySupers;
        let group = member.profile.network_group;
        if is_return && self.restores.history.is_some() {
            self.restores.undo_return();
        } else {
            self.members.undo_join(group);
        }
    }
}

impl Profile {
    fn count_hello(&mut self, settled: RoundId) {
        let (round, hellos) = self.hellos;
        self.hellos = (settled, if round == settled { hellos.saturating_add(1) } else { 1 });
    }
}

/// Whether a join makes its node enter the queue, which uses up one of the round's joins.
fn enters_queue(existing: Option<&Member>) -> bool {
    existing.is_none_or(|member| member.hot.queue_state.is_out())
}

/// Whether a join brings back a member that a restore or an outage took out of the queue.
fn returns_after_removal(existing: Option<&Member>) -> bool {
    existing.is_some_and(|member| member.hot.queue_state.is_out() && member.hot.absence == Absence::RemovedBySupers)
}

/// Whether a join moves its node to another network group.
fn changes_network(existing: Option<&Member>, to: &Ip) -> bool {
    existing.is_none_or(|member| network(&member.profile.ip) != network(to))
}

impl Join {
    fn service_at(&self, level: FeatureLevel) -> Option<Service> {
        self.service.as_ref()?.as_declared_at(level)
    }
}

impl Member {
    /// A join with the data of the member's last hello.
    pub fn join(&self, node: NodeId, now_ms: u64) -> Join {
        let profile = &self.profile;
        Join {
            node,
            name: profile.name.clone(),
            version: profile.version,
            software: profile.software.clone(),
            ip: profile.ip,
            port: profile.port,
            rest: profile.rest.clone(),
            now_ms,
            service: profile.declared_service().cloned(),
            invitation: None,
        }
    }

    /// Whether a hello must go through the log: it has new data, or the member is out of the queue or leaving it.
    fn is_changed_by(&self, join: &Join, level: FeatureLevel) -> bool {
        let p = &self.profile;
        !matches!(self.hot.queue_state, QueueState::Queued | QueueState::Entering)
            || (&p.name, p.version, &p.software, p.ip, p.port, &p.rest)
                != (&join.name, join.version, &join.software, join.ip, join.port, &join.rest)
            || p.declared_service() != join.service_at(level).as_ref()
    }

    fn apply_join(&mut self, join: &Join, group: u32, settled: RoundId, level: FeatureLevel) {
        let p = &mut self.profile;
        p.name.clone_from(&join.name);
        p.version = join.version;
        p.software.clone_from(&join.software);
        p.change_service(settled, |ip, data| (*ip, data.declared) = (join.ip, join.service_at(level)));
        p.port = join.port;
        p.rest.clone_from(&join.rest);
        p.network_group = group;
    }
}

#[cfg(test)]
mod tests;
