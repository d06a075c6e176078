//! Reads the pool from the supers whenever it may have changed.
//!
//! An event only causes a read, and reads are linearizable. So a missed event or a super that is behind cannot bring
//! back an old list.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::checks::{PoolState, PoolView};
use api::op;
use commands::client::deadline::while_progressing;
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::stream::LiveStream;
use local::retry::RetryDelay;
use tokio::sync::watch::Sender;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::selection::Selection;
use super::{STALE, STALE_HINT};

/// The events after which something may have changed.
const EVENT_KINDS: &str = "kinds=round,ban,change,owner,settings";
/// Longest time between two reads. It limits the delay without a stream, or if a proxy buffers it.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Shortest time between two reads. A settlement can cause many events.
const READ_PAUSE: Duration = Duration::from_millis(20);
/// Time after which a super that does not answer is given up for the next one.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Range of the waits after all supers have failed.
const RETRY: RetryDelay = RetryDelay::new(Duration::from_millis(100), Duration::from_secs(2));

/// The pool, or why no super has the one of the cluster.
pub type Reading = Result<Arc<PoolView>, Failure>;

pub struct Source {
    /// The first one is in use.
    apis: Vec<ApiClient>,
    selection: Selection,
    /// The last answer of the super in use, with its `ETag`.
    known: Option<(Arc<PoolView>, String)>,
    /// The `ETag` of a stale pool, by its super's address, so that retries do not download that pool again.
    stale: BTreeMap<String, String>,
    /// Whether the token has failed for all supers in the last reading, in a way that no retry can mend.
    needs_restart: bool,
}

impl Source {
    pub const fn new(apis: Vec<ApiClient>, selection: Selection) -> Self {
        Self { apis, selection, known: None, stale: BTreeMap::new(), needs_restart: false }
    }

    /// Asks the supers in turn, beginning with the one that answered last.
    pub async fn read(&mut self) -> Reading {
        let mut reading = Err(Failure::usage("no super is named", "add --api URL"));
        self.needs_restart = true;

        for api in self.apis.clone() {
            let silent = || Failure::new(format!("{} does not answer", api.address()), "check that super's log");
            reading = while_progressing(ANSWER_TIMEOUT, self.read_from(&api)).await.unwrap_or_else(|| Err(silent()));
            self.needs_restart &= reading.as_ref().is_err_and(|failure| api.needs_restart(failure));
            if reading.is_ok() {
                break;
            }

            self.known = None;
            self.apis.rotate_left(1);
        }
        reading
    }

    async fn read_from(&mut self, api: &ApiClient) -> Reading {
        let stale = || Failure::new(STALE, STALE_HINT).at(api.address());
        let stale_etag = self.stale.get(&api.address());
        let etag = stale_etag.or(self.known.as_ref().map(|(_, etag)| etag)).map(String::as_str);

        let Some((answer, etag)) = api.get_if_changed(&self.selection.call(), etag).await? else {
            if stale_etag.is_some() {
                return Err(stale());
            }
            let unasked = || Failure::new("the answer is 304 without a condition", "check the proxy").at(api.address());
            return self.known.as_ref().map(|(pool, _)| pool.clone()).ok_or_else(unasked);
        };

        self.stale.remove(&api.address());
        let pool = Arc::new(decode::<PoolView>(&answer)?);
        if pool.state == PoolState::Stale && !pool.old.as_ref().is_some_and(|old| old.reason.is_shared()) {
            self.stale.extend(etag.map(|etag| (api.address(), etag)));
            return Err(stale());
        }
        self.known = etag.map(|etag| (pool.clone(), etag));
        Ok(pool)
    }

    /// Sends every reading, also an unchanged one. Returns the failure of a token that cannot be renewed or sent.
    pub async fn follow(mut self, readings: Sender<Option<Reading>>) -> Failure {
        let mut retry = RETRY;
        let mut stream: Option<(String, LiveStream)> = None;
        loop {
            let reading = match self.read().await {
                Err(failure) if self.needs_restart => return failure,
                reading => reading,
            };
            let api = if reading.is_ok() { self.apis.first() } else { None };
            readings.send_replace(Some(reading));

            // The stream is that of the super in use, because another one may be cut off.
            stream = stream.filter(|(address, _)| api.is_some_and(|api| *address == api.address()));
            let Some(api) = api else {
                sleep(retry.after_failure()).await;
                continue;
            };

            retry.reset();
            let subscribe = || (api.address(), LiveStream::new(vec![api.clone()], op::Events.with(EVENT_KINDS)));
            wait_for_updates(&mut stream.get_or_insert_with(subscribe).1).await;
        }
    }
}

/// Waits for an update or the next poll, and skips the updates that follow closely.
async fn wait_for_updates(stream: &mut LiveStream) {
    if timeout(POLL_INTERVAL, stream.next()).await.is_err() {
        return;
    }

    let end = Instant::now() + READ_PAUSE;
    while Instant::now() < end && timeout_at(end, stream.next()).await.is_ok() {}
}
