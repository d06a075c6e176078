//! The config file below feature level 8, where the state has only the last file of a single super. Today's
//! [rule](crate::rules::settings::config_file) compares the first reading of each super with that file.

use crate::base::limits::SETTING_CHANGES;
use crate::model::policies::Slot;
use crate::model::settings::config_file::{FileEntry, FileKey, FileValue};
use crate::{Decision, Effects, Feature, NodeId, Rejection, Reply, Seat, SettingChange, Settings, State};

impl State {
    /// What the stored file says about a key. It has only the digest of a policy, so it counts as equal to `now` unless
    /// the state shows a difference.
    pub(crate) fn legacy_file_entry(&self, key: &FileKey, now: &FileEntry) -> Option<FileEntry> {
        let (effective, is_same) = match key {
            FileKey::Setting(name) => {
                let (_, text) = self.settings.file_settings.iter().find(|(stored, _)| stored == name)?;
                (FileValue::Setting(text.clone()), false)
            }
            FileKey::Policy(slot) => {
                let row = &self.slot(*slot).row;
                let policy = row.file_policy?;
                let is_same = match now.written {
                    // The deletion of a check was never stored.
                    FileValue::Absent => *slot == Slot::Check || row.builtin.is_none_or(|default| default == policy),
                    FileValue::Builtin(_) => self.as_builtin(&policy).is_none_or(|stored| stored == now.written),
                    FileValue::Policy(_) | FileValue::Setting(_) => false,
                };
                (FileValue::Policy(policy), is_same)
            }
        };

        Some(FileEntry { written: if is_same { now.written.clone() } else { effective.clone() }, effective })
    }

    /// Whether a file in a group differs from the stored file, which is usually the founder's. Supers that joined often
    /// leave all keys out, so only the founder's seat can show a deletion.
    pub(crate) fn is_legacy_edit(&self, node: NodeId, key: &FileKey, now: &FileEntry, in_cluster: &FileValue) -> bool {
        let before = self.legacy_file_entry(key, now).unwrap_or_default();
        if before.written == now.written || self.policies.slots.iter().all(|slot| slot.row.file_policy.is_none()) {
            return false;
        }
        let is_founder = self.group.seats.iter().any(|row| row.seat == Seat(0) && row.holder.node == node);
        now.written != FileValue::Absent || is_founder && before.effective == *in_cluster
    }

    /// Whether a change of the config file changes the cluster's settings. From feature level 1 on, it does so only in
    /// a group of one super, and only if the stored file settings are from the same super. Otherwise the file's
    /// settings are only stored, so that later changes of the file apply.
    pub(crate) fn follows_file(&self) -> bool {
        !self.has(Feature::ConfigFileOwner)
            || self.settings.file_owner.is_some() && self.settings.file_owner == self.only_super()
    }

    /// Settings that changed in a config file since it was last read. A setting that was removed returns to its
    /// default.
    pub(crate) fn changed_file_settings(&self, file_settings: &[SettingChange]) -> Vec<SettingChange> {
        differences(&self.settings.file_settings, &normalize(file_settings))
    }

    /// Applies the changes of the config file since it was last read.
    pub(crate) fn apply_file_settings(
        &mut self,
        file_settings: &[SettingChange],
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if file_settings.len() > SETTING_CHANGES {
            return Err(Rejection::OutOfBounds { what: "settings".into(), min: 0, max: SETTING_CHANGES as u64 });
        }

        let current = normalize(file_settings);
        if !self.follows_file() {
            self.settings.set_file_owner(self.only_super());
            self.settings.note_file_settings(current);
            return Ok(Reply::Changed { count: 0 });
        }

        let changes = self.changed_file_settings(file_settings);
        if changes.is_empty() {
            return Ok(Reply::Changed { count: 0 });
        }

        let reply = self.change_settings(&changes, decision, effects)?;
        self.settings.note_file_settings(current);
        Ok(reply)
    }
}

impl Settings {
    /// The defaults of releases up to 0.10.0. A replay of their history must return a removed key to the same value.
    pub fn legacy_defaults() -> Self {
        Self { certificates: 10_000, ..Self::default() }
    }
}

/// Settings in canonical form and order, with their full names: `10_000` equals `10000`. An invalid value stays as it
/// is, and is refused later.
fn normalize(file_settings: &[SettingChange]) -> Vec<(String, String)> {
    let normalize_one = |change: &SettingChange| {
        let mut settings = Settings::default();
        let value = settings.set_unchecked(&change.key, &change.value).ok().and_then(|()| settings.value(&change.key));
        (Settings::full_name(&change.key).to_string(), value.unwrap_or_else(|| change.value.clone()))
    };

    let mut all: Vec<(String, String)> = file_settings.iter().map(normalize_one).collect();
    all.sort();
    all.dedup_by(|a, b| a.0 == b.0);
    all
}

/// The settings that are new or changed, and the defaults of those that were removed.
fn differences(last: &[(String, String)], current: &[(String, String)]) -> Vec<SettingChange> {
    let defaults = Settings::legacy_defaults();
    let removed = last.iter().filter(|(key, _)| current.iter().all(|(other, _)| other != key));
    let removed = removed.map(|(key, _)| (key.clone(), defaults.value(key).unwrap_or_default()));
    let new = current.iter().filter(|setting| !last.contains(setting)).cloned();
    new.chain(removed).map(|(key, value)| SettingChange { key, value }).collect()
}
