//! Adaptive batching: groups items, such as records to forward, into batches. If no batch is in flight, an item is sent
//! at once. Otherwise the next batch waits for more items, which spreads the cost of a batch over more of them.
//!
//! A batch that is smaller than the previous one waits until no other is in flight. Under load, it would otherwise split
//! the items into ever more batches. At a low rate all batches are small, so the rule delays hardly any.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout_at};

/// Limits of a batch, and how long it waits for more items while other batches are in flight.
#[derive(Clone, Copy, Debug)]
pub struct BatchLimits {
    /// Maximum number of records.
    pub records: usize,
    /// Maximum number of bytes. A larger single item is sent alone.
    pub bytes: usize,
    /// How long a batch of the previous one's size waits for more items. It waits only while another is in flight.
    pub wait: Duration,
}

/// Groups items into batches.
#[derive(Debug)]
pub struct Batcher<T> {
    items: mpsc::Receiver<T>,
    /// Returns the number of records in an item, and their bytes.
    size: fn(&T) -> (usize, usize),
    /// The item that did not fit into the last batch.
    leftover: Option<T>,
    permits: Arc<Semaphore>,
    max_in_flight: usize,
    /// Number of records in the previous batch.
    previous_records: usize,
}

impl<T> Batcher<T> {
    /// Creates batches of `items`, of which at most `max_in_flight` are in flight at the same time.
    pub fn new(items: mpsc::Receiver<T>, max_in_flight: usize, size: fn(&T) -> (usize, usize)) -> Self {
        let permits = Arc::new(Semaphore::new(max_in_flight));
        Self { items, size, leftover: None, permits, max_in_flight, previous_records: 0 }
    }

    /// Waits for the next batch. It counts as in flight until its permit is dropped. `None` after the last item, once
    /// all senders are dropped.
    pub async fn next(&mut self, get_limits: impl FnOnce() -> BatchLimits) -> Option<(Vec<T>, OwnedSemaphorePermit)> {
        let first = match self.leftover.take() {
            Some(first) => first,
            None => self.items.recv().await?,
        };

        let limits = get_limits();
        let deadline = Instant::now() + limits.wait;
        let (mut records, mut bytes) = (self.size)(&first);
        let mut batch = vec![first];
        let mut permit = None;
        let mut ended = false;

        let permit = loop {
            let full = ended || self.leftover.is_some() || records >= limits.records || bytes >= limits.bytes;
            if let Some(permit) = permit.take_if(|_| full) {
                break permit;
            }

            let deadline = if records >= self.previous_records { Some(deadline) } else { None };
            tokio::select! {
                // Take all queued items first, before sending the batch.
                biased;
                next = self.items.recv(), if !full => match next {
                    None => ended = true,
                    Some(next) => {
                        let (more, more_bytes) = (self.size)(&next);
                        if records + more > limits.records || bytes + more_bytes > limits.bytes {
                            self.leftover = Some(next);
                        } else {
                            records += more;
                            bytes += more_bytes;
                            batch.push(next);
                        }
                    }
                },
                free = Arc::clone(&self.permits).acquire_owned(), if permit.is_none() => permit = Some(free.ok()?),
                () = wait_for_others(&self.permits, self.max_in_flight - 1, deadline), if permit.is_some() => {
                    break permit?;
                }
            }
        };

        self.previous_records = records;
        Some((batch, permit))
    }
}

/// Waits until none of the `others` possible batches is in flight, but not beyond the deadline.
async fn wait_for_others(permits: &Semaphore, others: usize, deadline: Option<Instant>) {
    let idle = permits.acquire_many(u32::try_from(others).unwrap_or(u32::MAX));
    match deadline {
        Some(deadline) => drop(timeout_at(deadline, idle).await),
        None => drop(idle.await),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAIT: Duration = Duration::from_millis(5);

    fn limits() -> BatchLimits {
        BatchLimits { records: 4, bytes: 100, wait: WAIT }
    }

    type Size = (usize, usize);

    fn batcher(in_flight: usize) -> (mpsc::Sender<Size>, Batcher<Size>) {
        let (to, from) = mpsc::channel(64);
        (to, Batcher::new(from, in_flight, |size| *size))
    }

    #[tokio::test(start_paused = true)]
    async fn a_single_item_is_sent_at_once_and_a_second_one_after_a_wait() {
        let (to, mut batcher) = batcher(2);
        let start = Instant::now();
        to.send((1, 1)).await.unwrap();
        let (batch, _permit) = batcher.next(limits).await.unwrap();
        assert_eq!((batch.len(), start.elapsed()), (1, Duration::ZERO));
        to.send((1, 1)).await.unwrap();
        let (batch, _other_permit) = batcher.next(limits).await.unwrap();
        assert_eq!((batch.len(), start.elapsed().as_millis()), (1, WAIT.as_millis()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_stops_waiting_when_the_batch_in_flight_ends() {
        let (to, mut batcher) = batcher(2);
        to.send((1, 1)).await.unwrap();
        let (_, permit) = batcher.next(limits).await.unwrap();

        to.send((1, 1)).await.unwrap();
        let start = Instant::now();
        let (next, ()) = tokio::join!(batcher.next(limits), async {
            tokio::time::sleep(WAIT / 5).await;
            drop(permit);
        });
        assert_eq!((next.unwrap().0.len(), start.elapsed()), (1, WAIT / 5));
    }

    #[tokio::test(start_paused = true)]
    async fn a_smaller_batch_waits_until_it_has_the_size_of_the_previous_one_or_that_one_ends() {
        let (to, mut batcher) = batcher(2);
        to.send((3, 1)).await.unwrap();
        let (_, first) = batcher.next(limits).await.unwrap();

        let start = Instant::now();
        let (second, ()) = tokio::join!(batcher.next(limits), async {
            for _ in 0..3 {
                tokio::time::sleep(2 * WAIT).await;
                to.send((1, 1)).await.unwrap();
            }
        });
        let (batch, second) = second.unwrap();
        assert_eq!((batch.len(), start.elapsed()), (3, 6 * WAIT));

        drop(first);
        to.send((1, 1)).await.unwrap();
        let (third, ()) = tokio::join!(batcher.next(limits), async {
            tokio::time::sleep(4 * WAIT).await;
            drop(second);
        });
        assert_eq!((third.unwrap().0.len(), start.elapsed()), (1, 10 * WAIT));
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_grows_while_another_is_in_flight() {
        let (to, mut batcher) = batcher(1);
        to.send((1, 1)).await.unwrap();
        let (_, permit) = batcher.next(limits).await.unwrap();

        let start = Instant::now();
        let (next, ()) = tokio::join!(batcher.next(limits), async {
            for _ in 0..3 {
                to.send((1, 1)).await.unwrap();
                tokio::time::sleep(2 * WAIT).await;
            }
            drop(permit);
        });
        assert_eq!((next.unwrap().0.len(), start.elapsed()), (3, 6 * WAIT));
    }

    #[tokio::test(start_paused = true)]
    async fn an_item_that_does_not_fit_starts_the_next_batch() {
        let (to, mut batcher) = batcher(8);
        for size in [(2, 10), (3, 10), (1, 500), (1, 60), (1, 60), (1, 1)] {
            to.send(size).await.unwrap();
        }
        drop(to);

        let mut sizes = Vec::new();
        while let Some((batch, _permit)) = batcher.next(limits).await {
            sizes.push(batch.len());
        }
        assert_eq!(sizes, [1, 1, 1, 1, 2]);
    }
}
