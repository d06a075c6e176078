//! Proposes commands.
//!
//! The leader accepts commands; the others forward theirs to it. A leader rejects them while no majority answers it,
//! which happens at every start and on an overloaded machine. Such a rejection is not final: the command is retried
//! until the deadline. In a dispute about the state, the leader rejects claims and transfers in the same way.
//! A command that may have entered the log but got no answer is [`GroupError::Unknown`], never a failure.
//!
//! Invariant: the leader records which super proposed a command, from the key of the connection and never from the command.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _};
use kernel::{Command, LogIndex, NodeId, Rejection, Reply};
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ClientWriteError, ForwardToLeader};
use openraft::metrics::RaftServerMetrics;
use openraft::raft::WriteOption;
use openraft::type_config::alias::WatchReceiverOf;
use parking_lot::Mutex;
use store::{EncodedCommand, Exclusion};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use wire::raft::{FORWARD_BYTES, FORWARD_COMMANDS};

use self::proposal::{Attempt, Proposal, Retry, note_attempts};
use crate::group::{Core, GroupError, Inner};
use crate::messages::calls::LeaderAnswer;
use crate::network::CallError;
use crate::types::Types;

mod leader_call;
mod proposal;
mod read_index;

/// Time limit for an answer: long enough for an election and a slow disk, short enough for a user who waits.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause between two attempts while no leader is known.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// How long a read or a write waits for the one before it, which may depend on a super that is distant or has failed.
const PREVIOUS_CALL_WAIT: Duration = Duration::from_millis(10);

pub(crate) type ProposeResult = Result<Result<Reply, Rejection>, GroupError>;

/// Which proposals share a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BatchKey {
    leader: u64,
    /// Whether they come from another runtime, such as that of the API. The group's own never wait for those threads.
    is_foreign: bool,
}

/// Proposals and reads that wait to be made together. A call to openraft or to the leader costs much more than a
/// command.
#[derive(Default)]
pub(crate) struct Waiting {
    proposals: Mutex<BTreeMap<BatchKey, Vec<WaitingProposal>>>,
    reads: Mutex<Vec<oneshot::Sender<Result<LogIndex, GroupError>>>>,
    /// Held during a read, so that more callers share the next one.
    read_lock: tokio::sync::Mutex<()>,
    /// Held while this replica commits proposals, so that more of them share the next flush on each super.
    write_lock: tokio::sync::Mutex<()>,
}

struct WaitingProposal {
    command: EncodedCommand,
    result: oneshot::Sender<Attempt>,
}

impl Inner {
    pub(crate) fn propose(inner: &Arc<Self>, command: Command) -> impl Future<Output = ProposeResult> {
        let answers = Self::propose_encoded(inner, vec![proposed_by(inner.key, command)]);
        answers.map(|mut answers| answers.pop().unwrap_or(Err(GroupError::Unknown)))
    }

    pub(crate) fn propose_many(inner: &Arc<Self>, commands: Vec<Command>) -> impl Future<Output = Vec<ProposeResult>> {
        Self::propose_encoded(inner, commands.into_iter().map(|command| proposed_by(inner.key, command)).collect())
    }

    async fn propose_encoded(inner: &Arc<Self>, commands: Vec<EncodedCommand>) -> Vec<ProposeResult> {
        let core = match inner.core() {
            Ok(core) => core,
            Err(error) => return commands.iter().map(|_| Err(error)).collect(),
        };

        let deadline = Instant::now() + PROPOSE_TIMEOUT;
        let mut proposals: Vec<Proposal> = commands.into_iter().map(Proposal::new).collect();
        let mut metrics = core.raft.server_metrics();
        let mut leader = core.id;

        // The error for each proposal that is still open when the loop ends.
        let error = loop {
            let open: Vec<EncodedCommand> = proposals.iter().filter_map(Proposal::open_command).cloned().collect();
            if open.is_empty() {
                break GroupError::Unknown;
            }

            let attempts = Self::attempt(inner, core, leader, open, deadline).await;
            leader = match note_attempts(&mut proposals, attempts, core.id) {
                Retry::Nothing => break GroupError::Unknown,
                Retry::At(leader) => leader,
                Retry::AfterPause => {
                    inner.pause(&mut metrics, deadline).await;
                    core.id
                }
            };

            if inner.stopping.is_cancelled() {
                break GroupError::Stopped;
            }
            if Instant::now() >= deadline {
                break GroupError::NoLeader;
            }
        };
        proposals.into_iter().map(|proposal| proposal.answer_or(error)).collect()
    }

    /// Waits while no leader is known. A change of leader ends the pause early, and so does a stop.
    async fn pause(&self, metrics: &mut WatchReceiverOf<Types, RaftServerMetrics<Types>>, deadline: Instant) {
        tokio::select! {
            biased;
            () = sleep_until((Instant::now() + RETRY_PAUSE).min(deadline)) => {}
            Ok(()) = metrics.changed() => {}
            () = self.stopping.cancelled() => {}
        }
    }

    /// Sends commands to the presumed leader. Single commands that are proposed at the same moment share one call.
    async fn attempt(
        inner: &Arc<Self>,
        core: &Core,
        leader: u64,
        commands: Vec<EncodedCommand>,
        deadline: Instant,
    ) -> Vec<Attempt> {
        if !core.introducer.fence.is_live() {
            return commands.iter().map(|_| Attempt::NotLeader(None)).collect();
        }

        let command = match commands.as_slice() {
            // The leader refuses a whole call if it has a command that only a leader may propose.
            [command] if !command.is_leader_only() => command.clone(),
            // The box keeps this large future out of every single proposal.
            _ => return Box::pin(inner.send_commands(core, leader, &commands, deadline)).await,
        };

        let key = BatchKey { leader, is_foreign: Handle::current().id() != inner.runtime.id() };
        let (result, attempt) = oneshot::channel();
        let is_first = {
            let mut proposals = inner.waiting.proposals.lock();
            let waiting = proposals.entry(key).or_default();
            waiting.push(WaitingProposal { command, result });
            waiting.len() == 1
        };
        if is_first {
            Self::start_batch(Arc::clone(inner), key);
        }

        match timeout_at(deadline, attempt).await {
            Ok(Ok(attempt)) => vec![attempt],
            Ok(Err(_)) | Err(_) => vec![Attempt::Done(Err(GroupError::Unknown))],
        }
    }

    fn start_batch(inner: Arc<Self>, key: BatchKey) {
        let sending = Box::pin(Self::send_waiting(Arc::clone(&inner), key));
        if !key.is_foreign {
            inner.spawn(sending);
            return;
        }

        // The tasks that are ready in the caller's runtime add their commands first. Otherwise batches would be small,
        // and each costs a flush on every super.
        crate::runtime::spawn(Box::pin(async move {
            tokio::task::yield_now().await;
            inner.spawn(sending);
        }));
    }

    async fn send_waiting(inner: Arc<Self>, key: BatchKey) {
        let leader = key.leader;

        // A forwarded command waits for no other call, because that one may go to a leader that has failed.
        let is_local = inner.core.get().is_some_and(|core| core.id == leader);
        let _lock =
            if is_local { Some(timeout(PREVIOUS_CALL_WAIT, inner.waiting.write_lock.lock()).await) } else { None };

        // Tasks that are ready to run add their commands first.
        tokio::task::yield_now().await;
        let waiting = inner.waiting.proposals.lock().remove(&key).unwrap_or_default();
        let (commands, mut results): (Vec<_>, Vec<_>) =
            waiting.into_iter().map(|one| (one.command, one.result)).unzip();

        let Some(core) = inner.core.get() else { return };
        let sent = inner.send_commands(core, leader, &commands, Instant::now() + PROPOSE_TIMEOUT);
        let Some(attempts) = while_awaited(&mut results, sent).await else { return };
        for (result, attempt) in results.into_iter().zip(attempts) {
            let _has_given_up = result.send(attempt);
        }
    }

    /// Proposes commands here, or forwards them to another replica in calls of limited size.
    async fn send_commands(
        &self,
        core: &Core,
        leader: u64,
        commands: &[EncodedCommand],
        deadline: Instant,
    ) -> Vec<Attempt> {
        if leader == core.id {
            return write_commands(core, commands, deadline).await;
        }
        let Some(replica) = core.replica(leader) else {
            return commands.iter().map(|_| Attempt::NotLeader(None)).collect();
        };

        let mut attempts = Vec::with_capacity(commands.len());
        let mut rest = commands;
        while !rest.is_empty() {
            let bytes = first_batch(rest);

            let count = bytes.len();
            let call = Box::pin(self.calls.forward(core.route(leader), &replica, bytes, deadline));
            // A leader that has transferred its leadership still answers, and only its answer has the outcome.
            let called = self.call_leader(core.route(leader), &replica, self.timing.election_min, call).await;
            match called {
                Ok(LeaderAnswer::Answer(answers)) => attempts.extend(answers.into_iter().map(Attempt::Done)),
                Ok(LeaderAnswer::NotLeader(leader)) => attempts.extend((0..count).map(|_| Attempt::NotLeader(leader))),
                Err(error @ CallError::Lost { .. }) => {
                    tracing::debug!(%error, "the leader did not answer forwarded commands");
                    attempts.extend((0..count).map(|_| Attempt::Done(Err(GroupError::Unknown))));
                }
                Err(error @ (CallError::NotSent { .. } | CallError::Refused { .. })) => {
                    tracing::debug!(%error, "the leader did not accept forwarded commands");
                    attempts.extend((0..count).map(|_| Attempt::NotLeader(None)));
                }
            }
            rest = rest.get(count..).unwrap_or_default();
        }
        attempts
    }

    /// Proposes commands that another replica forwarded. They get the leader's timestamp, and are not forwarded again.
    pub(crate) async fn propose_forwarded(
        &self,
        core: &Core,
        caller: NodeId,
        commands: Vec<Command>,
    ) -> LeaderAnswer<Vec<ProposeResult>> {
        let now_ms = self.time.stamp().now_ms;
        let stamped = commands.into_iter().map(|mut command| {
            command.stamp(now_ms);
            proposed_by(caller, command)
        });
        let attempts = write_commands(core, &stamped.collect::<Vec<_>>(), Instant::now() + PROPOSE_TIMEOUT).await;

        let mut answers = Vec::with_capacity(attempts.len());
        let mut leaders = BTreeSet::new();
        let mut refused = 0;
        for attempt in attempts {
            match attempt {
                Attempt::Done(answer) => answers.push(answer),
                Attempt::NotLeader(leader) => {
                    refused += 1;
                    leaders.extend(leader);
                    answers.push(Err(GroupError::Unknown));
                }
            }
        }

        // The sender retries all or none of them: a command that was accepted here must not be sent again.
        if refused == answers.len() {
            LeaderAnswer::NotLeader(leaders.pop_last())
        } else {
            LeaderAnswer::Answer(answers)
        }
    }

    /// Proposes a command here; `None` if this replica does not lead, or no majority answers it yet.
    pub(crate) async fn propose_locally(&self, core: &Core, command: &EncodedCommand) -> Option<ProposeResult> {
        let attempts = write_commands(core, std::slice::from_ref(command), Instant::now() + PROPOSE_TIMEOUT).await;
        match attempts.into_iter().next()? {
            Attempt::Done(answer) => Some(answer),
            Attempt::NotLeader(_) => None,
        }
    }
}

/// Runs `work` until it ends, or until all who wait for its results have given up.
async fn while_awaited<R, T>(results: &mut [oneshot::Sender<R>], work: impl Future<Output = T>) -> Option<T> {
    let abandoned = async {
        for result in results {
            result.closed().await;
        }
    };
    tokio::select! {
        biased;
        done = work => Some(done),
        () = abandoned => None,
    }
}

/// The bytes of as many of the first `commands` as one call to the leader carries.
fn first_batch(commands: &[EncodedCommand]) -> Vec<Vec<u8>> {
    let mut batch = Vec::new();
    let mut bytes = 0;
    for command in commands.iter().take(FORWARD_COMMANDS) {
        bytes += command.bytes().len();
        batch.push(command.bytes().to_vec());
        if bytes > FORWARD_BYTES {
            break;
        }
    }
    batch
}

fn proposed_by(node: NodeId, mut command: Command) -> EncodedCommand {
    command.set_via(node);
    command.into()
}

/// Proposes commands here, as long as this replica leads.
async fn write_commands(core: &Core, commands: &[EncodedCommand], deadline: Instant) -> Vec<Attempt> {
    let allowed: Vec<bool> = {
        let check = core.machine.state_check().lock();
        commands.iter().map(|command| check.allows(command)).collect()
    };
    // A replica that does not lead has to learn from openraft where to forward the commands.
    if !allowed.contains(&false) || !core.raft.server_metrics().borrow_watched().state.is_leader() {
        return append_commands(core, commands, deadline).await;
    }

    let rest: Vec<_> =
        commands.iter().zip(&allowed).filter(|(_, allowed)| **allowed).map(|(command, _)| command.clone()).collect();
    let mut attempts =
        if rest.is_empty() { Vec::new() } else { append_commands(core, &rest, deadline).await }.into_iter();

    allowed
        .iter()
        .map(|allowed| if *allowed { attempts.next() } else { None })
        .map(|attempt| attempt.unwrap_or(Attempt::NotLeader(None)))
        .collect()
}

/// Appends commands to the log, and waits for their results. Once openraft has a command, other replicas may store it
/// even if this one cannot. So from then on, every failure is [`GroupError::Unknown`].
async fn append_commands(core: &Core, commands: &[EncodedCommand], deadline: Instant) -> Vec<Attempt> {
    let unknown = || Attempt::Done(Err(GroupError::Unknown));
    let written = core.raft.client_write_many(commands.iter().cloned(), WriteOption::default()).await;
    let mut written = match written {
        // If the core stops, the stream returns an error and ends early. It is polled after its end, hence `fuse`.
        Ok(written) => written.fuse(),
        Err(_stopped) => return commands.iter().map(|_| Attempt::Done(Err(core.stop_error()))).collect(),
    };

    let mut attempts = Vec::with_capacity(commands.len());
    while attempts.len() < commands.len() {
        attempts.push(match timeout_at(deadline, written.next()).await {
            // The command is committed, but the others may derive another result from it.
            Ok(Some(Ok(Ok(_)))) if has_wrong_state(core) => unknown(),
            Ok(Some(Ok(Ok(answer)))) => Attempt::Done(Ok(answer.response)),
            Ok(Some(Ok(Err(ClientWriteError::ForwardToLeader(ForwardToLeader { leader_id, .. }))))) => {
                Attempt::NotLeader(leader_id)
            }
            // The command was in the log when the leader changed: the next leader may or may not have it.
            Ok(Some(Ok(Err(error)))) => {
                tracing::debug!(%error, "a proposed command was not answered");
                unknown()
            }
            Ok(Some(Err(_)) | None) | Err(_) => unknown(),
        });
    }
    attempts
}

fn has_wrong_state(core: &Core) -> bool {
    matches!(core.introducer.progress.exclusion(), Some(Exclusion::WrongState { .. }))
}
