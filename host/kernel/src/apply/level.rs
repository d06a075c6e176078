//! Raises the feature level, and converts the rows that the new rules read.

use crate::{ChangeLogEntry, ChangeSubject, Effects, Feature, FeatureLevel, Rejection, Reply, State};

impl State {
    /// Raises the feature level. Does nothing if the cluster has reached it already.
    pub(crate) fn raise_level(
        &mut self,
        level: FeatureLevel,
        now_ms: u64,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let now_ms = self.advance_time(now_ms);
        if level > self.meta.level {
            let from = core::mem::replace(&mut self.meta.level, level);
            if !from.has(Feature::ConfigFileOwner) {
                // Before that feature, the config file of a group's only super always applied.
                self.meta.file_owner = self.only_super();
            }
            self.restart_high_sequences(from, effects);
            self.upgrade_checks(from, effects);
            self.upgrade_memory(from, effects);
            self.upgrade_hold(from, effects);
            self.begin_paid_lines(from);
            self.begin_tenures(from, effects);

            let change = ChangeLogEntry::new(ChangeSubject::FeatureLevel, from.to_string(), level.to_string());
            effects.add_change(ChangeLogEntry { now_ms, ..change });
            self.hide_addresses_once(from, now_ms, effects);
        }
        Ok(Reply::Done)
    }
}
