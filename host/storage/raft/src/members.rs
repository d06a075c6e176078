//! Changes the membership of the group. This file brings a request to the leader, and [`editor`] carries it out there.
//!
//! A super is added as a learner, and promoted to a voter after it has kept up with the log for an election timeout. A
//! replacement of a voter goes through a joint membership, and only one change runs at a time. A change that would
//! leave the group without a reachable majority is rejected.
//!
//! Invariant: a replica's id is never used twice. It is the log index of an entry that a majority has, and a super that
//! returns with an empty disk gets a new id.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use kernel::model::access::OperatorRole;
use kernel::{Author, NodeId};
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, sleep_until, timeout};
use wire::raft::{ChangeRequest, MembershipChange, RefusalCode};

use self::editor::Editor;
use crate::group::{Group, GroupError, Inner};
use crate::messages::calls::{ChangeResult, LeaderAnswer};
use crate::network::CallError;

mod address;
mod editor;
mod repeat;

/// Maximum number of replicas in a group, learners included: eight seats, and a replacement for each.
pub const REPLICAS: usize = 16;
/// Time limit of a change, with its two steps and an offer.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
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
        let shared = Arc::clone(inner);
        let task = inner.spawn(Box::pin(async move { Self::run_change(&shared, via, change).await }));
        task.await.unwrap_or(LeaderAnswer::Answer(ChangeResult::Unknown))
    }

    async fn run_change(inner: &Arc<Self>, via: NodeId, request: ChangeRequest) -> LeaderAnswer<ChangeResult> {
        let core = match inner.core() {
            Ok(core) if core.introducer.fence.is_live() => core,
            Ok(_) | Err(_) => return LeaderAnswer::NotLeader(None),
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
