//! An admin can *withdraw* an ended set of validators, for example after its keys were stolen. None of its proofs count then.

use super::incarnation_end::end_text;
use crate::model::records::{Batch, EarlierSets, RecordSet, SetId, SetLimits, Tenure, Withdrawal};
use crate::{ChangeLogEntry, ChangeSubject, Cure, Decision, Effects, NodeId, Rejection, Reply, State};

impl State {
    /// Whether an admin has withdrawn the set that sealed a batch.
    pub fn is_withdrawn(&self, batch: &Batch) -> bool {
        let limits = self.records.validators.limits.as_ref();
        limits.zip(batch.sealed.as_ref()).is_some_and(|(limits, seal)| limits.withdrawn_ms(seal.set_version).is_some())
    }

    /// The records that the withdrawn sets of all incarnations can have sealed.
    pub(super) fn withdrawn_tenures(&self) -> RecordSet {
        let earlier = self.records.validators.earlier.iter().flatten().map(|it| (it.genesis, &it.limits));
        let mut records = RecordSet::default();
        for (genesis, limits) in earlier.chain([(self.group.cluster.genesis, &self.records.validators.limits)]) {
            for span in limits.iter().flat_map(SetLimits::withdrawn_spans) {
                records.insert(genesis, span.numbers());
            }
        }
        records
    }

    /// Withdraws sets, or undoes that. Nothing changes if one of them is refused.
    pub(crate) fn withdraw_sets(
        &mut self,
        sets: &[SetId],
        is_withdrawn: bool,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        sets.iter().try_for_each(|set| self.check_withdrawal(*set, is_withdrawn))?;

        let mut count = 0;
        for set in sets {
            if self.store_withdrawal(*set, is_withdrawn) {
                let subject = ChangeSubject::SetWithdrawal { set: *set, is_withdrawn };
                decision.log_change(subject, String::new(), String::new(), effects);
                count += 1;
            }
        }

        if count > 0 {
            self.publish_keys(effects);
        }
        Ok(Reply::Changed { count })
    }

    /// Logs the decisions that a saved directory brings back after a restore. The restore may have lost their
    /// entries in the change log.
    pub(super) fn log_learned_decisions(&self, new: &EarlierSets, admin: Option<Decision<'_>>, effects: &mut Effects) {
        let genesis = new.genesis;
        let known = self.records.validators.earlier_of(genesis);

        let mut changes = Vec::new();
        for (&version, &Withdrawal { is_withdrawn, .. }) in new.limits.iter().flat_map(|limits| &limits.withdrawals) {
            if known.is_some_and(|known| known.is_withdrawn(version)) != is_withdrawn {
                let subject = ChangeSubject::SetWithdrawal { set: SetId { genesis, version }, is_withdrawn };
                changes.push((subject, String::new(), String::new()));
            }
        }
        for &version in new.reopened.iter().flatten() {
            changes.push((ChangeSubject::SetReopened(SetId { genesis, version }), String::new(), String::new()));
        }
        if let Some(known) = known.filter(|_| new.end.is_some()) {
            changes.push((ChangeSubject::IncarnationEnd(genesis), end_text(known.end), end_text(new.end)));
        }

        for (subject, from, to) in changes {
            match admin {
                Some(decision) => decision.log_change(subject, from, to, effects),
                None => {
                    let change = ChangeLogEntry::new(subject, from, to);
                    effects.add_change(ChangeLogEntry { now_ms: self.clock.stamp_ms, ..change });
                }
            }
        }
    }

    fn check_withdrawal(&self, set: SetId, is_withdrawn: bool) -> Result<(), Rejection> {
        let is_present = set == SetId { genesis: self.group.cluster.genesis, version: self.records.validators.version };
        let genesis =
            if set.genesis == self.group.cluster.genesis { String::new() } else { format!("{}:", set.genesis) };
        let what = |why: &str| format!("the set {genesis}{}: {why}", set.version);

        let why = match self.find_set(set) {
            None => "the cluster knows no such set",
            Some(_) if is_present => "it is the present one; first add or remove a validator",
            Some((keys, Some(limits))) if !is_withdrawn && lacks_keys(set.version, keys, limits) => {
                return Err(Cure::ImportEarlierKeys.of(what("a restore has lost its keys")));
            }
            Some(_) => return Ok(()),
        };
        Err(Rejection::malformed(what(why)))
    }

    fn find_set(&self, set: SetId) -> Option<(&[NodeId], Option<&SetLimits>)> {
        let (sets, limits) = match self.records.validators.earlier_of(set.genesis) {
            Some(earlier) => (&earlier.sets, &earlier.limits),
            None if set.genesis == self.group.cluster.genesis => {
                (&self.records.validators.sets, &self.records.validators.limits)
            }
            None => return None,
        };
        let (_, keys) = sets.iter().find(|(version, _)| *version == set.version)?;
        Some((keys, limits.as_ref()))
    }

    /// Returns whether the decision changes anything.
    fn store_withdrawal(&mut self, set: SetId, is_withdrawn: bool) -> bool {
        let now_ms = self.clock.stamp_ms;
        let validators = self.records.validators_mut();
        let limits = match validators.earlier.iter_mut().flatten().find(|it| it.genesis == set.genesis) {
            Some(earlier) => &mut earlier.limits,
            None => &mut validators.limits,
        };

        let before = limits.as_ref().and_then(|limits| limits.withdrawals.get(&set.version)).copied();
        if before.is_some_and(|before| before.is_withdrawn) == is_withdrawn {
            return false;
        }

        // The new decision must be the later one, even if the cluster's time was set back.
        let decided_ms = before.map_or(now_ms, |before| now_ms.max(before.decided_ms.saturating_add(1)));
        limits.get_or_insert_default().withdrawals.insert(set.version, Withdrawal { is_withdrawn, decided_ms });
        true
    }
}

/// Whether the cluster knows a set only from a directory in which it was withdrawn.
pub(super) fn lacks_keys(version: u64, keys: &[NodeId], limits: &SetLimits) -> bool {
    let has_sealed_nothing = limits.tenures.get(&version).is_some_and(Tenure::is_empty);
    keys.is_empty() && limits.withdrawn_ms(version).is_some() && !has_sealed_nothing
}
