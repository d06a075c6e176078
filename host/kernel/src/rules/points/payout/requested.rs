//! A payout that needs approvals pays the rows that its approvers were shown, and no others.
//!
//! The rows are stored when the request is opened. A row that can no longer be paid as it was shown is marked as returned from
//! the start, so its points wait for the next payout. The digest and the amounts of all other rows thus stay as they were signed,
//! and no member can hold up the pay of the others.

use std::collections::BTreeMap;

use crate::model::approvals::{ChangeRequest, Scope};
use crate::model::points::{Payout, PayoutRequest, PayoutRow};
use crate::{Points, State};

impl State {
    /// The request with these terms that can still be used, and the payout that it shows.
    pub fn requested_close(&self, terms: &PayoutRequest) -> Option<(&ChangeRequest, &Payout, &[PayoutRow])> {
        let has_terms = |payout: &Payout| {
            payout.name == terms.name
                && u64::try_from(payout.minimum.0) == Ok(terms.minimum)
                && payout.price == terms.price
                && payout.until_ms == terms.until.as_ref().map(|until| until.time_ms)
        };

        let open = self.change_requests(self.clock.stamp_ms).filter(|_| self.approves_payouts());
        let mut closes =
            open.filter_map(|request| self.shown_payout(request).map(|(payout, rows)| (request, payout, rows)));
        closes.find(|(_, payout, _)| has_terms(payout) && self.is_next_payout(payout))
    }

    pub(crate) fn approves_payouts(&self) -> bool {
        self.needs_approval(Scope::Payouts)
    }

    /// Whether no payout was closed since this one was planned. Another one may have paid the same period.
    pub(crate) fn is_next_payout(&self, payout: &Payout) -> bool {
        payout.number as usize == self.ledger.payouts.len() + 1
    }

    /// The payout that a request would close now.
    pub fn with_unpayable_rows_returned(&self, shown: &Payout, rows: &[PayoutRow]) -> Payout {
        let mut payout = Payout {
            round: self.rounds.settled,
            time_ms: self.clock.stamp_ms,
            // The points that were earned since the request are not in its rows.
            until_ms: Some(shown.end_ms()),
            ..shown.clone()
        };

        // Sum the points of the rows for each member, because a restore can merge two members into one.
        let mut taken = BTreeMap::new();
        for (position, row) in rows.iter().enumerate() {
            let node = self.latest_key(&row.node);
            let taken = taken.entry(node).or_insert(Points::ZERO);
            let is_payable = self.members.get(&node).is_some_and(|member| {
                self.accepted_address(member) == Some(&row.address) && member.hot.earned >= taken.plus(row.points)
            });
            if is_payable && self.check_key(&node).is_ok() {
                *taken = taken.plus(row.points);
            } else {
                payout.mark_returned(position, row.points, Some(shown.number));
            }
        }
        payout
    }
}
