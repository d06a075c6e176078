//! What payouts paid for some nodes, or to an owner.

use std::collections::{BTreeMap, BTreeSet};

use api::view::Payment;
use kernel::points::payout::{Payout, PayoutRow};
use kernel::{NodeId, State};
use store::{Store, StoreError};

use super::MAX_SUMS;
use crate::access::own::OwnNodes;

/// A payout that may have points of the requested time.
pub struct Candidate {
    payout: Payout,
    /// Whether an earlier payout has covered the whole time, so that this one can only have points that waited.
    is_later: bool,
    /// Whether its period reaches the end of the time, so that a paid row leaves no point of that time waiting.
    reaches_end: bool,
}

/// The payouts that were closed in a time or after it, oldest first.
pub(super) fn candidates(state: &State, from_ms: u64, to_ms: u64) -> Vec<Candidate> {
    let (mut found, mut paid_until_ms) = (Vec::new(), 0);
    for payout in state.payouts.values() {
        let ordered_ms = |time_ms| state.meta.ordered_ms(payout.index, time_ms);
        let (closed_ms, end_ms) = (ordered_ms(payout.time_ms), ordered_ms(payout.end_ms()));
        if closed_ms >= from_ms {
            let is_later = paid_until_ms.min(closed_ms) >= to_ms;
            found.push(Candidate { payout: payout.clone(), is_later, reaches_end: end_ms >= to_ms });
        }
        // The points of a returned payout wait for the next one.
        if payout.has_paid() {
            paid_until_ms = end_ms;
        }
    }
    found
}

/// Adds up the rows of `nodes`; with an `owner`, its rows, and those of `nodes` that have no owner. `None` if there are too
/// many.
///
/// `unpaid` has the nodes that earned in the requested time: the current key of each, by all of its keys. Later payouts
/// count for such a node until one has paid it.
pub(super) fn read(
    store: &Store,
    candidates: &[Candidate],
    nodes: &BTreeSet<NodeId>,
    mut unpaid: BTreeMap<NodeId, NodeId>,
    owner: Option<NodeId>,
    own: Option<&OwnNodes>,
) -> Result<Option<Vec<Payment>>, StoreError> {
    let is_wanted = |row: &PayoutRow| owner.zip(row.owner).map_or_else(|| nodes.contains(&row.node), |(a, b)| a == b);
    let all_keys: BTreeSet<_> = nodes.iter().chain(unpaid.keys()).copied().chain(owner).collect();
    let (mut payments, mut count) = (Vec::new(), 0);
    for Candidate { payout, is_later, reaches_end } in candidates {
        let rows = match is_later {
            false => store.payout_rows_of(payout, &all_keys)?,
            true if unpaid.is_empty() => continue,
            true => {
                let mut rows = store.payout_rows_of(payout, &unpaid.keys().copied().collect())?;
                rows.retain(|(_, row)| unpaid.contains_key(&row.node));
                rows
            }
        };
        if *reaches_end {
            let paid = rows.iter().filter(|(position, _)| !payout.is_returned(*position));
            let paid: BTreeSet<_> = paid.filter_map(|(_, row)| unpaid.get(&row.node).copied()).collect();
            unpaid.retain(|_, node| !paid.contains(node));
        }
        let mut groups = BTreeMap::<(String, bool), Vec<PayoutRow>>::new();
        for (position, mut row) in rows.into_iter().filter(|(_, row)| is_wanted(row)) {
            count += 1;
            if let Some(own) = own {
                own.hide_address(&mut row);
            }
            groups.entry((row.address.as_str().into(), payout.is_returned(position))).or_default().push(row);
        }
        if count > MAX_SUMS {
            return Ok(None);
        }
        payments.extend(groups.into_iter().map(|((address, returned), rows)| Payment {
            payout: payout.name.clone(),
            time_ms: payout.time_ms,
            until_ms: payout.end_ms(),
            nodes: rows.len() as u64,
            points: rows.iter().map(|row| row.points.0).fold(0, i64::saturating_add),
            amount: payout.amount_text(&rows),
            address,
            returned,
        }));
    }
    Ok(Some(payments))
}
