//! A follower or validator accepts users' records and forwards them to a super. See `protocol.md#records`.
//!
//! A *record* is a user's data with its author's signature. This is the first step of its path, which
//! [`kernel::rules::records`] describes. A *forward* is this node's signed list of the records in one message.
//! [`Ingress::submit`] returns once the supers have given the record a sequence number; the validators may still refuse
//! it.
//!
//! The node forwards records that arrive at about the same time together, and signs them once. If a super fails or does
//! not answer, the node retries with another super. That is safe, because a record is identified by its digest and gets
//! only one sequence number.
//!
//! ```text
//! forward r to super 0   r gets the number 17, but the answer is lost
//! forward r to super 1   the digest is known, so the answer is 17 again
//! ```
//!
//! A follower paces its forwards, so that they do not delay its pongs. See [`net::pace`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use config::PeerAddress;
use futures_util::future::BoxFuture;
use kernel::ClusterId;
use kernel::base::envelope::FORWARD_TYPE;
use kernel::base::limits::FORWARD_RECORDS;
use kernel::model::records::{Forward, ForwardPayload, OrderResult, Record};
use local::batching::{BatchLimits, Batcher};
use net::call::{CallError, answer_within};
use net::cluster_time::ClusterTime;
use net::dial::Dialer;
use net::directory_cache::Supers;
use net::pace::{Upload, Window};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use wire::pb;
use wire::pb::intake_client::IntakeClient;
use wire::records::{self, ForwardedRecords};
use wire::rejection::{RecordRejection, RejectionCode};
use wire::stagger::first_success;

/// Records that may wait to be forwarded. When the queue is full, a submitter waits and then gets the error `busy`.
const QUEUE_CAPACITY: usize = 2_048;
/// Maximum size of the records in one forward, bytes.
const FORWARD_BYTES: usize = 1 << 20;
/// Maximum size of a paced forward, in windows. A slow line then carries a forward in less than two seconds.
const FORWARD_WINDOWS: usize = 4;
/// While a forward is in flight, the next one waits this long for more records.
const BATCH_WAIT: Duration = Duration::from_millis(2);
/// Maximum number of forwards in flight.
const IN_FLIGHT: usize = 2;
/// Timeout for a super's answer. After it, the node tries another super. On a paced connection, it starts when the last
/// byte is sent.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// No new attempt starts after this time; the submitter then gets the last error.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
/// Wait between two attempts.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Lifetime of a forward's signature, ms. A forward normally arrives within a second.
const FORWARD_LIFETIME_MS: u64 = 10 * 60 * 1_000;

/// Accepts records. Clones share the queue.
#[derive(Clone, Debug)]
pub struct Ingress {
    queue: mpsc::Sender<PendingRecord>,
    time: ClusterTime,
    /// Changes whenever a super has accepted a forward.
    delivered: watch::Receiver<()>,
}

#[derive(Debug)]
struct PendingRecord {
    record: Record,
    answer: oneshot::Sender<Result<OrderResult, RecordRejection>>,
}

impl Ingress {
    /// Creates the ingress, and a future that forwards its records until `stop`. The caller must spawn the future.
    pub fn new(dialer: Dialer, supers: Supers, stop: CancellationToken) -> (Self, BoxFuture<'static, ()>) {
        Self::create(dialer, supers, false, stop)
    }

    /// Like [`Self::new`], for a node that must answer pings.
    pub fn paced(dialer: Dialer, supers: Supers, stop: CancellationToken) -> (Self, BoxFuture<'static, ()>) {
        Self::create(dialer, supers, true, stop)
    }

    fn create(
        dialer: Dialer,
        supers: Supers,
        is_paced: bool,
        stop: CancellationToken,
    ) -> (Self, BoxFuture<'static, ()>) {
        let (queue, pending) = mpsc::channel(QUEUE_CAPACITY);
        let time = dialer.known.time().clone();
        let link = Arc::new(SuperLink {
            dialer,
            supers,
            is_paced,
            window: Mutex::new(if is_paced { Window::SMALLEST } else { Window::LARGEST }),
            delivered: watch::Sender::new(()),
            current: tokio::sync::Mutex::new(None),
            next_super: Mutex::new(0),
        });

        (Self { queue, time, delivered: link.delivered.subscribe() }, Box::pin(forward_all(link, pending, stop)))
    }

    /// This node's estimate of the cluster's time, ms since 1970.
    pub fn now_ms(&self) -> u64 {
        self.time.now_ms()
    }

    /// Forwards a record whose signature was checked. Returns when its sequence number is durable.
    ///
    /// # Errors
    /// [`RecordRejection`]. The record was rejected, or it is unknown whether it was accepted.
    pub async fn submit(&self, record: Record) -> Result<OrderResult, RecordRejection> {
        let (answer, mut answered) = oneshot::channel();
        match timeout(ANSWER_TIMEOUT, self.queue.send(PendingRecord { record, answer })).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => return Err(RecordRejection::new(RejectionCode::Stopping, "this node is stopping")),
            Err(_) => {
                let detail = "this node's queue of records is full; try again";
                return Err(RecordRejection::new(RejectionCode::Busy, detail));
            }
        }

        let mut delivered = self.delivered.clone();
        let answer = loop {
            delivered.mark_unchanged();
            let answer = timeout(RETRY_TIMEOUT + ANSWER_TIMEOUT, &mut answered).await;
            // On a slow line, earlier records can take longer than the timeout. The wait goes on while they advance.
            if answer.is_ok() || !delivered.has_changed().unwrap_or(false) {
                break answer;
            }
        };

        match answer {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) | Err(_) => Err(RecordRejection::new(
                RejectionCode::OutcomeUnknown,
                "no super answered in time; the record may or may not have been accepted",
            )),
        }
    }
}

async fn forward_all(link: Arc<SuperLink>, pending: mpsc::Receiver<PendingRecord>, stop: CancellationToken) {
    let mut batcher = Batcher::new(pending, IN_FLIGHT, |pending| (1, pending.record.payload.len()));
    let limits = || BatchLimits { records: FORWARD_RECORDS, bytes: link.forward_bytes(), wait: BATCH_WAIT };
    while let Some(Some((mut batch, permit))) = stop.run_until_cancelled(batcher.next(limits)).await {
        // A submitter that gave up will retry. Its abandoned attempts must not use up a slow line.
        batch.retain(|pending| !pending.answer.is_closed());
        if batch.is_empty() {
            continue;
        }

        let link = Arc::clone(&link);
        let stop = stop.clone();
        tokio::spawn(async move {
            link.deliver(batch, &stop).await;
            drop(permit);
        });
    }
}

/// Connects to one super at a time, and to the next one after a failure.
struct SuperLink {
    dialer: Dialer,
    supers: Supers,
    is_paced: bool,
    /// The window after the last forward.
    window: Mutex<Window>,
    delivered: watch::Sender<()>,
    current: tokio::sync::Mutex<Option<Arc<SubmitStream>>>,
    next_super: Mutex<usize>,
}

/// Why no stream to a super could be opened.
#[derive(Debug, thiserror::Error)]
enum OpenError {
    #[error("this node knows no super yet")]
    NoSuper,
    #[error("no super has accepted this node yet")]
    NotAccepted,
    #[error(transparent)]
    Call(#[from] CallError),
}

/// An open stream to a super.
struct SubmitStream {
    cluster: ClusterId,
    out: mpsc::Sender<pb::ForwardRecords>,
    /// `None` if the connection is not paced.
    upload: Option<Upload>,
    waiting: Arc<Mutex<PendingCalls>>,
    /// Cancelled when the stream has ended or must not be used again.
    broken: CancellationToken,
}

#[derive(Default)]
struct PendingCalls {
    next: u64,
    calls: BTreeMap<u64, oneshot::Sender<Result<Vec<OrderResult>, RecordRejection>>>,
}

impl SuperLink {
    fn forward_bytes(&self) -> usize {
        FORWARD_BYTES.min(FORWARD_WINDOWS * self.window.lock().bytes())
    }

    /// Delivers records to a super, and retries until `RETRY_TIMEOUT` has passed or the node stops.
    async fn deliver(&self, batch: Vec<PendingRecord>, stop: &CancellationToken) {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let (records, answers): (Vec<Record>, Vec<_>) =
            batch.into_iter().map(|pending| (pending.record, pending.answer)).unzip();

        let mut last = RecordRejection::new(RejectionCode::NoSuper, "no super can be reached");
        let result = loop {
            if Instant::now() >= deadline {
                break Err(last);
            }
            match self.attempt(&records).await {
                Ok(answers) => break Ok(answers),
                // Sending the same records again is safe, even if they were ordered.
                Err(why) if why.code.can_retry() => last = why,
                Err(why) => break Err(why),
            }

            // More retries would delay the stop, which would then cut the submitters' requests without an answer.
            if stop.run_until_cancelled(sleep(RETRY_DELAY)).await.is_none() {
                break Err(last);
            }
        };

        match result {
            Ok(results) => {
                self.delivered.send_replace(());
                for (answer, ordered) in answers.into_iter().zip(results) {
                    let _gone = answer.send(Ok(ordered));
                }
            }
            Err(why) => {
                for answer in answers {
                    let _gone = answer.send(Err(why.clone()));
                }
            }
        }
    }

    async fn attempt(&self, records: &[Record]) -> Result<Vec<OrderResult>, RecordRejection> {
        let stream = self.open().await.map_err(|why| RecordRejection::new(RejectionCode::NoSuper, why.to_string()))?;
        let forward = self.sign_forward(&stream.cluster, records)?;

        let (answer, answered) = oneshot::channel();
        let call = {
            let mut waiting = stream.waiting.lock();
            waiting.next += 1;
            let call = waiting.next;
            waiting.calls.insert(call, answer);
            call
        };

        let request = records::write_forwarded_records(&ForwardedRecords { call, forward, records: records.to_vec() });
        let unknown =
            || RecordRejection::new(RejectionCode::OutcomeUnknown, "the super disconnected before it answered");
        if stream.out.send(request).await.is_err() {
            stream.broken.cancel();
            return Err(unknown());
        }

        let answer = match &stream.upload {
            Some(upload) => {
                let answer = upload.answer(ANSWER_TIMEOUT, answered).await;
                *self.window.lock() = upload.window();
                answer
            }
            None => timeout(ANSWER_TIMEOUT, answered).await.ok(),
        };

        match answer {
            Some(Ok(Ok(results))) if results.len() == records.len() => Ok(results),
            Some(Ok(Ok(_))) => {
                Err(RecordRejection::new(RejectionCode::Internal, "the super sent a wrong number of results"))
            }
            Some(Ok(Err(why))) => {
                if why.code.can_retry() {
                    // Another super may accept the records, so the next attempt uses another one.
                    stream.broken.cancel();
                }
                Err(why)
            }
            Some(Err(_)) => Err(unknown()),
            None => {
                stream.broken.cancel();
                Err(unknown())
            }
        }
    }

    fn sign_forward(&self, cluster: &ClusterId, records: &[Record]) -> Result<Forward, RecordRejection> {
        let mut nonce = [0; 16];
        getrandom::fill(&mut nonce)
            .map_err(|error| RecordRejection::new(RejectionCode::Internal, format!("no randomness: {error}")))?;

        let digests = records.iter().map(Record::digest).collect();
        let expires_ms = self.dialer.known.time().now_ms().saturating_add(FORWARD_LIFETIME_MS);
        let payload = ForwardPayload { cluster: cluster.clone(), nonce, expires_ms, digests };
        let payload = payload.payload();
        let signature = self.dialer.key.sign(FORWARD_TYPE, &payload);
        Ok(Forward { ingress: self.dialer.key.id(), payload, signature })
    }

    /// Returns the open stream, or opens one to the next super.
    async fn open(&self) -> Result<Arc<SubmitStream>, OpenError> {
        let mut current = self.current.lock().await;
        // A stream to a restored super may have opened before this node learned of the restore.
        let cluster = self.dialer.known.cluster();
        let is_usable =
            |open: &&Arc<SubmitStream>| !open.broken.is_cancelled() && cluster.as_ref() == Some(&open.cluster);
        if let Some(open) = current.as_ref().filter(is_usable) {
            return Ok(Arc::clone(open));
        }
        *current = None;

        let mut supers = self.supers.borrow().clone();
        let next = {
            let mut next_super = self.next_super.lock();
            let next = *next_super;
            *next_super = next_super.wrapping_add(1);
            next
        };
        let first = next.checked_rem(supers.len()).unwrap_or(0);
        supers.rotate_left(first);

        let opened = first_success(supers.iter().map(|to| self.connect(to)).collect()).await;
        let open = Arc::new(opened.map_err(|mut errors| errors.pop().unwrap_or(OpenError::NoSuper))?);
        *current = Some(Arc::clone(&open));
        Ok(open)
    }

    async fn connect(&self, to: &PeerAddress) -> Result<SubmitStream, OpenError> {
        let cluster = self.dialer.known.cluster().ok_or(OpenError::NotAccepted)?;
        let (channel, upload) = if self.is_paced {
            let (channel, upload) = self.dialer.connect_for_upload(to).await?;
            (channel, Some(upload))
        } else {
            (self.dialer.connect(to).await?.0, None)
        };

        let mut client = IntakeClient::new(channel)
            .max_decoding_message_size(records::MESSAGE_BYTES)
            .max_encoding_message_size(records::MESSAGE_BYTES);
        let (out, outbound) = mpsc::channel(IN_FLIGHT);
        let answer = answer_within(ANSWER_TIMEOUT, client.forward(ReceiverStream::new(outbound))).await?;
        self.dialer.known.time().update_from(answer.metadata());
        let mut inbound = answer.into_inner();

        let open = SubmitStream { cluster, out, upload, waiting: Arc::default(), broken: CancellationToken::new() };
        let waiting = Arc::clone(&open.waiting);
        let broken = open.broken.clone();
        tokio::spawn(async move {
            loop {
                let message = tokio::select! {
                    () = broken.cancelled() => break,
                    message = inbound.message() => message,
                };

                let Ok(Some(message)) = message else { break };
                let Ok(response) = records::read_forwarded_records_answer(message) else { break };
                let call = waiting.lock().calls.remove(&response.call);
                if let Some(answer) = call {
                    let _gone = answer.send(response.results);
                }
            }

            // Drop the pending calls, so that their callers retry with another super.
            broken.cancel();
            waiting.lock().calls.clear();
        });

        Ok(open)
    }
}
