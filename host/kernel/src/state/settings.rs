//! The feature level and the settings: those that apply, those that will, and those of the config files.

use super::Part;
use crate::model::policies::Slot;
use crate::model::rounds::Shortening;
use crate::model::settings::config_file::history::KeyHistory;
use crate::model::settings::config_file::{ConfigFiles, FileKey, FileValue};
use crate::model::settings::page::Page;
use crate::{Digest, FeatureLevel, NodeId, RoundId, Settings, VersionRange};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterSettings {
    /// The feature level that `apply` follows.
    pub level: FeatureLevel,
    /// The active settings.
    pub active: Settings,
    /// Version of the active settings.
    pub version: u64,
    /// Scheduled settings, with the round from which they apply.
    pub next: Option<(RoundId, Settings)>,
    /// A narrower range of accepted versions, and the round from which it applies.
    pub versions_next: Option<(RoundId, VersionRange)>,
    /// `None` unless the rounds have just become shorter, as always before `Feature::RoundLengthGrace`.
    pub shortening: Option<Shortening>,
    /// `None` until a super reports its config file, as always before `Feature::ConfigFileReports`.
    pub config_files: Option<ConfigFiles>,
    /// Settings as last read from the config file before `Feature::ConfigFileReports`.
    pub file_settings: Vec<(String, String)>,
    /// The super whose config file `file_settings` and each slot's `file_policy` come from. `None` = unknown; the next
    /// file that is read then changes nothing. Not used before `Feature::ConfigFileOwner`.
    pub file_owner: Option<NodeId>,
    /// `None` while the first page has no text, as always before `Feature::PageTexts`.
    pub page: Option<Page>,
}

impl Part<ClusterSettings> {
    /// Sets the level, and returns the one before.
    pub(crate) const fn set_level(&mut self, level: FeatureLevel) -> FeatureLevel {
        core::mem::replace(&mut self.0.level, level)
    }

    pub(crate) fn schedule(&mut self, round: RoundId, settings: Settings) {
        self.0.next = Some((round, settings));
    }

    /// Replaces the active settings, and ends their schedule.
    pub(crate) fn activate(&mut self, settings: Settings) {
        self.0.active = settings;
        self.0.next = None;
    }

    pub(crate) const fn count_version(&mut self) {
        self.0.version = self.0.version.saturating_add(1);
    }

    pub(crate) fn schedule_versions(&mut self, round: RoundId, versions: VersionRange) {
        self.0.versions_next = Some((round, versions));
    }

    /// Accepts these protocol versions at once, and ends their schedule. Scheduled settings get them too, so that they
    /// do not bring the old ones back.
    pub(crate) fn accept_versions(&mut self, versions: &VersionRange) {
        self.0.versions_next = None;
        let next = self.0.next.as_mut().map(|(_, next)| next);
        for settings in next.into_iter().chain([&mut self.0.active]) {
            settings.accept_versions = versions.clone();
        }
    }

    pub(crate) const fn set_shortening(&mut self, shortening: Option<Shortening>) {
        self.0.shortening = shortening;
    }

    pub(crate) fn set_page(&mut self, page: Option<Page>) {
        self.0.page = page;
    }

    pub(crate) fn note_files(&mut self, files: ConfigFiles) {
        self.0.config_files = Some(files);
    }

    pub(crate) fn file_history_mut(&mut self, key: &FileKey) -> Option<&mut KeyHistory> {
        self.0.config_files.as_mut()?.keys.get_mut(key)
    }

    /// Makes an edit pending again, because the cluster has cancelled its activation without an operator.
    pub(crate) fn reopen_file_edit(&mut self, slot: Slot, cancelled: Option<Digest>) {
        if let (Some(history), Some(policy)) = (self.file_history_mut(&FileKey::Policy(slot)), cancelled) {
            history.reopen(&FileValue::Policy(policy));
        }
    }

    /// Forgets the config file of a super that has left the group.
    pub(crate) fn forget_file(&mut self, node: NodeId) {
        let Some(files) = &mut self.0.config_files else { return };
        files.readers.remove(&node);
        files.keys.values_mut().for_each(|history| history.forget(node));
    }

    pub(crate) const fn set_file_owner(&mut self, owner: Option<NodeId>) {
        self.0.file_owner = owner;
    }

    pub(crate) fn note_file_settings(&mut self, settings: Vec<(String, String)>) {
        self.0.file_settings = settings;
    }
}
