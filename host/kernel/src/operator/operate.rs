//! Decisions of operators. Each decision is one log entry. If it changes something, it adds a line to the change log.
//!
//! Invariant: a decision applies completely or not at all. A new standing applies at once, and the next settlement does
//! not judge the member. An activation or a change of settings applies from a later round on.

use crate::operator::properties::RequiredFeature;
use crate::points::payout::PayoutRequest;
use crate::policies::Switch;
use crate::policies::change::PolicyChangeKind;
use crate::policies::interface::Slot;
use crate::policies::{Activation, ShadowRun, SlotRow};
use crate::round::Presence;
use crate::{
    AuthMethod, ChangeLogEntry, ChangeSubject, ClusterEvent, Digest, Effects, Feature, NodeId, Operate, Operation,
    PolicyEventKind, PolicyStep, Rejection, Reply, RoundId, RowWrite, State,
};

mod settings;

/// Author, reason and time of a decision, shared by all effects of its log entry.
#[derive(Clone, Copy)]
pub(crate) struct Decision<'a> {
    pub(crate) by: AuthMethod,
    pub(crate) reason: &'a str,
    pub(crate) now_ms: u64,
}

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
            self.close_request(number, effects);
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

    pub(crate) fn activate_by_operator(
        &mut self,
        activation: Activation,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let Activation { slot, policy, emergency, .. } = activation;
        let SlotRow { active, scheduled, .. } = self.slot(slot).row;
        let reply = self.activate(activation, decision.by, effects)?;

        let is_repeated = self.has(Feature::IdempotentOperations)
            && scheduled.is_some()
            && scheduled == self.slot(slot).row.scheduled;
        if let Reply::From { round, .. } = reply
            && !is_repeated
            && active != Some(policy)
        {
            let subject = ChangeSubject::Policy(slot, PolicyStep::Scheduled { round, emergency });
            decision.log(self.policy_change(subject, PolicyChangeKind::Activation, active, Some(policy)), effects);
        }
        Ok(reply)
    }

    fn roll_back_by_operator(
        &mut self,
        slot: Slot,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let SlotRow { active, scheduled: before, .. } = self.slot(slot).row;
        if let Some(scheduled) = self.cancellable(slot) {
            decision.log(self.cancel(slot, scheduled, effects), effects);
            self.note_rolled_back(slot, scheduled.policy, effects);
            return Ok(Reply::Cancelled { policy: scheduled.policy, next: self.meta.settled.next() });
        }

        let reply = self.rollback(slot, decision.by, effects)?;
        if let Reply::From { round, .. } = reply
            && let Some(scheduled) = self.slot(slot).row.scheduled
            && Some(scheduled) != before
            && scheduled.policy != active
        {
            let subject = ChangeSubject::Policy(slot, PolicyStep::Scheduled { round, emergency: false });
            decision.log(self.policy_change(subject, PolicyChangeKind::Rollback, active, scheduled.policy), effects);
            self.note_rolled_back(slot, active, effects);
        }
        Ok(reply)
    }

    /// Starts or ends a shadow: a staged policy that runs beside the active one without effect.
    fn set_shadow(
        &mut self,
        slot: Slot,
        policy: Option<Digest>,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if slot == Slot::Signing {
            let what = "the slot: a signing policy cannot run as a simulation; try it with `pingward policy test`";
            return Err(Rejection::Malformed { what: what.into() });
        }
        if slot == Slot::Check {
            let what = "the slot: a check cannot run as a simulation; try it with `pingward check`, or with \
                        `checks.mode` set to `observe`";
            return Err(Rejection::Malformed { what: what.into() });
        }
        if policy.is_some_and(|policy| self.policies.get(&policy).is_none_or(|row| row.slot != slot)) {
            return Err(Rejection::UnknownPolicy);
        }

        let since = effects.index;
        let settled = self.meta.settled;
        let memory_empty = policy.map_or(0, |policy| self.memory_empty(slot, policy, Switch::Activation));
        let strikes_reset = policy.map_or(0, |policy| self.strikes_reset(slot, policy, Switch::Activation));
        let row = &mut self.slot_mut(slot).row;
        if policy.is_some() && policy == row.active {
            let what = "digest: this policy is active; name a staged one";
            return Err(Rejection::Malformed { what: what.into() });
        }

        let reply = Reply::From { round: settled.next(), memory_empty, strikes_reset };
        let before = row.shadow.map(|shadow| shadow.policy);
        // A repeated request changes nothing.
        if before == policy {
            return Ok(reply);
        }

        let old = SlotRow { shadow: row.shadow, ..SlotRow::default() };
        row.shadow = policy.map(|policy| ShadowRun { policy, since, round: settled });
        effects.writes.push(RowWrite::Slot(slot, Box::new(row.clone())));
        self.note_unused(slot, &old, effects);

        let format_digest = |policy: Option<Digest>| policy.map_or_else(String::new, |policy| policy.to_string());
        decision.log_change(
            ChangeSubject::Policy(slot, PolicyStep::Shadow),
            format_digest(before),
            format_digest(policy),
            effects,
        );
        effects.events.push(ClusterEvent::Policy {
            slot,
            policy: policy.or(before),
            kind: if policy.is_some() { PolicyEventKind::Shadow } else { PolicyEventKind::ShadowEnded },
            round: settled.next(),
            detail: String::new(),
        });
        Ok(reply)
    }

    /// Makes the presence of the last settled round the trusted one, and resets the count of suspect rounds.
    fn accept_round(&mut self, decision: Decision<'_>, effects: &mut Effects) -> Result<Reply, Rejection> {
        if self.meta.settled == RoundId(0) {
            return Err(Rejection::NothingSettled);
        }

        let mut up = 0;
        for (_, member) in self.members.iter_mut().filter(|(_, member)| member.hot.queue_state.is_queued()) {
            let is_up = member.hot.presence == Presence::Up;
            up += u64::from(is_up);
            if member.hot.trusted_up != is_up {
                member.hot.trusted_up = is_up;
                effects.store_hot(member.profile.number);
            }
        }
        self.accept_failures(effects);

        let from = format!("round {}", self.meta.trusted);
        self.meta.trusted = self.meta.settled;
        self.meta.suspect_rounds = 0;
        let to = format!("round {}: {up} of {} up", self.meta.settled, self.queue.len());
        decision.log_change(ChangeSubject::TrustedPresence, from, to, effects);
        Ok(Reply::Changed { count: up })
    }

    /// Ends the hold of a slot. Earlier exclusions then do not use the guardrails' limit, so held moves up to that limit
    /// take effect at the next settlement.
    fn accept_moves(&mut self, slot: Slot, decision: Decision<'_>, effects: &mut Effects) -> Result<Reply, Rejection> {
        if slot != Slot::Ban {
            let what = format!("the slot: no moves of the {slot} policy are held; use `ban`");
            return Err(Rejection::Malformed { what });
        }

        let settled = self.meta.settled;
        let span = self.meta.settings.moves_rounds;
        let ignores_repeats = self.has(Feature::IdempotentOperations);
        let row = &mut self.slot_mut(slot).row;
        // A repeated request would also accept the moves since the first one, and so double the limit.
        let was_accepted = row.moves_accepted > RoundId(0) && settled.since(row.moves_accepted) < span;
        if ignores_repeats && was_accepted && !row.has_held_moves {
            return Ok(Reply::Done);
        }

        let from = if row.has_held_moves { "held".into() } else { String::new() };
        row.moves_accepted = settled;
        self.end_hold(effects);
        effects.writes.push(RowWrite::Slot(slot, Box::new(self.slot(slot).row.clone())));
        decision.log_change(
            ChangeSubject::Policy(slot, PolicyStep::MovesAccepted),
            from,
            format!("moves up to round {settled}"),
            effects,
        );
        Ok(Reply::Done)
    }

    /// The rejection for a key that is not a member's: `WrongRole` for the key of a super, otherwise `UnknownNode`.
    pub(crate) fn no_member(&self, node: &NodeId) -> Rejection {
        let is_super = self.meta.has_seat(*node);
        if is_super { Rejection::WrongRole } else { Rejection::UnknownNode }
    }

    pub(crate) fn set_class(
        &mut self,
        node: NodeId,
        class: u32,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let no_member = self.no_member(&node);
        let member = self.members.get_mut(&node).ok_or(no_member)?;
        let from = member.profile.class;
        if from == class && self.meta.level.has(Feature::IdempotentOperations) {
            return Ok(Reply::Changed { count: 0 });
        }

        member.profile.class = class;
        effects.store_profile(node, member);
        decision.log_change(ChangeSubject::Class(node), from.to_string(), class.to_string(), effects);
        Ok(Reply::Changed { count: u64::from(from != class) })
    }

    fn store_file_policy(
        &mut self,
        slot: Slot,
        policy: Digest,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let row = &mut self.slot_mut(slot).row;
        let from = row.file_policy.replace(policy);
        effects.writes.push(RowWrite::Slot(slot, Box::new(row.clone())));
        if from != Some(policy) {
            let from = from.map_or_else(String::new, |digest| digest.to_string());
            decision.log_change(ChangeSubject::Policy(slot, PolicyStep::InFile), from, policy.to_string(), effects);
        }
        Ok(Reply::Done)
    }
}

impl Decision<'_> {
    /// Adds a line to the change log.
    pub(crate) fn log_change(self, subject: ChangeSubject, from: String, to: String, effects: &mut Effects) {
        self.log(ChangeLogEntry::new(subject, from, to), effects);
    }

    /// Adds a line to the change log, with the time, author and reason of this decision.
    fn log(self, change: ChangeLogEntry, effects: &mut Effects) {
        let reason = self.reason.to_string();
        effects.add_change(ChangeLogEntry { now_ms: self.now_ms, by: Some(self.by), reason, ..change });
    }
}
