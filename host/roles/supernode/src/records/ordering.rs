//! Orders records: a super accepts them from other nodes, checks their signatures, and writes them to the log in
//! batches. See `protocol.md#records`.
//!
//! The super accepts a limited number of unanswered calls per stream, so that one node cannot fill the queue. The
//! replicated state repeats the signature checks before it charges a fee, and validators do before they sign.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use api::header::{self, BadRecord};
use api::problem::Problem;
use kernel::model::records::{Forward, ForwardError, Order, OrderResult, SubmittedRecord};
use kernel::{Command, NodeId, Rejection, Reply};
use local::batching::{BatchLimits, Batcher};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use wire::records::{ForwardedRecords, ForwardedRecordsAnswer};
use wire::rejection::{RecordRejection, RejectionCode};

use super::hub::Hub;
use crate::audit_reports::AuditReports;
use crate::group::{Group, GroupError};

/// Maximum number of [`ForwardChunk`]s that wait for a batch.
const QUEUE_CAPACITY: usize = 256;
/// Maximum number of batches that one super has in flight. Records that arrive meanwhile fill the next batch, because a
/// full batch costs hardly more than a small one.
const IN_FLIGHT: usize = 2;
/// A batch is in flight until it is sealed, but at most for this time after it was ordered. Missing validators
/// therefore do not stop the ordering.
const MAX_SEAL_WAIT: Duration = Duration::from_millis(50);
/// Added to [`MAX_SEAL_WAIT`] for each record. Otherwise busy validators would look missing, and get more batches.
const SEAL_WAIT_PER_RECORD: Duration = Duration::from_micros(500);
/// Maximum number of threads that check signatures.
const MAX_CHECKS: usize = 2;

/// Accepts and orders records. Clones share the queue.
#[derive(Clone)]
pub struct RecordOrderer {
    group: Group,
    hub: Hub,
    reports: AuditReports,
    queue: mpsc::Sender<ForwardChunk>,
    checks: Arc<Semaphore>,
}

/// Records from one forwarded message ([`Forward`]) that fit into one batch.
#[derive(Debug)]
struct ForwardChunk {
    forward: Arc<Forward>,
    records: Vec<SubmittedRecord>,
    bytes: usize,
    answer: oneshot::Sender<Result<Vec<OrderResult>, RecordRejection>>,
}

impl RecordOrderer {
    /// Creates the orderer, and a future that orders its records until `stop`. The caller must spawn the future.
    pub fn new(
        group: Group,
        hub: Hub,
        reports: AuditReports,
        stop: CancellationToken,
    ) -> (Self, impl Future<Output = ()> + Send + 'static) {
        let (queue, chunks) = mpsc::channel(QUEUE_CAPACITY);
        let work = order_all(group.clone(), chunks, stop);
        (Self { group, hub, reports, queue, checks: Arc::new(Semaphore::new(MAX_CHECKS)) }, work)
    }

    /// Orders the records that the node `by` forwards. Returns when their order is durable.
    pub async fn submit(&self, by: NodeId, forwarded_records: ForwardedRecords) -> ForwardedRecordsAnswer {
        let call = forwarded_records.call;
        ForwardedRecordsAnswer { call, results: self.order(by, forwarded_records).await }
    }

    async fn order(
        &self,
        by: NodeId,
        forwarded_records: ForwardedRecords,
    ) -> Result<Vec<OrderResult>, RecordRejection> {
        self.check_forwarder(&by)?;
        self.check_validators_heard()?;
        let (batch_records, batch_bytes) = self.group.read(|state| {
            (state.settings.active.batch_records.max(1) as usize, state.settings.active.batch_bytes as usize)
        });
        let (forward, submitted) = self.check(forwarded_records).await?;
        let forward = Arc::new(forward);

        let mut answers = Vec::new();
        // A forward can exceed the limits of a batch, so it is split. Each chunk carries the whole signed list of
        // digests, because the signature cannot be split.
        let mut rest = VecDeque::from(submitted);
        while !rest.is_empty() {
            let mut records = Vec::new();
            let mut bytes = 0;
            while let Some(next) = rest.front().map(|next| next.record.payload.len()) {
                if !records.is_empty() && (records.len() >= batch_records || bytes + next > batch_bytes) {
                    break;
                }
                bytes += next;
                records.extend(rest.pop_front());
            }

            let (answer, answered) = oneshot::channel();
            let chunk = ForwardChunk { forward: Arc::clone(&forward), records, bytes, answer };
            self.queue
                .send(chunk)
                .await
                .map_err(|_| RecordRejection::new(RejectionCode::Stopping, "this super is stopping"))?;
            answers.push(answered);
        }

        let mut all = Vec::new();
        for answered in answers {
            all.extend(
                answered
                    .await
                    .map_err(|_| RecordRejection::new(RejectionCode::Stopping, "this super is stopping"))??,
            );
        }
        Ok(all)
    }

    /// Only validators and followers in the queue may forward records. Anyone can create a key, so a key alone is not
    /// enough.
    fn check_forwarder(&self, by: &NodeId) -> Result<(), RecordRejection> {
        self.group.read(|state| {
            let member =
                state.members.get(by).map(|member| !member.hot.queue_state.is_out() && state.check_key(by).is_ok());
            if member == Some(true) || state.records.validators.get(by).is_some() {
                return Ok(());
            }

            let why = "only validators and followers in the queue may forward records; this node is neither";
            Err(RecordRejection::new(RejectionCode::NotANode, why))
        })
    }

    /// This super may have started on an old disk, and only the validators' hellos can show that. The wait is limited,
    /// because missing validators must not stop the ordering.
    fn check_validators_heard(&self) -> Result<(), RecordRejection> {
        let are_missing = || self.group.read(|state| self.hub.last_messages(state).len() < state.validators_to_hear());
        if self.reports.is_shortly_after_start() && are_missing() {
            let why = "this super has just started, and waits for the validators; try again";
            return Err(RecordRejection::new(RejectionCode::NoLeader, why));
        }
        Ok(())
    }

    /// Checks the signatures and headers of all records.
    async fn check(
        &self,
        forwarded_records: ForwardedRecords,
    ) -> Result<(Forward, Vec<SubmittedRecord>), RecordRejection> {
        let cluster = self.group.read(|state| state.group.cluster.clone());
        let now_ms = self.group.now_ms();
        let permit = Arc::clone(&self.checks).acquire_owned().await;
        let permit = permit.map_err(|_| RecordRejection::new(RejectionCode::Stopping, "this super is stopping"))?;

        let checked = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let ForwardedRecords { forward, records, .. } = forwarded_records;
            let forged = |why: String| RecordRejection::new(RejectionCode::Forged, why);
            // A restore begins a new incarnation, also while records are in flight.
            let wrong_cluster = || {
                let why = format!("the record is not for the cluster {cluster}, which may just have been restored");
                RecordRejection::new(RejectionCode::WrongCluster, why)
            };

            let all: Vec<_> = records.iter().collect();
            let forwarded = forward
                .check(&cluster, &all)
                .map_err(|why| if why == ForwardError::Cluster { wrong_cluster() } else { forged(why.to_string()) })?;
            if forwarded.expires_ms <= now_ms {
                return Err(RecordRejection::new(
                    RejectionCode::Expired,
                    "the forward has expired: check the forwarding node's clock",
                ));
            }

            let submitted = records.into_iter().map(|record| {
                let header = header::read(&record, &cluster).map_err(|why| {
                    if matches!(why, BadRecord::OtherCluster(_)) { wrong_cluster() } else { forged(why.to_string()) }
                })?;
                Ok(SubmittedRecord { record, forward: 0, expires_ms: header.expires_ms })
            });
            Ok((forward, submitted.collect::<Result<_, RecordRejection>>()?))
        });
        checked.await.map_err(|_| RecordRejection::new(RejectionCode::Internal, "checking the records failed"))?
    }
}

/// Groups the chunks into batches and orders them.
async fn order_all(group: Group, chunks: mpsc::Receiver<ForwardChunk>, stop: CancellationToken) {
    let mut batcher = Batcher::new(chunks, IN_FLIGHT, |chunk| (chunk.records.len(), chunk.bytes));
    let limits = || {
        group.read(|state| {
            let settings = &state.settings.active;
            BatchLimits {
                records: usize::try_from(settings.batch_records).unwrap_or(usize::MAX),
                bytes: usize::try_from(settings.batch_bytes).unwrap_or(usize::MAX),
                wait: Duration::from_millis(settings.batch_ms),
            }
        })
    };

    while let Some(Some((chunks, permit))) = stop.run_until_cancelled(batcher.next(limits)).await {
        let group = group.clone();
        tokio::spawn(async move {
            let records = chunks.iter().map(|chunk| chunk.records.len()).sum::<usize>() as u32;
            if let Some(batch) = order_batch(&group, chunks).await {
                let max_wait = MAX_SEAL_WAIT + SEAL_WAIT_PER_RECORD * records;
                let _is_sealed = timeout(max_wait, wait_until_sealed(&group, batch)).await;
            }
            drop(permit);
        });
    }
}

/// Waits until a batch is sealed.
async fn wait_until_sealed(group: &Group, batch: u64) {
    let mut applied = group.applied();
    while group.read(|state| state.records.index.pending.contains(&batch)) {
        if applied.changed().await.is_err() {
            return;
        }
    }
}

/// Orders the records of several chunks as one batch. Returns the batch's number, or `None` if no record was ordered.
async fn order_batch(group: &Group, chunks: Vec<ForwardChunk>) -> Option<u64> {
    let mut order = Order { now_ms: group.now_ms(), ..Order::default() };
    let mut answers = Vec::new();
    for ForwardChunk { forward, records, answer, .. } in chunks {
        let forward_index = u16::try_from(order.forwards.len()).unwrap_or(u16::MAX);
        order.forwards.push(Arc::unwrap_or_clone(forward));
        answers.push((answer, records.len()));
        order
            .records
            .extend(records.into_iter().map(|submitted| SubmittedRecord { forward: forward_index, ..submitted }));
    }

    let reply = group.propose(Command::Order(Box::new(order))).await;
    let mut batch = None;
    let mut results = match reply {
        Ok(Ok(Reply::Ordered(results))) => {
            // Records that were ordered before belong to older batches, so the highest number is that of the new batch.
            let batches = results.iter().filter_map(|result| match result {
                OrderResult::At { batch, .. } => Some(*batch),
                OrderResult::Refused(_) => None,
            });
            batch = batches.max();
            Ok(results.into_iter())
        }
        Ok(Ok(_)) => Err(RecordRejection::new(RejectionCode::Internal, "unexpected reply to an order of records")),
        Ok(Err(Rejection::LostHistory)) => {
            Err(RecordRejection::new(RejectionCode::LostHistory, Problem::from(Rejection::LostHistory).summary()))
        }
        // The whole batch is rejected, for example if a setting has just lowered its maximum size.
        Ok(Err(reject)) => Err(RecordRejection::new(RejectionCode::Refused, Problem::from(reject).summary())),
        Err(GroupError::Unknown) => Err(RecordRejection::new(
            RejectionCode::OutcomeUnknown,
            "no answer in time; the records may or may not have been ordered",
        )),
        Err(error) => Err(RecordRejection::new(RejectionCode::NoLeader, error.to_string())),
    };

    for (answer, count) in answers {
        let chunk_results = results.as_mut().map(|results| results.by_ref().take(count).collect());
        let _gone = answer.send(chunk_results.map_err(|refused| refused.clone()));
    }
    batch
}
