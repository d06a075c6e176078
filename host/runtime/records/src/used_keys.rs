//! Remembers for which records the idempotency keys were used, also across a restart.
//!
//! The keys are in two generations, each with a file of CBOR items. A new generation replaces the older one, so no key
//! has to expire singly. The files are not flushed, because a flush would delay each record: a power cut can lose the
//! latest keys.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::{fs, io};

use kernel::model::records::Record;
use kernel::{Digest, NodeId, Signature};
use local::files;
use minicbor::{Decode, Encode};

/// A key is valid for this time.
pub const VALID_MS: u64 = 60 * 60 * 1_000;
/// Maximum number of keys in a generation. A key is thus remembered until at least this many later records had one.
const GENERATION_KEYS: usize = 50_000;
/// A file is written again once this many of its items are outdated, such as those of refused records.
const OUTDATED_ITEMS: usize = if cfg!(test) { 100 } else { GENERATION_KEYS };
const NEWER_FILE: &str = "record-keys";
const OLDER_FILE: &str = "record-keys.old";

/// The request that has used a key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KeyUse {
    /// Digest of the record's body.
    #[n(0)]
    pub body: Digest,
    /// The cluster's time, ms since 1970.
    #[n(1)]
    pub used_ms: u64,
    /// `None` if the record is this node's, which can create it again.
    #[n(2)]
    pub signed: Option<SignedHeader>,
}

/// A signed record without its author and body, which a repeat brings along.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct SignedHeader {
    #[cbor(n(0), with = "minicbor::bytes")]
    line: Vec<u8>,
    #[n(1)]
    signature: Signature,
}

impl SignedHeader {
    pub(crate) fn of(record: &Record) -> Option<Self> {
        Some(Self { line: record.header()?.to_vec(), signature: record.signature? })
    }

    pub(crate) fn record(&self, author: NodeId, body: &[u8]) -> Record {
        Record::new(author, [self.line.as_slice(), b"\n", body].concat(), Some(self.signature))
    }
}

/// An item of a file: a key, and its use. `None` frees the key.
type Item = (Digest, Option<KeyUse>);

/// All methods use the disk.
#[derive(Debug)]
pub(crate) struct UsedKeys {
    /// `None` if the node stores nothing.
    folder: Option<PathBuf>,
    newer: Generation,
    older: Generation,
    /// Whether the last write failed. A series of failures is logged once.
    is_failing: bool,
}

#[derive(Debug, Default)]
struct Generation {
    uses: BTreeMap<Digest, KeyUse>,
    /// Number of its items, which can repeat a key.
    items: usize,
    began_ms: Option<u64>,
    /// Length of the whole items in its file. The next item overwrites what a failed write has left after them.
    file_bytes: u64,
}

impl Generation {
    fn read(path: &Path) -> Self {
        let bytes = fs::read(path).unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                files::warn_unreadable(path, &error);
            }
            Vec::new()
        });

        let mut generation = Self::default();
        let mut decoder = minicbor::Decoder::new(&bytes);
        while let Ok(item) = decoder.decode::<Item>() {
            generation.add(item);
            generation.file_bytes = decoder.position() as u64;
        }
        generation
    }

    fn add(&mut self, (key, used): Item) {
        self.began_ms = self.began_ms.or(used.as_ref().map(|used| used.used_ms));
        self.items += 1;
        match used {
            Some(used) => self.uses.insert(key, used),
            None => self.uses.remove(&key),
        };
    }

    fn is_over(&self, now_ms: u64) -> bool {
        self.uses.len() >= GENERATION_KEYS
            || self.began_ms.is_some_and(|began_ms| now_ms >= began_ms.saturating_add(VALID_MS))
    }
}

impl UsedKeys {
    pub(crate) fn open(folder: Option<PathBuf>) -> Self {
        let read = |name| folder.as_ref().map(|folder| Generation::read(&folder.join(name))).unwrap_or_default();
        Self { newer: read(NEWER_FILE), older: read(OLDER_FILE), folder, is_failing: false }
    }

    /// The use of a key, unless it is free.
    pub(crate) fn get(&self, key: Digest, now_ms: u64) -> Option<&KeyUse> {
        let used = self.newer.uses.get(&key).or_else(|| self.older.uses.get(&key));
        used.filter(|used| now_ms < used.used_ms.saturating_add(VALID_MS))
    }

    /// Stores the use of a key, or frees the key. A full disk must not stop records, so the use is then only in memory.
    pub(crate) fn set(&mut self, key: Digest, used: Option<KeyUse>, now_ms: u64) {
        let mut written = Ok(());
        // A key is freed in the generation that has it.
        if used.is_some() && self.newer.is_over(now_ms) {
            self.older = std::mem::take(&mut self.newer);
            written = self.retire_file();
        }

        let item = (key, used);
        written = written.and_then(|()| self.append(&item));
        self.newer.add(item);
        if self.newer.items >= self.newer.uses.len() + OUTDATED_ITEMS {
            self.newer.items = self.newer.uses.len();
            written = self.rewrite();
        }

        if let Some(error) = written.as_ref().err().filter(|_| !self.is_failing) {
            tracing::warn!(%error, "cannot store the idempotency keys of records; a restart will forget the latest ones");
        }
        self.is_failing = written.is_err();
    }

    fn retire_file(&self) -> io::Result<()> {
        self.folder.as_ref().map_or(Ok(()), |folder| fs::rename(folder.join(NEWER_FILE), folder.join(OLDER_FILE)))
    }

    fn rewrite(&mut self) -> io::Result<()> {
        let Some(folder) = &self.folder else { return Ok(()) };
        let items = self.newer.uses.iter().map(|(key, used)| encode(&(*key, Some(used.clone()))));
        let bytes = items.collect::<io::Result<Vec<_>>>()?.concat();

        files::replace_file(&folder.join(NEWER_FILE), &bytes)?;
        self.newer.file_bytes = bytes.len() as u64;
        Ok(())
    }

    fn append(&mut self, item: &Item) -> io::Result<()> {
        let Some(folder) = &self.folder else { return Ok(()) };
        let bytes = encode(item)?;

        let mut options = OpenOptions::new();
        let file =
            options.write(true).create(true).truncate(false).mode(files::PRIVATE).open(folder.join(NEWER_FILE))?;
        file.write_all_at(&bytes, self.newer.file_bytes)?;
        self.newer.file_bytes += bytes.len() as u64;
        Ok(())
    }
}

fn encode(item: &Item) -> io::Result<Vec<u8>> {
    minicbor::to_vec(item).map_err(|error| io::Error::other(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: usize) -> Digest {
        Digest::of(&number.to_be_bytes())
    }

    fn used_at(used_ms: u64) -> Option<KeyUse> {
        let signed = Some(SignedHeader { line: b"{}".to_vec(), signature: Signature([3; 64]) });
        Some(KeyUse { body: key(0), used_ms, signed })
    }

    #[test]
    fn each_key_lasts_an_hour_through_restarts() {
        let folder = tempfile::tempdir().unwrap();
        let open = || UsedKeys::open(Some(folder.path().into()));
        let step_ms = VALID_MS / 6;

        for now in 0..20 {
            let now_ms = now as u64 * step_ms;
            open().set(key(now), used_at(now_ms), now_ms);

            let keys = open();
            let known: Vec<usize> = (0..20).filter(|number| keys.get(key(*number), now_ms).is_some()).collect();
            assert_eq!(known, Vec::from_iter(now.saturating_sub(5)..=now));
        }
    }

    #[test]
    fn a_freed_key_stays_free_and_a_torn_file_loses_only_its_last_key() {
        let folder = tempfile::tempdir().unwrap();
        let open = || UsedKeys::open(Some(folder.path().into()));
        let mut keys = open();
        for (number, used) in [(1, used_at(5)), (2, used_at(5)), (2, None), (3, used_at(5))] {
            keys.set(key(number), used, 5);
        }

        let file = OpenOptions::new().write(true).open(folder.path().join(NEWER_FILE)).unwrap();
        file.set_len(file.metadata().unwrap().len() - 9).unwrap();
        open().set(key(4), used_at(6), 6);

        let keys = open();
        assert_eq!([1, 2, 3, 4].map(|number| keys.get(key(number), 7).cloned()), [used_at(5), None, None, used_at(6)]);
    }

    #[test]
    fn refused_records_displace_no_key_and_fill_no_disk() {
        let folder = tempfile::tempdir().unwrap();
        for (folder, count) in [(None, 100_001), (Some(folder.path().to_owned()), 1_000)] {
            let mut keys = UsedKeys::open(folder);
            keys.set(key(0), used_at(5), 5);
            for number in 1..=count {
                keys.set(key(number), used_at(5), 5);
                keys.set(key(number), None, 5);
            }
            assert!(keys.get(key(0), 6).is_some());
        }

        assert!(fs::metadata(folder.path().join(NEWER_FILE)).unwrap().len() < 20_000);
        assert!(UsedKeys::open(Some(folder.path().into())).get(key(0), 6).is_some());
    }

    #[test]
    fn a_key_works_without_a_disk() {
        let folder = tempfile::tempdir().unwrap();
        let mut keys = UsedKeys::open(Some(folder.path().join("missing")));
        keys.set(key(1), used_at(5), 5);
        assert_eq!(keys.get(key(1), 6).cloned(), used_at(5));
    }

    #[test]
    fn a_key_outlasts_50000_later_ones_and_their_number_is_limited() {
        let mut keys = UsedKeys::open(None);
        for number in 0..=100_000 {
            keys.set(key(number), used_at(0), 0);
            assert!(keys.get(key(number.saturating_sub(50_000)), 0).is_some());
        }
        assert_eq!(keys.get(key(0), 0), None);
    }
}
