//! Shares a limited number of streams among more nodes. A node that finds none free waits, and a stream that has had
//! its turn ends for it.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::{sleep, timeout};

/// A stream lasts at least this long.
const TURN: Duration = Duration::from_secs(5);
/// Maximum wait for a turn. Nodes wait 30 s for the answer to their request.
const MAX_WAIT: Duration = Duration::from_secs(20);

/// Clones share the streams.
#[derive(Clone, Debug)]
pub(super) struct Turns {
    streams: Arc<Semaphore>,
    /// Places for waiting nodes: one for each stream, so that each is served within a turn.
    queue: Arc<Semaphore>,
    /// One permit for each waiting node for which no stream has ended yet.
    requests: Arc<Semaphore>,
    limit: usize,
}

/// A node's place in the queue.
struct Waiting<'a> {
    turns: &'a Turns,
    place: Option<SemaphorePermit<'a>>,
}

impl Drop for Waiting<'_> {
    /// Withdraws the requests of nodes that no longer wait.
    fn drop(&mut self) {
        self.place = None;
        let Turns { queue, requests, limit, .. } = self.turns;
        let waiting = limit - queue.available_permits();
        requests.forget_permits(requests.available_permits().saturating_sub(waiting));
    }
}

impl Turns {
    pub(super) fn new(streams: usize) -> Self {
        let semaphore = |permits| Arc::new(Semaphore::new(permits));
        Self { streams: semaphore(streams), queue: semaphore(streams), requests: semaphore(0), limit: streams }
    }

    /// Waits for a stream; `None` if too many nodes wait, or none has ended in time.
    pub(super) async fn take(&self) -> Option<OwnedSemaphorePermit> {
        if let Ok(permit) = Arc::clone(&self.streams).try_acquire_owned() {
            return Some(permit);
        }
        let _waiting = Waiting { turns: self, place: Some(self.queue.try_acquire().ok()?) };
        self.requests.add_permits(1);
        timeout(MAX_WAIT, Arc::clone(&self.streams).acquire_owned()).await.ok()?.ok()
    }

    /// Returns when a stream that begins now must end. The oldest streams end first.
    pub(super) async fn wait_for_end(&self) {
        sleep(TURN).await;
        if let Ok(request) = self.requests.acquire().await {
            request.forget();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    /// Holds a stream until its turn ends.
    async fn stream(turns: &Turns) -> tokio::task::JoinHandle<()> {
        let permit = turns.take().await.unwrap();
        let turns = turns.clone();
        tokio::spawn(async move {
            turns.wait_for_end().await;
            drop(permit);
        })
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_node_ends_the_oldest_stream_after_its_turn_and_no_other() {
        let turns = Turns::new(2);
        let start = Instant::now();
        let oldest = stream(&turns).await;
        sleep(TURN / 5).await;
        let second = stream(&turns).await;
        let third = stream(&turns).await;
        assert_eq!(start.elapsed(), TURN);

        sleep(TURN * 10).await;
        assert_eq!([&oldest, &second, &third].map(|stream| stream.is_finished()), [true, false, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_queue_and_the_wait_have_limits() {
        let turns = Turns::new(1);
        let start = Instant::now();
        let never_ends = turns.take().await;
        let (waited, refused) = tokio::join!(turns.take(), async { (turns.take().await, start.elapsed()) });
        assert!(waited.is_none() && refused.0.is_none());
        assert_eq!((start.elapsed(), refused.1), (MAX_WAIT, Duration::ZERO));

        drop(never_ends);
        let next = stream(&turns).await;
        sleep(TURN * 10).await;
        assert!(!next.is_finished(), "the node that gave up has withdrawn its request");
    }
}
