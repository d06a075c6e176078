//! A validator's part: it reads the leader's history, passes it to a [`Cosigner`], and sends its signatures.
//!
//! This task is independent of the signing of records. Whatever stops it, records are still signed.

use std::convert::Infallible;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use compiler::replay::ReplayPolicies;
use config::PeerAddress;
use kernel::base::envelope::STATEMENT_TYPE;
use kernel::replay::audit::{Checkpoint, Cosigner, Stop};
use kernel::{ClusterId, Digest, NodeId, RoundId};
use net::dial::Dialer;
use net::files;
use net::keys::NodeKey;
use net::retry::RetryDelay;
use parking_lot::Mutex;
use policy::Engine;
use store::{StoreError, pack_checkpoint, unpack_checkpoint, unpack_command, unpack_state};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};
use wire::pb;
use wire::pb::statements_client::StatementsClient;
use wire::statements::{self, AuditReport, AuditStart, read_row};

use crate::super_streams::ValidatorView;

/// The file with the checkpoint, in the data folder.
pub const CHECKPOINT_FILE: &str = "statements.checkpoint";

/// Timeout of a call. A large keyframe needs minutes on a slow connection.
const CALL_TIMEOUT: Duration = Duration::from_secs(600);

/// Waits after a failed call, which may have carried most of a keyframe or a component. They begin again with each
/// new stream to a leader.
const CALL_RETRY: RetryDelay = RetryDelay::new(Duration::from_millis(250), Duration::from_secs(600));

/// Waits after a problem. They are long, because each attempt downloads and replays a keyframe.
const PROBLEM_RETRY: RetryDelay = RetryDelay::new(Duration::from_secs(5), Duration::from_secs(300));

/// Everything that a validator needs to sign statements.
pub struct StatementSigner {
    /// Connects to the leader, and has the validator's key.
    pub dialer: Dialer,
    /// The validator's cluster.
    pub cluster: ClusterId,
    /// Names the leader.
    pub view: watch::Receiver<ValidatorView>,
    /// Runs the policies.
    pub engine: Engine,
    /// Where the checkpoint is stored; `None` = only in memory.
    pub file: Option<PathBuf>,
    /// The setting `statements.accept_until_round`.
    pub accepted: RoundId,
}

/// Why an attempt ended.
enum Interruption {
    /// A call to the leader failed.
    Call(Status),
    /// The kernel does not continue.
    Stopped(Stop),
    /// A failure on this machine.
    Local(String),
}

impl From<Stop> for Interruption {
    fn from(stop: Stop) -> Self {
        Self::Stopped(stop)
    }
}

impl From<StoreError> for Interruption {
    fn from(error: StoreError) -> Self {
        let cause = if let StoreError::Damaged { what, .. } = &error { what.clone() } else { error.to_string() };
        Self::Local(format!("cannot decode the supers' history ({cause}); do they run a newer release?"))
    }
}

impl StatementSigner {
    /// Follows the leader until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        let Self { dialer, cluster, mut view, engine, file, accepted } = self;
        let key = dialer.key.clone();
        let report = AuditReport::default();
        let work = Work { key, cluster, engine, file, accepted, checkpoint: None, running: None, report };
        let session = Session { dialer, work: Arc::new(Mutex::new(work)) };

        loop {
            let leader = leader_of(&view.borrow_and_update());
            tokio::select! {
                () = stop.cancelled() => return,
                is_open = async { view.wait_for(|view| leader_of(view) != leader).await.is_ok() } => if !is_open {
                    return;
                },
                () = session.follow(leader.as_ref()) => {}
            }
        }
    }
}

/// The leader's key and address, while the validator has a stream to it.
fn leader_of(view: &ValidatorView) -> Option<(NodeId, String)> {
    view.leader.zip(view.leader_address.clone().filter(|address| view.supers.contains(address)))
}

/// The calls to the leader.
struct Session {
    dialer: Dialer,
    work: Arc<Mutex<Work>>,
}

type Client = StatementsClient<Channel>;

impl Session {
    /// Never returns.
    async fn follow(&self, leader: Option<&(NodeId, String)>) {
        let Some((key, address)) = leader else { return std::future::pending().await };
        let mut call_retry = CALL_RETRY;
        let mut problem_retry = PROBLEM_RETRY;
        loop {
            let Some(mut client) = self.connect(*key, address).await else {
                sleep(call_retry.after_failure()).await;
                continue;
            };

            let Err(interruption) = self.exchange(&mut client, &mut call_retry).await;
            let retry =
                if matches!(interruption, Interruption::Call(_)) { &mut call_retry } else { &mut problem_retry };
            let _best_effort = self
                .work(|work| {
                    work.interrupt(interruption);
                    Ok(())
                })
                .await;

            let _best_effort = self.report(&mut client).await;
            drop(client);
            sleep(retry.after_failure()).await;
        }
    }

    /// Drops the error, because the streams to the supers report failed connections.
    async fn connect(&self, key: NodeId, address: &str) -> Option<Client> {
        let to = config::parse_address(address).ok()?;
        let (channel, _) = self.dialer.connect(&PeerAddress { key: Some(key), ..to }).await.ok()?;
        Some(Client::new(channel).max_decoding_message_size(statements::ANSWER_BYTES))
    }

    async fn exchange(&self, client: &mut Client, retry: &mut RetryDelay) -> Result<Infallible, Interruption> {
        loop {
            self.report(client).await?;
            let Some(position) = self.work(|work| Ok(work.position())).await? else {
                let checkpoint = self.work(Work::load_checkpoint).await?;
                let start = statements::read_start(call(client.start(pb::AuditStartRequest { checkpoint })).await?);
                let start = start.map_err(|error| Interruption::Call(Status::internal(error.to_string())))?;
                self.work(|work| work.start(start)).await?;
                continue;
            };

            let page = call(client.rounds(position)).await?;
            if let Some(digest) = self.work(|work| work.check(page)).await? {
                let answer = call(client.component(pb::AuditComponentRequest { digest: digest.0.to_vec() })).await?;
                self.work(move |work| work.add_component(digest, answer.component)).await?;
            }
            // A page alone is no progress: the same one arrives again after each failed download of its component.
            retry.reset();
        }
    }

    async fn report(&self, client: &mut Client) -> Result<(), Interruption> {
        let report = self.work(|work| Ok(statements::write_report(&work.report))).await?;
        call(client.report(report)).await.map(drop)
    }

    /// Runs a step on a blocking thread. The step is completed even if the leader changes meanwhile.
    async fn work<T: Send + 'static>(
        &self,
        step: impl FnOnce(&mut Work) -> Result<T, Interruption> + Send + 'static,
    ) -> Result<T, Interruption> {
        let work = Arc::clone(&self.work);
        let span = tracing::Span::current();
        let run = move || span.in_scope(|| step(&mut work.lock()));
        tokio::task::spawn_blocking(run).await.unwrap_or_else(|error| Err(Interruption::Local(error.to_string())))
    }
}

async fn call<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Interruption> {
    let answer = timeout(CALL_TIMEOUT, call).await.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer")));
    answer.map(Response::into_inner).map_err(Interruption::Call)
}

/// The validator's progress, which outlives connections and leaders.
struct Work {
    key: NodeKey,
    cluster: ClusterId,
    engine: Engine,
    file: Option<PathBuf>,
    accepted: RoundId,
    /// The checkpoint that is stored.
    checkpoint: Option<Checkpoint>,
    running: Option<Box<(Cosigner, ReplayPolicies)>>,
    report: AuditReport,
}

impl Work {
    fn position(&self) -> Option<pb::AuditRoundsRequest> {
        let meta = &self.running.as_ref()?.0.state().meta;
        Some(pb::AuditRoundsRequest { applied: meta.applied.0, settled: meta.settled.0 })
    }

    /// Returns the log index of the checkpoint; 0 = none.
    fn load_checkpoint(&mut self) -> Result<u64, Interruption> {
        if self.checkpoint.is_none()
            && let Some(file) = &self.file
        {
            let failed = |why: &str| Interruption::Local(format!("cannot read {CHECKPOINT_FILE}: {why}"));
            let damaged = || failed("it is damaged; delete it to start like a new validator");
            let stored = match std::fs::read(file) {
                Ok(bytes) => Some(unpack_checkpoint(&bytes).ok_or_else(damaged)?),
                Err(error) if error.kind() == ErrorKind::NotFound => None,
                Err(error) => return Err(failed(&error.to_string())),
            };
            self.checkpoint = stored.filter(|stored| stored.statement.cluster == self.cluster);
        }

        Ok(self.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.statement.index.0))
    }

    fn start(&mut self, start: AuditStart) -> Result<(), Interruption> {
        let Some((index, row)) = start.state else { return Ok(()) };
        let state = unpack_state(index, &row)?;
        let checkpoint = self.checkpoint.clone();
        let cosigner = Cosigner::start(self.cluster.clone(), state, start.sealed, checkpoint, self.accepted)?;
        if self.report.problem.is_none() {
            tracing::info!(from_round = cosigner.first_round().0, "checking rounds for statements");
        }
        self.running = Some(Box::new((cosigner, ReplayPolicies::new(self.engine.clone()))));
        Ok(())
    }

    /// Checks rounds and signs their statements. Returns a component that is needed to continue.
    fn check(&mut self, page: pb::AuditRounds) -> Result<Option<Digest>, Interruption> {
        // Only a successful step puts the cosigner back, so none is used after a difference.
        let Some(mut running) = self.running.take() else { return Ok(None) };
        let (cosigner, policies) = &mut *running;

        let applied = page.rounds.into_iter().try_for_each(|round| {
            apply_round(cosigner, policies, round)?;
            self.note_progress(cosigner);
            Ok(())
        });
        self.sign(cosigner)?;

        let missing = match (applied, policies.take_missing()) {
            (Ok(()), _) => None,
            (Err(Interruption::Stopped(Stop::PolicyUnavailable { .. })), Some(component)) => Some(component),
            (Err(interruption), _) => return Err(interruption),
        };
        self.running = Some(running);
        Ok(missing)
    }

    fn note_progress(&mut self, cosigner: &Cosigner) {
        let settled = cosigner.state().meta.settled;
        if settled >= cosigner.first_round() && settled > self.report.checked {
            (self.report.checked, self.report.is_difference) = (settled, false);
            if self.report.problem.take().is_some() {
                tracing::info!(round = settled.0, "checking rounds for statements again");
            }
        }
    }

    fn sign(&mut self, cosigner: &Cosigner) -> Result<(), Interruption> {
        if let Some(checkpoint) = cosigner.checkpoint().filter(|new| Some(*new) != self.checkpoint.as_ref()) {
            if let Some(file) = &self.file {
                let written = files::replace_file(file, &pack_checkpoint(checkpoint)?);
                written.map_err(|error| Interruption::Local(format!("cannot write {CHECKPOINT_FILE}: {error}")))?;
            }
            self.checkpoint = Some(checkpoint.clone());
        }

        let signed = cosigner.statements().map(|due| (due.clone(), self.key.sign(STATEMENT_TYPE, &due.payload())));
        self.report.signatures = signed.collect();
        Ok(())
    }

    fn add_component(&mut self, digest: Digest, bytes: Vec<u8>) -> Result<(), Interruption> {
        if self.running.as_mut().is_some_and(|running| running.1.add_component(bytes.into()) != digest) {
            return Err(Interruption::Local(format!("the leader does not send the component {digest}")));
        }
        Ok(())
    }

    fn interrupt(&mut self, interruption: Interruption) {
        let is_difference = matches!(interruption, Interruption::Stopped(Stop::Difference(_)));
        let hint = if is_difference || matches!(interruption, Interruption::Stopped(Stop::Gap { .. })) {
            "ask the supers' operator for the cause; to accept their results, set statements.accept_until_round to the \
             current round and restart this validator"
        } else {
            "this validator retries within five minutes"
        };

        let problem = match interruption {
            Interruption::Call(status) => {
                // A super of an earlier release has no such service. The streams to the supers report lost connections.
                tracing::debug!(code = ?status.code(), why = status.message(), "call for statements failed");
                if status.code() == Code::OutOfRange {
                    self.running = None;
                }
                return;
            }
            Interruption::Stopped(stop) => stop.to_string(),
            Interruption::Local(problem) => problem,
        };

        if self.report.problem.as_ref() != Some(&problem) {
            tracing::error!(problem, hint, "not signing statements");
        }
        self.running = None;
        self.report.problem = Some(problem);
        self.report.is_difference = is_difference;
    }
}

fn apply_round(
    cosigner: &mut Cosigner,
    policies: &mut ReplayPolicies,
    round: pb::AuditRound,
) -> Result<(), Interruption> {
    let row = read_row(round.settlement.unwrap_or_default());
    let settlement = unpack_command(&row)?;
    cosigner.announce(row.0, &settlement)?;

    for row in round.commands.into_iter().map(read_row) {
        cosigner.apply(row.0, &unpack_command(&row)?, policies)?;
    }
    if round.complete {
        cosigner.apply(row.0, &settlement, policies)?;
    }
    Ok(())
}
