//! The limits of the API. Clients share each of them by the rule of [`net::share`], and get `busy` beyond their share.
//!
//! Reads need processor time that pings on the same machine need too. So only a few run at once, and lists leave one
//! core free if the machine has several. Decoding history can take a second, so it has its own limit.

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use api::problem::{Code, Problem};
use net::listen::http_gate::HttpLimits;
use net::share::{Share, Shared};

use crate::Answer;
use crate::requester::Requester;

/// A response up to this size needs no share of [`UNSENT_BYTES`]. The limit of requests is enough for those.
pub const SMALL_BYTES: usize = 64 << 10;
/// Maximum size of the large responses that clients have not read yet.
pub const UNSENT_BYTES: usize = 128 << 20;
/// The same on other nodes than supers. They often run on small machines, and their largest response is a page of records.
const SMALL_NODE_UNSENT_BYTES: usize = 32 << 20;
const UNSENT: &str = "bytes of unread responses";
/// Maximum number of open event streams.
const EVENT_STREAMS: usize = 256;
/// Maximum number of record streams: each may buffer a batch with its proofs, by default about 2 MiB.
const RECORD_STREAMS: usize = 64;
/// Maximum number of lists that wait for validators: each holds a short page of every validator that has answered.
const VALIDATOR_SEARCHES: usize = 16;
/// Maximum number of backups in progress: each stores a copy of the state on disk. With two, a stalled download does
/// not block the daily backup.
const BACKUPS: usize = 2;
/// Fewest threads for short reads. These mostly wait for the current commit or for the disk.
const MIN_SHORT_READS: usize = 4;

/// The capacity of a node's API.
#[derive(Debug)]
pub struct Capacity {
    /// Requests, from their head to the last byte of their response.
    pub requests: Shared,
    /// The bytes of large responses. A slow client keeps those in memory for long.
    pub unsent: Shared,
    pub event_streams: Shared,
    /// Streams of sealed records.
    pub record_streams: Shared,
    pub backups: Shared,
    /// All other work on blocking threads: see [`blocking`].
    short_reads: Shared,
    /// Pages of records that are being built: see [`Reservation`].
    record_pages: Shared,
    validator_searches: Shared,
    /// Lists from the state.
    pub lists: ReadLimiter,
    pub history: ReadLimiter,
    /// Explanations, one at a time: each runs the ban policy, and rounds must not wait for the engine.
    pub explanations: ReadLimiter,
    /// Reads of the complete state: counts of members for metrics, and the state's digest.
    pub counts: ReadLimiter,
    /// Dry runs of policies, fits of the forecast and trees of earlier statements; each uses a core for seconds.
    pub replays: ReadLimiter,
    pub compression: ReadLimiter,
}

impl Capacity {
    /// The capacity behind a listener with this limit of connections.
    pub fn new(connections: usize) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZeroUsize::get);
        // The remaining connections carry the answer `busy`, health checks, and the requests of operators.
        let requests = connections - connections / 8;

        Self {
            requests: Shared::new("requests", requests),
            unsent: Shared::new(UNSENT, UNSENT_BYTES),
            event_streams: Shared::new("event streams", EVENT_STREAMS),
            record_streams: Shared::new("record streams", RECORD_STREAMS),
            backups: Shared::new("backups", BACKUPS),
            short_reads: Shared::new("short reads", cores.max(MIN_SHORT_READS)),
            record_pages: Shared::new("pages of records", 1),
            validator_searches: Shared::new("searches at validators", VALIDATOR_SEARCHES),
            lists: ReadLimiter(Shared::new("reads of lists", cores - 1)),
            history: ReadLimiter(Shared::new("reads of history", cores / 2)),
            explanations: ReadLimiter(Shared::new("explanations", 1)),
            counts: ReadLimiter(Shared::new("counts", 1)),
            replays: ReadLimiter(Shared::new("replays", 1)),
            compression: ReadLimiter(Shared::new("compression", cores / 2)),
        }
    }

    /// The capacity of a node that is no super.
    pub fn of_small_node(connections: usize) -> Self {
        Self { unsent: Shared::new(UNSENT, SMALL_NODE_UNSENT_BYTES), ..Self::new(connections) }
    }
}

impl Default for Capacity {
    fn default() -> Self {
        Self::new(HttpLimits::REST.connections)
    }
}

/// The memory for a page of records, which a request gets before it reads them.
///
/// Until its answer exists, a page needs several times its size, and its reads queue behind those of other requests. So
/// requests take turns, and each keeps its turn until its answer is complete.
pub struct Reservation {
    capacity: Arc<Capacity>,
    max_wait: Duration,
    turn: Option<Share>,
}

impl Reservation {
    /// A reservation that holds nothing yet.
    pub const fn new(capacity: Arc<Capacity>, max_wait: Duration) -> Self {
        Self { capacity, max_wait, turn: None }
    }

    /// Waits for the turn to build a whole page from this node's records.
    ///
    /// # Errors
    /// `busy` if that takes too long.
    pub async fn acquire(&mut self) -> Result<(), Problem> {
        self.turn = Some(wait_for_turn(&self.capacity.record_pages, self.max_wait).await?);
        Ok(())
    }

    /// Gives up that turn, and waits for one to build a short page with the help of validators. So a slow validator
    /// does not hold up the lists that this node can answer alone.
    ///
    /// # Errors
    /// `busy` if that takes too long.
    pub async fn acquire_for_validators(&mut self) -> Result<(), Problem> {
        self.turn = None;
        self.turn = Some(wait_for_turn(&self.capacity.validator_searches, self.max_wait).await?);
        Ok(())
    }
}

/// A limit on concurrent reads.
#[derive(Debug)]
pub struct ReadLimiter(Shared);

impl ReadLimiter {
    /// Runs a read on a blocking thread when the turn of the current request's client has come.
    ///
    /// # Errors
    /// `busy` if that takes longer than `max_wait`.
    pub fn run<T: Send + 'static>(
        &self,
        max_wait: Duration,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Answer<'_, T> {
        downcast(self.run_boxed(max_wait, Box::new(move || Box::new(work()))))
    }

    fn run_boxed(&self, max_wait: Duration, work: Work) -> Answer<'_, AnyValue> {
        Box::pin(async move { run_blocking(Some(wait_for_turn(&self.0, max_wait).await?), work).await })
    }

    /// Takes all capacity of anonymous clients, until the shares are dropped.
    #[cfg(any(test, feature = "testing"))]
    pub fn take_all(&self) -> Vec<Share> {
        std::iter::from_fn(|| Requester::current().take(&self.0, 1)).collect()
    }
}

/// Runs a short read on a blocking thread. It waits for its turn as long as its request lasts, because a change that is
/// already made may need the read for its answer.
pub fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Answer<'static, T> {
    downcast(run_short_read(Box::new(move || Box::new(work()))))
}

/// The result of a read, whatever its type. Code that is generic over that type would be compiled once per route.
pub type AnyValue = Box<dyn Any + Send>;

type Work = Box<dyn FnOnce() -> AnyValue + Send>;

/// Gives the result of a read its type back.
pub fn downcast<T: Send + 'static>(read: Answer<'_, AnyValue>) -> Answer<'_, T> {
    Box::pin(async move { read.await?.downcast().map(|value| *value).map_err(|_| Problem::of(Code::Internal)) })
}

fn run_short_read(work: Work) -> Answer<'static, AnyValue> {
    Box::pin(async move {
        let share = match Requester::current().capacity {
            Some(capacity) => Some(wait_for_turn(&capacity.short_reads, Duration::MAX).await?),
            None => None,
        };
        run_blocking(share, work).await
    })
}

async fn wait_for_turn(reads: &Shared, max_wait: Duration) -> Result<Share, Problem> {
    let share = reads.wait(Requester::current().client, max_wait).await;
    share.ok_or_else(|| Problem::new(Code::Busy, "this node is processing its maximum number of reads"))
}

async fn run_blocking(share: Option<Share>, work: Work) -> Result<AnyValue, Problem> {
    // The read counts until it ends, even if its client has disconnected.
    let work = move || {
        let _share = share;
        work()
    };

    tokio::task::spawn_blocking(work).await.map_err(|error| {
        tracing::error!(%error, "read failed: it panicked, or the node is stopping");
        Problem::of(Code::Internal)
    })
}
