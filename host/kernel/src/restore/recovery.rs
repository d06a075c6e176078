//! Applies decisions again that followed a backup. The [plan](super::plan) takes them from a later state of the cluster.
//!
//! Each step is a command, so that an audit derives the same state. Steps carry no signatures of owners or approvers. They are
//! therefore accepted only between the restore and the first leader.

use crate::model::access::Attachment;
use crate::model::members::KeyStatus;
use crate::model::restore::{Finding, Recovery, Subject};
use crate::{ChangeSubject, Decision, Effects, Feature, Rejection, Reply, State};

mod differences;

impl State {
    /// Applies a step, and reports it. A step that does not fit this state changes nothing.
    pub(crate) fn recover(
        &mut self,
        step: &Recovery,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if self.group.leader.is_some() || self.unconfirmed_restore().is_none() {
            return Err(Rejection::AlreadyFounded);
        }

        let is_applied = self.apply_step(step, decision, effects);
        // From feature level 7 on, the last steps list all that is not applied.
        let mut differences = step.differences(self.clock.stamp_ms);
        if !differences.is_empty() && (is_applied || !self.has(Feature::WholeRestoreReport)) {
            differences.iter_mut().for_each(|difference| difference.is_applied = is_applied);
            self.report_differences(differences, effects);
        }
        Ok(Reply::Done)
    }

    fn apply_step(&mut self, step: &Recovery, decision: Decision<'_>, effects: &mut Effects) -> bool {
        match step {
            Recovery::Begin(until_ms, findings) => {
                if let Some(report) = self.restores.report_mut() {
                    report.recovered_until_ms = Some(*until_ms);
                    report.findings.extend_from_slice(findings);
                }
            }
            Recovery::Lost(differences) => self.report_differences(differences.clone(), effects),
            Recovery::Owner(node, owner, address) => self.recover_owner(*node, owner.clone(), address.clone(), effects),
            Recovery::Key(old, KeyStatus::Replaced { by, .. }) => return self.recover_key(*old, *by, effects),
            Recovery::Key(node, status) => {
                // The restore has taken all members out of the queue.
                self.set_key_status(*node, Some(status.clone()));
                decision.log_change(ChangeSubject::Expulsion(*node), String::new(), "expelled".into(), effects);
            }
            Recovery::NextKey(old, new) => self.members.announce_key(*old, *new),
            Recovery::Approvers(list) => {
                let from = self.approvals.replace_approvers(list.clone()).describe();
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
            Recovery::Member(join, former_keys) => return self.recover_member(join, former_keys),
            Recovery::Removal(node) => self.forget_member(*node, effects),
            Recovery::Claim(claim) => return self.recover_claim(claim, effects),
            Recovery::Credit(node, points) => return self.issue_again(*node, *points, "not yet paid", effects),
            Recovery::CompensationKey(paid) => self.add_paid_key(*paid),
            Recovery::Branch(branch) => self.attachments.attach(effects.index, Attachment::Branch(branch.clone())),
            Recovery::Corrections(corrections) => {
                self.attachments.attach(effects.index, Attachment::Corrections(corrections.clone()))
            }
            Recovery::Seals(seals) => self.attachments.attach(effects.index, Attachment::Seals(seals.clone())),
            Recovery::Records(facts) => return self.add_record_facts(facts, effects).is_ok(),
            Recovery::OpenSets(sets) => self.leave_sets_open(sets, effects),
            Recovery::Validators(set) => return self.start_validators(set, decision, effects).is_ok(),
            Recovery::Super(holder) => {
                self.await_super(holder);
                return self.permit_return(holder.node, decision, effects).is_ok();
            }
            Recovery::PaidLines(lines) => self.add_paid_lines(lines.iter().copied()),
            Recovery::UnknownLines(through) => self.ledger.note_unknown_lines(Some(*through)),
            Recovery::MemoryLayouts(layouts) => return self.recover_memory_layouts(layouts),
            Recovery::MemoryBlock(block) => return self.recover_memory_block(block),
            Recovery::Deduction(node, points) => return self.deduct(*node, *points, effects),
            Recovery::Wallet(key, balance) => self.recover_wallet(*key, *balance, effects),
            Recovery::Maintenance(node, windows) => {
                return self.change_owner_data(*node, |data| data.windows.clone_from(windows));
            }
            Recovery::OperatorMaintenance(node, windows) => {
                return self.has(Feature::OperatorMaintenance) && self.set_operator_windows(*node, windows.clone());
            }
            Recovery::Retirement(node, retirement) => {
                return self.change_owner_data(*node, |data| data.retirement = Some(retirement.clone()));
            }
            Recovery::Class(node, class) => return self.set_class(*node, *class, decision, effects).is_ok(),
            Recovery::Endpoint(node, endpoint) => {
                return self.approve_endpoint(node, endpoint.as_ref(), decision, effects).is_ok();
            }
            Recovery::Ban(node, rounds, reason) => {
                let rounds = self.settings.active.ban_rounds(*rounds);
                return self.ban_nodes(&[*node], rounds, Decision { reason, ..decision }, effects).is_ok();
            }
            Recovery::List(change) => {
                let count = (change.dropped.len() + change.rows.len()) as u64;
                return self.change_list(change, decision, effects) == Ok(Reply::Changed { count });
            }
            Recovery::Labels(node, labels) => return self.recover_labels(node, labels.clone()),
            Recovery::Lift(node) => return self.lift_nodes(&[*node], decision, effects).is_ok(),
        }
        true
    }
}

#[cfg(test)]
mod tests;
