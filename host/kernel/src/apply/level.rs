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
        if level > self.settings.level {
            let from = self.settings.set_level(level);
            if !from.has(Feature::ConfigFileOwner) {
                // Before that feature, the config file of a group's only super always applied.
                self.settings.set_file_owner(self.only_super());
            }
            self.restart_high_sequences(from);
            self.upgrade_checks(from);
            self.upgrade_memory(from);
            self.upgrade_hold(from);
            self.begin_paid_lines(from);
            self.begin_tenures(from, effects);

            let change = ChangeLogEntry::new(ChangeSubject::FeatureLevel, from.to_string(), level.to_string());
            effects.add_change(ChangeLogEntry { now_ms, ..change });
            self.hide_addresses_once(from, now_ms, effects);
        }
        Ok(Reply::Done)
    }
}
