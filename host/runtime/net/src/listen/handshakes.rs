//! The queue of TLS handshakes. The newest client is served first.
//!
//! In an overload, the oldest clients are about to give up, so work for them would be lost. With the newest first, each
//! handshake that begins also ends, and the overload shrinks.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::oneshot;

#[derive(Debug)]
pub(super) struct HandshakeQueue(Mutex<Slots>);

#[derive(Debug)]
struct Slots {
    free: usize,
    last_number: u64,
    waiting: BTreeMap<u64, oneshot::Sender<()>>,
}

/// A slot, or a place in the queue for one. Dropping it frees either.
#[derive(Debug)]
pub struct HandshakeSlot<'a> {
    queue: &'a HandshakeQueue,
    number: u64,
}

impl HandshakeQueue {
    pub(super) const fn new(slots: usize) -> Self {
        Self(Mutex::new(Slots { free: slots, last_number: 0, waiting: BTreeMap::new() }))
    }

    pub(super) async fn acquire(&self) -> HandshakeSlot<'_> {
        let (grant, granted) = oneshot::channel();
        let slot = {
            let mut slots = self.0.lock();
            slots.last_number += 1;
            let number = slots.last_number;
            if slots.free > 0 {
                slots.free -= 1;
                return HandshakeSlot { queue: self, number };
            }
            slots.waiting.insert(number, grant);
            HandshakeSlot { queue: self, number }
        };

        let _granted = granted.await;
        slot
    }
}

impl Drop for HandshakeSlot<'_> {
    fn drop(&mut self) {
        let mut slots = self.queue.0.lock();
        if slots.waiting.remove(&self.number).is_some() {
            return;
        }

        match slots.waiting.pop_last() {
            // If that client is leaving at this moment, its own drop passes the slot on.
            Some((_, grant)) => grant.send(()).unwrap_or_default(),
            None => slots.free += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn the_newest_client_that_still_waits_gets_the_slot() {
        let queue = HandshakeQueue::new(1);
        let slot = queue.acquire().now_or_never().unwrap();
        let mut clients = [(); 4].map(|()| Box::pin(queue.acquire()));
        assert!(clients.iter_mut().all(|client| client.now_or_never().is_none()));

        let [mut oldest, mut newer, leaves_late, leaves_early] = clients;
        drop((leaves_early, slot, leaves_late));
        assert!(oldest.as_mut().now_or_never().is_none());
        drop(newer.as_mut().now_or_never().unwrap());
        drop(oldest.as_mut().now_or_never().unwrap());
        assert_eq!(queue.0.lock().free, 1);
    }
}
