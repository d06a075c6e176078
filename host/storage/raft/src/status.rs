//! The members of the group, and how far each one has stored the log, according to this replica.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kernel::{LogIndex, NodeId, Seat};
use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, RaftMetrics};
use store::Replica;

use crate::group::{Core, Group, GroupError, Inner};
use crate::types::Types;

/// A super of the group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The id of its replica.
    pub replica: u64,
    pub key: NodeId,
    /// Its display name, as sent when it was added; may be empty.
    pub name: String,
    /// `host:port` of its gRPC server.
    pub address: String,
    /// Its seat; `None` if it has none.
    pub seat: Option<Seat>,
    /// Whether it votes; else it is a learner.
    pub voter: bool,
    /// Whether it leads.
    pub leader: bool,
    /// Entries of the log that it lacks, as the leader sees it; `None` if unknown.
    pub lag: Option<u64>,
    /// Whether it answered the leader within an election timeout. Without a leader: whether this replica has recently
    /// received a message from it. `None` if unknown.
    pub reachable: Option<bool>,
    /// Time since its last answer to the leader. Without a leader: since its last message to this replica. `None` if
    /// unknown.
    pub since_answer: Option<Duration>,
    /// Why it cannot take part in the group; `None` if this replica knows of no problem.
    pub problem: Option<String>,
    /// Whether it is known to be excluded, because its state differs from that of the majority.
    pub diverged: bool,
    /// Whether it is receiving or installing a snapshot. It runs, although it may answer no heartbeats meanwhile.
    pub copying: bool,
    /// Why its last snapshot failed, while the leader waits to send the next one.
    pub snapshot_failure: Option<String>,
}

impl Member {
    /// Its name, or its key if it has none.
    pub fn display_name(&self) -> String {
        if self.name.is_empty() { self.key.to_string() } else { self.name.clone() }
    }
}

/// A super that is too far from this one for the election timeouts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DistantMember {
    pub replica: Replica,
    pub round_trip: Duration,
    /// The heartbeat interval whose timeouts would suffice.
    pub needed_heartbeat: Duration,
}

impl Group {
    /// The most distant super, if it is too far away.
    pub fn distant_member(&self) -> Option<DistantMember> {
        let members = self.inner.core().ok()?.members();
        let measured =
            |(_, replica): (_, &Replica)| Some((self.inner.calls.dialer().round_trip(&replica.key)?, replica.clone()));
        let (round_trip, replica) = members.nodes().filter_map(measured).max_by_key(|(round_trip, _)| *round_trip)?;
        Some(DistantMember {
            replica,
            round_trip,
            needed_heartbeat: self.inner.timing.heartbeat_needed_for(round_trip)?,
        })
    }

    /// Whether this process has measured its round trip to each other voter. Until then, one may be distant.
    pub fn has_measured_voters(&self) -> bool {
        let Ok(core) = self.inner.core() else { return false };
        let members = core.members();
        let mut others = members.voter_ids().filter(|id| *id != core.id).filter_map(|id| members.get_node(&id));
        others.all(|replica| self.inner.calls.dialer().round_trip(&replica.key).is_some())
    }

    /// All members, ordered by replica id.
    pub fn members(&self) -> Result<Vec<Member>, GroupError> {
        Ok(self.members_with_index()?.1)
    }

    /// All members, with the log index of the last membership change: see [`Group::change`].
    pub fn members_with_index(&self) -> Result<(LogIndex, Vec<Member>), GroupError> {
        let core = self.inner.core()?;
        let metrics = core.raft.metrics().borrow_watched().clone();
        let mut members = members(&self.inner, core, &metrics);
        if !metrics.state.is_leader() {
            let leader = self.inner.leadership.borrow().leader;
            self.inner.fill_in_health(core, metrics.current_leader.filter(|_| leader.is_some()), &mut members);
            // Without a known leader, nobody is marked as leader.
            members.iter_mut().for_each(|member| member.leader &= leader.is_some());
        }
        Ok((membership_index(&metrics), members))
    }
}

/// Age in election timeouts up to which this replica uses the leader's last report on the members, and up to which the
/// last message of another replica shows that it is reachable.
const REPORT_TIMEOUTS: u32 = 4;

impl Inner {
    /// Fills in the health of the members where this replica does not lead: from the leader's report, or else from its
    /// own contacts.
    pub(crate) fn fill_in_health(&self, core: &Core, leader: Option<u64>, members: &mut [Member]) {
        let timeout = self.timing.election_max;
        let report = leader.and_then(|leader| core.introducer.leader_health(leader, timeout * REPORT_TIMEOUTS));

        for member in members {
            let since_contact = core.introducer.contact(member.replica).last_message.map(|at| at.elapsed());
            if let Some(report) = &report {
                let Some(health) = report.iter().find(|health| health.replica == member.replica) else { continue };
                // Supers that do not lead exchange few messages, so their own record of a refusal can be outdated.
                member.problem.take_if(|_| health.reachable);
                member.diverged |= health.diverged;
                member.copying = health.copying;
                member.snapshot_failure = Some(health.snapshot_failure.clone()).filter(|why| !why.is_empty());
                member.lag = Some(health.lag);
                member.reachable = Some(health.reachable);
                member.since_answer = health.silent_ms.map(Duration::from_millis);
            } else if member.replica == core.id {
                (member.reachable, member.since_answer) = (Some(true), Some(Duration::ZERO));
            } else if leader.is_none() || leader == Some(member.replica) {
                // A candidate contacts the others only once in each election timeout, so this limit is longer.
                let reachable = since_contact.is_some_and(|elapsed| elapsed < timeout * REPORT_TIMEOUTS);
                (member.reachable, member.since_answer) = (Some(reachable), since_contact);
            }
        }
    }
}

/// The log index of the last membership change.
pub(crate) fn membership_index(metrics: &RaftMetrics<Types>) -> LogIndex {
    LogIndex(metrics.membership_config.log_id().as_ref().map_or(0, |at| at.index))
}

/// All members according to these metrics. A member without an answer for the longest election timeout counts as
/// unreachable.
pub(crate) fn members(inner: &Inner, core: &Core, metrics: &RaftMetrics<Types>) -> Vec<Member> {
    let election_timeout = inner.timing.election_max;
    let seats: BTreeMap<NodeId, Seat> =
        inner.view.read(|state| state.group.seats.iter().map(|row| (row.holder.node, row.seat)).collect());
    let config = metrics.membership_config.membership();
    let voters: BTreeSet<u64> = config.voter_ids().collect();
    let leads = metrics.state.is_leader();
    let last = metrics.last_log_index;

    let member = |(id, replica): (&u64, &Replica)| {
        let is_self = *id == core.id;
        let matched = metrics.replication.as_ref().and_then(|all| all.get(id)).map(|at| at.as_ref().map(|at| at.index));
        let next = |index: Option<u64>| index.map_or(0, |index| index.saturating_add(1));
        let lag = if is_self { Some(0) } else { matched.map(|matched| next(last).saturating_sub(next(matched))) };

        let last_answer = metrics.heartbeat.as_ref().and_then(|all| all.get(id).copied().flatten());
        let since_answer = if is_self { Some(Duration::ZERO) } else { last_answer.map(|at| at.elapsed()) };
        let reachable = since_answer.is_some_and(|since_answer| since_answer < election_timeout);

        let contact = core.introducer.contact(*id);
        let copying = leads && contact.refusal.is_none() && core.network.transfers().sent_bytes(*id).is_some();
        Member {
            replica: *id,
            key: replica.key,
            name: replica.name.clone(),
            address: replica.address.clone(),
            seat: seats.get(&replica.key).copied().filter(|_| voters.contains(id)),
            voter: voters.contains(id),
            leader: metrics.current_leader == Some(*id),
            lag: lag.filter(|_| leads),
            reachable: leads.then_some(reachable),
            since_answer: since_answer.filter(|_| leads),
            problem: contact.refusal,
            diverged: contact.diverged,
            copying,
            snapshot_failure: core.network.transfers().failure(*id).filter(|_| leads && !copying),
        }
    };
    config.nodes().map(member).collect()
}
