//! Recognises a membership change that an earlier attempt has made, so that a repetition gets the first answer.
//!
//! The first attempt notes its *target*: the replica that it finds to promote or remove, or the lowest id that the added
//! replica can have. Replica ids are never used twice, so the target also keeps a repeated removal away from a second
//! replica with the same key.

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver as _;
use wire::raft::MembershipChange;

use super::ChangeError;
use super::editor::Editor;
use crate::group::{Group, GroupError};
use crate::types::RaftMembership;

impl Group {
    /// The target of a change that begins now, for [`ChangeRequest::target`](wire::raft::ChangeRequest::target). `None`
    /// if this super knows no replica to which the change applies.
    pub fn change_target(&self, change: &MembershipChange) -> Option<u64> {
        let members = self.inner.core.get()?.members();
        let members = members.membership();
        let mut ids = matching_ids(members, change);
        match change {
            MembershipChange::Add { .. } => Some(ids.last().map_or(0, |id| id.saturating_add(1))),
            MembershipChange::Promote(_) => ids.last().filter(|id| !is_voter(members, *id)),
            MembershipChange::Remove(_) => ids.next(),
        }
    }
}

impl Editor<'_> {
    /// The answer to an earlier attempt; `None` if the change is not made yet.
    ///
    /// # Errors
    /// [`GroupError::NoLeader`], so that the caller retries, while the earlier attempt is not completely committed.
    pub(super) fn earlier_answer(&self, change: &MembershipChange, target: u64) -> Result<Option<u64>, ChangeError> {
        let (latest, committed) = {
            let metrics = self.core.raft.server_metrics();
            let now = metrics.borrow_watched();
            (Arc::clone(&now.membership_config), Arc::clone(&now.committed_membership_config))
        };

        if changed_replica(committed.membership(), change, target).is_none()
            && changed_replica(latest.membership(), change, target).is_some()
        {
            return Err(GroupError::NoLeader.into());
        }
        Ok(changed_replica(committed.membership(), change, target))
    }
}

/// The replica for which a change has been made. A joint membership counts as its result, because every leader finishes
/// it.
fn changed_replica(members: &RaftMembership, change: &MembershipChange, target: u64) -> Option<u64> {
    match change {
        MembershipChange::Add { .. } => matching_ids(members, change).find(|id| *id >= target),
        MembershipChange::Promote(_) => is_voter(members, target).then_some(target),
        MembershipChange::Remove(_) => {
            let is_leaving = members.voter_ids().any(|id| id == target) && !is_voter(members, target);
            (is_leaving || members.get_node(&target).is_none()).then_some(target)
        }
    }
}

/// The replicas that a change names, oldest first.
fn matching_ids(members: &RaftMembership, change: &MembershipChange) -> impl Iterator<Item = u64> {
    let named = members.nodes().filter(move |(_, replica)| match change {
        MembershipChange::Add { key, address } => replica.key == *key && replica.address == *address,
        MembershipChange::Promote(key) | MembershipChange::Remove(key) => replica.key == *key,
    });
    named.map(|(id, _)| *id)
}

/// Whether a replica votes once a change in progress is finished.
fn is_voter(members: &RaftMembership, id: u64) -> bool {
    members.get_joint_config().last().is_some_and(|voters| voters.contains(&id))
}
