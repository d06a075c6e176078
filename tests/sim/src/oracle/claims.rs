//! The oracle's own accounts: points that were issued, paid and acknowledged.

use std::collections::BTreeMap;

use kernel::{Claim, NodeId, Points, Rejection, Reply};

use super::Oracle;

/// Earned points, wallets and answers to claims, as the oracle expects them.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    earned: BTreeMap<NodeId, i64>,
    wallets: BTreeMap<NodeId, i64>,
    /// Answers to paid claims and over-claims, by key and sequence number. Other claims do not use up their sequence
    /// number, so their answer may change.
    answers: BTreeMap<(NodeId, u64), Result<Reply, Rejection>>,
}

impl Ledger {
    pub(super) fn earn(&mut self, node: NodeId, points: i64) {
        *self.earned.entry(node).or_default() += points;
    }

    /// Takes all earned points of a member, unless they are fewer than `minimum`.
    pub(super) fn take_earned(&mut self, node: NodeId, minimum: i64) -> i64 {
        self.earned.get_mut(&node).filter(|earned| **earned >= minimum).map_or(0, std::mem::take)
    }

    /// The earned points and the wallet of a member follow its key.
    pub(super) fn replace_key(&mut self, old: NodeId, new: NodeId) {
        for accounts in [&mut self.earned, &mut self.wallets] {
            *accounts.entry(new).or_default() += accounts.remove(&old).unwrap_or_default();
        }
    }
}

impl Oracle {
    /// Checks that a committed claim moves the right number of points, and only once.
    pub(super) fn check_claim(&mut self, claim: &Claim, reply: &Result<Reply, Rejection>) {
        let key = (claim.node, claim.sequence);
        let earned = self.state.members.get(&claim.node).map_or(0, |member| member.hot.earned.0);
        let balance = self.state.ledger.wallets.get(&claim.to).map_or(0, |wallet| wallet.balance.0);
        let last_earned = self.ledger.earned.entry(claim.node).or_default();
        let last_balance = self.ledger.wallets.entry(claim.to).or_default();
        let (debited, credited) = (*last_earned - earned, balance - *last_balance);
        (*last_earned, *last_balance) = (earned, balance);
        let has_moved = debited != 0 || credited != 0;
        let expected = match reply {
            Ok(Reply::Claimed(claimed)) => (claimed.paid.0, claimed.paid.0),
            Err(Rejection::Overclaim { penalty, .. }) => (penalty.0, 0),
            _ => (0, 0),
        };
        if has_moved && (debited, credited) != expected {
            self.report_violation(format!(
                "claim {} of {} debited {debited} and credited {credited} points: {reply:?}",
                claim.sequence,
                claim.node.short()
            ));
        }
        if has_moved && self.ledger.answers.contains_key(&key) {
            self.report_violation(format!("claim {} of {} was paid twice", claim.sequence, claim.node.short()));
        }
        let is_final = matches!(reply, Ok(Reply::Claimed(_)) | Err(Rejection::Overclaim { .. }));
        if is_final {
            let first = self.ledger.answers.entry(key).or_insert_with(|| reply.clone());
            if first != reply {
                let violation = format!(
                    "claim {} of {} was answered with {first:?}, and later with {reply:?}",
                    claim.sequence,
                    claim.node.short()
                );
                self.report_violation(violation);
            }
        }
    }

    /// Checks that an answer that a follower received is also the committed answer.
    pub(crate) fn check_acknowledged(&mut self, claim: &Claim, answer: &Result<Reply, Rejection>) {
        let is_final = matches!(answer, Ok(Reply::Claimed(_)) | Err(Rejection::Overclaim { .. }));
        if is_final && self.ledger.answers.get(&(claim.node, claim.sequence)) != Some(answer) {
            self.report_violation(format!(
                "claim {} of {} was acknowledged and is lost",
                claim.sequence,
                claim.node.short()
            ));
        }
    }

    /// Checks that the sum of all accounts is zero, and that each member has the earned points that the oracle expects.
    pub(super) fn check_accounts(&mut self) {
        if self.state.sum() != 0 {
            self.report_violation(format!("the sum of all accounts is {}", self.state.sum()));
        }
        for (node, member) in self.state.members.iter() {
            let expected = self.ledger.earned.get(node).copied().unwrap_or_default();
            if member.hot.earned != Points(expected) {
                let violation =
                    format!("{} has {} earned points instead of {expected}", node.short(), member.hot.earned);
                self.violation.get_or_insert(violation);
            }
        }
    }
}
