//! Reads the pool from the supers whenever it may have changed.
//!
//! An event only causes a read, and reads are linearizable. So a missed event or a super that is behind cannot bring
//! back an old list.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::view::{PoolState, PoolView};
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::read::events::EventReader;
use local::retry::RetryDelay;
use tokio::sync::watch::Sender;
use tokio::time::{sleep, timeout};

use super::selection::{Selection, with_upgrade_hint};
use super::{STALE, STALE_HINT};

const EVENTS: &str = "/v1/events?kinds=round,ban,change,owner,settings";
/// Longest time between two reads. It limits the delay if a stream is silently lost, or a proxy buffers it.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Shortest time between two reads. A settlement can cause many events.
const READ_PAUSE: Duration = Duration::from_millis(20);
/// Time after which a super that does not answer is given up for the next one.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Range of the waits after all supers have failed, or a stream has ended.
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
    /// Whether all supers have refused the token in the last reading, and no other one can be read.
    needs_new_token: bool,
}

impl Source {
    pub const fn new(apis: Vec<ApiClient>, selection: Selection) -> Self {
        Self { apis, selection, known: None, stale: BTreeMap::new(), needs_new_token: false }
    }

    /// Asks the supers in turn, beginning with the one that answered last.
    pub async fn read(&mut self) -> Reading {
        let mut reading = Err(Failure::usage("no super is named", "add --api URL"));
        self.needs_new_token = true;

        for api in self.apis.clone() {
            let silent = || Failure::new(format!("{} does not answer", api.address()), "check that super's log");
            reading = timeout(ANSWER_TIMEOUT, self.read_from(&api)).await.unwrap_or_else(|_| Err(silent()));
            self.needs_new_token &= reading.as_ref().is_err_and(|failure| api.needs_new_token(failure));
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

        let answer = api.get_if_changed(&self.selection.route(), etag).await.map_err(with_upgrade_hint);
        let Some((answer, etag)) = answer? else {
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

    /// Sends every reading, also an unchanged one. Returns the refusal of a token that cannot be renewed.
    pub async fn follow(mut self, readings: Sender<Option<Reading>>) -> Failure {
        let mut retry = RETRY;
        let mut stream: Option<(String, EventReader)> = None;
        loop {
            let reading = match self.read().await {
                Err(failure) if self.needs_new_token => return failure,
                reading => reading,
            };
            let api = if reading.is_ok() { self.apis.first() } else { None };
            readings.send_replace(Some(reading));

            stream = match (api, stream) {
                (Some(api), Some((address, mut events))) if address == api.address() => {
                    if wait_for_events(&mut events).await {
                        retry.reset();
                        Some((address, events))
                    } else {
                        sleep(retry.after_failure()).await;
                        None
                    }
                }
                (api, _) => {
                    // The next read follows at once, and sees the changes that happened before the subscription.
                    let stream = subscribe(api).await;
                    if stream.is_none() {
                        sleep(retry.after_failure()).await;
                    }
                    stream
                }
            };
        }
    }
}

async fn subscribe(api: Option<&ApiClient>) -> Option<(String, EventReader)> {
    let api = api?;
    let body = timeout(POLL_INTERVAL, api.stream(EVENTS)).await.ok()?.ok()?;
    Some((api.address(), EventReader::new(body)))
}

/// Waits for an event or the next poll, and skips the events that follow closely. Returns whether the stream is open.
async fn wait_for_events(events: &mut EventReader) -> bool {
    let Ok(mut event) = timeout(POLL_INTERVAL, events.next_event()).await else { return true };

    let mut pause = std::pin::pin!(sleep(READ_PAUSE));
    while matches!(event, Ok(Some(_))) {
        tokio::select! {
            biased;
            () = &mut pause => return true,
            next = events.next_event() => event = next,
        }
    }
    false
}
