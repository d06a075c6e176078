//! The life cycle of a ban. See `protocol.md#standing`.
//!
//! 1. **Begin.** The ban policy asks for a ban, and [`standings`](crate::rules::rounds::standings) applies it within the
//!    guardrails. Or an operator bans the member.
//! 2. **While it lasts**, the member is out of the queue, and every hello is rejected: [`Member::ban`].
//! 3. **Change.** New settings can move its last round: [`length`]. An operator can lift a ban.
//! 4. **End.** No timer ends a ban. After its last round the member may join again, and then it is on probation:
//!    [`State::end_ban`]. The settlement calls that for a [listed member](crate::rules::members::list), which sends no hello.
//!
//! A listed member serves a policy's ban as a suspension, so that its checks go on and people see its repair. No policy
//! judges it meanwhile. A passed check in or after the ban's last round takes the place of the hello.
//!
//! Two more modules depend on how a ban ends. [`queue`](crate::rules::members::queue) forgets members some time after their
//! ban: [`Member::rounds_absent`]. [`shadow`](crate::replay::shadow) lets members join again that are banned only in
//! the simulated state.

use std::collections::BTreeSet;

use crate::base::limits::SELECTED_NODES;
use crate::model::members::{Member, QueueState};
use crate::model::policies::{Layout, MemoryPlace, Slot};
use crate::model::rounds::Presence;
use crate::model::standing::{BanOrigin, LastBan};
use crate::{
    ChangeSubject, ClusterEvent, Decision, Digest, Effects, Feature, FeatureLevel, LogIndex, Move, MoveCause, NodeId,
    Rejection, Reply, RoundId, Settings, Standing, State,
};

pub mod length;

/// The ban of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ban<'a> {
    /// Its last round.
    pub until: RoundId,
    /// Why the member was banned.
    pub reason: &'a str,
    /// Whether the last round is settled, so that the member may join again.
    pub is_over: bool,
}

impl Member {
    /// The member's ban; `None` if it is not banned. A ban that is over stays stored until the member joins again.
    pub fn ban(&self, settled: RoundId) -> Option<Ban<'_>> {
        self.imposed_ban(settled).filter(|_| self.hot.standing == Standing::Banned)
    }

    /// The ban that prevents the member from joining; `None` if there is none, or if it is over.
    pub(crate) fn active_ban(&self, settled: RoundId) -> Option<Ban<'_>> {
        self.ban(settled).filter(|ban| !ban.is_over)
    }

    /// Its standing, where a ban that is served as a suspension counts as a ban.
    pub fn imposed_standing(&self) -> Standing {
        if self.hot.serves_ban { Standing::Banned } else { self.hot.standing }
    }

    /// Like [`Self::ban`], but also for a ban that is served as a suspension.
    pub fn imposed_ban(&self, settled: RoundId) -> Option<Ban<'_>> {
        if self.imposed_standing() != Standing::Banned {
            return None;
        }
        let until = self.hot.until;
        Some(Ban { until, reason: &self.profile.reason, is_over: settled >= until })
    }

    /// Whether a ban is in force. Every filter and every count of banned members asks this.
    pub fn is_banned(&self, settled: RoundId) -> bool {
        self.imposed_ban(settled).is_some_and(|ban| !ban.is_over)
    }

    /// The standing by which lists select it and sums count it. After its ban, it returns on probation.
    pub fn standing_in_force(&self, settled: RoundId) -> Standing {
        let has_served = self.imposed_ban(settled).is_some_and(|ban| ban.is_over);
        if has_served { Standing::Probation } else { self.imposed_standing() }
    }

    /// The standing that its moves name.
    pub(crate) fn recorded_standing(&self, level: FeatureLevel) -> Standing {
        if level.has(Feature::ListedBanMoves) { self.imposed_standing() } else { self.hot.standing }
    }

    /// Whether the settled round ends a ban that the member serves as a suspension.
    pub(crate) fn has_served_ban(&self, settled: RoundId) -> bool {
        self.hot.serves_ban && settled >= self.hot.until && self.hot.presence == Presence::Up
    }

    /// Whether a policy has given the member's last ban, in the round `since` or later.
    fn has_last_ban_by(&self, policy: Digest, since: RoundId) -> bool {
        match self.profile.last_ban.map(|ban| ban.origin) {
            None => false,
            Some(Some(origin)) => origin.policy == policy && origin.round >= since,
            // Without a stored origin, only a probation still shows who gave the ban.
            Some(None) => {
                let has_served = self.hot.standing == Standing::Probation && self.profile.decided_by == Some(policy);
                has_served && (self.hot.excluded_at >= since || self.was_held_by(policy, since))
            }
        }
    }

    fn was_held_by(&self, policy: Digest, since: RoundId) -> bool {
        self.hot.held_by == Some(policy) && self.hot.held_at >= since
    }
}

impl Settings {
    /// The length of a ban, rounds: as the policy requests, but at least 1 and at most what the settings allow.
    pub(crate) fn ban_rounds(&self, requested: u64) -> u64 {
        requested.clamp(1, self.longest_ban_rounds())
    }
}

impl State {
    /// Ends the ban of a member that is back, and starts its probation. Does nothing for a member without such a ban.
    pub(crate) fn end_ban(&mut self, node: NodeId, now_ms: u64, effects: &mut Effects) {
        let stores_last_bans = self.stores_last_bans();
        let Some(member) = self.members.get_mut(&node) else { return };
        let from = member.recorded_standing(self.settings.level);
        if member.hot.standing != Standing::Banned && !member.has_served_ban(self.rounds.settled) {
            return;
        }

        if stores_last_bans && let Some(policy) = member.profile.decided_by {
            let length_ms = member.ban_terms(self.settings.active.interval_ms).length_ms;
            let origin = BanOrigin { policy, round: member.hot.excluded_at };
            let origin = if self.settings.level.has(Feature::SafeDefaults) { Some(origin) } else { None };
            member.profile.last_ban = Some(LastBan { length_ms, end_ms: now_ms, origin });
        }

        let starts_afresh = self.settings.level.has(Feature::FreshStartAfterBan);
        member.hot.standing = Standing::Probation;
        member.hot.serves_ban = false;
        member.hot.probation_left = u32::try_from(self.settings.active.probation_rounds).unwrap_or(u32::MAX);
        member.hot.until = RoundId(0);
        member.profile.ban_terms = None;
        member.profile.reason = "the ban is over".into();
        member.note_restriction_change(self.settings.level, now_ms);
        if starts_afresh {
            member.hot.strikes = 0;
        }

        let number = member.profile.number;
        effects.add_move(Move {
            index: effects.index,
            node,
            round: self.rounds.settled,
            now_ms,
            from,
            to: Standing::Probation,
            strikes: member.hot.strikes,
            until: None,
            reason: member.profile.reason.clone(),
            by: MoveCause::Host,
            interval_ms: None,
        });

        // Misses from before the ban must not cause another ban.
        if starts_afresh {
            self.policies.clear_memories(Slot::Ban, number);
        }
    }

    /// A backtest also tries such a policy on the history of earlier feature levels, at which no cluster could stage it.
    fn stores_last_bans(&self) -> bool {
        self.has(Feature::LastBans)
            || self
                .active(Slot::Ban)
                .is_some_and(|(_, row)| row.description.column_features().any(|it| it == Feature::LastBans))
    }

    /// A ban that was a mistake must not lengthen the next one.
    pub(crate) fn forget_last_ban(&mut self, node: NodeId) {
        if let Some(member) = self.members.get_mut(&node).filter(|member| member.profile.last_ban.is_some()) {
            member.profile.last_ban = None;
        }
    }

    /// The counts [`banned`](crate::RoundRecord::banned) and [`left`](crate::RoundRecord::left) of the next round.
    pub(crate) fn count_outside_queue(&self) -> (u32, u32) {
        if self.members.len() == self.members.queue.len() || !self.has(Feature::BannedCount) {
            return (0, 0);
        }

        let mut banned = 0;
        let mut left = 0;
        for (node, member) in self.members.iter() {
            if member.hot.queue_state.is_queued() || !self.may_return(node, member) {
                continue;
            }
            if member.hot.standing == Standing::Banned {
                banned += 1;
            } else if member.hot.queue_state != QueueState::Entering && !member.is_listed() {
                left += 1;
            }
        }
        (banned, left)
    }

    /// The members that an operator names. A node that is named twice counts once. Previews call this too.
    pub fn select_members(&self, nodes: &[NodeId]) -> Result<BTreeSet<NodeId>, Rejection> {
        let nodes: BTreeSet<NodeId> = nodes.iter().copied().collect();
        if nodes.is_empty() || nodes.len() > SELECTED_NODES {
            return Err(Rejection::OutOfBounds { what: "nodes".into(), min: 1, max: SELECTED_NODES as u64 });
        }
        match nodes.iter().find(|node| !self.members.contains_key(node)) {
            Some(node) => Err(self.no_member(node)),
            None => Ok(nodes),
        }
    }

    /// The members and the last round of an operator's ban. Previews call this too.
    pub fn check_ban(&self, nodes: &[NodeId], rounds: u64) -> Result<(BTreeSet<NodeId>, RoundId), Rejection> {
        let longest = self.settings.active.longest_ban_rounds();
        if !(1..=longest).contains(&rounds) {
            return Err(Rejection::OutOfBounds { what: "rounds".into(), min: 1, max: longest });
        }
        Ok((self.select_members(nodes)?, self.rounds.settled.plus(rounds)))
    }

    /// Bans members for an operator.
    pub(crate) fn ban_nodes(
        &mut self,
        nodes: &[NodeId],
        rounds: u64,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let (nodes, until) = self.check_ban(nodes, rounds)?;
        let count = nodes.len() as u64;
        let only = nodes.first().filter(|_| count == 1);
        let (subject, from) = match only.and_then(|node| Some((*node, self.members.get(node)?))) {
            Some((node, member)) => (ChangeSubject::Ban(node, until), member.hot.standing.to_string()),
            None => (ChangeSubject::BanSeveral { members: count, until }, String::new()),
        };

        for node in &nodes {
            let Some(strikes) = self.members.get(node).map(|member| member.hot.strikes) else { continue };
            self.override_standing(*node, Standing::Banned, strikes, until, decision, effects);
        }
        self.record_bans(None, effects);

        decision.log_change(subject, from, format!("banned through round {until}"), effects);
        effects.events.push(ClusterEvent::Disconnect(nodes.into_iter().collect()));
        Ok(Reply::Changed { count })
    }

    /// Restores members to good standing, and clears their strikes and the ban policies' memory of them.
    pub(crate) fn lift_nodes(
        &mut self,
        nodes: &[NodeId],
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let nodes = self.select_members(nodes)?;
        for node in &nodes {
            self.override_standing(*node, Standing::Good, 0, RoundId(0), decision, effects);
            self.forget_last_ban(*node);
            let Some(number) = self.members.get(node).map(|member| member.profile.number) else { continue };
            self.policies.clear_memories(Slot::Ban, number);
        }

        if let Some(node) = nodes.first()
            && nodes.len() == 1
        {
            decision.log_change(ChangeSubject::LiftOne(*node), String::new(), format!("{node} is good"), effects);
        } else {
            let to = format!("{} members are good", nodes.len());
            decision.log_change(ChangeSubject::LiftSeveral, String::new(), to, effects);
        }
        Ok(Reply::Changed { count: nodes.len() as u64 })
    }

    /// The number of members that [`State::lift_policy`] changes. Previews call this too.
    pub fn count_lifted(&self, policy: Digest, since: RoundId) -> usize {
        let affected = self.affected_by_policy(policy, since).into_iter().map(|(node, _)| node);
        affected.chain(self.last_banned_by(policy, since)).collect::<BTreeSet<_>>().len()
    }

    fn last_banned_by(&self, policy: Digest, since: RoundId) -> Vec<NodeId> {
        self.members.iter().filter(|(_, member)| member.has_last_ban_by(policy, since)).map(|(node, _)| *node).collect()
    }

    /// The members for which a policy has requested an exclusion since a round, each with whether it took effect.
    fn affected_by_policy(&self, policy: Digest, since: RoundId) -> Vec<(NodeId, bool)> {
        let is_excluded = |member: &Member| {
            let hot = &member.hot;
            let is_affected = hot.standing.is_excluded() || hot.standing == Standing::Probation;
            is_affected
                && hot.excluded_at >= since
                && (member.profile.decided_by == Some(policy) || member.was_held_by(policy, since))
        };

        self.members
            .iter()
            .filter(|(_, member)| is_excluded(member) || member.was_held_by(policy, since))
            .map(|(node, member)| (*node, is_excluded(member)))
            .collect()
    }

    /// Undoes the exclusions by a policy since a round. Members that the policy excluded return to good standing, even
    /// if they are already on probation. If a guardrail held the policy's request, and another policy then excluded the
    /// member, that exclusion is undone as well. A member whose exclusion was only held keeps its standing. All these
    /// members lose their strikes and the policy's memory of them.
    ///
    /// Every last ban that the policy has given since that round is cleared too, also if the probation after it is over.
    pub(crate) fn lift_policy(
        &mut self,
        policy: Digest,
        since: RoundId,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let count = self.count_lifted(policy, since);
        for node in self.last_banned_by(policy, since) {
            self.forget_last_ban(node);
        }

        let affected = self.affected_by_policy(policy, since);
        for (node, is_excluded) in &affected {
            let Some(member) = self.members.get(node) else { continue };
            if *is_excluded {
                self.override_standing(*node, Standing::Good, 0, RoundId(0), decision, effects);
            } else {
                self.override_standing(*node, member.hot.standing, 0, member.hot.until, decision, effects);
            }
            self.clear_memory_of(policy, *node);
        }

        let all = affected.len();
        let lifted = affected.iter().filter(|(_, is_excluded)| *is_excluded).count();
        let from = format!("by {policy} since round {since}");
        let mut to = format!("{lifted} members are good, {} were held", all - lifted);
        if count > all {
            to += &format!(", {} only lose their last ban", count - all);
        }
        decision.log_change(ChangeSubject::LiftByPolicy, from, to, effects);
        Ok(Reply::Changed { count: count as u64 })
    }

    /// Clears a member's row in each memory that a ban policy may have written to.
    fn clear_memory_of(&mut self, policy: Digest, node: NodeId) {
        let Some(number) = self.members.get(&node).map(|member| member.profile.number) else { return };
        for place in self.lifted_places(policy) {
            self.policies.clear_memory(Slot::Ban, place, number);
        }
    }

    /// The memories that have a ban policy's schema, or were made from it.
    fn lifted_places(&self, policy: Digest) -> Vec<MemoryPlace> {
        if !self.has(Feature::SharedMemory) {
            return self.legacy_lifted_places(policy);
        }

        // The schema of a dropped policy is unknown, so any memory may have its bytes.
        let state = self.slot(Slot::Ban);
        let Some(lifted) = self.schema_of(Some(policy)) else { return state.places() };
        let is_related = |layout: &Layout| layout.schemas().any(|own| own.is_same(&lifted) || own.declares(&lifted));

        let present = self.present_layout(Slot::Ban).map(|layout| (MemoryPlace::PRESENT, layout));
        let saved = state.saved_rows().into_iter().map(|row| (row.place, row.layout));
        present.into_iter().chain(saved).filter(|(_, layout)| is_related(layout)).map(|(place, _)| place).collect()
    }

    /// Sets a member's standing for an operator. The queue changes only at the next settlement.
    pub(crate) fn override_standing(
        &mut self,
        node: NodeId,
        to: Standing,
        strikes: u16,
        until: RoundId,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) {
        let Some(member) = self.members.get_mut(&node) else { return };
        let from = member.recorded_standing(self.settings.level);
        let hot = &mut member.hot;
        let is_same = hot.standing == to && hot.until == until;

        hot.standing = to;
        hot.strikes = strikes;
        hot.until = until;
        if to != Standing::Probation {
            hot.probation_left = 0;
        }

        hot.is_overridden = true;
        hot.is_held = false;
        hot.held_by = None;
        hot.held_at = RoundId(0);
        hot.pending_ban = None;
        if !to.is_excluded() {
            hot.excluded_at = RoundId(0);
        }

        if !is_same {
            member.hot.serves_ban = false;
            member.profile.ban_terms = None;
            member.override_contested();
            member.profile.reason = if to.is_excluded() { decision.reason.to_string() } else { String::new() };
            member.profile.decided_by = None;
            if from.is_excluded() || to.is_excluded() {
                member.note_restriction_change(self.settings.level, decision.now_ms);
            }

            effects.add_move(Move {
                index: LogIndex(0),
                node,
                round: self.rounds.settled,
                now_ms: decision.now_ms,
                from,
                to,
                strikes,
                until: if until > RoundId(0) { Some(until) } else { None },
                reason: decision.reason.to_string(),
                by: MoveCause::Operator(decision.by),
                interval_ms: length::interval_of_move(until, self.settings.level, &self.settings.active),
            });
        }
    }
}

#[cfg(test)]
mod tests;
