//! The leader's steps to add, promote or remove a super, and the conditions under which it refuses.

use std::collections::BTreeSet;
use std::time::Duration;

use kernel::NodeId;
use kernel::base::limits::SEATS;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::ClientWriteResponse;
use openraft::{ChangeMembers, RaftMetrics};
use store::Replica;
use tokio::time::{Instant, timeout_at};
use wire::raft::RefusalCode;

use super::{ChangeError, MAX_LAG, REPLICAS, refuse};
use crate::group::leadership_transfer::TRANSFER_TIMEOUT;
use crate::group::{Core, GroupError, Inner};
use crate::offer::ReplicaOffer;
use crate::runtime;
use crate::status::{self, Member};
use crate::types::Types;

/// Time limit for a learner to catch up. After it, the promotion is rejected.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

/// Changes the group, on the leader.
pub(super) struct Editor<'a> {
    pub(super) inner: &'a Inner,
    pub(super) core: &'a Core,
}

impl Editor<'_> {
    fn metrics(&self) -> RaftMetrics<Types> {
        self.core.raft.metrics().borrow_watched().clone()
    }

    fn members(&self) -> Vec<Member> {
        status::members(self.inner, self.core, &self.metrics())
    }

    /// The members, once this leader can know which of them answer. A new leader has no answers yet, and would take all
    /// others for unreachable.
    async fn heard_members(&self) -> Result<Vec<Member>, ChangeError> {
        let mut metrics = self.core.raft.metrics();
        let deadline = Instant::now() + self.inner.timing.election_max;
        loop {
            let now = metrics.borrow_and_update().clone();
            if !now.state.is_leader() {
                return Err(GroupError::NoLeader.into());
            }

            let members = status::members(self.inner, self.core, &now);
            if members.iter().all(|member| member.since_answer.is_some()) || Instant::now() >= deadline {
                return Ok(members);
            }
            if let Ok(Err(_)) = timeout_at(deadline, metrics.changed()).await {
                return Err(GroupError::Stopped.into());
            }
        }
    }

    pub(super) fn check_unchanged(&self, expected_index: Option<u64>) -> Result<(), ChangeError> {
        let now = status::membership_index(&self.metrics()).0;
        match expected_index {
            Some(at) if at != now => refuse(
                RefusalCode::Changed,
                format!("the group was last changed at entry {now} of the log, not at {at}"),
            ),
            Some(_) | None => Ok(()),
        }
    }

    pub(super) async fn add(&self, key: NodeId, address: String) -> Result<u64, ChangeError> {
        let members = self.heard_members().await?;
        let mut why = String::new();
        // Of two replicas with one key, the newer one is more likely to have moved.
        for member in members.iter().rev().filter(|member| member.key == key && member.address != address) {
            match self.confirm_address(member, &address).await {
                Ok(confirmed) => return self.change_address(&members, member, address, confirmed).await,
                Err(reason) => why = format!(" there, not at {address}: {reason}"),
            }
        }

        for member in members.iter().filter(|member| member.key == key && member.reachable == Some(true)) {
            // A super can lose its data and start again before its last answer is old.
            if member.replica != self.core.id && self.confirm_address(member, &member.address).await.is_err() {
                continue;
            }

            let id = member.replica;
            let at = &member.address;
            return refuse(
                RefusalCode::AlreadyMember,
                format!("{key} is replica {id} of the group at {at} and answers{why}"),
            );
        }
        if members.len() >= REPLICAS {
            return refuse(
                RefusalCode::Full,
                format!("the group has {REPLICAS} replicas, which is the maximum; remove one first"),
            );
        }

        // The log index of a committed entry is unique for ever, so it becomes the id of the new replica.
        let id = write_result(self.core.raft.write_blank().await)?.log_id.index;
        let mut replica = Replica { key, address, name: String::new() };
        let cluster = self.inner.view.read(|state| state.group.cluster.clone());
        match self.inner.calls.offer(&replica, &ReplicaOffer { cluster, replica: id, check_only: false }).await {
            Ok(Ok(accepted)) => replica.name = accepted.name,
            Ok(Err(why)) => {
                return refuse(RefusalCode::OfferDeclined, format!("{} does not join: {why}", replica.address));
            }
            Err(error) => {
                let hint = "is it running, and does the key belong to that address?";
                return refuse(RefusalCode::Unreachable, format!("{error}; {hint}"));
            }
        }

        write_result(self.core.raft.add_learner(id, replica, false).await)?;
        Ok(id)
    }

    pub(super) async fn promote(&self, key: NodeId) -> Result<u64, ChangeError> {
        let members = self.members();
        let Some(learner) = members.iter().rfind(|member| member.key == key) else {
            return refuse(RefusalCode::UnknownMember, format!("{key} is not a member of the group; add it first"));
        };
        if learner.voter {
            return refuse(RefusalCode::AlreadyMember, format!("{key} is a voter already"));
        }

        let voters = members.iter().filter(|member| member.voter);
        // A replica takes over the seat of an earlier one with its key.
        let seated: BTreeSet<NodeId> = voters.map(|member| member.key).filter(|seated| *seated != key).collect();
        if seated.len() >= usize::from(SEATS) {
            return refuse(RefusalCode::Full, format!("all {SEATS} seats are taken; remove a voter first"));
        }

        self.wait_until_stable(learner.replica).await?;
        let id = learner.replica;
        // Which members answer may have changed during the wait.
        let members = self.heard_members().await?;
        let before: Vec<&Member> = members.iter().filter(|member| member.voter).collect();
        let (earlier, others): (Vec<&Member>, Vec<&Member>) =
            members.iter().partition(|member| member.key == key && member.replica != id);
        if let Some(Member { replica, address, .. }) = earlier.iter().find(|member| member.reachable == Some(true)) {
            let detail = format!("{key} also answers as replica {replica} at {address}; stop that super first");
            return refuse(RefusalCode::AlreadyMember, detail);
        }

        let after: Vec<&Member> = others.into_iter().filter(|member| member.voter || member.replica == id).collect();
        check_majority(&before, &after)?;

        // Replacing the voters removes no learner.
        let learners: BTreeSet<u64> =
            earlier.iter().filter(|member| !member.voter).map(|member| member.replica).collect();
        if !learners.is_empty() {
            self.change(ChangeMembers::RemoveNodes(learners)).await?;
        }
        self.change(ChangeMembers::ReplaceAllVoters(after.iter().map(|member| member.replica).collect())).await?;

        for member in earlier {
            self.notify_removed(member);
        }
        Ok(id)
    }

    /// Waits until a learner has kept up with the log for the longest election timeout. A learner that was just added
    /// first gets time to catch up.
    async fn wait_until_stable(&self, id: u64) -> Result<(), ChangeError> {
        let find_member = |metrics: &RaftMetrics<Types>| {
            let members = status::members(self.inner, self.core, metrics);
            members.into_iter().find(|member| member.replica == id)
        };

        let mut metrics = self.core.raft.metrics();
        let stable = self.inner.timing.election_max;
        let mut until = Instant::now() + stable;
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;

        loop {
            let now = metrics.borrow_and_update().clone();
            let Some(member) = find_member(&now) else {
                return refuse(RefusalCode::UnknownMember, format!("replica {id} is no longer a member of the group"));
            };

            // A learner without any entry may need a large snapshot, however short the log is.
            let lag = member.lag.filter(|lag| Some(*lag) <= now.last_log_index);
            let is_behind = member.reachable != Some(true) || lag.is_none_or(|lag| lag > MAX_LAG);
            if is_behind && Instant::now() < deadline {
                match timeout_at(deadline, metrics.changed()).await {
                    Ok(Err(_)) => return Err(GroupError::Stopped.into()),
                    Ok(Ok(())) | Err(_) => until = Instant::now() + stable,
                }
                continue;
            }

            // A learner answers no heartbeats while it installs a snapshot.
            if is_behind && let Some(bytes) = self.core.network.transfers().sent_bytes(id) {
                let detail = format!(
                    "{} is still copying the leader's state and history, and has received {} MiB; retry later",
                    member.address,
                    bytes >> 20
                );
                return refuse(RefusalCode::NotCaughtUp, detail);
            }
            if let Some(why) = member.snapshot_failure.filter(|_| is_behind) {
                let detail = format!(
                    "{} has not got the leader's snapshot, which is sent again within two minutes: {why}",
                    member.address
                );
                return refuse(RefusalCode::NotCaughtUp, detail);
            }
            if member.reachable != Some(true) {
                let why = member.problem.map_or_else(String::new, |problem| format!(": {problem}"));
                return refuse(RefusalCode::Unreachable, format!("{} does not answer{why}", member.address));
            }
            if lag.is_none_or(|lag| lag > MAX_LAG) {
                let lacks = lag.map_or_else(|| "all".to_owned(), |lag| lag.to_string());
                let detail =
                    format!("{} lacks {lacks} entries of the log, {MAX_LAG} are allowed; retry later", member.address);
                return refuse(RefusalCode::NotCaughtUp, detail);
            }

            match timeout_at(until, metrics.changed()).await {
                Err(_) => return Ok(()),
                Ok(Ok(())) => {}
                Ok(Err(_)) => return Err(GroupError::Stopped.into()),
            }
        }
    }

    pub(super) async fn remove(&self, key: NodeId) -> Result<u64, ChangeError> {
        let members = self.heard_members().await?;
        let Some(member) = members.iter().find(|member| member.key == key) else {
            return refuse(RefusalCode::UnknownMember, format!("{key} is not a member of the group"));
        };

        let id = member.replica;
        if !member.voter {
            self.change(ChangeMembers::RemoveNodes(BTreeSet::from([id]))).await?;
            self.notify_removed(member);
            return Ok(id);
        }

        let before: Vec<&Member> = members.iter().filter(|member| member.voter).collect();
        let after: Vec<&Member> = before.iter().copied().filter(|member| member.replica != id).collect();
        if after.is_empty() {
            return refuse(RefusalCode::Quorum, "0 of 0 voters would remain: the last voter cannot be removed".into());
        }
        check_majority(&before, &after)?;

        if id == self.core.id {
            // This leader would have to lead without a vote until its own removal is committed. The next leader removes
            // it instead: `NoLeader` makes the caller retry there.
            let leader = self.inner.transfer_leadership(self.core, None, Instant::now() + TRANSFER_TIMEOUT).await?;
            tracing::info!(%leader, "leadership transferred: this super is being removed");
            return Err(GroupError::NoLeader.into());
        }

        let removal = ChangeMembers::RemoveVoters(BTreeSet::from([id]));
        self.change(removal).await?;
        self.notify_removed(member);
        Ok(id)
    }

    /// Notifies a replica that it was removed, if it is reachable: no other replica contacts it any more.
    fn notify_removed(&self, member: &Member) {
        let calls = self.inner.calls.clone();
        let route = self.core.route(member.replica);
        let to = Replica { key: member.key, address: member.address.clone(), name: String::new() };
        let reason = self.inner.change_origin.lock().reason.clone();
        let at = status::membership_index(&self.metrics()).0;

        runtime::spawn(Box::pin(async move {
            if let Err(error) = calls.notify_removed(route, &to, at, reason).await {
                tracing::debug!(%error, "the removed super could not be notified");
            }
        }));
    }

    pub(super) async fn change(&self, change: ChangeMembers<u64, Replica>) -> Result<(), ChangeError> {
        write_result(self.core.raft.change_membership(change, false).await).map(|_| ())
    }
}

/// Checks that both the old and the new voters have a reachable majority: a change needs both.
pub(super) fn check_majority(before: &[&Member], after: &[&Member]) -> Result<(), ChangeError> {
    let reachable = |voters: &[&Member]| voters.iter().filter(|member| member.reachable == Some(true)).count();
    for (voters, when) in [(before, "answer now"), (after, "would remain reachable")] {
        let answering = reachable(voters);
        let all = voters.len();
        if answering <= all / 2 {
            let needed = all / 2 + 1;
            let detail = format!("{answering} of {all} voters {when}, {needed} are needed; bring one back first");
            return refuse(RefusalCode::Quorum, detail);
        }
    }
    Ok(())
}

type WriteResult = Result<ClientWriteResponse<Types>, RaftError<Types, ClientWriteError<Types>>>;

fn write_result(written: WriteResult) -> Result<ClientWriteResponse<Types>, ChangeError> {
    match written {
        Ok(response) => Ok(response),
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => Err(GroupError::NoLeader.into()),
        Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))) => Err(GroupError::Unknown.into()),
        Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_)))) => {
            refuse(RefusalCode::Busy, "another change of the group is not finished; retry later".into())
        }
        // A new leader must first commit an entry of its own term. The caller retries.
        Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(
            ChangeMembershipError::UncommittedLeaderLog(_),
        ))) => Err(GroupError::NoLeader.into()),
        Err(RaftError::APIError(error)) => refuse(RefusalCode::Refused, error.to_string()),
        Err(RaftError::Fatal(_)) => Err(GroupError::Stopped.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(replica: u64, reachable: bool) -> Member {
        Member {
            replica,
            key: NodeId([replica as u8; 32]),
            name: String::new(),
            address: format!("10.0.0.{replica}:7001"),
            seat: Some(kernel::Seat(replica as u8)),
            voter: true,
            leader: replica == 0,
            lag: Some(0),
            reachable: Some(reachable),
            since_answer: None,
            problem: None,
            diverged: false,
            copying: false,
            snapshot_failure: None,
        }
    }

    #[test]
    fn a_change_needs_a_majority_that_answers_before_and_after_it() {
        let all = [member(0, true), member(1, true), member(2, false)];
        let of = |ids: &[usize]| ids.iter().map(|at| &all[*at]).collect::<Vec<_>>();

        assert_eq!(
            check_majority(&of(&[0, 1, 2]), &of(&[0, 1])),
            Ok(()),
            "a voter that does not answer can be removed"
        );
        assert_eq!(
            check_majority(&of(&[0, 1, 2]), &of(&[0, 2])).unwrap_err().to_string(),
            "1 of 2 voters would remain reachable, 2 are needed; bring one back first"
        );
        assert!(check_majority(&of(&[0, 2]), &of(&[0])).is_err(), "the change itself needs both");
    }
}
