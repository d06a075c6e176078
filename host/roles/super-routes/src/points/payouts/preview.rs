//! The preview of a payout, for the operator who closes it and for its approvers.

use api::problem::Problem;
use api::view::{PayoutPreview, PayoutWarning};
use kernel::State as Cluster;
use kernel::points::payout::last_paid::Search;
use kernel::points::payout::{Payout, PayoutRow};
use rest::store_failed;
use store::Store;

use super::warnings;

/// The part of a preview that needs the state. The rest is done without its lock.
pub struct Draft {
    payout: Payout,
    rows: Vec<PayoutRow>,
    search: Option<Search>,
    warnings: Vec<PayoutWarning>,
}

impl Draft {
    pub fn new(state: &Cluster, payout: Payout, rows: Vec<PayoutRow>, now_ms: u64) -> Self {
        Self {
            search: Search::new(state, &rows),
            warnings: warnings::about_terms(state, &payout, now_ms),
            payout,
            rows,
        }
    }

    /// The preview without `later` and `preview_digest`.
    pub fn finish(self, store: &Store, has_all_rows: bool) -> Result<PayoutPreview, Problem> {
        let Self { payout, rows, search, mut warnings } = self;
        let changes = search.map(|search| search.run(&rows, |payout, keys| store.payout_rows_of(payout, keys)));
        let changes = changes.transpose().map_err(store_failed)?.unwrap_or_default();
        warnings.extend(warnings::about_amounts(&payout, &rows));
        Ok(PayoutPreview { warnings, ..PayoutPreview::of(&payout, &rows, changes, has_all_rows) })
    }
}
