//! Each member's own last payment, with which a preview compares its address.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::points::{Payout, PayoutAddress, PayoutRow};
use crate::{NodeId, Points, State};

/// A row whose address is not the one at which its member was last paid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressChange {
    pub position: usize,
    /// `None` if the member had no row.
    pub before: Option<PayoutAddress>,
}

/// A search for earlier rows. The store has them, so it is prepared with the state and runs without it.
pub struct Search {
    /// Newest first.
    payouts: Vec<Payout>,
    /// The current key of each wanted member, by its current and its earlier keys.
    wanted: BTreeMap<NodeId, NodeId>,
    /// The current key of each row's member. A row that waits for approvals can have an earlier one.
    current_keys: BTreeMap<NodeId, NodeId>,
    /// A row may have been returned because of a wrong address, so it counts only if no payout has paid anything.
    accepts_returned: bool,
}

impl Search {
    /// Prepares the search for the members of `rows`; `None` if no earlier payout has rows.
    pub fn new(state: &State, rows: &[PayoutRow]) -> Option<Self> {
        let newest_first = || state.ledger.payouts.values().rev();
        let mut payouts: Vec<_> = newest_first().filter(|payout| payout.has_paid()).cloned().collect();
        let accepts_returned = payouts.is_empty();
        if accepts_returned {
            payouts.push(newest_first().find(|payout| payout.paid.members > 0)?.clone());
        }

        let current_keys: BTreeMap<_, _> = rows.iter().map(|row| (row.node, state.latest_key(&row.node))).collect();
        let mut wanted = BTreeMap::new();
        for node in current_keys.values() {
            let Some(member) = state.members.get(node) else { continue };
            // A member that was never paid would make the search read every payout.
            if accepts_returned || member.hot.claimed > Points::ZERO {
                let keys = member.former_keys().iter().map(|(key, _)| *key).chain([*node]);
                wanted.extend(keys.map(|key| (key, *node)));
            }
        }

        Some(Self { payouts, wanted, current_keys, accepts_returned })
    }

    /// The changes in `rows`. `rows_of` reads the rows that some keys have in a payout, with their positions.
    pub fn run<E>(
        mut self,
        rows: &[PayoutRow],
        mut rows_of: impl FnMut(&Payout, &BTreeSet<NodeId>) -> Result<Vec<(usize, PayoutRow)>, E>,
    ) -> Result<Vec<AddressChange>, E> {
        let mut found = BTreeMap::new();
        for payout in &self.payouts {
            if self.wanted.is_empty() {
                break;
            }

            let keys: BTreeSet<_> = self.wanted.keys().copied().collect();
            for (position, row) in rows_of(payout, &keys)? {
                if let Some(member) = self.wanted.get(&row.node)
                    && (self.accepts_returned || !payout.is_returned(position))
                {
                    found.insert(*member, row.address);
                }
            }
            self.wanted.retain(|_, member| !found.contains_key(member));
        }

        let change = |(position, row): (usize, &PayoutRow)| {
            let before = found.get(self.current_keys.get(&row.node)?);
            if before == Some(&row.address) { None } else { Some(AddressChange { position, before: before.cloned() }) }
        };
        Ok(rows.iter().enumerate().filter_map(change).collect())
    }
}
