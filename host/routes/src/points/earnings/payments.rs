//! What payouts paid for some nodes, or to an owner.

use std::collections::{BTreeMap, BTreeSet};

use api::points::Payment;
use kernel::NodeId;
use kernel::model::points::PayoutRow;
use kernel::rules::points::payout::coverage::{Candidate, Coverage};
use store::{Store, StoreError};

use super::MAX_JSON_SUMS;
use crate::access::own::OwnNodes;

/// The rows of a payout that agree in these fields are one payment.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PaymentKey {
    address: String,
    returned: bool,
}

/// Adds up the rows that [`is_wanted`] selects, by payout and address. `None` if there are too many rows.
///
/// A candidate is a payout that was closed in the period or after it, and so may have paid points of the period. Later
/// payouts matter because points can wait for an address or a minimum, and a returned row is paid again.
///
/// `current_keys` maps each key of a node that earned in the period to its current key. [`Coverage`] follows those
/// nodes into later payouts until they are paid. With an `address_scope`, addresses of nodes outside it are hidden.
pub(super) fn read(
    store: &Store,
    candidates: &[Candidate],
    nodes: &BTreeSet<NodeId>,
    current_keys: BTreeMap<NodeId, NodeId>,
    owner: Option<NodeId>,
    address_scope: Option<&OwnNodes>,
) -> Result<Option<Vec<Payment>>, StoreError> {
    // A payout after the period can only have paid points of the period if there were any.
    let has_income = !current_keys.is_empty();

    // The store finds a row by the key of its node or of its owner. The owner's key adds the rows of nodes that it had
    // at the payout, but that are not in `nodes`.
    let mut coverage = Coverage::new(nodes.iter().copied().chain(owner), current_keys);
    let mut payments = Vec::new();
    let mut row_count = 0;
    for candidate in candidates.iter().filter(|candidate| has_income || !candidate.follows_period) {
        let payout = &candidate.payout;
        let rows = coverage.rows(candidate, |payout, keys| store.payout_rows_of(payout, keys))?;

        let mut groups = BTreeMap::<PaymentKey, Vec<PayoutRow>>::new();
        for (position, mut row) in rows.into_iter().filter(|(_, row)| is_wanted(row, nodes, owner)) {
            row_count += 1;
            if let Some(own) = address_scope {
                own.hide_address(&mut row);
            }
            let key = PaymentKey { address: row.address.as_str().into(), returned: payout.is_returned(position) };
            groups.entry(key).or_default().push(row);
        }
        if row_count > MAX_JSON_SUMS {
            return Ok(None);
        }

        payments.extend(groups.into_iter().map(|(PaymentKey { address, returned }, rows)| Payment {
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

/// If both the request and the row name an owner, the owner decides. Otherwise the row must belong to one of `nodes`.
fn is_wanted(row: &PayoutRow, nodes: &BTreeSet<NodeId>, owner: Option<NodeId>) -> bool {
    match (owner, row.owner) {
        (Some(wanted), Some(paid)) => wanted == paid,
        _ => nodes.contains(&row.node),
    }
}
