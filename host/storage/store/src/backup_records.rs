//! The sealed records of a backup, as files store them.
//!
//! ```text
//! a section            SECTION_START | a frame for each batch, in any order | Summary
//! a single backup      snapshot | section
//! a backup in a folder snapshot | section without frames
//! a pack               section; all backups of a folder share the packs in its subfolder `records`
//! ```
//!
//! A backup of a cluster without sealed records is only a snapshot, as are those of earlier releases. Each frame has its
//! own checksums, so damage costs only the batches that it touches.

mod frame;
#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

pub use frame::{Frame, Frames, write_frames};
use kernel::Digest;
use kernel::base::cbor::to_bytes;
use kernel::records::record_set::RecordSet;
use kernel::records::sealed_batch::SealedBatch;
use minicbor::{Decode, Encode};

/// The first bytes of a section.
pub const SECTION_START: &[u8] = b"pingward records\n";
/// The folder with the packs, beside the backups that share them.
pub const PACK_FOLDER: &str = "records";
pub const PACK_EXTENSION: &str = "records";

/// A summary is followed by its digest and its length.
const TAIL_BYTES: usize = 32 + 8;
/// Far more than the ranges of records that a state can list.
const MAX_SUMMARY_BYTES: u64 = 16 << 20;

/// The end of a section. With it, a run learns what a folder has without reading the records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Summary {
    /// The records in the frames of this section.
    #[n(0)]
    pub stored: RecordSet,
    /// The records that were given up in the backup's state, or before the run could copy them; empty in a pack.
    #[n(1)]
    pub given_up: RecordSet,
    /// The records that the run could not save; empty in a pack.
    #[n(2)]
    pub gap: RecordSet,
}

impl Summary {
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

/// The records that a backup should have, out of those that its state `listed`.
pub fn due_records(backup: &Path, listed: RecordSet) -> io::Result<RecordSet> {
    Ok(listed.without(&Summary::read(backup)?.unwrap_or_default().given_up))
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
        paths.retain(|path| path.extension().is_some_and(|extension| extension == PACK_EXTENSION));
        paths.sort();
        Ok(paths.into_iter().map(|path| Self { path, start: 0 }).collect())
    }

    /// All files that can have records of a backup: the backup itself, and the packs beside it.
    pub fn all_of(backup: &Path, snapshot_bytes: u64) -> io::Result<Vec<Self>> {
        // A link such as `latest` may lead into a folder of backups.
        let path = backup.canonicalize()?;
        let mut files = path.parent().map(Self::packs_of).transpose()?.unwrap_or_default();
        files.insert(0, Self { path, start: snapshot_bytes });
        Ok(files)
    }

    /// Its records by its summary, or without one, by the headers of its frames. Only [`Self::verify`] finds all damage.
    pub fn stored(&self) -> io::Result<RecordSet> {
        match Summary::read(&self.path)? {
            Some(summary) => Ok(summary.stored),
            None => self.frames()?.map(|frame| frame.map(|frame| (frame.genesis, frame.sequences))).collect(),
        }
    }

    /// The frames whose headers are intact.
    pub fn frames(&self) -> io::Result<Frames> {
        Frames::new(open(&self.path)?, self.start)
    }

    /// The batch of the frame with this [`Frame::offset`]; `None` if it is damaged.
    pub fn batch_at(&self, offset: u64) -> io::Result<Option<SealedBatch>> {
        frame::read_batch(&open(&self.path)?, offset).map_err(|error| with_path(&self.path, &error))
    }

    /// Reads the whole section, if the file has one, and fails unless it is complete and intact.
    pub fn verify(&self) -> io::Result<()> {
        if self.start > 0 && open(&self.path)?.metadata()?.len() == self.start {
            return Ok(());
        }

        let mut intact = RecordSet::default();
        for frame in self.frames()? {
            let frame = frame?;
            if self.batch_at(frame.offset)?.is_some() {
                intact.insert(frame.genesis, frame.sequences);
            }
        }

        if Summary::read(&self.path)?.is_some_and(|summary| summary.stored == intact) {
            return Ok(());
        }
        Err(with_path(&self.path, &io::Error::new(ErrorKind::InvalidData, "its records are damaged or cut off")))
    }
}

fn open(path: &Path) -> io::Result<File> {
    File::open(path).map_err(|error| with_path(path, &error))
}

fn with_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
