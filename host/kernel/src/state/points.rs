//! The ledger, which alone moves points. A member's earned points lie in [`Hot`], the part of its row that rounds change,
//! so their methods take that.
//!
//! Invariant: the sum of all accounts is zero. The callers check that an account covers what leaves it.

use super::Part;
use super::table::Table;
use crate::base::limits::{META_COMPENSATION_KEYS, POINTS};
use crate::model::members::{FormerMember, Hot, KeyStatus};
use crate::model::points::{CompensationKeys, LastTransfer, PaidKey, Payout, StatementLink, Wallet};
use crate::{Digest, Feature, FeatureLevel, LogIndex, NodeId, Points, RoundId};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Ledger {
    /// Balance of the treasury.
    pub treasury: Points,
    /// All points that were ever issued.
    pub issued: Points,
    pub wallets: Table<NodeId, Wallet>,
    /// The summaries of all payouts, by number.
    pub payouts: Table<u32, Payout>,
    /// Log index of the last compensation or return of a payout, which ends the previews of payouts. Always `None` before
    /// `Feature::PayoutDigest`.
    pub last_credit: Option<LogIndex>,
    /// Keys of the compensations that were paid before `Feature::LongTermLimits`.
    pub compensated: CompensationKeys,
    /// The round of the last compensation with a key before `Feature::PaidLines`, whose lines are not stored.
    pub unknown_lines_through: Option<RoundId>,
    /// The latest sealed statement. Not used before `Feature::Statements`.
    pub statement: Option<StatementLink>,
    /// Digest of points, standings and wallets after the last settlement. See
    /// [`divergence`](crate::rules::group::divergence).
    pub holdings_digest: Option<Digest>,
}

impl Ledger {
    /// Points that may still be issued. From feature level 1 on, the total of all points that were ever issued stays
    /// within [`POINTS`]. Below level 1, only the range of the treasury's balance limits them.
    pub(crate) fn issuable(&self, level: FeatureLevel) -> i64 {
        let left = if level.has(Feature::PointsLimit) {
            POINTS.saturating_sub(self.issued.0)
        } else {
            i64::MAX.saturating_add(self.treasury.0)
        };
        left.max(0)
    }
}

/// Between the treasury and earned points.
impl Part<Ledger> {
    /// Pays a member, and returns the paid points. They are fewer than requested only if the
    /// [issuable](Ledger::issuable) points run out.
    pub(crate) fn issue(&mut self, hot: &mut Hot, points: Points, level: FeatureLevel) -> Points {
        let issued = self.draw(points, level);
        hot.earned = hot.earned.plus(issued);
        issued
    }

    fn draw(&mut self, points: Points, level: FeatureLevel) -> Points {
        let issued = Points(points.0.clamp(0, self.issuable(level)));
        self.0.treasury = self.treasury.minus(issued);
        self.0.issued = self.issued.plus(issued);
        issued
    }

    /// Takes earned points back, at most all of them, and returns the taken points.
    pub(crate) fn take(&mut self, hot: &mut Hot, points: Points) -> Points {
        let taken = Points(points.0.clamp(0, hot.earned.0));
        hot.earned = hot.earned.minus(taken);
        self.0.treasury = self.treasury.plus(taken);
        taken
    }

    /// Gives a member points that were [taken](Self::take) from another one. They are not issued again.
    pub(crate) fn pass_on(&mut self, hot: &mut Hot, points: Points) {
        hot.earned = hot.earned.plus(points);
        self.0.treasury = self.treasury.minus(points);
    }
}

/// Wallets.
impl Part<Ledger> {
    /// Moves earned points to a wallet, less a `fee` for the treasury. Returns the wallet's balance.
    pub(crate) fn claim(&mut self, hot: &mut Hot, to: NodeId, points: Points, fee: Points) -> Points {
        hot.earned = hot.earned.minus(points);
        hot.claimed = hot.claimed.plus(points);
        self.credit(to, points, fee)
    }

    /// Moves points between wallets, less a `fee` for the treasury.
    pub(crate) fn transfer(&mut self, from: NodeId, to: NodeId, points: Points, fee: Points, now_ms: u64) {
        self.debit(from, points, now_ms);
        self.credit(to, points, fee);
    }

    /// Moves points from a wallet to the treasury.
    pub(crate) fn charge(&mut self, from: NodeId, points: Points, now_ms: u64) {
        self.debit(from, points, now_ms);
        self.0.treasury = self.treasury.plus(points);
    }

    fn debit(&mut self, from: NodeId, points: Points, now_ms: u64) {
        let wallet = self.0.wallets.get_or_insert(from, Wallet::default());
        wallet.balance = wallet.balance.minus(points);
        wallet.empty_since_ms = if wallet.balance == Points::ZERO { Some(now_ms) } else { None };
    }

    fn credit(&mut self, to: NodeId, points: Points, fee: Points) -> Points {
        self.0.treasury = self.treasury.plus(fee);
        let wallet = self.0.wallets.get_or_insert(to, Wallet::default());
        wallet.balance = wallet.balance.plus(points.minus(fee));
        if wallet.balance != Points::ZERO {
            wallet.empty_since_ms = None;
        }
        wallet.balance
    }

    pub(crate) fn note_transfer(&mut self, from: NodeId, transfer: LastTransfer) {
        if let Some(wallet) = self.0.wallets.get_mut(&from) {
            wallet.transfer = Some(transfer);
        }
    }

    pub(crate) fn set_key_status(&mut self, key: NodeId, status: Option<KeyStatus>, now_ms: u64) {
        self.open_wallet(key, now_ms).status = status.map(Box::new);
    }

    pub(crate) fn set_former_member(&mut self, key: NodeId, former: Option<FormerMember>, now_ms: u64) {
        self.open_wallet(key, now_ms).former = former.map(Box::new);
    }

    pub(crate) fn note_retirement(&mut self, key: NodeId, retired_ms: u64, now_ms: u64) {
        self.open_wallet(key, now_ms).retired_ms = Some(retired_ms);
    }

    fn open_wallet(&mut self, key: NodeId, now_ms: u64) -> &mut Wallet {
        self.0.wallets.get_or_insert(key, Wallet { empty_since_ms: Some(now_ms), ..Wallet::default() })
    }

    pub(crate) fn drop_empty_wallet(&mut self, key: &NodeId) {
        self.0.wallets.remove(key);
    }
}

/// Payouts. The balance of the account `paid` is the sum of their summaries.
impl Part<Ledger> {
    /// [`Hot::claimed`] sums claims and payouts, so a payout does not lower the member's total.
    pub(crate) fn pay_out(&self, hot: &mut Hot, points: Points) {
        hot.earned = hot.earned.minus(points);
        hot.claimed = hot.claimed.plus(points);
    }

    /// Undoes [`Self::pay_out`]. `was_paid` is `false` for a member whose totals began again after the payout.
    pub(crate) fn take_back_payment(&self, hot: &mut Hot, points: Points, was_paid: bool) {
        hot.earned = hot.earned.plus(points);
        if was_paid {
            hot.claimed = hot.claimed.minus(points).max(Points::ZERO);
        }
    }

    /// Adds a payout, or replaces it after a return.
    pub(crate) fn book_payout(&mut self, payout: Payout) {
        self.0.payouts.insert(payout.number, payout);
    }

    pub(crate) const fn note_credit(&mut self, index: Option<LogIndex>) {
        self.0.last_credit = index;
    }

    /// Remembers the key of a compensation before [`Feature::LongTermLimits`].
    pub(crate) fn note_early_key(&mut self, paid: PaidKey) {
        let keys = &mut self.0.compensated.0;
        keys.push(paid);
        keys.drain(..keys.len().saturating_sub(META_COMPENSATION_KEYS));
    }

    pub(crate) const fn note_unknown_lines(&mut self, through: Option<RoundId>) {
        self.0.unknown_lines_through = through;
    }

    pub(crate) const fn link_statement(&mut self, link: StatementLink) {
        self.0.statement = Some(link);
    }

    pub(crate) const fn note_holdings(&mut self, digest: Option<Digest>) {
        self.0.holdings_digest = digest;
    }
}

/// A restore moves points again that were issued after its backup.
impl Part<Ledger> {
    /// Returns the issued points.
    pub(crate) fn recover_wallet(&mut self, to: NodeId, points: Points, level: FeatureLevel, now_ms: u64) -> Points {
        let issued = self.draw(points, level);
        self.open_wallet(to, now_ms);
        self.credit(to, issued, Points::ZERO);
        issued
    }

    pub(crate) fn recover_claim(&mut self, hot: &mut Hot, to: NodeId, points: Points, now_ms: u64) {
        self.open_wallet(to, now_ms);
        self.claim(hot, to, points, Points::ZERO);
    }

    /// Issues what a payout has paid to a key that is no member, and returns the issued points.
    pub(crate) fn recover_payment(&mut self, points: Points, level: FeatureLevel) -> Points {
        self.draw(points, level)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn points_are_issued_and_taken_only_within_the_range_of_balances() {
        for (level, limit) in [(FeatureLevel(0), i64::MAX), (FeatureLevel::NEWEST, (1 << 53) - 1)] {
            let mut ledger =
                Part(Ledger { treasury: Points(3 - limit), issued: Points(limit - 3), ..Ledger::default() });
            let mut hot = Hot::default();
            assert_eq!(ledger.issue(&mut hot, Points(10), level), Points(3));
            assert_eq!(ledger.issue(&mut hot, Points(10), level), Points::ZERO);
            assert_eq!((ledger.treasury, hot.earned), (Points(-limit), Points(3)));
            assert_eq!(ledger.take(&mut hot, Points(i64::MAX)), Points(3));
            assert_eq!(ledger.take(&mut hot, Points(-1)), Points::ZERO);
        }
    }
}
