//! Prepares the signing policies that a super sends, and reports the results to it.
//!
//! A large component arrives over a connection of its own, so batches and heartbeats do not wait for it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use config::PeerAddress;
use kernel::Digest;
use kernel::base::limits::{COMPONENT_BYTES, STAGE_S};
use net::call::{CallError, answer_within};
use net::dial::Dialer;
use net::retry::RetryDelay;
use tokio::sync::{Mutex, mpsc};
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
    /// Locked during a download. While a component is being prepared, policies with other configs share it.
    last_download: Mutex<Weak<Download>>,
}

struct Download {
    digest: Digest,
    bytes: Vec<u8>,
}

impl PolicyLoader {
    pub(crate) fn new(
        signer: Signer,
        dialer: Dialer,
        source: PeerAddress,
        out: mpsc::Sender<pb::FromValidator>,
    ) -> Arc<Self> {
        Arc::new(Self { signer, dialer, source, out, last_download: Mutex::default() })
    }

    pub(crate) async fn prepare(
        self: Arc<Self>,
        policy: Digest,
        component: Vec<u8>,
        config: String,
        answers_wasi: bool,
    ) {
        let error = self.signer.prepare(policy, component, config, answers_wasi).await.err().map(|why| why.to_string());
        if let Some(why) = &error {
            tracing::error!(%policy, why, "signing policy cannot run on this validator");
        }
        self.report(policy, error).await;
    }

    pub(crate) async fn download_and_prepare(
        self: Arc<Self>,
        policy: Digest,
        component: Digest,
        config: String,
        answers_wasi: bool,
    ) {
        // Each new leader sends all policies again.
        if self.signer.is_prepared(&policy, answers_wasi) {
            return self.report(policy, None).await;
        }

        let download = tokio::select! {
            download = self.download(component) => download,
            // The next stream starts the download again.
            () = self.out.closed() => return,
        };
        self.prepare(policy, download.bytes.clone(), config, answers_wasi).await;
    }

    /// Retries until the super answers. The signer verifies the digest.
    async fn download(&self, digest: Digest) -> Arc<Download> {
        let mut last = self.last_download.lock().await;
        if let Some(download) = last.upgrade().filter(|download| download.digest == digest) {
            return download;
        }

        let mut retry = RetryDelay::new(FIRST_RETRY_DELAY, MAX_RETRY_DELAY);
        let bytes = loop {
            match self.request(digest).await {
                Ok(bytes) => break bytes,
                Err(error) => tracing::warn!(component = %digest, %error, "cannot download a signing policy; retrying"),
            }
            tokio::time::sleep(retry.after_failure()).await;
        };

        let download = Arc::new(Download { digest, bytes });
        *last = Arc::downgrade(&download);
        download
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
