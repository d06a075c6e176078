//! Single calls to validators: for a record, for a search, and for their holdings. Each answer is verified.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use config::PeerAddress;
use futures_util::future::BoxFuture;
use kernel::rules::records::absence::Unsearched;
use kernel::rules::records::copies::Holdings;
use kernel::{Digest, NodeId};
use net::call::CallError;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::timeout;
use tonic::transport::Channel;
use trust::Signers;
use wire::pb;
use wire::pb::keeper_client::KeeperClient;
use wire::records::{self, Fetched, RecordQuery, RecordWithProof, SearchPage};

use super::{AcceptError, RecordSync, random_number};

/// Timeout for a call, in addition to the requested wait. Beside two streams, the slowest line needs 9 s for the largest
/// record.
const CALL_TIMEOUT: Duration = Duration::from_secs(12);
/// HTTP/2 lets a new connection receive this many bytes before its own window applies. Until then, each call has a
/// window to itself, so only a few may run at the same time.
const UNPACED_BYTES: usize = 64 << 10;
const FIRST_CALLS: usize = 2;

/// Why a validator's answer is missing or of no use.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    #[error("this node knows no other validator")]
    NoValidator,
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("the validator sent another record")]
    OtherRecord,
    #[error(transparent)]
    Rejected(#[from] AcceptError),
}

/// Calls at the same time share one connection to a validator, and so one window. It closes with the last of them,
/// because a validator cannot keep one open for every follower.
#[derive(Clone)]
pub(super) struct Connections {
    open: Arc<Mutex<BTreeMap<Option<NodeId>, Weak<Connection>>>>,
    /// Index of the validator that is asked first.
    first: Arc<AtomicUsize>,
}

struct Connection {
    channel: OnceCell<Channel>,
    /// Closed once the connection has received [`UNPACED_BYTES`].
    first_calls: Semaphore,
    received_bytes: AtomicUsize,
}

impl Default for Connection {
    fn default() -> Self {
        Self { channel: OnceCell::new(), first_calls: Semaphore::new(FIRST_CALLS), received_bytes: AtomicUsize::new(0) }
    }
}

impl Default for Connections {
    fn default() -> Self {
        Self { open: Arc::default(), first: Arc::new(AtomicUsize::new(random_number())) }
    }
}

impl Connections {
    fn to(&self, validator: &PeerAddress) -> Arc<Connection> {
        let mut open = self.open.lock();
        open.retain(|_, connection| connection.strong_count() > 0);
        let connection = open.get(&validator.key).and_then(Weak::upgrade).unwrap_or_default();
        open.insert(validator.key, Arc::downgrade(&connection));
        connection
    }
}

impl RecordSync {
    /// `wait` is the time for which the validator may wait before it answers.
    async fn call<T: prost::Message, F: Future<Output = Result<tonic::Response<T>, tonic::Status>>>(
        &self,
        to: &PeerAddress,
        wait: Duration,
        call: impl FnOnce(KeeperClient<Channel>) -> F,
    ) -> Result<T, CallError> {
        let connection = self.connections.to(to);
        let answer = async {
            let connect = async || self.dialer.connect_paced(to, self.first_window()).await.map(|(channel, _)| channel);
            let channel = connection.channel.get_or_try_init(connect).await?.clone();
            // A call that waits must not hold up the others. It fetches a record that was uploaded at the line's pace.
            let _permit = if wait.is_zero() { connection.first_calls.acquire().await.ok() } else { None };
            let answer =
                call(KeeperClient::new(channel).max_decoding_message_size(records::MESSAGE_BYTES)).await?.into_inner();

            let bytes = answer.encoded_len();
            if connection.received_bytes.fetch_add(bytes, Ordering::Relaxed).saturating_add(bytes) >= UNPACED_BYTES {
                connection.first_calls.close();
            }
            Ok(answer)
        };

        let result = timeout(wait + CALL_TIMEOUT, answer).await.unwrap_or(Err(CallError::Timeout));
        if result.is_err() {
            self.connections.open.lock().remove(&to.key);
        }
        result
    }

    /// The other validators with their indexes, beginning with the one that answered last.
    async fn validators_in_turn(&self) -> Vec<(usize, PeerAddress)> {
        self.look_up(|_| Some(())).await;
        let mut validators: Vec<_> = self.validators().into_iter().enumerate().collect();
        let first = self.connections.first.load(Ordering::Relaxed).checked_rem(validators.len());
        validators.rotate_left(first.unwrap_or(0));
        validators
    }

    pub(super) async fn holdings_of(&self, to: &PeerAddress) -> Result<Holdings, CallError> {
        let request = pb::HoldingsRequest { cluster: self.cluster.to_string() };
        let answer = self.call(to, Duration::ZERO, async |mut client| client.holdings(request).await).await?;
        records::read_holdings(&answer.holdings).map_err(CallError::Malformed)
    }

    /// Fetches one record of any incarnation. If the record is not sealed yet, waits up to `wait`.
    ///
    /// # Errors
    /// The [`AskError`] of the last validator, if none has answered.
    pub fn fetch(&self, digest: Digest, wait: Duration) -> BoxFuture<'_, Result<Option<RecordWithProof>, AskError>> {
        Box::pin(async move {
            let mut result = Err(AskError::NoValidator);
            for (index, to) in self.validators_in_turn().await {
                // Once one validator has waited for the seal, the others need not wait again.
                match self.fetch_from(&to, digest, if result.is_ok() { Duration::ZERO } else { wait }).await {
                    Ok(Fetched::Found(found)) => {
                        self.connections.first.store(index, Ordering::Relaxed);
                        return Ok(Some(*found));
                    }
                    Ok(Fetched::Missing(_)) => result = Ok(None),
                    Err(why) => result = result.or(Err(why)),
                }
            }
            result
        })
    }

    /// Fetches a sealed record for a client that must learn why it is absent.
    ///
    /// # Errors
    /// For each other validator, what it could not search, or why it gave no answer.
    pub(crate) async fn fetch_or_explain(
        &self,
        digest: Digest,
    ) -> Result<RecordWithProof, Vec<Result<Unsearched, AskError>>> {
        let mut answers = Vec::new();
        for (index, to) in self.validators_in_turn().await {
            answers.push(match self.fetch_from(&to, digest, Duration::ZERO).await {
                Ok(Fetched::Found(found)) => {
                    self.connections.first.store(index, Ordering::Relaxed);
                    return Ok(*found);
                }
                Ok(Fetched::Missing(unsearched)) => Ok(unsearched),
                Err(why) => Err(why),
            });
        }
        Err(answers)
    }

    async fn fetch_from(&self, to: &PeerAddress, digest: Digest, wait: Duration) -> Result<Fetched, AskError> {
        let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
        let request = records::write_fetch_request(&self.cluster.to_string(), digest, wait_ms);
        let answer = self.call(to, wait, async |mut client| client.fetch(request).await).await?;
        let mut fetched = records::read_fetch_answer(answer).map_err(CallError::Malformed)?;
        if let Fetched::Found(found) = &mut fetched {
            self.verify(to, std::slice::from_mut(found.as_mut()), |found| found.record.digest() == digest).await?;
        }
        Ok(fetched)
    }

    /// Asks validators until one has all records for the page. Returns the pages of those that answered.
    pub(crate) async fn search_validators(&self, query: &RecordQuery) -> Vec<SearchPage> {
        let mut pages = Vec::new();
        for (index, to) in self.validators_in_turn().await {
            match self.search_on(&to, query).await {
                Ok(page) if page.is_complete => {
                    self.connections.first.store(index, Ordering::Relaxed);
                    pages.push(page);
                    break;
                }
                Ok(page) => pages.push(page),
                Err(why) => tracing::debug!(validator = %to, why = why.to_string(), "no answer to a search"),
            }
        }
        pages
    }

    async fn search_on(&self, to: &PeerAddress, query: &RecordQuery) -> Result<SearchPage, AskError> {
        let request = records::write_search_request(&self.cluster.to_string(), query);
        let answer = self.call(to, Duration::ZERO, async |mut client| client.search(request).await).await?;
        let mut page = records::read_search_answer(&answer).map_err(CallError::Malformed)?;
        self.verify(to, &mut page.records, |found| query.accepts(found)).await?;
        Ok(page)
    }

    /// Checks that the records are the wanted ones and are sealed, and drops refused bodies.
    async fn verify(
        &self,
        from: &PeerAddress,
        records: &mut [RecordWithProof],
        is_wanted: impl Fn(&RecordWithProof) -> bool,
    ) -> Result<(), AskError> {
        let verifying = async {
            // The records of a batch share its certificate.
            for batch in records.chunk_by(|one, next| one.proof.certificate == next.proof.certificate) {
                let Some(certificate) = batch.first().map(|found| &found.proof.certificate) else { continue };
                if !batch.iter().all(&is_wanted) {
                    return Err(AskError::OtherRecord);
                }

                let Signers { keys, quorum } = self.signers_of(certificate).await?;
                let checked = batch.iter().try_for_each(RecordWithProof::check).and(certificate.check(&keys, quorum));
                checked.map_err(|source| AcceptError::Proof { batch: certificate.attestation.batch, source })?;
                // A page can have hundreds of certificates, and pings must not wait for them.
                tokio::task::yield_now().await;
            }
            Ok(())
        };

        if let Err(why) = verifying.await {
            tracing::warn!(validator = %from, why = why.to_string(), "fetched record does not verify");
            return Err(why);
        }

        records.iter_mut().for_each(RecordWithProof::withhold_if_refused);
        Ok(())
    }
}
