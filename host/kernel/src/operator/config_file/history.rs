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

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use super::{FileEntry, FileKey, FileValue, Hold, UnappliedEdit};
use crate::NodeId;
use crate::base::limits::FILE_VERSIONS;

/// What the cluster has, or has scheduled, for a key.
pub(super) struct InCluster {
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

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct KeyHistory {
    /// The written values, oldest first; 1 to [`FILE_VERSIONS`].
    #[n(0)]
    versions: Vec<FileValue>,
    /// The last version that counts as an edit. A latest version with another value is a held return.
    #[n(1)]
    accepted: FileValue,
    /// The last edit that has applied or was overruled. An accepted edit with another value is pending.
    #[n(2)]
    ended: Option<FileValue>,
    /// The cluster's value after the last edit that has applied. The files decide the key while the cluster has it.
    #[n(3)]
    applied: Option<FileValue>,
    /// A super whose file has never named the key has no copy.
    #[n(4)]
    copies: BTreeMap<NodeId, FileCopy>,
    /// The versions that have been pending since the last operation on the slot. `None` is encoded as before this field.
    #[n(5)]
    waited: Option<Vec<FileValue>>,
}

/// The key in the file of one super.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
struct FileCopy {
    #[n(0)]
    entry: FileEntry,
    /// The position of the last version that this file has had; `None` if it has had none.
    #[n(1)]
    position: Option<usize>,
    /// Whether the file has changed to an outdated version, or at an unknown time. A person may have meant that as an edit.
    #[n(2)]
    is_held: bool,
}

impl Default for KeyHistory {
    fn default() -> Self {
        let versions = Vec::from([FileValue::Absent]);
        Self {
            versions,
            accepted: FileValue::Absent,
            ended: Some(FileValue::Absent),
            applied: None,
            copies: BTreeMap::new(),
            waited: None,
        }
    }
}

impl KeyHistory {
    pub fn is_named(&self) -> bool {
        self.copies.values().any(|copy| copy.entry.written != FileValue::Absent)
    }

    pub fn is_written(&self, value: &FileValue) -> bool {
        self.copies.values().any(|copy| copy.entry.written == *value)
    }

    /// Notes what a super's file says now.
    pub fn read(&mut self, node: NodeId, entry: &FileEntry) {
        let written = &entry.written;
        let before = self.copies.get(&node).map(|copy| copy.entry.written.clone()).unwrap_or_default();
        if before == *written {
            self.copies.entry(node).and_modify(|copy| copy.entry = entry.clone());
            return;
        }

        self.remember(&before);
        let position = self.copies.get(&node).and_then(|copy| copy.position);
        let was_outdated = before != self.accepted && position != self.last_position();
        let is_harmless = written == self.latest() || *written == FileValue::Absent && was_outdated;
        let late = self.find(written, position.unwrap_or(0));

        let mut copy = FileCopy { entry: entry.clone(), position: late.or(position), is_held: false };
        if late.is_some() || is_harmless {
            copy.is_held = !is_harmless;
        } else {
            self.push(written);
            copy.position = self.last_position();
        }
        self.copies.insert(node, copy);
    }

    /// Notes a file whose earlier content is unknown. It changes nothing.
    pub fn read_first(&mut self, node: NodeId, entry: &FileEntry, is_held: bool) {
        if entry.written == FileValue::Absent && !is_held {
            return self.forget(node);
        }
        let is_latest = entry.written == *self.latest();
        let position = if is_latest { self.last_position() } else { self.find(&entry.written, 0) };
        self.copies.insert(node, FileCopy { entry: entry.clone(), position: position.filter(|_| !is_held), is_held });
    }

    /// Begins with an entry that has applied earlier.
    pub fn start_from(&mut self, node: NodeId, entry: &FileEntry) {
        self.read(node, entry);
        self.end(Some(entry.effective.clone()));
    }

    /// Begins with a pending edit for an empty slot, even if the file leaves the slot to its default.
    pub fn fill(&mut self, node: NodeId, entry: &FileEntry) {
        self.copies.insert(node, FileCopy { position: self.last_position(), ..FileCopy::default() });
        self.read(node, entry);
        self.ended = None;
        self.applied = Some(FileValue::Absent);
    }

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

    /// Neither a deletion nor an edit that has only waited can undo a decision, so the other files need not agree.
    fn apply_slot_rules(&mut self) {
        let latest = self.latest().clone();
        if latest == FileValue::Absent || self.waited.iter().flatten().any(|value| *value == latest) {
            self.accepted = latest;
        }
        if self.accepted == FileValue::Absent {
            self.ended = Some(FileValue::Absent);
        }
    }

    /// After a decision, a value that has waited may be an old copy like any other.
    pub fn forget_waited(&mut self) {
        self.waited = None;
    }

    /// An operator's decision is later than all edits so far.
    pub fn overrule(&mut self) {
        self.accepted = self.latest().clone();
        self.end(None);
        self.copies.values_mut().for_each(|copy| copy.is_held = false);
    }

    pub fn reopen(&mut self, cancelled: &FileValue) {
        if self.entries_with(&self.accepted).any(|entry| entry.effective == *cancelled) {
            self.ended = None;
        }
    }

    pub fn forget(&mut self, node: NodeId) {
        self.copies.remove(&node);
    }

    /// The pending edit, once for each file that has it.
    pub fn pending(&self) -> impl Iterator<Item = &FileEntry> {
        self.entries().filter(|entry| self.is_pending(entry))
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

    /// The entry that the files of all these supers have, if its value is in no version.
    pub fn shared_first_entry(&self, supers: &[NodeId]) -> Option<&FileEntry> {
        let entry = |node| self.copies.get(node).map(|copy| &copy.entry);
        let first = entry(supers.first()?).filter(|first| !self.knows(&first.written))?;
        let is_shared = supers.iter().all(|node| entry(node).is_some_and(|it| it.written == first.written));
        if is_shared { Some(first) } else { None }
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

    /// Whether more files have reached the latest version than have another value.
    fn is_agreed(&self) -> bool {
        let reached = self.copies.values().filter(|copy| copy.position == self.last_position());
        reached.count() > self.entries().filter(|entry| entry.written != *self.latest()).count()
    }

    /// Adds a version, and accepts it if its value is new. A file that has an earlier version with the same value stays
    /// there, because the versions in between may still reach it.
    fn push(&mut self, written: &FileValue) {
        let is_new = !self.knows(written);
        if is_new {
            self.accepted = written.clone();
        }

        for copy in self.copies.values_mut() {
            let is_same = copy.entry.written == *written;
            copy.is_held &= !is_new && !is_same;
            if is_new && is_same {
                copy.position = Some(self.versions.len());
            }
        }

        self.versions.push(written.clone());
        if self.versions.len() > FILE_VERSIONS {
            self.versions.remove(0);
            self.copies.values_mut().for_each(|copy| copy.position = copy.position.and_then(|at| at.checked_sub(1)));
        }
    }

    /// Makes the value of a first reading the oldest version, when its file leaves it. Until then it may be a new edit
    /// that has not reached the other supers yet.
    fn remember(&mut self, written: &FileValue) {
        if !self.knows(written) && self.versions.len() < FILE_VERSIONS {
            self.versions.insert(0, written.clone());
            self.copies.values_mut().for_each(|copy| copy.position = copy.position.map(|at| at + 1));
        }
    }

    fn end(&mut self, applied: Option<FileValue>) {
        self.ended = Some(self.accepted.clone());
        self.applied = applied;
    }

    fn decides(&self, cluster: &InCluster) -> bool {
        self.applied.as_ref() == Some(&cluster.value)
    }

    fn is_pending(&self, entry: &FileEntry) -> bool {
        entry.written == self.accepted && self.ended.as_ref() != Some(&entry.written)
    }

    fn knows(&self, written: &FileValue) -> bool {
        *written == FileValue::Absent || self.versions.contains(written)
    }

    fn find(&self, written: &FileValue, from: usize) -> Option<usize> {
        self.versions.iter().skip(from).position(|version| version == written).map(|at| from + at)
    }

    fn latest(&self) -> &FileValue {
        self.versions.last().unwrap_or(&FileValue::Absent)
    }

    const fn last_position(&self) -> Option<usize> {
        self.versions.len().checked_sub(1)
    }

    fn entries(&self) -> impl Iterator<Item = &FileEntry> {
        self.copies.values().map(|copy| &copy.entry)
    }

    fn entries_with(&self, written: &FileValue) -> impl Iterator<Item = &FileEntry> {
        self.entries().filter(move |entry| entry.written == *written)
    }
}
