//! The records that the backups of a folder share, in files that never change: see [`store::backup_records`].

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use commands::records::backup_copy::records_of;
use kernel::records::record_set::RecordSet;
use kernel::records::sealed_batch::SealedBatch;
use local::files::{create_draft, create_private_dir, move_over};
use store::backup_records::{PACK_EXTENSION, PACK_FOLDER, RecordFile, SECTION_START, Summary, write_frames};

/// A pack is closed at this size. To delete some of its records, a run must write the others again.
const PACK_BYTES: usize = 32 << 20;
/// The start of each name. A random part follows, and the extension once the pack is complete.
const PREFIX: &str = "pack";

/// The caller must hold the lock of the folder of backups.
pub(super) struct Packs {
    folder: PathBuf,
    complete: Vec<(RecordFile, RecordSet)>,
    draft: Option<Draft>,
}

impl Packs {
    /// Reads only the summary of each pack.
    pub(super) fn open(backup_folder: &Path) -> io::Result<Self> {
        let mut complete = Vec::new();
        for pack in RecordFile::packs_of(backup_folder)? {
            let records = pack.stored()?;
            complete.push((pack, records));
        }

        let folder = backup_folder.join(PACK_FOLDER);
        if folder.is_dir() {
            delete_drafts(&folder)?;
        }
        Ok(Self { folder, complete, draft: None })
    }

    /// The records of the complete packs.
    pub(super) fn stored(&self) -> RecordSet {
        self.complete.iter().fold(RecordSet::default(), |all, (_, records)| all.union(records))
    }

    /// `frames` are those of these batches. An error loses the records of the unfinished pack.
    pub(super) fn add(&mut self, batches: &[SealedBatch], frames: &[u8]) -> io::Result<()> {
        let mut draft = match self.draft.take() {
            Some(draft) => draft,
            None => Draft::create(&self.folder)?,
        };
        draft.file.write_all(frames)?;
        draft.bytes += frames.len();
        draft.records = records_of(batches).union(&draft.records);

        let is_full = draft.bytes >= PACK_BYTES;
        self.draft = Some(draft);
        if is_full { self.finish() } else { Ok(()) }
    }

    /// Completes the unfinished pack, after reading it back.
    pub(super) fn finish(&mut self) -> io::Result<()> {
        let Some(mut draft) = self.draft.take() else { return Ok(()) };
        let summary = Summary { stored: draft.records.clone(), ..Summary::default() };
        draft.file.write_all(&summary.to_bytes())?;
        draft.file.sync_all()?;
        RecordFile { path: draft.path.clone(), start: 0 }.verify()?;

        let path = draft.path.with_added_extension(PACK_EXTENSION);
        move_over(&draft.path, &path)?;
        self.complete.push((RecordFile { path, start: 0 }, summary.stored));
        Ok(())
    }

    /// Deletes the batches that have only `unwanted` records. A pack goes only when its other batches are in a new one.
    pub(super) fn delete(mut self, unwanted: &RecordSet) -> io::Result<()> {
        for (pack, records) in std::mem::take(&mut self.complete) {
            let wanted = records.clone().without(unwanted);
            if wanted == records {
                continue;
            }

            for frame in pack.frames()? {
                let frame = frame?;
                let is_wanted = frame.sequences.clone().any(|sequence| wanted.contains(frame.genesis, sequence));
                // A damaged batch is left out too, so the next run copies it again.
                if is_wanted && let Some(batch) = pack.batch_at(frame.offset)? {
                    let batches = [batch];
                    self.add(&batches, &write_frames(&batches))?;
                }
            }

            self.finish()?;
            fs::remove_file(&pack.path)?;
        }
        Ok(())
    }
}

/// Deletes what a run that was killed has left.
fn delete_drafts(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_name().to_str().and_then(super::folder::drafted_name) == Some(PREFIX) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// An unfinished pack, which is deleted unless it has moved.
struct Draft {
    path: PathBuf,
    file: File,
    bytes: usize,
    records: RecordSet,
}

impl Draft {
    fn create(folder: &Path) -> io::Result<Self> {
        create_private_dir(folder)?;
        let (path, file) = create_draft(&folder.join(PREFIX))?;
        let mut draft = Self { path, file, bytes: 0, records: RecordSet::default() };
        draft.file.write_all(SECTION_START)?;
        Ok(draft)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // The next run deletes a draft that stays.
        let _ = fs::remove_file(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use kernel::records::certificate::{Attestation, Certificate, Verdict};
    use kernel::records::record::Record;
    use kernel::{ClusterId, Digest, Genesis, LogIndex, NodeId};

    use super::*;

    const GENESIS: Genesis = Genesis([1; 16]);

    fn batch(number: u64) -> SealedBatch {
        let attestation = Attestation {
            cluster: ClusterId { id: "lab".into(), genesis: GENESIS },
            batch: number,
            attempt: 0,
            set_version: 1,
            policy: Digest([2; 32]),
            first_sequence: number,
            count: 1,
            root: Digest([3; 32]),
        };
        SealedBatch {
            log_index: LogIndex(number),
            previous: LogIndex(0),
            ordered_ms: 1,
            certificate: Certificate { attestation, signatures: Vec::new(), times: None },
            verdicts: vec![Verdict::Signed],
            records: vec![Record::new(NodeId([4; 32]), number.to_be_bytes().into(), None).into()],
        }
    }

    #[test]
    fn only_unwanted_records_and_drafts_are_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let open = || Packs::open(folder.path()).unwrap();
        for numbers in [[1, 2], [3, 4], [5, 6]] {
            let mut packs = open();
            let batches = numbers.map(batch);
            packs.add(&batches, &write_frames(&batches)).unwrap();
            packs.finish().unwrap();
        }
        assert_eq!(open().stored(), RecordSet::of(GENESIS, 1..=6));

        let records = folder.path().join(PACK_FOLDER);
        create_draft(&records.join(PREFIX)).unwrap();
        fs::write(records.join("notes.txt"), "").unwrap();
        open().delete(&RecordSet::of(GENESIS, 1..=3)).unwrap();

        let left = open();
        assert_eq!(left.stored(), RecordSet::of(GENESIS, 4..=6));
        left.complete.iter().for_each(|(pack, _)| pack.verify().unwrap());
        assert_eq!(fs::read_dir(records).unwrap().count(), 3, "two packs and the notes");
    }
}
