//! Changes of the cluster's settings.

use crate::base::limits::{NOTICE_ROUNDS, SETTING_CHANGES};
use crate::model::members::AdmissionMode;
use crate::{
    ChangeLogEntry, ChangeSubject, Decision, Effects, Feature, FeatureLevel, Rejection, Reply, RoundId, SettingChange,
    SettingError, Settings, State, VersionRange,
};

impl State {
    /// The latest settings with these changes.
    pub fn settings_with(&self, changes: &[SettingChange]) -> Result<Settings, Rejection> {
        if changes.is_empty() || changes.len() > SETTING_CHANGES {
            return Err(Rejection::OutOfBounds { what: "settings".into(), min: 1, max: SETTING_CHANGES as u64 });
        }

        let mut next = self.latest_settings();
        let refused = |key: &str, error| Rejection::Setting { key: key.to_string(), error };
        for change in changes {
            // A super of an earlier release refuses a key that it does not know, so all others must refuse it too.
            let feature = Settings::feature_of(&change.key);
            if feature.is_some_and(|feature| !self.has(feature)) && self.only_super().is_none() {
                let text = "not all supers know this setting; upgrade them first".into();
                return Err(refused(&change.key, SettingError::Conflict { text }));
            }
            next.set_unchecked(&change.key, &change.value).map_err(|error| refused(&change.key, error))?;

            let is_local = change.key == Settings::ADMISSION && next.admission_mode() == AdmissionMode::Local;
            if is_local && !self.has(Feature::SafeDefaults) {
                let text = "not all supers know the value `local`; upgrade them first".into();
                return Err(refused(&change.key, SettingError::Conflict { text }));
            }
        }

        if self.has(Feature::FittedPeriods) {
            let is_named = |key: &str| changes.iter().any(|change| change.key == key) || self.is_set_in_a_file(key);
            next.fit_periods(&self.latest_settings(), is_named);
        }
        // A lower `guardrails.members` does not shorten the queue.
        let checked =
            next.check().and_then(|()| next.check_members("the length of the queue", self.members.queue.len() as u64));
        checked.map_err(|error| refused(changes.last().map_or("", |change| &change.key), error))?;
        Ok(next)
    }

    /// Changes settings. They apply from the second round after the last settled one on. A new range of accepted
    /// versions applies at once if it still contains all versions that are accepted. Otherwise it applies after the
    /// notice period of policies.
    pub(crate) fn change_settings(
        &mut self,
        changes: &[SettingChange],
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let next = self.settings_with(changes)?;
        let before = self.latest_settings();
        let old = before.entries();
        let new = next.entries();
        for ((key, from), (_, to)) in old.into_iter().zip(new).filter(|((_, from), (_, to))| from != to) {
            let change = ChangeLogEntry::new(ChangeSubject::Setting(key.into()), from, to);
            decision.log(ChangeLogEntry { interval_ms: self.logged_interval_ms(), ..change }, effects);
        }

        let round = self.rounds.settled.plus(NOTICE_ROUNDS);
        if next == before {
            let scheduled = self.scheduled_round(changes).filter(|_| self.has(Feature::IdempotentOperations));
            return Ok(Reply::From {
                round: scheduled.unwrap_or(self.rounds.settled.next()),
                memory_empty: 0,
                strikes_reset: 0,
            });
        }

        // At feature level 0, accepted versions always change at once.
        if !self.has(Feature::VersionNotice) {
            self.settings.accept_versions(&next.accept_versions);
            self.settings.schedule(round, next);
            return Ok(Reply::From { round, memory_empty: 0, strikes_reset: 0 });
        }

        let old = before.accept_versions.clone();
        let versions = next.accept_versions.clone();
        let versions_from = if versions == old { self.rounds.settled.next() } else { self.accept_versions(versions) };
        let next = Settings { accept_versions: self.settings.active.accept_versions.clone(), ..next };
        // Only the accepted versions changed.
        if next == (Settings { accept_versions: next.accept_versions.clone(), ..before }) {
            return Ok(Reply::From { round: versions_from, memory_empty: 0, strikes_reset: 0 });
        }

        self.settings.schedule(round, next);
        Ok(Reply::From { round: versions_from.max(round), memory_empty: 0, strikes_reset: 0 })
    }

    /// Hides the payout addresses of an upgraded cluster, unless a config file shows them. Showing them was once the
    /// default, and the state does not tell that from an admin's choice.
    pub(crate) fn hide_addresses_once(&mut self, from: FeatureLevel, now_ms: u64, effects: &mut Effects) {
        const KEY: &str = "payouts.hide_addresses";
        // A new cluster raises its level too, before its first round, and has the settings of its config.
        let is_upgrade =
            !from.has(Feature::TimedBans) && self.has(Feature::TimedBans) && self.rounds.settled > RoundId(0);
        if !is_upgrade || self.hides_payout_addresses() || self.is_value_in_a_file(KEY, "false") {
            return;
        }

        let unchanged = (self.rounds.settled.plus(NOTICE_ROUNDS), self.settings.active.clone());
        let (round, next) = self.settings.next.clone().unwrap_or(unchanged);
        self.settings.schedule(round, Settings { hide_payout_addresses: 1, ..next });

        let change = ChangeLogEntry::new(ChangeSubject::Setting(KEY.into()), "false".into(), "true".into());
        let reason = "the upgrade hides payout addresses; an admin can show them again".into();
        effects.add_change(ChangeLogEntry { now_ms, reason, ..change });
    }

    /// The round from which all of these settings have their latest values; `None` if they have them already.
    fn scheduled_round(&self, changes: &[SettingChange]) -> Option<RoundId> {
        let active = &self.settings.active;
        let differs =
            |next: &Settings| changes.iter().any(|change| next.value(&change.key) != active.value(&change.key));
        let settings = self.settings.next.as_ref().filter(|(_, next)| differs(next)).map(|(round, _)| *round);
        let versions = self
            .settings
            .versions_next
            .as_ref()
            .filter(|(_, versions)| differs(&Settings { accept_versions: versions.clone(), ..active.clone() }));
        settings.max(versions.map(|(round, _)| *round))
    }

    /// The first round with a new range of accepted versions: the next one, or one after the notice period if a version is
    /// excluded.
    pub(crate) fn first_round_with(&self, versions: &VersionRange) -> RoundId {
        let settings = &self.settings.active;
        if versions.covers(&settings.accept_versions) || !self.has(Feature::VersionNotice) {
            return self.rounds.settled.next();
        }
        self.rounds.settled.plus(settings.notice_rounds.max(NOTICE_ROUNDS))
    }

    /// Changes the accepted versions, or schedules that. Returns the first round with the new range.
    fn accept_versions(&mut self, versions: VersionRange) -> RoundId {
        let round = self.first_round_with(&versions);
        if round == self.rounds.settled.next() {
            self.settings.accept_versions(&versions);
        } else {
            self.settings.schedule_versions(round, versions);
        }
        round
    }
}
