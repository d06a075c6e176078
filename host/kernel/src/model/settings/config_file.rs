//! What the supers have read in their config files.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};

use self::history::KeyHistory;
use crate::model::points::receipts::content_digest;
use crate::model::policies::Slot;
use crate::{Digest, NodeId, Settings};

pub mod history;

/// A part of a config file that belongs to the cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum FileKey {
    #[n(0)]
    Setting(#[n(0)] String),
    #[n(1)]
    Policy(#[n(0)] Slot),
}

impl fmt::Display for FileKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Setting(name) => f.write_str(name),
            Self::Policy(slot) => write!(f, "[policy.{slot}]"),
        }
    }
}

/// The value of a [`FileKey`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub enum FileValue {
    /// The file leaves the key out, or the slot is empty.
    #[default]
    #[n(0)]
    Absent,
    /// In canonical form.
    #[n(1)]
    Setting(#[n(0)] String),
    #[n(2)]
    Policy(#[n(0)] Digest),
    /// See [`FileValue::builtin`].
    #[n(3)]
    Builtin(#[n(0)] Digest),
}

impl FileValue {
    /// A built-in policy, identified by name and config, because its bytes change with each release.
    pub fn builtin(name: &str, config: &str) -> Self {
        Self::Builtin(content_digest(&(name, config)))
    }
}

/// What one file says about one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct FileEntry {
    /// Only a change of this value is an edit.
    #[n(0)]
    pub written: FileValue,
    /// What the cluster gets if the entry applies: the default of an absent key, and this release's version of a builtin.
    #[n(1)]
    pub effective: FileValue,
}

/// See [`Operation::ReadFile`](crate::Operation::ReadFile).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FileReading {
    #[n(0)]
    pub node: NodeId,
    /// All keys, except for slots whose component cannot be read.
    #[n(1)]
    pub entries: BTreeMap<FileKey, FileEntry>,
    /// Whether the super has started without data. Its file may then have any age.
    #[n(2)]
    pub is_new_super: bool,
    /// The keys that were edited while the super could not report its file. Only its first reading needs them.
    #[n(3)]
    pub unreported: BTreeSet<FileKey>,
}

impl FileReading {
    /// A file with these settings and no slots. `configured` has the keys and texts of those that it names.
    pub fn new(node: NodeId, configured: &[(String, String)]) -> Self {
        let mut settings = Settings::of_new_cluster();
        let mut named = BTreeSet::new();
        for (name, text) in configured {
            if settings.set_unchecked(name, text).is_ok() {
                named.insert(Settings::full_name(name));
            }
        }
        settings.fit_periods(&Settings::default(), |key| named.contains(key));

        let entries = settings.entries().into_iter().map(|(name, text)| {
            let effective = FileValue::Setting(text);
            let written = if named.contains(name) { effective.clone() } else { FileValue::Absent };
            (FileKey::Setting(name.into()), FileEntry { written, effective })
        });
        Self { node, entries: entries.collect(), is_new_super: false, unreported: BTreeSet::new() }
    }
}

/// What the cluster knows about the config files of its supers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ConfigFiles {
    /// The supers that have reported their files.
    #[n(0)]
    pub(crate) readers: BTreeSet<NodeId>,
    /// Only keys that some file has named, and the slots that got their default.
    #[n(1)]
    pub(crate) keys: BTreeMap<FileKey, KeyHistory>,
}
