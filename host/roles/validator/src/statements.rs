//! A validator's part: it reads the leader's history, passes it to a [`Cosigner`](kernel::replay::audit::Cosigner), and sends its signatures.
//!
//! This task is independent of the signing of records. Whatever stops it, records are still signed.

mod own_records;
mod work;

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use api::status::Alert;
use config::PeerAddress;
use kernel::{ClusterId, NodeId, RoundId};
use local::retry::RetryDelay;
use net::dial::Dialer;
use parking_lot::Mutex;
use policy::Engine;
use store::Records;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tonic::{Response, Status};
use wire::pb::statements_client::StatementsClient;
use wire::{pb, statements};

use crate::super_streams::ValidatorView;
use work::{Interruption, Work};

/// Timeout of a call. A large keyframe needs minutes on a slow connection.
const CALL_TIMEOUT: Duration = Duration::from_secs(600);

/// Waits after a failed call, which may have carried most of a keyframe or a component. They begin again with each
/// new stream to a leader.
const CALL_RETRY: RetryDelay = RetryDelay::new(Duration::from_millis(250), Duration::from_secs(600));

/// Waits after a problem. They are long, because each attempt downloads and replays a keyframe.
const PROBLEM_RETRY: RetryDelay = RetryDelay::new(Duration::from_secs(5), Duration::from_secs(300));

/// What a validator shows to its own operator.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// The last round that it has checked; 0 = none.
    pub checked: RoundId,
    /// Why it signs no statements.
    pub alert: Option<Alert>,
    /// Whether it has checked a round or found a problem since its start.
    pub has_result: bool,
}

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
    /// The leader need not send these again.
    pub records: Weak<Records>,
    /// Where the checkpoint and a refusal are stored; `None` = only in memory.
    pub folder: Option<PathBuf>,
    pub progress: watch::Sender<Progress>,
    /// The setting `statements.accept_until_round`.
    pub accepted: RoundId,
}

impl StatementSigner {
    /// Follows the leader until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        let mut view = self.view.clone();
        let session = Session { dialer: self.dialer.clone(), work: Arc::new(Mutex::new(Work::new(self))) };
        // The operator must see a stored refusal even if no super answers.
        if let Err(interruption) = session.work(Work::load).await {
            session.interrupt(interruption).await;
        }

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
            self.interrupt(interruption).await;

            let _best_effort = self.report(&mut client).await;
            drop(client);
            sleep(retry.after_failure()).await;
        }
    }

    async fn interrupt(&self, interruption: Interruption) {
        let step = |work: &mut Work| {
            work.interrupt(interruption);
            Ok(())
        };
        let _best_effort = self.work(step).await;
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
                let checkpoint = self.work(Work::load).await?;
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
        let report = self.work(|work| Ok(statements::write_report(work.report()))).await?;
        if !call(client.report(report)).await?.behind {
            return Ok(());
        }

        let step = |work: &mut Work| {
            work.show_lost_rounds();
            Ok(())
        };
        self.work(step).await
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
