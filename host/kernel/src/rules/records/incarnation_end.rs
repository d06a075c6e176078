//! The end of an earlier incarnation, and the reopening of its sets of validators.
//!
//! A restore cannot know all that the earlier incarnation has sealed, so its newest set has no [`tenure`](crate::model::records::tenure).
//! The end limits the times that any of its sets can prove. It is stored apart from the tenures, so lifting a tenure
//! does not lift the end.

use crate::base::format::format_utc;
use crate::base::limits::TENURE_KEYS;
use crate::model::records::{EarlierSets, IncarnationEnd, SetId, Tenure};
use crate::{ChangeSubject, Cure, Decision, Effects, Rejection, Reply, State};

/// The last moment of the year 9999, ms since 1970. Every verifier can read and print this number.
const LATEST_END_MS: u64 = 253_402_300_799_999;

impl EarlierSets {
    /// Whether an admin has withdrawn the set with this version.
    pub fn is_withdrawn(&self, version: u64) -> bool {
        self.limits.as_ref().is_some_and(|limits| limits.withdrawn_ms(version).is_some())
    }

    /// Whether an admin has lifted the tenure of the set with this version.
    pub fn is_reopened(&self, version: u64) -> bool {
        self.reopened.as_ref().is_some_and(|reopened| reopened.contains(&version))
    }

    fn has_limited_tenure(&self, version: u64) -> bool {
        let tenure = self.limits.as_ref().and_then(|limits| limits.tenures.get(&version));
        tenure.is_some_and(|tenure| *tenure != Tenure::UNLIMITED)
    }
}

impl State {
    /// Lifts the tenure of an earlier incarnation's set. `until_ms` also moves the end of that incarnation.
    pub(crate) fn reopen_set(
        &mut self,
        set: SetId,
        until_ms: Option<u64>,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let known = self.check_reopening(set, until_ms)?;
        let old_end = known.end;
        let new_end_ms = until_ms.filter(|until_ms| old_end.is_none_or(|end| end.time_ms != *until_ms));
        let lifts_tenure = known.has_limited_tenure(set.version);
        if !lifts_tenure && new_end_ms.is_none() {
            return Ok(Reply::Changed { count: 0 });
        }
        if lifts_tenure {
            // The set can split the entry that it has shared with its neighbours into three.
            self.records.validators.check_keys(2 * TENURE_KEYS)?;
        }

        let earlier =
            self.records.validators_mut().earlier_of_mut(set.genesis).expect("the check has found the incarnation");
        if lifts_tenure {
            earlier.reopen(set.version);
            decision.log_change(ChangeSubject::SetReopened(set), String::new(), String::new(), effects);
        }
        if let Some(time_ms) = new_end_ms {
            // The new decision must be the later one, even if the cluster's time was set back.
            let after_old_ms = old_end.map_or(0, |end| end.decided_ms.saturating_add(1));
            earlier.end = Some(IncarnationEnd { time_ms, decided_ms: decision.now_ms.max(after_old_ms) });
            decision.log_change(
                ChangeSubject::IncarnationEnd(set.genesis),
                end_text(old_end),
                format_utc(time_ms),
                effects,
            );
        }

        self.publish_keys(effects);
        Ok(Reply::Changed { count: 1 })
    }

    fn check_reopening(&self, set: SetId, until_ms: Option<u64>) -> Result<&EarlierSets, Rejection> {
        let refuse = |why: &str| Err(Rejection::malformed(format!("the set {set}: {why}")));
        if set.genesis == self.group.cluster.genesis {
            return refuse("it belongs to the current incarnation; only a set from before a restore can be reopened");
        }

        let earlier = self.records.validators.earlier_of(set.genesis);
        let Some((earlier, keys)) = earlier.and_then(|earlier| Some((earlier, earlier.keys_of(set.version)?))) else {
            return refuse("the cluster knows no such set");
        };
        if earlier.is_withdrawn(set.version) {
            return refuse("it is withdrawn; first undo that");
        }
        if keys.is_empty() {
            return Err(Cure::ImportKeys.of(format!("the set {set}: the cluster lacks its keys")));
        }

        match until_ms {
            None if earlier.end.is_none() => refuse("its incarnation has no end; name the time until which it counts"),
            Some(until_ms) if until_ms > LATEST_END_MS => refuse("the end must be before the year 10000"),
            Some(_) | None => Ok(earlier),
        }
    }

    /// Drops the tenures of sets whose end may never have been committed. A super's directory can bring them later.
    pub(crate) fn leave_sets_open(&mut self, sets: &[SetId], effects: &mut Effects) {
        for set in sets {
            let earlier = self.records.validators_mut().earlier_of_mut(set.genesis);
            if let Some(limits) = earlier.and_then(|earlier| earlier.limits.as_mut()) {
                limits.tenures.remove(&set.version);
            }
        }
        self.publish_keys(effects);
    }
}

/// The value for the change log; empty without an end.
pub(super) fn end_text(end: Option<IncarnationEnd>) -> String {
    end.map_or_else(String::new, |end| format_utc(end.time_ms))
}
