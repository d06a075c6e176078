//! Counts the records of each author in a day. See `protocol.md#facts-about-authors`.
//!
//! Keys are free, so a day has a limited number of counters for strangers, and further strangers share counters.
//!
//! Invariants: members and owners never share a counter, and a stranger's count is never too low.

use crate::base::limits::{AUTHOR_COUNTERS, AUTHOR_COUNTERS_DROPPED, AUTHOR_DAY_MS};
use crate::model::records::{Usage, UsageKey};
use crate::{NodeId, State};

impl State {
    fn today(&self) -> u64 {
        self.clock.stamp_ms / AUTHOR_DAY_MS
    }

    /// The counter for an author's next record. A full day stays full, so a stranger never leaves a shared counter.
    pub(super) fn counter_of(&self, author: NodeId, is_stranger: bool) -> UsageKey {
        let own = UsageKey { day: self.today(), author };
        let is_full = self.records.usage.counters(own.day) >= AUTHOR_COUNTERS;
        if is_stranger && is_full && self.records.usage.get(own).is_none() { own.shared() } else { own }
    }

    /// Gives a member's new key, or its new owner, at least the counts of the old one. Otherwise each change of keys
    /// would renew the quota. The new key has signed the change, so nobody can use up another's quota this way.
    pub(crate) fn inherit_usage(&mut self, old: NodeId, new: NodeId) {
        let [old, new] = [old, new].map(|author| UsageKey { day: self.today(), author });
        let Some(used) = self.records.usage.get(old) else { return };
        let own = self.records.usage.get(new).unwrap_or_default();
        self.records
            .set_usage(new, Some(Usage { records: own.records.max(used.records), bytes: own.bytes.max(used.bytes) }));

        // A member can change its owner in every round, and must not leave a counter behind each time.
        if self.records.usage.counters(old.day) > AUTHOR_COUNTERS && self.role_of(&old.author).is_stranger() {
            self.records.set_usage(old, None);
            self.records.add_usage(old.shared(), used);
        }
    }

    /// Drops some counters of other days. An earlier day stays while the cluster's time may still return to it.
    pub(super) fn drop_old_usage(&mut self) {
        let day_at = |offset_ms: i64| self.clock.stamp_ms.saturating_add_signed(offset_ms.min(0)) / AUTHOR_DAY_MS;
        let is_needed = |day: u64| self.clock.possible_offsets_ms().any(|offset_ms| day_at(offset_ms) == day);
        let days = self.records.usage.days.iter().filter(|(day, _)| !is_needed(**day));
        let keys = days.flat_map(|(&day, rows)| rows.keys().map(move |&author| UsageKey { day, author }));
        for key in keys.take(AUTHOR_COUNTERS_DROPPED).collect::<Vec<_>>() {
            self.records.set_usage(key, None);
        }
    }
}
