//! Payouts wait while there is evidence of history that the cluster lacks, because that history may have paid the same points.
//!
//! A restore is such evidence, and so is a super that it has kept and that has not rejoined. An admin's confirmation ends
//! that hold.
//!
//! A validator that is ahead shows *lost history*, as after the return of an old disk. Only a restore ends that hold,
//! because only a new incarnation has unused numbers for rounds and records. A validator's word holds payouts. Records
//! stop too if it has the certificate of a batch that the cluster lacks.
//!
//! So a validator gives one of three kinds of evidence: a later round, another incarnation, or such a certificate. The
//! last two name the round 0. [`State::check_hold`] decides whether payouts wait.

use std::collections::BTreeSet;

use crate::model::records::Certificate;
use crate::model::restore::{Difference, MissingRounds, Subject, ValidatorAhead};
use crate::{
    ChangeLogEntry, ChangeSubject, ClusterId, Decision, Effects, Feature, NodeId, Rejection, Reply, RoundId, State,
    Super,
};

impl State {
    /// Whether payouts wait for an admin.
    pub fn holds_payouts(&self) -> bool {
        self.check_hold().is_err()
    }

    /// The validators that have reported lost history, for the report of the restore that ends the hold.
    pub(super) fn history_losses(&self) -> Vec<Difference> {
        let validators: BTreeSet<NodeId> = self.missing_rounds().map(|missing| missing.validator).collect();
        validators.iter().map(|validator| Difference::lost(Subject::History, validator, "")).collect()
    }

    /// The supers that the last restore has kept, and that have neither rejoined nor been given up.
    pub fn awaited_supers(&self) -> &[Super] {
        self.restores.history.as_ref().and_then(|restored| restored.awaited.as_deref()).unwrap_or_default()
    }

    /// Whether a validator's report of rounds up to `checked` would tell the cluster something new.
    pub fn is_new_evidence(&self, validator: &NodeId, checked: RoundId) -> bool {
        let is_known = |known: &MissingRounds| known.is_like(validator, checked) && checked <= known.checked;
        self.has(Feature::MissingHistory)
            && self.records.validators.get(validator).is_some()
            && !self.restores.missing_rounds.iter().flatten().any(is_known)
    }

    /// Whether the cluster is known to lack this round of a validator, and has not reached its number again.
    pub fn is_behind(&self, validator: &NodeId, checked: RoundId) -> bool {
        let mut all = self.restores.missing_rounds.iter().flatten();
        checked > self.rounds.settled && all.any(|known| known.validator == *validator && checked <= known.checked)
    }

    /// The evidence in the hello of a validator that names another incarnation. A validator that has worked for this one leaves
    /// it only for a restore. One that has never connected comes from an unrelated cluster of the same name.
    pub fn evidence_in_hello(&self, validator: NodeId, named: &ClusterId, now_ms: u64) -> Option<ValidatorAhead> {
        let mut known = self.log_ends().map(|end| end.genesis).chain(self.ancestors().iter().copied());
        let is_unknown = named.id == self.group.cluster.id && !known.any(|genesis| genesis == named.genesis);
        let has_connected = self.records.validators.get(&validator).is_some_and(|row| row.has_connected);

        let checked = RoundId(0);
        let is_evidence = is_unknown && has_connected && self.is_new_evidence(&validator, checked);
        is_evidence.then_some(ValidatorAhead { validator, checked, is_replaced: true, now_ms, certificate: None })
    }

    /// The evidence in the certificate of the newest batch that a validator stores.
    pub fn evidence_in_certificate(
        &self,
        validator: NodeId,
        certificate: &Certificate,
        now_ms: u64,
    ) -> Option<ValidatorAhead> {
        self.is_new_proof(certificate).then(|| {
            let certificate = Some(Box::new(certificate.clone()));
            ValidatorAhead { validator, checked: RoundId(0), is_replaced: false, now_ms, certificate }
        })
    }

    fn is_new_proof(&self, certificate: &Certificate) -> bool {
        self.has(Feature::LostHistory) && !self.has_lost_records() && self.lacks_sealed_batch(certificate)
    }

    pub(crate) fn note_validator_ahead(
        &mut self,
        ahead: &ValidatorAhead,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        self.require(ahead.feature())?;
        let ValidatorAhead { validator, checked, is_replaced, now_ms, .. } = *ahead;
        let settled = self.rounds.settled;

        // The proposing super may not have applied all rounds and batches. This command follows them.
        let is_new = match &ahead.certificate {
            Some(certificate) => self.is_new_proof(certificate),
            None => (is_replaced || checked > settled) && self.is_new_evidence(&validator, checked),
        };
        if !is_new {
            return Ok(Reply::Changed { count: 0 });
        }

        // A proof stays valid after the removal of the validator that has brought it.
        let sealed_batch = ahead.certificate.as_ref().map(|certificate| certificate.attestation.batch);
        let is_outdated = |known: &MissingRounds| {
            let is_repeated = sealed_batch.is_none() && known.is_like(&validator, checked);
            is_repeated || known.sealed_batch.is_none() && self.records.validators.get(&known.validator).is_none()
        };
        let mut all: Vec<MissingRounds> =
            self.restores.missing_rounds.iter().flatten().copied().filter(|known| !is_outdated(known)).collect();

        let time_ms = self.advance_time(now_ms);
        all.push(MissingRounds { validator, checked, settled, time_ms, is_confirmed: false, sealed_batch });
        self.restores.note_missing_rounds(all);
        if let Some(certificate) = &ahead.certificate {
            self.lift_tenure(certificate, effects);
        }

        let change =
            ChangeLogEntry::new(ChangeSubject::MissingRounds(validator), settled.to_string(), checked.to_string());
        effects.add_change(ChangeLogEntry { now_ms: time_ms, ..change });
        Ok(Reply::Changed { count: 1 })
    }

    pub(crate) fn await_super(&mut self, holder: &Super) {
        if self.has(Feature::MissingHistory) {
            self.restores.await_super(holder.clone());
        }
    }

    pub(crate) fn confirm_restore(
        &mut self,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        self.check_confirmable()?;
        if !self.awaited_supers().is_empty() {
            let names = self.awaited_supers().iter().map(Super::display_name).collect();
            return Err(Rejection::SupersAwaited(names));
        }
        if !self.holds_payouts() {
            return Ok(Reply::Changed { count: 0 });
        }

        self.restores.confirm(self.has(Feature::WholeRestoreReport));

        decision.log_change(ChangeSubject::RestoreConfirmed, "unconfirmed".into(), "confirmed".into(), effects);
        Ok(Reply::Changed { count: 1 })
    }

    /// The permits of these supers stay, because a late `cluster rejoin` still names what the cluster lacks.
    pub(crate) fn give_up_supers_and_confirm(
        &mut self,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        self.check_confirmable()?;
        for holder in self.restores.give_up_supers() {
            let subject = ChangeSubject::SuperGivenUp(holder.display_name());
            decision.log_change(subject, holder.node.to_string(), String::new(), effects);
        }
        self.confirm_restore(decision, effects)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::points::PayoutError;
    use crate::model::records::{Validator, ValidatorConnected};
    use crate::rules::points::payout::tests::{close, with_address};
    use crate::transcripts::world::{World, node};
    use crate::{Command, FeatureLevel, Genesis, LogIndex, Operation, RaiseLevel, Settings, UpdateSupers};

    /// A cluster with the validator V, after some rounds.
    fn cluster() -> World {
        with_validator(with_address())
    }

    fn with_validator(mut world: World) -> World {
        let validator = Validator { node: node("V"), name: "v".into(), address: "v:1".into(), has_connected: false };
        world.operate("", Operation::AddValidator(validator)).reply.unwrap();
        world.settle_rounds(3);
        world
    }

    /// A cluster at the last feature level at which an admin could confirm a validator's report.
    fn cluster_that_confirms_reports() -> World {
        with_validator(World::at_level(Feature::MissingHistory.level(), Settings::default(), &[]))
    }

    fn connect(world: &mut World) {
        world.apply(Command::ValidatorConnected(ValidatorConnected { validator: node("V") })).reply.unwrap();
    }

    fn report(world: &mut World, name: &str, checked: RoundId, is_replaced: bool) {
        let ahead =
            ValidatorAhead { validator: node(name), checked, is_replaced, now_ms: world.now_ms, certificate: None };
        world.apply(Command::ValidatorAhead(ahead)).reply.unwrap();
    }

    #[test]
    fn only_rounds_that_a_validator_has_and_the_cluster_lacks_hold_payouts() {
        let mut world = cluster();
        let settled = world.state.rounds.settled;
        report(&mut world, "V", settled, false);
        report(&mut world, "stranger", settled.plus(20), true);
        assert!(!world.state.holds_payouts());

        let checked = settled.plus(2);
        report(&mut world, "V", checked, false);
        world.settle_rounds(5);
        world.operate("", Operation::RemoveValidator(node("V"))).reply.unwrap();
        let refused = world.operate("", Operation::ClosePayout { name: "march".into(), minimum: 0 }).reply;
        assert_eq!(refused, Err(Rejection::Payout(PayoutError::MissingRounds)));

        for confirmation in [Operation::ConfirmRestore, Operation::GiveUpSupersAndConfirm] {
            assert_eq!(world.operate("", confirmation).reply, Err(Rejection::LostHistory));
        }

        world.restore_backup(21, None);
        world.start_restored();
        world.operate("", Operation::ConfirmRestore).reply.unwrap();

        // A validator that lies has been removed, and cannot force another restore.
        report(&mut world, "V", checked.plus(100), true);
        close(&mut world, "march");
    }

    #[test]
    fn a_validator_of_a_later_incarnation_is_a_sign_and_one_of_an_earlier_one_is_not() {
        let mut old = cluster();
        connect(&mut old);
        let mut restored = old.clone();
        restored.restore_backup(21, Some(&old));
        restored.start_restored();
        restored.operate("", Operation::ConfirmRestore).reply.unwrap();
        connect(&mut restored);
        assert_eq!(restored.state.evidence_in_hello(node("V"), &old.state.group.cluster, 0), None);

        let later = &restored.state.group.cluster;
        assert_eq!(old.state.evidence_in_hello(node("stranger"), later, 0), None);
        let sign = old.state.evidence_in_hello(node("V"), later, old.now_ms).unwrap();
        old.apply(Command::ValidatorAhead(sign)).reply.unwrap();
        assert!(old.state.holds_payouts() && old.state.evidence_in_hello(node("V"), later, 0).is_none());
    }

    #[test]
    fn a_validator_of_an_unrelated_cluster_with_the_same_name_is_no_evidence() {
        let world = cluster();
        let unrelated = ClusterId { genesis: Genesis([77; 16]), ..world.state.group.cluster.clone() };
        assert_eq!(world.state.evidence_in_hello(node("V"), &unrelated, 0), None);
    }

    #[test]
    fn a_report_that_was_confirmed_before_an_upgrade_does_not_hold_payouts_again() {
        let mut world = cluster_that_confirms_reports();
        let checked = world.state.rounds.settled;
        report(&mut world, "V", checked, true);
        assert_eq!(world.operate("", Operation::ConfirmRestore).reply, Ok(Reply::Changed { count: 1 }));

        world.apply(Command::RaiseLevel(RaiseLevel { level: FeatureLevel::NEWEST, now_ms: 0 })).reply.unwrap();
        report(&mut world, "V", checked, true);
        report(&mut world, "V", RoundId(1), true);
        assert!(!world.state.holds_payouts());

        report(&mut world, "V", checked.next(), false);
        assert!(world.state.holds_payouts());
    }

    #[test]
    fn confirmed_rounds_do_not_hide_an_unknown_incarnation() {
        let mut world = cluster_that_confirms_reports();
        let checked = world.state.rounds.settled;
        for (round, holds) in [(checked, true), (RoundId(0), true), (checked, false), (RoundId(0), false)] {
            report(&mut world, "V", round, true);
            assert_eq!(world.state.holds_payouts(), holds, "{round}");
            world.operate("", Operation::ConfirmRestore).reply.unwrap();
        }
    }

    #[test]
    fn a_restore_is_confirmed_when_each_kept_super_has_rejoined_or_is_given_up() {
        for is_given_up in [false, true] {
            let mut world = cluster();
            let old = world.state.group.seats[0].holder.clone();
            world.restore_with(21, None, true);
            // A second restore keeps the supers that the first one still awaits.
            world.restore_with(22, None, true);
            world.start_restored();

            // The end of its permit is no decision about that super.
            world.now_ms += 30 * 24 * 3_600_000;
            let refusal = Rejection::SupersAwaited(Vec::from([old.display_name()]));
            assert_eq!(world.operate("", Operation::ConfirmRestore).reply, Err(refusal));

            let confirmation = if is_given_up {
                Operation::GiveUpSupersAndConfirm
            } else {
                let supers = Vec::from([old, world.state.group.seats[0].holder.clone()]);
                let now_ms = world.now_ms;
                let update = UpdateSupers { membership_index: LogIndex(1), supers, now_ms, reason: None, author: None };
                world.apply(Command::UpdateSupers(update)).reply.unwrap();
                Operation::ConfirmRestore
            };
            assert!(world.state.holds_payouts());
            world.operate("", confirmation).reply.unwrap();
            assert!(!world.state.holds_payouts() && world.state.awaited_supers().is_empty());
        }
    }
}
