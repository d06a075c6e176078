//! The sealed records of a backup, as files store them.
//!
//! ```text
//! a section            SECTION_START | a frame for each batch, in any order | Summary
//! a single backup      snapshot | section
//! a backup in a folder snapshot | section without frames
//! a pack               section; all backups of a folder share the packs in its subfolder `records`
//! ```
//!
//! A backup that was made without records is only a snapshot. Each frame has its own checksums, so damage costs only the
//! batches that it touches.

mod frame;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use kernel::Digest;
use kernel::base::cbor::to_bytes;
use kernel::model::records::{RecordSet, SealedBatch};
use kernel::restore::backup::inventory::Outcome;
use kernel::restore::backup::rotation::Grade;
use minicbor::{Decode, Encode};

use frame::Frames;

pub use frame::{Frame, write_frames};

/// The first bytes of a section.
pub const SECTION_START: &[u8] = b"pingward records\n";
/// The folder with the packs, beside the backups that share them.
pub const PACK_FOLDER: &str = "records";
/// The name of a pack is this, a random part, and the extension.
pub const PACK_PREFIX: &str = "pack";
pub const PACK_EXTENSION: &str = "records";

/// A summary is followed by its digest and its length.
const TAIL_BYTES: usize = 32 + 8;
/// Far more than the ranges of records that a state can list.
const MAX_SUMMARY_BYTES: u64 = 16 << 20;

/// The end of a section. It says what is due; only [`RecordFile::read`] finds what is there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Summary {
    /// The records that were written into this section.
    #[n(0)]
    pub stored: RecordSet,
    /// The records that were given up in the backup's state, or before the run could copy them; empty in a pack.
    #[n(1)]
    pub given_up: RecordSet,
    /// The records that the run could not save; empty in a pack.
    #[n(2)]
    pub gap: RecordSet,
    /// `None` in a pack, and in a backup of 0.16.0.
    #[n(3)]
    pub outcome: Option<Outcome>,
    /// The records that the backup's state lists; `None` in a pack, and in a backup of 0.16.0.
    #[n(4)]
    pub due: Option<RecordSet>,
}

impl Summary {
    pub fn grade(&self) -> Grade {
        let by_gap = if self.gap.is_empty() { Grade::Complete } else { Grade::Incomplete };
        self.outcome.map_or(by_gap, Grade::from)
    }

    /// The bytes that end a section.
    pub fn to_bytes(&self) -> Vec<u8> {
        let body = to_bytes(self);
        [body.as_slice(), Digest::of(&body).0.as_slice(), (body.len() as u64).to_be_bytes().as_slice()].concat()
    }

    /// Reads the end of a backup or a pack. `None` if the file has no section, or if its end is damaged or cut off.
    pub fn read(path: &Path) -> io::Result<Option<Self>> {
        let file = open(path)?;
        let Some(end) = file.metadata()?.len().checked_sub(TAIL_BYTES as u64) else { return Ok(None) };
        let mut digest = [0; 32];
        let mut len = [0; 8];
        file.read_exact_at(&mut digest, end)?;
        file.read_exact_at(&mut len, end + 32)?;

        let len = u64::from_be_bytes(len);
        if len > end.min(MAX_SUMMARY_BYTES) {
            return Ok(None);
        }

        let mut body = vec![0; len as usize];
        file.read_exact_at(&mut body, end - len)?;
        Ok(if Digest::of(&body).0 == digest { minicbor::decode(&body).ok() } else { None })
    }
}

/// What a read of a section has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Section {
    /// The records of its intact batches.
    pub records: RecordSet,
    /// Whether it is cut off, or has lost a batch or its summary.
    pub is_damaged: bool,
}

/// A backup or a pack. It is opened for each use, because a folder can have more packs than a process may open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordFile {
    pub path: PathBuf,
    /// Where its section begins: 0 in a pack, and the length of the snapshot in a backup.
    pub start: u64,
}

impl RecordFile {
    /// The packs that the backups of a folder share.
    pub fn packs_of(backup_folder: &Path) -> io::Result<Vec<Self>> {
        let folder = backup_folder.join(PACK_FOLDER);
        let entries = match fs::read_dir(&folder) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                return Ok(Vec::new());
            }
            entries => entries.map_err(|error| with_path(&folder, &error))?,
        };

        let mut paths = entries.map(|entry| entry.map(|entry| entry.path())).collect::<io::Result<Vec<_>>>()?;
        paths.retain(|path| {
            path.file_prefix().is_some_and(|prefix| prefix == PACK_PREFIX)
                && path.extension().is_some_and(|extension| extension == PACK_EXTENSION)
        });
        paths.sort();
        Ok(paths.into_iter().map(|path| Self { path, start: 0 }).collect())
    }

    pub const fn is_pack(&self) -> bool {
        self.start == 0
    }

    /// Reads the whole section, and passes each intact batch to `take`. An error of `take` ends the read.
    pub fn read(&self, take: &mut dyn FnMut(&Frame, SealedBatch) -> io::Result<()>) -> io::Result<Section> {
        let mut frames = Frames::new(open(&self.path)?, self.start)?;
        let mut records = RecordSet::default();
        while let Some((frame, batch)) = frames.next_intact().map_err(|error| with_path(&self.path, &error))? {
            records.insert(batch.genesis(), batch.sequences());
            take(&frame, batch)?;
        }

        let is_damaged = Summary::read(&self.path)?.is_none_or(|summary| summary.stored != records);
        Ok(Section { records, is_damaged })
    }

    /// The batch of the frame with this [`Frame::offset`]; `None` if it is damaged.
    pub fn batch_at(&self, offset: u64) -> io::Result<Option<SealedBatch>> {
        frame::read_batch(&open(&self.path)?, offset).map_err(|error| with_path(&self.path, &error))
    }
}

fn open(path: &Path) -> io::Result<File> {
    File::open(path).map_err(|error| with_path(path, &error))
}

fn with_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
