//! The rule by which the supers' config files change policies and settings. See `protocol.md#the-config-file`.
//!
//! Each super reports what its file says with [`Operation::ReadFile`]. The history of each key tells an edit from a copy.
//! An edit is then pending, until a super applies it with an ordinary operation or an operator decides otherwise.
//!
//! Invariant: `apply` accepts such an operation only while its edit is pending, so an edit applies at most once.

use crate::base::limits::REASON_BYTES;
use crate::model::checks::CheckMode;
use crate::model::policies::Slot;
use crate::model::settings::config_file::history::KeyHistory;
use crate::model::settings::config_file::{ConfigFiles, FileEntry, FileKey, FileReading, FileValue};
use crate::{
    AuthMethod, Digest, Effects, Feature, Mode, NodeId, Operate, Operation, Rejection, Reply, SettingChange, Settings,
    State,
};
use history::InCluster;

mod history;
mod legacy;

#[cfg(test)]
mod tests;

/// An edit that has not applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnappliedEdit {
    pub key: FileKey,
    pub entry: FileEntry,
    /// The supers whose files have it.
    pub supers: Vec<NodeId>,
    /// `None` if the edit is pending: it applies as soon as the cluster accepts it.
    pub hold: Option<Hold>,
}

/// Why an edit is held. In each case it may be an old copy of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// It returns to an earlier value, and too many other files have another one.
    OtherFiles,
    /// It is an earlier value, and a command or another super's file has decided since.
    LaterDecision,
    /// It was made before the super could report its file, so its order among the decisions is unknown.
    UnknownAge,
    /// The files of all supers have had it from their first reading, as on machines that replaced the earlier ones.
    FirstFiles,
}

impl State {
    /// Whether this super can report its file.
    pub fn accepts_file_of(&self, node: NodeId) -> bool {
        self.has(Feature::ConfigFileReports) && self.group.has_seat(node)
    }

    /// Whether a report would change nothing, so that it can stay out of the log.
    pub fn knows_file(&self, reading: &FileReading) -> bool {
        self.settings.config_files.as_ref() == Some(&self.files_with(reading))
    }

    /// The edits of all supers that have not applied, including those of a file that is not reported yet.
    pub fn unapplied_edits(&self, own: &FileReading) -> Vec<UnappliedEdit> {
        let files = self.files_with(own);
        let of_key = |(key, history): (&FileKey, &KeyHistory)| {
            let edits = history.unapplied(key, &self.in_cluster(key));
            if edits.is_empty() { self.ignored_value(key, history).into_iter().collect() } else { edits }
        };
        files.keys.iter().flat_map(of_key).collect()
    }

    /// A value on which the files of all supers agree, and which has never been an edit.
    fn ignored_value(&self, key: &FileKey, history: &KeyHistory) -> Option<UnappliedEdit> {
        let supers: Vec<NodeId> = self.group.seats.iter().map(|row| row.holder.node).collect();
        let entry = history.shared_first_entry(&supers)?;
        // Before feature level 8, the state stored the value of only one file.
        let has_applied = self.legacy_file_entry(key, entry).is_some_and(|before| before.written == entry.written);
        let edit = UnappliedEdit { key: key.clone(), entry: entry.clone(), supers, hold: Some(Hold::FirstFiles) };
        if has_applied || self.agrees_with_file(key, entry) { None } else { Some(edit) }
    }

    /// Whether a pending edit asks for this value.
    pub fn is_pending_edit(&self, key: &FileKey, value: &FileValue) -> bool {
        self.file_history(key).is_some_and(|history| history.pending().any(|entry| entry.effective == *value))
    }

    /// The pending edits of settings. They apply together, because settings can depend on each other.
    pub fn pending_file_settings(&self) -> Vec<SettingChange> {
        let histories = self.settings.config_files.iter().flat_map(|files| &files.keys);
        let change = |(key, history): (&FileKey, &KeyHistory)| match (key, &history.pending().next()?.effective) {
            (FileKey::Setting(key), FileValue::Setting(value)) => {
                Some(SettingChange { key: key.clone(), value: value.clone() })
            }
            _ => None,
        };
        histories.filter_map(change).collect()
    }

    /// Whether the cluster has what the entry asks for, or another version of the same builtin.
    pub fn agrees_with_file(&self, key: &FileKey, entry: &FileEntry) -> bool {
        self.in_cluster(key).agrees_with(entry)
    }

    pub(crate) fn read_file(&mut self, reading: &FileReading) -> Result<Reply, Rejection> {
        if !self.accepts_file_of(reading.node) {
            return Err(Rejection::UnknownNode);
        }
        let mut values = reading.entries.values().flat_map(|entry| [&entry.written, &entry.effective]);
        if values.any(|value| matches!(value, FileValue::Setting(text) if text.len() > 2 * REASON_BYTES)) {
            return Err(Rejection::malformed("the config file: the value of a setting is too long"));
        }

        self.settings.note_files(self.files_with(reading));
        Ok(Reply::Done)
    }

    fn files_with(&self, reading: &FileReading) -> ConfigFiles {
        let mut files = self.settings.config_files.clone().unwrap_or_default();
        let is_first = files.readers.insert(reading.node) || reading.is_new_super;
        for (key, entry) in &reading.entries {
            // The first reading lacks a slot whose component could not be read.
            let is_new_slot = matches!(key, FileKey::Policy(_)) && !files.keys.contains_key(key);
            let is_first = is_first || is_new_slot && self.settings.file_owner == Some(reading.node);
            let is_unused = entry.written == FileValue::Absent && !is_first && !files.keys.contains_key(key);
            if is_unused || !self.has_file_key(key) {
                continue;
            }

            let mut history = files.keys.remove(key).unwrap_or_default();
            let cluster = self.in_cluster(key);
            if is_first {
                self.read_first(&mut history, reading, key, entry);
            } else {
                history.read(reading.node, entry);
            }
            history.resolve(&cluster);
            if history != KeyHistory::default() {
                files.keys.insert(key.clone(), history);
            }
        }
        files
    }

    /// A first reading has edits only if the state knows the file's earlier content. That is so for the super that creates
    /// the cluster, and for a single super after its upgrade to feature level 8.
    fn read_first(&self, history: &mut KeyHistory, reading: &FileReading, key: &FileKey, entry: &FileEntry) {
        let node = reading.node;
        let cluster = self.in_cluster(key);
        if self.settings.file_owner == Some(node) && !reading.is_new_super {
            match self.legacy_file_entry(key, entry) {
                Some(before) => history.start_from(node, &before),
                None if cluster.is_empty_slot() && entry.effective != FileValue::Absent => history.fill(node, entry),
                None => {}
            }
            return history.read(node, entry);
        }

        let is_edited = reading.unreported.contains(key)
            || !reading.is_new_super && self.is_legacy_edit(node, key, entry, &cluster.value);
        history.read_first(node, entry, is_edited && !cluster.agrees_with(entry));
    }

    /// A super of a later release may report settings or slots that not all supers know.
    fn has_file_key(&self, key: &FileKey) -> bool {
        match key {
            FileKey::Setting(name) => Settings::feature_of(name).is_some_and(|feature| self.has(feature)),
            // Every super that reads reports knows the slots that are older than reports.
            FileKey::Policy(slot) => slot.feature() < Feature::ConfigFileReports || self.has(slot.feature()),
        }
    }

    /// Whether the config file of any super names a setting.
    pub(crate) fn is_set_in_a_file(&self, name: &str) -> bool {
        self.file_history(&FileKey::Setting(name.into())).is_some_and(KeyHistory::is_named)
    }

    /// Whether the config file of any super gives a setting this value, in canonical form.
    pub(crate) fn is_value_in_a_file(&self, name: &str, text: &str) -> bool {
        match self.file_history(&FileKey::Setting(name.into())) {
            Some(history) => history.is_written(&FileValue::Setting(text.into())),
            // Before feature level 8, the state stored the values of only one file.
            None => self.settings.file_settings.iter().any(|(key, value)| key == name && value == text),
        }
    }

    fn file_history(&self, key: &FileKey) -> Option<&KeyHistory> {
        self.settings.config_files.as_ref()?.keys.get(key)
    }

    fn in_cluster(&self, key: &FileKey) -> InCluster {
        let settings = self.latest_settings();
        match key {
            FileKey::Setting(name) => {
                let value = settings.value(name).map(FileValue::Setting).unwrap_or_default();
                InCluster { value, as_builtin: None, is_switched_off: false, has_slot_rules: false }
            }
            FileKey::Policy(slot) => {
                let target = self.slot(*slot).row.target();
                InCluster {
                    value: target.map(FileValue::Policy).unwrap_or_default(),
                    as_builtin: target.and_then(|policy| self.as_builtin(&policy)),
                    is_switched_off: *slot == Slot::Check && settings.check_mode() == CheckMode::Off,
                    has_slot_rules: self.has(Feature::SafeDefaults) && (target.is_some() || *slot == Slot::Check),
                }
            }
        }
    }

    /// How a file would name this policy if it were built in.
    pub(crate) fn as_builtin(&self, policy: &Digest) -> Option<FileValue> {
        self.policies.get(policy).map(|row| FileValue::builtin(&row.description.name, &row.config))
    }

    /// Refuses an operation of a config file whose edit is no longer pending.
    pub(crate) fn require_pending_edit(&self, operate: &Operate, effects: &Effects) -> Result<(), Rejection> {
        // A simulation gets only the operations that the real cluster has accepted.
        if operate.by != AuthMethod::File || effects.mode == Mode::Simulated {
            return Ok(());
        }

        for (key, value) in decided_keys(self, &operate.operation) {
            if self.file_history(&key).is_some() && !self.is_pending_edit(&key, &value) {
                let what = format!("the edit of {key}: it has applied, or a later decision has replaced it");
                return Err(Rejection::malformed(what));
            }
        }
        Ok(())
    }

    /// Ends the edits that an accepted operation has applied or replaced.
    pub(crate) fn end_file_edits(&mut self, operate: &Operate) {
        for (key, _) in decided_keys(self, &operate.operation) {
            let cluster = self.in_cluster(&key);
            let Some(history) = self.settings.file_history_mut(&key) else { continue };
            if operate.by != AuthMethod::File {
                history.overrule();
            }
            history.forget_waited();
            history.resolve(&cluster);
        }
    }

    /// After a restore, the backup's settings and policies apply, and not those of the file on the restoring machine.
    pub(crate) fn forget_all_files(&mut self) {
        self.settings.set_file_owner(None);
        if !self.has(Feature::ConfigFileReports) {
            return;
        }

        let readers = self.settings.config_files.as_ref().map(|files| files.readers.clone());
        readers.into_iter().flatten().for_each(|node| self.settings.forget_file(node));
        self.policies.forget_file_policies();
    }
}

/// The keys that an operation decides, each with the value that it names.
fn decided_keys(state: &State, operation: &Operation) -> Vec<(FileKey, FileValue)> {
    if let Operation::ChangeSettings(changes) = operation {
        let key = |change: &SettingChange| FileKey::Setting(Settings::full_name(&change.key).into());
        changes.iter().map(|change| (key(change), FileValue::Setting(change.value.clone()))).collect()
    } else if let Operation::Activate { slot, policy, .. } | Operation::EmergencyActivate { slot, policy, .. } =
        operation
    {
        Vec::from([(FileKey::Policy(*slot), FileValue::Policy(*policy))])
    } else if let Operation::ActivateAll { policies, .. } = operation {
        let key =
            |policy: &Digest| Some((FileKey::Policy(state.policies.get(policy)?.slot), FileValue::Policy(*policy)));
        policies.iter().filter_map(key).collect()
    } else if let Operation::Rollback(slot) = operation {
        Vec::from([(FileKey::Policy(*slot), FileValue::Absent)])
    } else {
        Vec::new()
    }
}
