//! Consistent paging through the queue.
//!
//! The order of the queue changes with every settled round, and reading all pages takes longer than a round. So the
//! orders that clients have started to read are stored for a while, and later pages use the order of the first one.

use std::collections::BTreeMap;
use std::sync::Arc;

use kernel::{NodeId, RoundId};
use parking_lot::Mutex;

/// Maximum number of stored orders: one minute of the shortest rounds.
const MAX_ORDERS: usize = 128;
/// Maximum number of keys in all stored orders, about 13 MB. Clients decide which orders are stored, so memory must be
/// limited. This is enough for twenty orders of 20,000 members; reading one takes some seconds.
const MAX_KEYS: usize = 400_000;

/// The orders that clients have started to read.
#[derive(Debug, Default)]
pub struct QueueOrders {
    orders: Mutex<BTreeMap<RoundId, Arc<[NodeId]>>>,
}

impl QueueOrders {
    /// Stores an order for the next pages.
    pub fn store(&self, round: RoundId, order: &Arc<[NodeId]>) {
        let mut orders = self.lock();
        orders.insert(round, Arc::clone(order));
        let mut keys: usize = orders.values().map(|order| order.len()).sum();
        // The newest order stays, whatever its size, because the super has it in memory anyway.
        while orders.len() > MAX_ORDERS || (keys > MAX_KEYS && orders.len() > 1) {
            keys -= orders.pop_first().map_or(0, |(_, order)| order.len());
        }
    }

    /// The order that a client started to read after this round; `None` if it is no longer stored.
    pub fn get(&self, round: RoundId) -> Option<Arc<[NodeId]>> {
        self.lock().get(&round).cloned()
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, BTreeMap<RoundId, Arc<[NodeId]>>> {
        self.orders.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn order(members: usize) -> Arc<[NodeId]> {
        vec![NodeId([0; 32]); members].into()
    }

    #[test]
    fn stored_orders_are_limited_in_number_and_in_keys() {
        let orders = QueueOrders::default();
        for round in 1..=200 {
            orders.store(RoundId(round), &order(3));
        }
        assert_eq!(orders.lock().len(), MAX_ORDERS);

        let large = order(MAX_KEYS / 4);
        for round in 201..=300 {
            orders.store(RoundId(round), &large);
            let keys: usize = orders.lock().values().map(|order| order.len()).sum();
            assert!(keys <= MAX_KEYS, "{keys}");
        }
        assert_eq!(orders.lock().len(), 4);
        assert!(orders.get(RoundId(297)).is_some() && orders.get(RoundId(296)).is_none());

        orders.store(RoundId(301), &order(MAX_KEYS + 1));
        assert!(orders.get(RoundId(301)).is_some(), "the newest order stays available");
        assert_eq!(orders.lock().len(), 1);
    }
}
