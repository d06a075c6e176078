//! Changes of the cluster's settings: by an operator, or by the config file of the only super.
//!
//! The settings belong to the cluster. A file changes only the settings that differ from those that the same super last
//! read in it. A restored cluster and a group that shrank to one super therefore keep their settings.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::Decision;
use crate::base::limits::{NOTICE_ROUNDS, SETTING_CHANGES};
use crate::{
    ChangeLogEntry, ChangeSubject, Effects, FeatureLevel, Rejection, Reply, RoundId, SettingChange, SettingError,
    Settings, State, VersionRange,
};

impl State {
    /// The settings as they will be once all changes apply.
    pub fn latest_settings(&self) -> Settings {
        let mut latest = self.meta.settings_next.as_ref().map_or(&self.meta.settings, |(_, next)| next).clone();
        if let Some((_, versions)) = &self.meta.versions_next {
            latest.accept_versions = versions.clone();
        }
        latest
    }

    /// The latest settings with these changes.
    pub fn settings_with(&self, changes: &[SettingChange]) -> Result<Settings, Rejection> {
        if changes.is_empty() || changes.len() > SETTING_CHANGES {
            return Err(Rejection::OutOfBounds { what: "settings".into(), min: 1, max: SETTING_CHANGES as u64 });
        }
        let mut next = self.latest_settings();
        let refused = |key: &str, error| Rejection::Setting { key: key.to_string(), error };
        for change in changes {
            // A super of an earlier release refuses a key that it does not know, so all others must refuse it too.
            let key = Settings::KEYS.iter().find(|key| key.name == change.key);
            if key.is_some_and(|key| !self.has_level(key.level())) && self.only_super().is_none() {
                let text = "not all supers know this setting; upgrade them first".into();
                return Err(refused(&change.key, SettingError::Conflict { text }));
            }
            next.set_unchecked(&change.key, &change.value).map_err(|error| refused(&change.key, error))?;
        }
        next.check().map_err(|error| refused(changes.last().map_or("", |change| &change.key), error))?;
        Ok(next)
    }

    /// Changes settings. They apply from the second round after the last settled one on. A new range of accepted
    /// versions applies at once if it still contains all versions that are accepted. Otherwise it applies after the
    /// notice period of policies.
    pub(crate) fn change_settings(
        &mut self,
        changes: &[SettingChange],
        decision: Decision<'_>,
        fx: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let next = self.settings_with(changes)?;
        let before = self.latest_settings();
        let (old, new) = (before.entries(), next.entries());
        for ((key, from), (_, to)) in old.into_iter().zip(new).filter(|((_, from), (_, to))| from != to) {
            let change = ChangeLogEntry::new(ChangeSubject::Setting(key.into()), from, to);
            decision.log(ChangeLogEntry { interval_ms: self.logged_interval_ms(), ..change }, fx);
        }
        let round = self.meta.settled.plus(NOTICE_ROUNDS);
        if next == before {
            let scheduled = self.scheduled_round(changes).filter(|_| self.has_level(FeatureLevel::FIVE));
            return Ok(Reply::From {
                round: scheduled.unwrap_or(self.meta.settled.next()),
                memory_empty: 0,
                strikes_reset: 0,
            });
        }
        // At feature level 0, accepted versions always change at once.
        if !self.has_level(FeatureLevel::ONE) {
            self.meta.settings.accept_versions = next.accept_versions.clone();
            self.meta.settings_next = Some((round, next));
            return Ok(Reply::From { round, memory_empty: 0, strikes_reset: 0 });
        }
        let (old, versions) = (before.accept_versions.clone(), next.accept_versions.clone());
        let versions_from = if versions == old { self.meta.settled.next() } else { self.accept_versions(versions) };
        let next = Settings { accept_versions: self.meta.settings.accept_versions.clone(), ..next };
        // Only the accepted versions changed.
        if next == (Settings { accept_versions: next.accept_versions.clone(), ..before }) {
            return Ok(Reply::From { round: versions_from, memory_empty: 0, strikes_reset: 0 });
        }
        self.meta.settings_next = Some((round, next));
        Ok(Reply::From { round: versions_from.max(round), memory_empty: 0, strikes_reset: 0 })
    }

    /// The round from which all of these settings have their latest values; `None` if they have them already.
    fn scheduled_round(&self, changes: &[SettingChange]) -> Option<RoundId> {
        let active = &self.meta.settings;
        let differs =
            |next: &Settings| changes.iter().any(|change| next.value(&change.key) != active.value(&change.key));
        let settings = self.meta.settings_next.as_ref().filter(|(_, next)| differs(next)).map(|(round, _)| *round);
        let versions = self
            .meta
            .versions_next
            .as_ref()
            .filter(|(_, versions)| differs(&Settings { accept_versions: versions.clone(), ..active.clone() }));
        settings.max(versions.map(|(round, _)| *round))
    }

    /// The first round with a new range of accepted versions: the next one, or one after the notice period if a version is
    /// excluded.
    pub(crate) fn first_round_with(&self, versions: &VersionRange) -> RoundId {
        let settings = &self.meta.settings;
        if versions.covers(&settings.accept_versions) || !self.has_level(FeatureLevel::ONE) {
            return self.meta.settled.next();
        }
        self.meta.settled.plus(settings.notice_rounds.max(NOTICE_ROUNDS))
    }

    /// Changes the accepted versions, or schedules that. Returns the first round with the new range.
    fn accept_versions(&mut self, versions: VersionRange) -> RoundId {
        let round = self.first_round_with(&versions);
        self.meta.versions_next = None;
        if round == self.meta.settled.next() {
            self.set_accepted_versions(&versions);
        } else {
            self.meta.versions_next = Some((round, versions));
        }
        round
    }

    /// Activates a range of accepted versions, also in the scheduled settings.
    pub(crate) fn set_accepted_versions(&mut self, versions: &VersionRange) {
        let next = self.meta.settings_next.as_mut().map(|(_, next)| next);
        for settings in next.into_iter().chain([&mut self.meta.settings]) {
            settings.accept_versions = versions.clone();
        }
    }

    /// Whether a change of the config file changes the cluster's settings. From feature level 1 on, it does so only in
    /// a group of one super, and only if the stored file settings are from the same super. Otherwise the file's
    /// settings are only stored, so that later changes of the file apply.
    pub fn follows_file(&self) -> bool {
        !self.has_level(FeatureLevel::ONE)
            || self.meta.file_owner.is_some() && self.meta.file_owner == self.only_super()
    }

    /// Settings that changed in a config file since it was last read. A setting that was removed returns to its
    /// default.
    pub fn changed_file_settings(&self, file_settings: &[SettingChange]) -> Vec<SettingChange> {
        differences(&self.meta.file_settings, &normalize(file_settings))
    }

    /// The changes between two versions of a config file, without those that the cluster has made or scheduled.
    pub fn edited_settings(&self, before: &[SettingChange], after: &[SettingChange]) -> Vec<SettingChange> {
        let coming = self.meta.settings_next.as_ref().map_or(&self.meta.settings, |(_, next)| next);
        let mut changes = differences(&normalize(before), &normalize(after));
        changes.retain(|change| coming.value(&change.key).as_ref() != Some(&change.value));
        changes
    }

    /// Applies the changes of the config file since it was last read.
    pub(super) fn apply_file_settings(
        &mut self,
        file_settings: &[SettingChange],
        decision: Decision<'_>,
        fx: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if file_settings.len() > SETTING_CHANGES {
            return Err(Rejection::OutOfBounds { what: "settings".into(), min: 0, max: SETTING_CHANGES as u64 });
        }
        let current = normalize(file_settings);
        if !self.follows_file() {
            self.meta.file_owner = self.only_super();
            self.meta.file_settings = current;
            return Ok(Reply::Changed { count: 0 });
        }
        let changes = self.changed_file_settings(file_settings);
        if changes.is_empty() {
            return Ok(Reply::Changed { count: 0 });
        }
        let reply = self.change_settings(&changes, decision, fx)?;
        self.meta.file_settings = current;
        Ok(reply)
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
    let defaults = Settings::default();
    let removed = last.iter().filter(|(key, _)| current.iter().all(|(other, _)| other != key));
    let removed = removed.map(|(key, _)| (key.clone(), defaults.value(key).unwrap_or_default()));
    let new = current.iter().filter(|setting| !last.contains(setting)).cloned();
    new.chain(removed).map(|(key, value)| SettingChange { key, value }).collect()
}
