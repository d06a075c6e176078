//! Each member's own last payment, with which a preview compares its address.

use std::collections::{BTreeMap, BTreeSet};

use kernel::State as Cluster;
use kernel::points::payout::{Payout, PayoutRow};
use kernel::{NodeId, Points};
use store::{Store, StoreError};

/// A search for earlier rows. It is prepared under the lock of the state, and runs without it.
pub struct Search {
    /// Newest first.
    payouts: Vec<Payout>,
    /// The current key of each wanted member, by its current and its earlier keys.
    wanted: BTreeMap<NodeId, NodeId>,
    /// A row may have been returned because of a wrong address, so it counts only if no payout has paid anything.
    accepts_returned: bool,
}

impl Search {
    /// Prepares the search for the members of `rows`; `None` if no earlier payout has rows.
    pub fn new(state: &Cluster, rows: &[PayoutRow]) -> Option<Self> {
        let newest_first = || state.payouts.values().rev();
        let mut payouts: Vec<_> = newest_first().filter(|payout| payout.has_paid()).cloned().collect();
        let accepts_returned = payouts.is_empty();
        if accepts_returned {
            payouts.push(newest_first().find(|payout| payout.paid.members > 0)?.clone());
        }
        let mut wanted = BTreeMap::new();
        for row in rows {
            let Some(member) = state.members.get(&row.node) else { continue };
            // A member that was never paid would make the search read every payout.
            if accepts_returned || member.hot.claimed > Points::ZERO {
                let keys = member.former_keys().iter().map(|(key, _)| *key).chain([row.node]);
                wanted.extend(keys.map(|key| (key, row.node)));
            }
        }
        Some(Self { payouts, wanted, accepts_returned })
    }

    /// The last row of each wanted member that has one.
    pub fn run(mut self, store: &Store) -> Result<Vec<PayoutRow>, StoreError> {
        let mut found = BTreeMap::new();
        for payout in &self.payouts {
            if self.wanted.is_empty() {
                break;
            }
            let keys: BTreeSet<_> = self.wanted.keys().copied().collect();
            for (position, row) in store.payout_rows_of(payout, &keys)? {
                if let Some(member) = self.wanted.get(&row.node)
                    && (self.accepts_returned || !payout.is_returned(position))
                {
                    found.insert(*member, row);
                }
            }
            self.wanted.retain(|_, member| !found.contains_key(member));
        }
        Ok(found.into_values().collect())
    }
}
