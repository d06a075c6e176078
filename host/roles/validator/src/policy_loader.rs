//! Prepares the signing policies that a super sends, and reports the results to it.
//!
//! A large component arrives over a connection of its own, so batches and heartbeats do not wait for it. It is kept on disk,
//! so a restart downloads nothing.

use std::sync::Arc;
use std::time::Duration;

use config::PeerAddress;
use kernel::Digest;
use kernel::base::limits::{COMPONENT_BYTES, STAGE_S};
use kernel::model::policies::WasiAnswers;
use local::retry::RetryDelay;
use net::call::{CallError, answer_within};
use net::dial::Dialer;
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_blocking;
use wire::pb;
use wire::pb::statements_client::StatementsClient;
use wire::records::{FromValidator, write_validator_message};

use crate::signer::Signer;

const FIRST_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Long, because each attempt can carry most of a component. A new stream begins with the first delay again.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(600);
/// The largest component, and the message around it.
const ANSWER_BYTES: usize = COMPONENT_BYTES + (1 << 10);

/// Belongs to one stream.
pub(crate) struct PolicyLoader {
    signer: Signer,
    dialer: Dialer,
    source: PeerAddress,
    out: mpsc::Sender<pb::FromValidator>,
    /// Is closed when the large policy that came last has been prepared.
    last_turn: parking_lot::Mutex<Option<oneshot::Receiver<()>>>,
}

impl PolicyLoader {
    pub(crate) fn new(
        signer: Signer,
        dialer: Dialer,
        source: PeerAddress,
        out: mpsc::Sender<pb::FromValidator>,
    ) -> Arc<Self> {
        Arc::new(Self { signer, dialer, source, out, last_turn: parking_lot::Mutex::default() })
    }

    pub(crate) async fn prepare(
        self: Arc<Self>,
        policy: Digest,
        component: Vec<u8>,
        config: String,
        wasi_answers: WasiAnswers,
    ) {
        let error = self.signer.prepare(policy, component, config, wasi_answers).await.err().map(|why| why.to_string());
        if let Some(why) = &error {
            tracing::error!(%policy, why, "signing policy cannot run on this validator");
        }
        self.report(policy, error).await;
    }

    /// Large policies take turns in the order of these calls, because the leader sends the active one first.
    pub(crate) fn prepare_large(
        self: Arc<Self>,
        policy: Digest,
        component: Digest,
        config: String,
        wasi_answers: WasiAnswers,
    ) -> impl Future<Output = ()> + use<> {
        let (turn, ended) = oneshot::channel();
        let earlier = self.last_turn.lock().replace(ended);

        async move {
            let _turn = turn;
            // Each new leader sends all policies again.
            let is_prepared = self.signer.is_prepared(&policy, wasi_answers);
            // Another config needs no compiler, and may be urgent.
            let is_compiled = self.signer.prepared_components().contains(&component);

            let wait = async {
                if let Some(earlier) = earlier {
                    let _closed = earlier.await;
                }
            };
            let work = async {
                if is_prepared {
                    return self.report(policy, None).await;
                }
                tokio::select! {
                    bytes = self.fetch(component) => Arc::clone(&self).prepare(policy, bytes, config, wasi_answers).await,
                    // The next stream starts the download again.
                    () = self.out.closed() => {}
                }
            };

            if is_compiled {
                tokio::join!(wait, work);
            } else {
                wait.await;
                work.await;
            }
        }
    }

    /// Reads a component from the disk, or downloads it until the super answers. The signer verifies the digest.
    async fn fetch(&self, digest: Digest) -> Vec<u8> {
        let engine = self.signer.engine();
        if let Ok(Some(bytes)) = spawn_blocking(move || engine.stored_component(digest)).await {
            return bytes;
        }

        let mut retry = RetryDelay::new(FIRST_RETRY_DELAY, MAX_RETRY_DELAY);
        let bytes = loop {
            match self.request(digest).await {
                Ok(bytes) => break bytes,
                Err(error) => tracing::warn!(component = %digest, %error, "cannot download a signing policy; retrying"),
            }
            tokio::time::sleep(retry.after_failure()).await;
        };

        let engine = self.signer.engine();
        let copy = bytes.clone();
        let _best_effort = spawn_blocking(move || engine.store_component(&copy)).await;
        bytes
    }

    async fn request(&self, digest: Digest) -> Result<Vec<u8>, CallError> {
        let (channel, _) = self.dialer.connect(&self.source).await?;
        let mut client = StatementsClient::new(channel).max_decoding_message_size(ANSWER_BYTES);

        let call = client.component(pb::AuditComponentRequest { digest: digest.0.to_vec() });
        Ok(answer_within(Duration::from_secs(STAGE_S), call).await?.into_inner().component)
    }

    async fn report(&self, policy: Digest, error: Option<String>) {
        let _gone = self.out.send(write_validator_message(&FromValidator::PolicyReadiness { policy, error })).await;
    }
}
