//! The preview of a payout, for the operator who closes it and for its approvers.

use api::points::{PayoutPreview, PayoutWarning};
use api::problem::Problem;
use kernel::State as Cluster;
use kernel::model::points::{Payout, PayoutRow};
use kernel::rules::points::payout::last_paid::Search;
use rest::store_failed;
use store::Store;

use super::warnings;

/// The part of a preview that needs the state. The rest is done without its lock.
pub struct Draft {
    payout: Payout,
    rows: Vec<PayoutRow>,
    /// Looks in earlier payouts for the address at which each member was last paid. `None` if they have no rows.
    last_addresses: Option<Search>,
    warnings: Vec<PayoutWarning>,
}

impl Draft {
    pub fn new(state: &Cluster, payout: Payout, rows: Vec<PayoutRow>, now_ms: u64) -> Self {
        Self {
            last_addresses: Search::new(state, &rows),
            warnings: warnings::about_terms(state, &payout, now_ms),
            payout,
            rows,
        }
    }

    /// Completes the preview with the addresses that changed since each member's last payment. With `has_all_rows`, the
    /// preview lists every row, not only a selection.
    ///
    /// The caller sets `preview_digest`, and `later`: the points that were earned after the cut-off.
    pub fn finish(self, store: &Store, has_all_rows: bool) -> Result<PayoutPreview, Problem> {
        let Self { payout, rows, last_addresses, mut warnings } = self;
        let address_changes = match last_addresses {
            Some(search) => {
                search.run(&rows, |earlier, keys| store.payout_rows_of(earlier, keys)).map_err(store_failed)?
            }
            None => Vec::new(),
        };
        warnings.extend(warnings::about_amounts(&payout, &rows));
        Ok(PayoutPreview { warnings, ..PayoutPreview::of(&payout, &rows, address_changes, has_all_rows) })
    }
}
