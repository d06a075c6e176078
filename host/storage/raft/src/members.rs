//! Changes the membership of the group.
//!
//! A super is added as a learner, and promoted to a voter after it has kept up with the log for an election timeout. A
//! replacement of a voter goes through a joint membership, and only one change runs at a time. A change that would
//! leave the group without a reachable majority is rejected.
//!
//! Invariant: a replica's id is never used twice. It is the log index of an entry that a majority has, and a super that
//! returns with an empty disk gets a new id.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use kernel::base::limits::SEATS;
use kernel::operator::names::OperatorRole;
use kernel::{Author, NodeId};
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::ClientWriteResponse;
use openraft::{ChangeMembers, RaftMetrics};
use store::Replica;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use wire::raft::{ChangeRequest, MembershipChange, RefusalCode};

use crate::group::leadership_transfer::TRANSFER_TIMEOUT;
use crate::group::{Core, Group, GroupError, Inner};
use crate::messages::calls::{ChangeResult, LeaderAnswer};
use crate::network::CallError;
use crate::offer::ReplicaOffer;
use crate::runtime;
use crate::status::{self, Member};
use crate::types::Types;

mod address;
mod repeat;

/// Maximum number of replicas in a group, learners included: eight seats, and a replacement for each.
pub const REPLICAS: usize = 16;
/// Time limit of a change, with its two steps and an offer.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// Time limit for a learner to catch up. After it, the promotion is rejected.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of entries that a replica may lack to be promoted or to take over leadership. A burst of commands
/// does not disqualify it.
pub(crate) const MAX_LAG: u64 = 256;
/// Pause between two attempts while there is no leader.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Why a change of the group, or a transfer of leadership, failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// No answer arrived, or the group cannot change now: see the inner error. With [`GroupError::Unknown`], the change
    /// may have been made.
    #[error(transparent)]
    Group(#[from] GroupError),
    /// The request was rejected, and the membership is unchanged.
    #[error("{detail}")]
    Refused {
        code: RefusalCode,
        /// The reason, with the numbers, and the remedy.
        detail: String,
    },
}

/// What the change log says about a membership change. Raft's own entries have no place for it.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChangeOrigin {
    /// The operator's reason; may be empty.
    pub(crate) reason: String,
    pub(crate) author: Option<Author>,
}

pub(crate) fn refuse<T>(code: RefusalCode, detail: String) -> Result<T, ChangeError> {
    Err(ChangeError::Refused { code, detail })
}

impl Group {
    /// Adds a super as a learner, and returns its replica id. It must be running, empty, and name the group's supers in
    /// its config. A replica with the same key that lost its disk stays until the promotion. A super that runs at
    /// another address with its own disk keeps its id and its vote: only its address changes.
    pub fn add(&self, key: NodeId, address: String) -> BoxFuture<'_, Result<u64, ChangeError>> {
        self.change(MembershipChange::Add { key, address }.into())
    }

    /// Makes a learner a voter, after it has kept up with the log for an election timeout. The kernel assigns it the
    /// lowest free seat. Earlier replicas with its key leave the group in the same change. For a super that is a voter,
    /// this returns its replica id, so a caller can simply retry.
    pub fn promote(&self, key: NodeId) -> BoxFuture<'_, Result<u64, ChangeError>> {
        let newest = self.members().ok().and_then(|members| members.into_iter().rfind(|member| member.key == key));
        self.change(ChangeRequest {
            target: newest.map(|member| member.replica),
            ..MembershipChange::Promote(key).into()
        })
    }

    /// Removes a super. If two replicas have its key, removes the older one. A leader that removes itself transfers
    /// leadership first.
    pub fn remove(&self, key: NodeId) -> BoxFuture<'_, Result<u64, ChangeError>> {
        self.change(MembershipChange::Remove(key).into())
    }

    /// Changes the group. If the request contains a log index, the change is made only while the last membership change
    /// has that index. So if two operators act on the same list of members, the second one gets an error.
    pub fn change(&self, change: ChangeRequest) -> BoxFuture<'_, Result<u64, ChangeError>> {
        // Even one call can make several attempts, if the leader changes between the two steps of the change.
        let target = change.target.or_else(|| self.change_target(&change.change));
        Box::pin(Inner::change(&self.inner, ChangeRequest { target, ..change }))
    }
}

impl Inner {
    /// Makes the change here, or forwards it to the leader.
    async fn change(inner: &Arc<Self>, change: ChangeRequest) -> Result<u64, ChangeError> {
        let core = inner.core()?;
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        let mut metrics = core.raft.server_metrics();
        let mut known_leader = None;
        // A leader can make the first step of a change, lose its leadership, and then answer that it does not lead.
        let mut may_be_in_log = false;

        let failure = loop {
            may_be_in_log |= metrics.borrow_watched().state.is_leader();
            let changed = match known_leader.take() {
                Some(leader) => match core.replica(leader) {
                    Some(replica) => {
                        match inner.calls.change(core.route(leader), &replica, change.clone(), deadline).await {
                            Ok(changed) => {
                                may_be_in_log = true;
                                changed
                            }
                            Err(CallError::Lost { .. }) => LeaderAnswer::Answer(ChangeResult::Unknown),
                            Err(CallError::NotSent { .. } | CallError::Refused { .. }) => LeaderAnswer::NotLeader(None),
                        }
                    }
                    None => LeaderAnswer::NotLeader(None),
                },
                None => Self::change_as_leader(inner, inner.key, change.clone()).await,
            };

            match changed {
                LeaderAnswer::Answer(ChangeResult::Done(replica)) => return Ok(replica),
                LeaderAnswer::Answer(ChangeResult::Refused { code, detail }) => {
                    return Err(ChangeError::Refused { code, detail });
                }
                LeaderAnswer::Answer(ChangeResult::Unknown) => return Err(GroupError::Unknown.into()),
                LeaderAnswer::NotLeader(leader) => known_leader = leader.filter(|leader| *leader != core.id),
            }

            if known_leader.is_none() {
                tokio::select! {
                    biased;
                    () = sleep_until((Instant::now() + RETRY_PAUSE).min(deadline)) => {}
                    // After Raft has stopped, this fails at once. Waking up for that would keep a core busy.
                    Ok(()) = metrics.changed() => {}
                    () = inner.stopping.cancelled() => break GroupError::Stopped,
                }
            }
            if Instant::now() >= deadline {
                break GroupError::NoLeader;
            }
        };

        Err(ChangeError::Group(if may_be_in_log { GroupError::Unknown } else { failure }))
    }

    /// Makes the change, if this replica leads. It runs in its own task, so that both steps are made even if the caller
    /// disconnects. `via` is the super that asks for it.
    pub(crate) async fn change_as_leader(
        inner: &Arc<Self>,
        via: NodeId,
        change: ChangeRequest,
    ) -> LeaderAnswer<ChangeResult> {
        let inner = Arc::clone(inner);
        let task = tokio::spawn(async move { Self::run_change(&inner, via, change).await });
        task.await.unwrap_or(LeaderAnswer::Answer(ChangeResult::Unknown))
    }

    async fn run_change(inner: &Arc<Self>, via: NodeId, request: ChangeRequest) -> LeaderAnswer<ChangeResult> {
        let core = match inner.core() {
            Ok(core) => core,
            Err(_) => return LeaderAnswer::NotLeader(None),
        };
        {
            let metrics = core.raft.server_metrics();
            let now = metrics.borrow_watched();
            if !now.state.is_leader() {
                return LeaderAnswer::NotLeader(now.current_leader);
            }
        }

        let attempt = Some((request.change.clone(), request.target));
        let Ok(_guard) = inner.change_lock.try_lock() else {
            let running = inner.latest_change.lock().clone();
            if running.is_none() || running == attempt {
                // A transfer of leadership or an earlier attempt is still running. The caller retries after it, and then
                // finds the new leader or its result.
                drop(inner.change_lock.lock().await);
                return LeaderAnswer::NotLeader(None);
            }
            let detail = "another change of the group is under way; retry when it is done".to_owned();
            return LeaderAnswer::Answer(ChangeResult::Refused { code: RefusalCode::Busy, detail });
        };

        *inner.latest_change.lock() = attempt;
        let ChangeRequest { change, expected_index, reason, target, operator } = request;
        let set_origin = |origin| *inner.change_origin.lock() = origin;
        let author = Author { operator, via: Some(via) };
        set_origin(ChangeOrigin { reason, author: Some(author.clone()) });

        let editor = Editor { inner, core };
        let done = async {
            if let Some(target) = target
                && let Some(replica) = editor.earlier_answer(&change, target)?
            {
                return Ok(replica);
            }

            // `apply` cannot refuse a membership entry, and the super that asks may not know of a revocation yet.
            if inner.view.read(|state| state.authorize(Some(&author), OperatorRole::Admin)).is_err() {
                return refuse(
                    RefusalCode::Refused,
                    "the operator's token is revoked, has expired or is not an admin's".into(),
                );
            }

            // The lock prevents other changes by this leader. If another leader changes the group, this change fails.
            editor.check_unchanged(expected_index)?;
            match change {
                MembershipChange::Add { key, address } => editor.add(key, address).await,
                MembershipChange::Promote(key) => editor.promote(key).await,
                MembershipChange::Remove(key) => editor.remove(key).await,
            }
        };

        let done = async {
            let replica = done.await?;
            // Writes the change into the state before answering, so that the next reader finds it there, with the seat.
            // If this fails, `Inner::watch_leadership` retries.
            if let Err(error) = inner.update_supers(core, false).await {
                tracing::debug!(%error, "the supers in the state are not updated yet");
            } else {
                set_origin(ChangeOrigin::default());
            }
            Ok(replica)
        };

        LeaderAnswer::Answer(match timeout(CHANGE_TIMEOUT, done).await {
            Ok(Ok(replica)) => ChangeResult::Done(replica),
            Ok(Err(ChangeError::Refused { code, detail })) => {
                // Otherwise this replica could attribute another leader's change to this author.
                set_origin(ChangeOrigin::default());
                ChangeResult::Refused { code, detail }
            }
            Ok(Err(ChangeError::Group(GroupError::NoLeader))) => return LeaderAnswer::NotLeader(None),
            Ok(Err(ChangeError::Group(_))) | Err(_) => ChangeResult::Unknown,
        })
    }
}

/// Changes the group, on the leader.
struct Editor<'a> {
    inner: &'a Inner,
    core: &'a Core,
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

    fn check_unchanged(&self, expected_index: Option<u64>) -> Result<(), ChangeError> {
        let now = status::membership_index(&self.metrics()).0;
        match expected_index {
            Some(at) if at != now => refuse(
                RefusalCode::Changed,
                format!("the group was last changed at entry {now} of the log, not at {at}"),
            ),
            Some(_) | None => Ok(()),
        }
    }

    async fn add(&self, key: NodeId, address: String) -> Result<u64, ChangeError> {
        let members = self.heard_members().await?;
        let mut why = String::new();
        // Of two replicas with one key, the newer one is more likely to have moved.
        for member in members.iter().rev().filter(|member| member.key == key && member.address != address) {
            match self.confirm_address(member, &address).await {
                Ok(confirmed) => return self.change_address(&members, member, address, confirmed).await,
                Err(reason) => why = format!(" there, not at {address}: {reason}"),
            }
        }

        if let Some(member) = members.iter().find(|member| member.key == key && member.reachable == Some(true)) {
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
        let cluster = self.inner.view.read(|state| state.meta.cluster.clone());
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

    async fn promote(&self, key: NodeId) -> Result<u64, ChangeError> {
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

    async fn remove(&self, key: NodeId) -> Result<u64, ChangeError> {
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

    async fn change(&self, change: ChangeMembers<u64, Replica>) -> Result<(), ChangeError> {
        write_result(self.core.raft.change_membership(change, false).await).map(|_| ())
    }
}

/// Checks that both the old and the new voters have a reachable majority: a change needs both.
fn check_majority(before: &[&Member], after: &[&Member]) -> Result<(), ChangeError> {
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
