//! What payouts paid for some nodes, or to an owner.

use std::collections::{BTreeMap, BTreeSet};

use api::view::Payment;
use kernel::points::payout::{Payout, PayoutRow};
use kernel::{NodeId, State};
use store::{Store, StoreError};

use super::MAX_SUMS;
use crate::access::own::OwnNodes;

/// The payouts that have points of a time, or were closed in it.
pub(super) fn payouts_between(state: &State, from_ms: u64, to_ms: u64) -> Vec<Payout> {
    let (mut found, mut paid_until_ms) = (Vec::new(), 0);
    for payout in state.payouts.values() {
        let ordered_ms = |time_ms| state.meta.ordered_ms(payout.index, time_ms);
        let closed_ms = ordered_ms(payout.time_ms);
        if closed_ms >= from_ms && paid_until_ms.min(closed_ms) < to_ms {
            found.push(payout.clone());
        }
        // The points of a returned payout wait for the next one.
        if payout.has_paid() {
            paid_until_ms = ordered_ms(payout.end_ms());
        }
    }
    found
}

/// Adds up the rows of `nodes`; with an `owner`, its rows, and those of `nodes` that have no owner. `None` if there are too
/// many.
pub(super) fn read(
    store: &Store,
    payouts: &[Payout],
    nodes: &BTreeSet<NodeId>,
    owner: Option<NodeId>,
    own: Option<&OwnNodes>,
) -> Result<Option<Vec<Payment>>, StoreError> {
    let is_wanted = |row: &PayoutRow| owner.zip(row.owner).map_or_else(|| nodes.contains(&row.node), |(a, b)| a == b);
    let keys: BTreeSet<_> = nodes.iter().copied().chain(owner).collect();
    let (mut payments, mut count) = (Vec::new(), 0);
    for payout in payouts {
        let mut groups = BTreeMap::<(String, bool), Vec<PayoutRow>>::new();
        for (position, mut row) in store.payout_rows_of(payout, &keys)?.into_iter().filter(|(_, row)| is_wanted(row)) {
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
