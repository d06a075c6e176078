//! Decisions of operators. Each decision is one log entry. If it changes something, it adds a line to the change log.
//!
//! Invariant: a decision applies completely or not at all. A new standing applies at once, and the next settlement does
//! not judge the member. An activation or a change of settings applies from a later round on.

use crate::model::operation_properties::RequiredFeature;
use crate::model::points::PayoutRequest;
use crate::model::policies::Slot;
use crate::rules::policies::Activation;
use crate::{AuthMethod, Decision, Effects, Feature, Operate, Operation, Rejection, Reply, State};

impl State {
    pub(crate) fn operate(&mut self, operate: &Operate, effects: &mut Effects) -> Result<Reply, Rejection> {
        self.check_operator_texts(operate)?;
        let now_ms = self.advance_time(operate.now_ms);
        self.authorize(operate.author.as_ref(), self.role_for(&operate.operation))?;
        if let RequiredFeature::Enforced(feature) = operate.operation.properties().feature {
            self.require(feature)?;
        }

        let decision = Decision { by: operate.by, reason: &operate.reason, now_ms };
        self.require_pending_edit(operate, effects)?;
        let request = self.require_consent(&operate.operation, decision, effects)?;
        let reply = self.apply_operation(operate, decision, effects)?;

        self.end_file_edits(operate);
        if let Some(number) = request {
            self.close_request(number);
        }
        Ok(reply)
    }

    fn apply_operation(
        &mut self,
        operate: &Operate,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        match &operate.operation {
            Operation::AcceptRound => self.accept_round(decision, effects),
            Operation::AcceptMoves(Slot::Reward) if self.has(Feature::PayFlow) => {
                Ok(self.accept_pay(decision, effects))
            }
            Operation::AcceptMoves(slot) => self.accept_moves(*slot, decision, effects),
            Operation::Ban { node, rounds } => self.ban_nodes(&[*node], *rounds, decision, effects),
            Operation::BanNodes { nodes, rounds } => self.ban_nodes(nodes, *rounds, decision, effects),
            Operation::AddMaintenance(request) => self.add_maintenance(request, decision, effects),
            Operation::LiftMaintenance { nodes, choice } => self.lift_maintenance(nodes, *choice, decision, effects),
            Operation::LiftNodes(nodes) => self.lift_nodes(nodes, decision, effects),
            Operation::AnswerObjection { node, accepted, reason, number } => {
                self.answer_objection((*node, *number), *accepted, reason, decision, effects)
            }
            Operation::LiftPolicy { policy, since } => self.lift_policy(*policy, *since, decision, effects),
            Operation::Compensate(lines) => self.compensate(lines, None, decision, effects),
            Operation::CompensateOnce { key, lines } => self.compensate(lines, Some(*key), decision, effects),
            Operation::ClosePayout { name, minimum } => {
                self.close_payout(&PayoutRequest::new(name, *minimum), decision, effects)
            }
            Operation::ClosePayoutWith(request) => self.close_payout(request, decision, effects),
            Operation::ReturnPayout { name, rows } => self.return_payout(name, rows, None, decision, effects),
            Operation::SetClass { node, class } => self.set_class(*node, *class, decision, effects),
            Operation::ApproveEndpoint { node, endpoint } => {
                self.approve_endpoint(node, endpoint.as_ref(), decision, effects)
            }
            Operation::Invite { digest, valid_ms, uses, terms } => {
                self.invite((*digest, *valid_ms, *uses, terms), decision, effects)
            }
            Operation::Admit { node, terms } => self.admit_key(*node, terms, decision, effects),
            Operation::ChangeList(change) => self.change_list(change, decision, effects),
            Operation::SyncList(sync) => self.sync_list(sync, decision, effects),
            Operation::VerifyOwner { node, owner } => self.verify_owner(*node, *owner, decision, effects),
            Operation::SetLabels { node, labels } => self.set_labels(*node, labels, decision, effects),
            Operation::SetLabelTable(table) => self.set_label_table(table, decision, effects),
            Operation::SetPage(change) => self.set_page(change, decision, effects),
            Operation::Expel(node) => self.expel(*node, decision, effects),
            Operation::AddOperator { name, role, digest, valid_ms } => {
                self.add_operator((name, *role, *digest, *valid_ms), decision, effects)
            }
            Operation::RevokeOperator(name) => self.revoke_operator(name, decision, effects),
            Operation::SetApprovers(proof) => self.set_approvers(proof, decision, effects),
            Operation::ResetApprovers => self.reset_approvers(decision, effects),
            Operation::ChangeSettings(changes) => self.change_settings(changes, decision, effects),
            Operation::ReadFile(reading) => self.read_file(reading),
            Operation::ApplyFileSettings(changes) => self.apply_file_settings(changes, decision, effects),
            &Operation::Activate { slot, policy, round } => {
                self.activate_by_operator(Activation { slot, policy, round, emergency: false }, decision, effects)
            }
            &Operation::EmergencyActivate { slot, policy, round } => {
                self.activate_by_operator(Activation { slot, policy, round, emergency: true }, decision, effects)
            }
            Operation::ActivateAll { policies, round, emergency } => {
                self.activate_all(policies, *round, *emergency, decision, effects)
            }
            Operation::SetShadow { slot, policy } => self.set_shadow(*slot, *policy, decision, effects),
            Operation::Rollback(slot) => self.roll_back_by_operator(*slot, decision, effects),
            Operation::SetBuiltin { slot, policy } => self.set_builtin(*slot, *policy, decision, effects),
            Operation::StoreFilePolicy { slot, policy } => self.store_file_policy(*slot, *policy, decision, effects),
            Operation::AddValidator(validator) if operate.by == AuthMethod::File => {
                self.add_listed_validator(validator, decision, effects)
            }
            Operation::AddValidator(validator) => self.add_validator(validator, decision, effects),
            Operation::RemoveValidator(node) => self.remove_validator(*node, decision, effects),
            Operation::RemoveMember(node) => self.remove_member(*node, decision, effects),
            Operation::RemoveAbsentMembers { days } => self.remove_absent_members(*days, decision, effects),
            Operation::StoreGroupChange { replica } => Ok(Reply::Changed { count: *replica }),
            Operation::IssuePermit { digest, role, valid_ms } => {
                self.issue_permit((*digest, *role, *valid_ms), decision, effects)
            }
            Operation::RewindTime { true_ms } => self.rewind_time(*true_ms, decision, effects),
            Operation::ConfirmTime => self.confirm_time(decision, effects),
            Operation::ConfirmRestore => self.confirm_restore(decision, effects),
            Operation::GiveUpSupersAndConfirm => self.give_up_supers_and_confirm(decision, effects),
            Operation::Recover(step) => self.recover(step, decision, effects),
            Operation::RevokePermit(digest) => self.revoke_permit(*digest, decision, effects),
            Operation::UsePermit { digest, applicant } => self.use_permit(*digest, applicant, decision, effects),
            Operation::RetryBatch(batch) => self.retry_batch(*batch, decision, effects),
            Operation::AcceptLoss(lost) => self.accept_loss(lost, decision, effects),
            Operation::ImportSets(sets) => self.import_sets(sets, decision, effects),
            Operation::WithdrawSets(sets) => self.withdraw_sets(sets, true, decision, effects),
            Operation::ReinstateSets(sets) => self.withdraw_sets(sets, false, decision, effects),
            Operation::ReopenSet { set, until_ms } => self.reopen_set(*set, *until_ms, decision, effects),
            Operation::ReplaceSets(sets) => self.import_and_replace_sets(sets, decision, effects),
            Operation::RetryBatches => self.retry_batches(decision, effects),
        }
    }
}
