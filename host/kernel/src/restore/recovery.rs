//! Applies decisions again that followed a backup. The [plan](super::plan) takes them from a later state of the cluster.
//!
//! Each step is a command, so that an audit derives the same state. Steps carry no signatures of owners or approvers. They are
//! therefore accepted only between the restore and the first leader.

use std::collections::BTreeMap;

use crate::model::access::Attachment;
use crate::model::members::owner::OwnerData;
use crate::model::members::{Absence, FormerMember, Hot, KeyStatus, LastClaim, OwnerChange, OwnerKey};
use crate::model::points::{Account, Payout, PayoutAddress, PayoutRow};
use crate::model::restore::{ClaimAgain, Finding, Recovery, Subject};
use crate::rules::points::payout::rows_digest;
use crate::{
    ChangeSubject, ClusterEvent, Decision, Effects, Feature, Join, LedgerLine, LineKind, NodeId, Points, Rejection,
    Reply, RowWrite, State,
};

mod differences;

impl State {
    /// Applies a step, and reports it. A step that does not fit this state changes nothing.
    pub(crate) fn recover(
        &mut self,
        step: &Recovery,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if self.meta.leader.is_some() || self.unconfirmed_restore().is_none() {
            return Err(Rejection::AlreadyFounded);
        }

        let is_applied = self.apply_step(step, decision, effects);
        // From feature level 7 on, the last steps list all that is not applied.
        let mut differences = step.differences(self.meta.stamp_ms);
        if !differences.is_empty() && (is_applied || !self.has(Feature::WholeRestoreReport)) {
            differences.iter_mut().for_each(|difference| difference.is_applied = is_applied);
            self.report_differences(differences, effects);
        }
        Ok(Reply::Done)
    }

    fn apply_step(&mut self, step: &Recovery, decision: Decision<'_>, effects: &mut Effects) -> bool {
        match step {
            Recovery::Begin(until_ms, findings) => {
                if let Some(report) = self.restore_report() {
                    report.recovered_until_ms = Some(*until_ms);
                    report.findings.extend_from_slice(findings);
                }
            }
            Recovery::Lost(differences) => self.report_differences(differences.clone(), effects),
            Recovery::Owner(node, owner, address) => self.recover_owner(*node, owner.clone(), address.clone(), effects),
            Recovery::Key(old, KeyStatus::Replaced { by, .. }) => return self.recover_key(*old, *by, effects),
            Recovery::Key(node, status) => {
                // The restore has taken all members out of the queue.
                self.set_key_status(*node, Some(status.clone()), effects);
                decision.log_change(ChangeSubject::Expulsion(*node), String::new(), "expelled".into(), effects);
            }
            Recovery::NextKey(old, new) => self.meta.key_replacements.get_or_insert_default().push((*old, *new)),
            Recovery::Approvers(list) => {
                let from = self.meta.approvers.replace(list.clone()).unwrap_or_default().describe();
                decision.log_change(ChangeSubject::Approvers, from, list.describe(), effects);
            }
            Recovery::Setting(change) => {
                return self.change_settings(core::slice::from_ref(change), decision, effects).is_ok();
            }
            Recovery::Payout(payout, rows) => return self.recover_payout(payout, rows, decision, effects),
            Recovery::Return(name, rows, after) => {
                // At feature level 6, a payout that could not be applied may have the name of another one.
                let is_lost = |it: &Finding| (it.subject, it.is_applied) == (Subject::Payouts, false);
                let fits = self.unconfirmed_restore().is_some_and(|report| !report.findings.iter().any(is_lost));
                return fits && self.return_payout(name, rows, *after, decision, effects).is_ok();
            }
            Recovery::Member(join, former_keys) => return self.recover_member(join, former_keys, effects),
            Recovery::Removal(node) => self.forget_member(*node, effects),
            Recovery::Claim(claim) => return self.recover_claim(claim, effects),
            Recovery::Credit(node, points) => return self.issue_again(*node, *points, "not yet paid", effects),
            Recovery::CompensationKey(paid) => self.add_paid_key(*paid, effects),
            Recovery::Branch(branch) => self.attach(Attachment::Branch(branch.clone()), effects),
            Recovery::Corrections(corrections) => self.attach(Attachment::Corrections(corrections.clone()), effects),
            Recovery::Seals(seals) => self.attach(Attachment::Seals(seals.clone()), effects),
            Recovery::Records(facts) => return self.add_record_facts(facts, effects).is_ok(),
            Recovery::OpenSets(sets) => self.leave_sets_open(sets, effects),
            Recovery::Validators(set) => return self.start_validators(set, decision, effects).is_ok(),
            Recovery::Super(holder) => {
                self.await_super(holder);
                return self.permit_return(holder.node, decision, effects).is_ok();
            }
            Recovery::PaidLines(lines) => self.add_paid_lines(lines.iter().copied(), effects),
            Recovery::UnknownLines(through) => self.meta.unknown_lines_through = Some(*through),
            Recovery::MemoryLayouts(layouts) => return self.recover_memory_layouts(layouts, effects),
            Recovery::MemoryBlock(block) => return self.recover_memory_block(block, effects),
            Recovery::Deduction(node, points) => return self.deduct(*node, *points, effects),
            Recovery::Wallet(key, balance) => self.recover_wallet(*key, *balance, effects),
            Recovery::Maintenance(node, windows) => {
                return self.change_owner_data(*node, |data| data.windows.clone_from(windows), effects);
            }
            Recovery::OperatorMaintenance(node, windows) => {
                return self.has(Feature::OperatorMaintenance)
                    && self.set_operator_windows(*node, windows.clone(), effects);
            }
            Recovery::Retirement(node, retirement) => {
                return self.change_owner_data(*node, |data| data.retirement = Some(retirement.clone()), effects);
            }
            Recovery::Class(node, class) => return self.set_class(*node, *class, decision, effects).is_ok(),
            Recovery::Endpoint(node, endpoint) => {
                return self.approve_endpoint(node, endpoint.as_ref(), decision, effects).is_ok();
            }
            Recovery::Ban(node, rounds, reason) => {
                let rounds = self.meta.settings.ban_rounds(*rounds);
                return self.ban_nodes(&[*node], rounds, Decision { reason, ..decision }, effects).is_ok();
            }
            Recovery::List(change) => {
                let count = (change.dropped.len() + change.rows.len()) as u64;
                return self.change_list(change, decision, effects) == Ok(Reply::Changed { count });
            }
            Recovery::Labels(node, labels) => {
                let Some(member) = self.members.get_mut(node) else { return false };
                member.profile.labels.clone_from(labels);
                effects.store_profile(*node, member);
            }
            Recovery::Lift(node) => return self.lift_nodes(&[*node], decision, effects).is_ok(),
        }
        true
    }

    fn change_owner_data(&mut self, node: NodeId, change: impl FnOnce(&mut OwnerData), effects: &mut Effects) -> bool {
        let Some(member) = self.members.get_mut(&node) else { return false };
        change(member.profile.owner.get_or_insert_default());
        effects.store_profile(node, member);
        true
    }

    fn recover_member(&mut self, join: &Join, former_keys: &[(NodeId, u64)], effects: &mut Effects) -> bool {
        let node = join.node;
        let settled = self.meta.settled;
        // The later state may have had a larger table, and the points of its members need their rows.
        let is_full =
            !self.has(Feature::RestoreBranches) && self.members.len() as u64 >= self.meta.settings.known_members();
        if is_full || self.members.contains_key(&node) || self.trusted_nodes().any(|(other, ..)| other == node) {
            return false;
        }

        let group = self.update_network_group(join);
        self.add_member(join, group, join.now_ms);
        self.restore_owner(node, effects);
        if matches!(self.key_status(&node), Some(KeyStatus::Admitted(_))) {
            self.set_key_status(node, None, effects);
        }

        let Some(member) = self.members.get_mut(&node) else { return false };
        member.hot.left_at = settled;
        member.hot.absence = Absence::RemovedBySupers;
        member.profile.change_service(settled, |_, data| data.declared.clone_from(&join.service));
        if !former_keys.is_empty() {
            member.profile.owner.get_or_insert_default().former_keys = Some(former_keys.into());
        }

        effects.store_hot(member.profile.number);
        effects.store_profile(node, member);
        true
    }

    /// Issues the points that a member lacks for a payout or a claim. It earned them after the backup.
    fn issue_lacking(&mut self, node: NodeId, needed: Points, purpose: &str, effects: &mut Effects) {
        if let Some(member) = self.members.get(&node) {
            self.issue_again(node, needed.minus(member.hot.earned), purpose, effects);
        }
    }

    fn issue_again(&mut self, node: NodeId, points: Points, purpose: &str, effects: &mut Effects) -> bool {
        let Some(member) = self.members.get_mut(&node) else { return false };
        let issued = self.meta.issue(&mut member.hot, points);
        effects.store_hot(member.profile.number);

        let line = self.ledger_line(
            LineKind::Compensation,
            Account::Treasury,
            Account::Earned(node),
            issued,
            self.meta.stamp_ms,
        );
        effects.add_line(LedgerLine { reason: format!("earned after the restored backup, and {purpose}"), ..line });
        true
    }

    fn recover_claim(&mut self, claim: &ClaimAgain, effects: &mut Effects) -> bool {
        let node = claim.node;
        let settled = self.meta.settled;
        self.issue_lacking(node, claim.points, "claimed", effects);

        let Some(member) = self.members.get_mut(&node) else { return false };
        let points = claim.points.min(member.hot.earned);
        member.hot.earned = member.hot.earned.minus(points);
        member.hot.claimed = member.hot.claimed.plus(points);
        if let Some(last) = &claim.last {
            let first = || Box::new(LastClaim { round: settled, since_round: 0, ..(**last).clone() });
            member.profile.claim.get_or_insert_with(first).total = last.total;
        }

        effects.store_hot(member.profile.number);
        effects.store_profile(node, member);
        self.change_wallet(claim.to, |wallet| wallet.credit(points), effects);
        self.add_recovery_line(LineKind::Claim, Account::Earned(node), Account::Wallet(claim.to), points, effects);
        true
    }

    fn deduct(&mut self, node: NodeId, points: Points, effects: &mut Effects) -> bool {
        let Some(member) = self.members.get_mut(&node) else { return false };
        let taken = self.meta.take(&mut member.hot, points);
        effects.store_hot(member.profile.number);
        self.add_recovery_line(LineKind::Penalty, Account::Earned(node), Account::Treasury, taken, effects);
        true
    }

    fn recover_wallet(&mut self, key: NodeId, balance: Points, effects: &mut Effects) {
        let before = self.wallet_balance(&key);
        let now_ms = self.meta.stamp_ms;
        if balance > before {
            let points = self.meta.issue(&mut Hot::default(), balance.minus(before));
            self.change_wallet(key, |wallet| wallet.credit(points), effects);
            self.add_recovery_line(LineKind::Transfer, Account::Treasury, Account::Wallet(key), points, effects);
        } else if let Some(wallet) = self.wallets.get_mut(&key) {
            let points = before.minus(balance.max(Points::ZERO));
            wallet.take(points, now_ms);
            effects.writes.push(RowWrite::Wallet(key, Some(wallet.clone())));
            self.meta.treasury = self.meta.treasury.plus(points);
            self.add_recovery_line(LineKind::Transfer, Account::Wallet(key), Account::Treasury, points, effects);
        }
    }

    fn add_recovery_line(&self, kind: LineKind, from: Account, to: Account, points: Points, effects: &mut Effects) {
        let line = self.ledger_line(kind, from, to, points, self.meta.stamp_ms);
        effects.add_line(LedgerLine { reason: "it followed the restored backup".into(), ..line });
    }

    fn recover_owner(
        &mut self,
        node: NodeId,
        owner: Option<OwnerKey>,
        address: Option<PayoutAddress>,
        effects: &mut Effects,
    ) {
        let now_ms = self.meta.stamp_ms;
        if let Some(key) = owner.as_ref().map(|owner| owner.key) {
            self.set_owner(node, key, effects);
            effects.events.push(ClusterEvent::Owner { node, now_ms, change: OwnerChange::OwnerSet(key) });
        }

        if let Some(member) = self.members.get_mut(&node) {
            let data = member.profile.owner.get_or_insert_default();
            (data.key, data.payout_address) = (owner, address);
            effects.store_profile(node, member);
        } else {
            let former = FormerMember { removed_ms: now_ms, owner, payout_address: address };
            self.change_wallet(node, |wallet| wallet.former = Some(Box::new(former)), effects);
        }
    }

    fn recover_key(&mut self, old: NodeId, new: NodeId, effects: &mut Effects) -> bool {
        if !self.is_free_key(&new) {
            return false;
        }

        if self.members.contains_key(&old) {
            self.replace_key(old, new, effects);
        } else {
            self.set_key_status(old, Some(KeyStatus::Replaced { time_ms: self.meta.stamp_ms, by: new }), effects);
        }
        true
    }

    /// A row takes the points that its member has. The rest was earned after the backup, so the treasury issues it again.
    fn recover_payout(
        &mut self,
        payout: &Payout,
        rows: &[PayoutRow],
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> bool {
        if self.payout(&payout.name).is_some()
            || rows_digest(rows) != payout.digest
            || payout.paid.points.0 > self.meta.issuable()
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
                let issued = self.meta.issue(&mut Hot::default(), points);
                let line =
                    self.ledger_line(LineKind::Payout, Account::Treasury, Account::Paid, issued, self.meta.stamp_ms);
                effects.add_line(LedgerLine {
                    reason: format!("earned after the restored backup, and {purpose}"),
                    ..line
                });
            }
        }

        let number = self.payouts.len() as u32 + 1;
        let round = self.meta.settled;
        self.pay_rows(
            Payout { number, round, index: effects.index, returned: None, ..payout.clone() },
            rows.into(),
            effects,
        );
        decision.log_change(ChangeSubject::Payout(payout.name.clone()), String::new(), payout.paid.describe(), effects);
        true
    }
}

#[cfg(test)]
mod tests;
