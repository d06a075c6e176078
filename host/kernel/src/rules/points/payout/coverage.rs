//! Which payouts have paid the points of a period. A period can have several: points wait for an address or a minimum, and a
//! returned row is paid again.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::points::{Payout, PayoutRow};
use crate::{NodeId, State};

/// A payout that may have points of the period.
pub struct Candidate {
    pub payout: Payout,
    /// Whether it was closed after the period.
    pub follows_period: bool,
    /// Whether an earlier payout has covered the whole period, so that this one can only have points that waited.
    is_later: bool,
    /// Whether its own period reaches the end of that one, so that a paid row leaves no point waiting.
    reaches_end: bool,
}

impl State {
    /// The payouts that were closed in a period or after it, oldest first.
    pub fn payout_candidates(&self, from_ms: u64, to_ms: u64) -> Vec<Candidate> {
        let mut found = Vec::new();
        let mut paid_until_ms = 0;
        for payout in self.ledger.payouts.values() {
            let ordered_ms = |time_ms| self.clock.ordered_ms(payout.index, time_ms);
            let closed_ms = ordered_ms(payout.time_ms);
            let end_ms = ordered_ms(payout.end_ms());
            if closed_ms >= from_ms {
                let is_later = paid_until_ms.min(closed_ms) >= to_ms;
                found.push(Candidate {
                    payout: payout.clone(),
                    follows_period: closed_ms >= to_ms,
                    is_later,
                    reaches_end: end_ms >= to_ms,
                });
            }

            // The points of a returned payout wait for the next one.
            if payout.has_paid() {
                paid_until_ms = end_ms;
            }
        }
        found
    }
}

/// Follows some nodes through the candidates of a period.
pub struct Coverage {
    keys: BTreeSet<NodeId>,
    unpaid: BTreeMap<NodeId, NodeId>,
    /// For a node with a returned row: the last payout that cannot have paid that row again.
    returned_after: BTreeMap<NodeId, u32>,
}

impl Coverage {
    /// `keys` are the nodes and owners whose rows are wanted. `unpaid` has the nodes that earned in the period: the current key
    /// of each, by all of its keys. Later payouts count for such a node until one has paid it.
    pub fn new(keys: impl IntoIterator<Item = NodeId>, unpaid: BTreeMap<NodeId, NodeId>) -> Self {
        Self { keys: keys.into_iter().chain(unpaid.keys().copied()).collect(), unpaid, returned_after: BTreeMap::new() }
    }

    /// The rows of the next candidate that may have points of the period. `rows_of` reads the rows that some keys have in a
    /// payout, with their positions.
    pub fn rows<E>(
        &mut self,
        Candidate { payout, is_later, reaches_end, .. }: &Candidate,
        rows_of: impl FnOnce(&Payout, &BTreeSet<NodeId>) -> Result<Vec<(usize, PayoutRow)>, E>,
    ) -> Result<Vec<(usize, PayoutRow)>, E> {
        let rows = match is_later {
            false => rows_of(payout, &self.keys)?,
            true if self.unpaid.is_empty() => Vec::new(),
            true => {
                let mut rows = rows_of(payout, &self.unpaid.keys().copied().collect())?;
                rows.retain(|(_, row)| self.unpaid.contains_key(&row.node));
                rows
            }
        };

        let mut paid = BTreeSet::new();
        for (position, row) in &rows {
            let Some(node) = self.unpaid.get(&row.node) else { continue };
            let after = self.returned_after.entry(*node).or_default();
            if payout.is_returned(*position) {
                *after = payout.returned_after().unwrap_or_default().max(*after);
            } else if *reaches_end && payout.number > *after {
                paid.insert(*node);
            }
        }

        self.unpaid.retain(|_, node| !paid.contains(node));
        Ok(rows)
    }
}
