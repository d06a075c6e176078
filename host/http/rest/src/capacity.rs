//! Limits on concurrent requests per listener. Requests over the limit are rejected as `busy`. The admin socket has
//! its own, so a flood over TCP cannot lock out an operator.
//!
//! Lists and history need CPU time that pings on the same machine need too. So only a few are read concurrently, and
//! lists leave one core free if the machine has several. Decoding history can take a second, so it has its own limit.
//!
//! Reads of one or two rows are not limited, because they only wait for the current commit. With a limit, claims would
//! wait for each other and be committed one by one instead of together. Health routes do not count towards the limit,
//! because a flood of requests must not make the node look dead.

use std::any::Any;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api::problem::{Code, Problem};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::input::BODY_BYTES;
use super::unsent::UnsentResponses;
use crate::Answer;

/// Maximum number of concurrent requests.
pub const REQUESTS: usize = 768;
/// A read or an upload counts as this many requests, because it may hold a thread and much memory. A small change
/// mostly waits for the log, which commits more at once if more are waiting.
const HEAVY_WEIGHT: u32 = 3;
/// Maximum number of open event streams.
const EVENT_STREAMS: usize = 256;
/// Maximum number of record streams: each may buffer a batch with its proofs, about 4 MiB.
const RECORD_STREAMS: usize = 64;

/// The capacity of one listener.
#[derive(Debug)]
pub struct Capacity {
    /// Requests in progress whose body is complete.
    pub requests: Arc<Semaphore>,
    /// Large responses that clients have not read yet.
    pub unsent: UnsentResponses,
    pub event_streams: Arc<Semaphore>,
    /// Streams of sealed records.
    pub record_streams: Arc<Semaphore>,
    /// Lists from the state.
    pub lists: ReadLimiter,
    pub history: ReadLimiter,
    /// Explanations, one at a time: each runs the ban policy, and rounds must not wait for the engine.
    pub explanations: ReadLimiter,
    /// Reads of the complete state: counts of members for metrics, and the state's digest.
    pub counts: ReadLimiter,
    /// Dry runs of policies, and fits of the forecast; each uses a core for seconds.
    pub dry_runs: ReadLimiter,
    /// Backups, one at a time: a backup stores a copy of the state on disk.
    pub backups: Arc<Semaphore>,
}

impl Default for Capacity {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZeroUsize::get);
        Self {
            requests: Arc::new(Semaphore::new(REQUESTS)),
            unsent: UnsentResponses::default(),
            event_streams: Arc::new(Semaphore::new(EVENT_STREAMS)),
            record_streams: Arc::new(Semaphore::new(RECORD_STREAMS)),
            lists: ReadLimiter::new(cores - 1),
            history: ReadLimiter::new(cores / 2),
            explanations: ReadLimiter::new(1),
            counts: ReadLimiter::new(1),
            dry_runs: ReadLimiter::new(1),
            backups: Arc::new(Semaphore::new(1)),
        }
    }
}

/// A limit on concurrent reads.
#[derive(Debug)]
pub struct ReadLimiter {
    semaphore: Arc<Semaphore>,
}

impl ReadLimiter {
    fn new(max: usize) -> Self {
        Self { semaphore: Arc::new(Semaphore::new(max.max(1))) }
    }

    /// Runs a read on a blocking thread when there is capacity.
    ///
    /// # Errors
    /// `busy` if there is no capacity within `max_wait`.
    pub fn run<T: Send + 'static>(
        &self,
        max_wait: Duration,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Answer<'_, T> {
        downcast(self.run_boxed(max_wait, Box::new(move || Box::new(work()))))
    }

    fn run_boxed(&self, max_wait: Duration, work: Work) -> Answer<'_, AnyValue> {
        Box::pin(async move {
            let permit = tokio::time::timeout(max_wait, Arc::clone(&self.semaphore).acquire_owned()).await;
            let Ok(Ok(permit)) = permit else {
                return Err(Problem::new(Code::Busy, "this node is processing its maximum number of reads"));
            };

            // The read counts until it ends, even if its client has disconnected.
            let work = move || {
                let done = work();
                drop(permit);
                done
            };
            run_blocking(Box::new(work)).await
        })
    }

    /// Takes all capacity, until the permits are dropped.
    #[cfg(any(test, feature = "testing"))]
    pub fn take_all(&self) -> Vec<OwnedSemaphorePermit> {
        std::iter::from_fn(|| Arc::clone(&self.semaphore).try_acquire_owned().ok()).collect()
    }
}

/// Runs a read on a blocking thread.
pub fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Answer<'static, T> {
    downcast(run_blocking(Box::new(move || Box::new(work()))))
}

/// The result of a read, whatever its type. Code that is generic over that type would be compiled once per route.
pub type AnyValue = Box<dyn Any + Send>;

type Work = Box<dyn FnOnce() -> AnyValue + Send>;

/// Gives the result of a read its type back.
pub fn downcast<T: Send + 'static>(read: Answer<'_, AnyValue>) -> Answer<'_, T> {
    Box::pin(async move { read.await?.downcast().map(|value| *value).map_err(|_| Problem::of(Code::Internal)) })
}

fn run_blocking(work: Work) -> Answer<'static, AnyValue> {
    Box::pin(async move {
        tokio::task::spawn_blocking(work).await.map_err(|error| {
            tracing::error!(%error, "read failed: it panicked, or the node is stopping");
            Problem::of(Code::Internal)
        })
    })
}

/// The capacity that a request uses until its response is ready. A request without a body takes the capacity
/// immediately. A request with a body takes it when the body is complete, so slow clients only use a connection.
#[derive(Clone, Debug)]
pub struct RequestPermit {
    requests: Arc<Semaphore>,
    permit: Arc<OnceLock<OwnedSemaphorePermit>>,
}

impl RequestPermit {
    /// Creates a permit that uses no capacity yet.
    pub fn new(requests: &Arc<Semaphore>) -> Self {
        Self { requests: Arc::clone(requests), permit: Arc::default() }
    }

    pub(crate) fn acquire_for_body(&self, bytes: usize) -> Result<(), Problem> {
        self.acquire_weight(if bytes > BODY_BYTES { HEAVY_WEIGHT } else { 1 })
    }

    pub(crate) fn acquire_for_read(&self) -> Result<(), Problem> {
        self.acquire_weight(HEAVY_WEIGHT)
    }

    fn acquire_weight(&self, weight: u32) -> Result<(), Problem> {
        let permit = Arc::clone(&self.requests).try_acquire_many_owned(weight).map_err(|_| Problem::of(Code::Busy))?;
        // If the request has a permit already, the second one is dropped here.
        let _second = self.permit.set(permit);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_admitted(acquire: fn(&RequestPermit) -> Result<(), Problem>) -> usize {
        let capacity = Capacity::default();
        let permits: Vec<_> = (0..1_000).map(|_| RequestPermit::new(&capacity.requests)).collect();
        permits.iter().filter(|permit| acquire(permit).is_ok()).count()
    }

    #[test]
    fn more_changes_than_reads_may_be_in_progress() {
        assert_eq!(count_admitted(|permit| permit.acquire_for_body(BODY_BYTES)), 768);
        assert_eq!(count_admitted(|permit| permit.acquire_for_body(BODY_BYTES + 1)), 256);
        assert_eq!(count_admitted(RequestPermit::acquire_for_read), 256);
    }
}
