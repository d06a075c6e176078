//! The stored values that the config files have had for one key.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use super::{FileEntry, FileValue};
use crate::NodeId;
use crate::base::limits::FILE_VERSIONS;

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KeyHistory {
    /// The written values, oldest first; 1 to [`FILE_VERSIONS`].
    #[n(0)]
    pub(crate) versions: Vec<FileValue>,
    /// The last version that counts as an edit. A latest version with another value is a held return.
    #[n(1)]
    pub(crate) accepted: FileValue,
    /// The last edit that has applied or was overruled. An accepted edit with another value is pending.
    #[n(2)]
    pub(crate) ended: Option<FileValue>,
    /// The cluster's value after the last edit that has applied. The files decide the key while the cluster has it.
    #[n(3)]
    pub(crate) applied: Option<FileValue>,
    /// A super whose file has never named the key has no copy.
    #[n(4)]
    pub(crate) copies: BTreeMap<NodeId, FileCopy>,
    /// The versions that have been pending since the last operation on the slot. `None` is encoded as before this field.
    #[n(5)]
    pub(crate) waited: Option<Vec<FileValue>>,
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

    /// Neither a deletion nor an edit that has only waited can undo a decision, so the other files need not agree.
    pub(crate) fn apply_slot_rules(&mut self) {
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

    /// The entry that the files of all these supers have, if its value is in no version.
    pub fn shared_first_entry(&self, supers: &[NodeId]) -> Option<&FileEntry> {
        let entry = |node| self.copies.get(node).map(|copy| &copy.entry);
        let first = entry(supers.first()?).filter(|first| !self.knows(&first.written))?;
        let is_shared = supers.iter().all(|node| entry(node).is_some_and(|it| it.written == first.written));
        if is_shared { Some(first) } else { None }
    }

    /// Whether more files have reached the latest version than have another value.
    pub(crate) fn is_agreed(&self) -> bool {
        let reached = self.copies.values().filter(|copy| copy.position == self.last_position());
        reached.count() > self.entries().filter(|entry| entry.written != *self.latest()).count()
    }

    /// Adds a version, and accepts it if its value is new. A file that has an earlier version with the same value stays
    /// there, because the versions in between may still reach it.
    pub(crate) fn push(&mut self, written: &FileValue) {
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

    pub(crate) fn end(&mut self, applied: Option<FileValue>) {
        self.ended = Some(self.accepted.clone());
        self.applied = applied;
    }

    pub(crate) fn is_pending(&self, entry: &FileEntry) -> bool {
        entry.written == self.accepted && self.ended.as_ref() != Some(&entry.written)
    }

    pub(crate) fn knows(&self, written: &FileValue) -> bool {
        *written == FileValue::Absent || self.versions.contains(written)
    }

    fn find(&self, written: &FileValue, from: usize) -> Option<usize> {
        self.versions.iter().skip(from).position(|version| version == written).map(|at| from + at)
    }

    pub(crate) fn latest(&self) -> &FileValue {
        self.versions.last().unwrap_or(&FileValue::Absent)
    }

    const fn last_position(&self) -> Option<usize> {
        self.versions.len().checked_sub(1)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = &FileEntry> {
        self.copies.values().map(|copy| &copy.entry)
    }

    pub(crate) fn entries_with(&self, written: &FileValue) -> impl Iterator<Item = &FileEntry> {
        self.entries().filter(move |entry| entry.written == *written)
    }
}

/// The key in the file of one super.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct FileCopy {
    #[n(0)]
    pub(crate) entry: FileEntry,
    /// The position of the last version that this file has had; `None` if it has had none.
    #[n(1)]
    pub(crate) position: Option<usize>,
    /// Whether the file has changed to an outdated version, or at an unknown time. A person may have meant that as an edit.
    #[n(2)]
    pub(crate) is_held: bool,
}
