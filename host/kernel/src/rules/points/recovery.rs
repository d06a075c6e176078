//! How a restore moves points again that were moved after its backup.

use std::collections::BTreeMap;

use super::payout::rows_digest;
use crate::model::members::LastClaim;
use crate::model::points::{Account, Payout, PayoutRow};
use crate::model::restore::ClaimAgain;
use crate::{ChangeSubject, Decision, Effects, LedgerLine, LineKind, NodeId, Points, State};

impl State {
    /// Issues the points that a member lacks for a payout or a claim. It earned them after the backup.
    fn issue_lacking(&mut self, node: NodeId, needed: Points, purpose: &str, effects: &mut Effects) {
        if let Some(member) = self.members.get(&node) {
            self.issue_again(node, needed.minus(member.hot.earned), purpose, effects);
        }
    }

    pub(crate) fn issue_again(&mut self, node: NodeId, points: Points, purpose: &str, effects: &mut Effects) -> bool {
        let Some(member) = self.members.get_mut(&node) else { return false };
        let issued = self.ledger.issue(&mut member.hot, points, self.settings.level);

        let line = self.ledger_line(
            LineKind::Compensation,
            Account::Treasury,
            Account::Earned(node),
            issued,
            self.clock.stamp_ms,
        );
        effects.add_line(LedgerLine { reason: format!("earned after the restored backup, and {purpose}"), ..line });
        true
    }

    pub(crate) fn recover_claim(&mut self, claim: &ClaimAgain, effects: &mut Effects) -> bool {
        let node = claim.node;
        let settled = self.rounds.settled;
        self.issue_lacking(node, claim.points, "claimed", effects);

        let Some(member) = self.members.get_mut(&node) else { return false };
        let points = claim.points.min(member.hot.earned);
        self.ledger.recover_claim(&mut member.hot, claim.to, points, self.clock.stamp_ms);
        if let Some(last) = &claim.last {
            let first = || Box::new(LastClaim { round: settled, since_round: 0, ..(**last).clone() });
            member.profile.claim.get_or_insert_with(first).total = last.total;
        }

        self.add_recovery_line(LineKind::Claim, Account::Earned(node), Account::Wallet(claim.to), points, effects);
        true
    }

    pub(crate) fn deduct(&mut self, node: NodeId, points: Points, effects: &mut Effects) -> bool {
        let Some(member) = self.members.get_mut(&node) else { return false };
        let taken = self.ledger.take(&mut member.hot, points);
        self.add_recovery_line(LineKind::Penalty, Account::Earned(node), Account::Treasury, taken, effects);
        true
    }

    pub(crate) fn recover_wallet(&mut self, key: NodeId, balance: Points, effects: &mut Effects) {
        let before = self.wallet_balance(&key);
        let now_ms = self.clock.stamp_ms;
        if balance > before {
            let points = self.ledger.recover_wallet(key, balance.minus(before), self.settings.level, now_ms);
            self.add_recovery_line(LineKind::Transfer, Account::Treasury, Account::Wallet(key), points, effects);
        } else if self.ledger.wallets.contains_key(&key) {
            let points = before.minus(balance.max(Points::ZERO));
            self.ledger.charge(key, points, now_ms);
            self.add_recovery_line(LineKind::Transfer, Account::Wallet(key), Account::Treasury, points, effects);
        }
    }

    fn add_recovery_line(&self, kind: LineKind, from: Account, to: Account, points: Points, effects: &mut Effects) {
        let line = self.ledger_line(kind, from, to, points, self.clock.stamp_ms);
        effects.add_line(LedgerLine { reason: "it followed the restored backup".into(), ..line });
    }

    /// A row takes the points that its member has. The rest was earned after the backup, so the treasury issues it again.
    pub(crate) fn recover_payout(
        &mut self,
        payout: &Payout,
        rows: &[PayoutRow],
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> bool {
        if self.payout(&payout.name).is_some()
            || rows_digest(rows) != payout.digest
            || payout.paid.points.0 > self.ledger.issuable(self.settings.level)
        {
            return false;
        }

        let mut due = BTreeMap::new();
        for row in rows {
            let points = due.entry(self.latest_key(&row.node)).or_insert(Points::ZERO);
            *points = points.plus(row.points);
        }

        let purpose = format!("paid by {}", payout.name);
        for (node, points) in due {
            if self.members.contains_key(&node) {
                self.issue_lacking(node, points, &purpose, effects);
            } else {
                let issued = self.ledger.recover_payment(points, self.settings.level);
                let line =
                    self.ledger_line(LineKind::Payout, Account::Treasury, Account::Paid, issued, self.clock.stamp_ms);
                effects.add_line(LedgerLine {
                    reason: format!("earned after the restored backup, and {purpose}"),
                    ..line
                });
            }
        }

        let number = self.ledger.payouts.len() as u32 + 1;
        let round = self.rounds.settled;
        self.pay_rows(
            Payout { number, round, index: effects.index, returned: None, ..payout.clone() },
            rows.into(),
            effects,
        );
        decision.log_change(ChangeSubject::Payout(payout.name.clone()), String::new(), payout.paid.describe(), effects);
        true
    }
}
