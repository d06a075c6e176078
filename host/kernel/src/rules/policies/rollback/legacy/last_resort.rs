//! Automatic rollbacks before [`Feature::SafeDefaults`]: a policy that fails too often always ends.
//!
//! The previous policy replaces it. Without one, a built-in policy does, the *last resort*. Without that, the slot becomes
//! neutral.

use crate::model::policies::{Slot, SlotRow};
use crate::{ChangeSubject, Decision, Digest, Effects, Feature, PolicyStep, Rejection, Reply, State};

impl SlotRow {
    /// Whether faults have made the last resort active, so that perhaps nobody has chosen it.
    pub(crate) fn is_at_last_resort(&self) -> bool {
        let has_returned = self.previous.is_none() && self.failures().iter().any(|failure| failure.caused_rollback);
        has_returned && self.active == self.builtin
    }
}

impl State {
    /// `None` = the slot becomes neutral.
    pub(crate) fn legacy_rollback_target(&self, slot: Slot) -> Option<Digest> {
        let row = &self.slot(slot).row;
        let mut targets = [row.rollback_target(), row.builtin].into_iter().flatten();
        targets.find(|target| Some(*target) != row.active && self.check_approved(target).is_ok())
    }

    /// After an upgrade, the last resort is an ordinary candidate, and expires.
    pub(crate) fn is_last_resort(&self, slot: Slot, policy: &Digest) -> bool {
        !self.has(Feature::SafeDefaults) && self.slot(slot).row.builtin == Some(*policy)
    }

    pub(crate) fn set_builtin(
        &mut self,
        slot: Slot,
        policy: Digest,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if self.policies.get(&policy).is_none_or(|row| row.slot != slot) {
            return Err(Rejection::UnknownPolicy);
        }

        let row = self.policies.row_mut(slot);
        let from = row.builtin.replace(policy);
        self.note_unused(slot, &SlotRow { active: from, ..SlotRow::default() });

        if from != Some(policy) {
            let from = from.map_or_else(String::new, |digest| digest.to_string());
            decision.log_change(ChangeSubject::Policy(slot, PolicyStep::Builtin), from, policy.to_string(), effects);
        }
        Ok(Reply::Done)
    }
}
