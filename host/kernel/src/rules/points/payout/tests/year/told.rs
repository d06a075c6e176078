//! Compares what previews, owners and admins are told with the test's books.

use super::account::Lot;
use super::*;
use crate::rules::points::payout::coverage::Coverage;

impl Year {
    /// A preview marks each address that differs from the node's last payment, and shows that one.
    pub(super) fn check_marked_addresses(&mut self, rows: &[PayoutRow]) {
        if self.accounts.iter().all(|account| account.last_paid_address().is_none()) {
            return;
        }

        let changes = self.world.address_changes(rows);
        for (position, row) in rows.iter().enumerate() {
            let last = self.accounts[self.holders[&row.node]].last_paid_address();
            let mark = changes.iter().find(|change| change.position == position);
            // A node that was removed begins again, so its address can be marked as new.
            let was_removed = self.world.state.members[&row.node].hot.claimed == Points::ZERO;
            match mark.map(|change| change.before.as_ref().map(PayoutAddress::as_str)) {
                None => assert_eq!(last, Some(row.address.as_str()), "a changed address is not marked"),
                Some(None) => assert!(last.is_none() || was_removed, "{row:?} was paid before"),
                Some(before) => {
                    assert!(before == last && last != Some(row.address.as_str()), "{before:?} was {last:?}");
                    self.cases.insert("marked address");
                }
            }
        }
    }

    /// If points have waited and get another rate, the preview has warned of that.
    pub(super) fn check_rate_warning(&mut self, lots: &[Lot], rate: &str, has_warned: bool) {
        if lots.iter().any(|lot| lot.rate.is_some_and(|old| old != rate)) {
            assert!(has_warned, "points that waited got the rate {rate} without a warning");
            self.cases.insert("warned of a new rate");
        }
    }

    /// For each node and month, the earnings show every payout that has points of that month.
    pub(super) fn check_earnings(&mut self) {
        for (at, account) in self.accounts.iter().enumerate() {
            let keys = self.holders.iter().filter(|(_, holder)| **holder == at).map(|(key, _)| (*key, account.node()));
            let mut months = BTreeMap::<u64, BTreeSet<&str>>::new();
            for (name, payment) in &account.payments {
                for lot in payment.lots.iter().filter(|lot| lot.time_ms > self.restored_ms) {
                    months.entry((lot.time_ms - self.start_ms) / MONTH_MS).or_default().insert(name);
                }
            }

            for (month, payouts) in months {
                let from_ms = self.start_ms + month * MONTH_MS;
                let mut coverage = Coverage::new([], keys.clone().collect());
                let mut shown = self.world.state.payout_candidates(from_ms, from_ms + MONTH_MS);
                shown.retain(|it| {
                    !coverage.rows(it, |payout, keys| self.world.rows_of(payout, keys)).unwrap().is_empty()
                });

                let shown: BTreeSet<&str> = shown.iter().map(|it| it.payout.name.as_str()).collect();
                assert!(shown.is_superset(&payouts), "month {month} of key {}: {shown:?}, {payouts:?}", account.key);
                if payouts.len() > 1 {
                    self.cases.insert("several payouts of a month");
                }
            }
        }
    }
}
