//! The values that the config files have had for one key, which tell an edit from a copy.
//!
//! A file's new value is one of three things:
//!
//! - A value that no file had before is an edit.
//! - A value that follows the file's previous one in the history is a late copy, and changes nothing.
//! - Any other value is a return, which looks exactly like an old copy. It is an edit only if the files still decide the
//!   key, and most of them agree. Until then it is held. The deletion of a setting is a return too.
//!
//! Slots have two more rules from [`Feature::SafeDefaults`](crate::Feature::SafeDefaults) on:
//!
//! - The deletion of a section asks for nothing. It only withdraws a pending edit.
//! - A return to an edit that has only waited since the slot's last decision is an edit again.

use super::{Hold, UnappliedEdit};
use crate::model::settings::config_file::history::{FileCopy, KeyHistory};
use crate::model::settings::config_file::{FileEntry, FileKey, FileValue};

/// What the cluster has, or has scheduled, for a key.
pub(crate) struct InCluster {
    pub value: FileValue,
    /// How a file would name the policy if it were built in.
    pub as_builtin: Option<FileValue>,
    /// A check has no default, so the deletion of its section is complete only when checks are off.
    pub is_switched_off: bool,
    /// Whether the two rules for slots hold. They do not hold for an empty slot that has a default to get.
    pub has_slot_rules: bool,
}

impl InCluster {
    fn has(&self, entry: &FileEntry) -> bool {
        self.value == entry.effective || entry.effective == FileValue::Absent && self.is_switched_off
    }

    pub fn agrees_with(&self, entry: &FileEntry) -> bool {
        self.has(entry) || self.as_builtin.as_ref() == Some(&entry.written)
    }

    pub fn is_empty_slot(&self) -> bool {
        self.value == FileValue::Absent
    }
}

impl KeyHistory {
    /// Accepts a return on which the files agree, and ends an edit that the cluster has applied.
    pub fn resolve(&mut self, cluster: &InCluster) {
        if cluster.has_slot_rules {
            self.apply_slot_rules();
        }

        let latest = self.latest().clone();
        if latest != self.accepted && self.is_agreed() {
            let withdraws_edit = self.ended.as_ref() == Some(&latest);
            if withdraws_edit || self.decides(cluster) || self.entries_with(&latest).any(|entry| cluster.has(entry)) {
                self.accepted = latest;
            } else if latest == FileValue::Absent {
                self.accepted = latest;
                self.end(None);
            }
        }

        // A first reading that agrees with the cluster decides from now on, so that its deletion applies.
        let agreeing = self.entries().find(|entry| !self.knows(&entry.written) && cluster.agrees_with(entry));
        if let Some(entry) = agreeing.filter(|_| self.pending().next().is_none()).cloned() {
            self.push(&entry.written);
            self.end(Some(cluster.value.clone()));
        }

        // A command that matches one old copy does not hand the key back to the files.
        let is_wanted = self.pending().next().is_some() || self.is_agreed();
        if is_wanted && self.entries_with(&self.accepted).any(|entry| cluster.has(entry)) {
            self.end(Some(cluster.value.clone()));
        }

        if cluster.has_slot_rules && self.pending().next().is_some() {
            let waited = self.waited.get_or_insert_default();
            waited.retain(|value| *value != self.accepted && self.versions.contains(value));
            waited.push(self.accepted.clone());
        }
    }

    pub fn unapplied(&self, key: &FileKey, cluster: &InCluster) -> Vec<UnappliedEdit> {
        let mut edits: Vec<UnappliedEdit> = Vec::new();
        for (node, copy) in self.copies.iter().filter(|(_, copy)| !cluster.has(&copy.entry)) {
            if cluster.has_slot_rules && copy.entry.written == FileValue::Absent {
                continue;
            }

            let hold = self.hold(copy, cluster);
            if hold.is_none() && !self.is_pending(&copy.entry) {
                continue;
            }

            match edits.iter_mut().find(|edit| edit.entry.written == copy.entry.written) {
                Some(edit) => edit.supers.push(*node),
                None => {
                    let key = key.clone();
                    let entry = copy.entry.clone();
                    edits.push(UnappliedEdit { key, entry, supers: Vec::from([*node]), hold });
                }
            }
        }
        edits
    }

    fn hold(&self, copy: &FileCopy, cluster: &InCluster) -> Option<Hold> {
        let written = &copy.entry.written;
        let is_held_return = written == self.latest() && *written != self.accepted;
        if !copy.is_held && !is_held_return || self.is_pending(&copy.entry) {
            None
        } else if copy.position.is_none() {
            Some(Hold::UnknownAge)
        } else if !self.decides(cluster) {
            if *written == FileValue::Absent { None } else { Some(Hold::LaterDecision) }
        } else if is_held_return {
            Some(Hold::OtherFiles)
        } else {
            Some(Hold::LaterDecision)
        }
    }

    fn decides(&self, cluster: &InCluster) -> bool {
        self.applied.as_ref() == Some(&cluster.value)
    }
}
