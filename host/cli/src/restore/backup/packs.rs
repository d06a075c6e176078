//! The records that the backups of a folder share: see [`store::backup_records`]. A pack changes only by losing damaged
//! or unwanted batches.

#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::{fs, io};

use commands::failure::Failure;
use commands::progress::progress_bar;
use commands::restore::backup_contents::{CountedFile, count_intact, fault_lines};
use commands::text::note;
use kernel::model::records::RecordSet;
use kernel::restore::backup::inventory::Inventory;
use local::files::{create_draft, create_private_dir, move_over};
use store::backup_records::{
    PACK_EXTENSION, PACK_FOLDER, PACK_PREFIX, RecordFile, SECTION_START, Summary, write_frames,
};

/// A pack is closed at this size. To delete some of its records, a run must write the others again.
const PACK_BYTES: usize = 32 << 20;

/// The caller must hold the lock of the folder of backups.
pub(super) struct Packs {
    folder: PathBuf,
    /// The packs from before this run.
    earlier: Vec<CountedFile>,
    draft: Option<Draft>,
}

impl Packs {
    /// Reads all packs into the inventory, and warns of those with faults.
    pub(super) fn read(backup_folder: &Path, inventory: &mut Inventory) -> io::Result<Self> {
        let earlier = count_intact(RecordFile::packs_of(backup_folder)?, inventory, &mut |_, _, _| ());
        fault_lines(&earlier)
            .iter()
            .for_each(|fault| note(&format!("warning: {fault}; only its intact records count")));
        Ok(Self { folder: backup_folder.join(PACK_FOLDER), earlier, draft: None })
    }

    pub(super) fn has_damage(&self) -> bool {
        self.earlier.iter().any(CountedFile::is_damaged)
    }

    /// `frames` are those of these records. An error loses the records of the unfinished pack.
    pub(super) fn add(&mut self, records: &RecordSet, frames: &[u8], inventory: &mut Inventory) -> io::Result<()> {
        let mut draft = self.draft.take().map_or_else(|| Draft::create(&self.folder), Ok)?;
        draft.add(records, frames)?;

        let is_full = draft.bytes >= PACK_BYTES;
        self.draft = Some(draft);
        if is_full { self.finish(inventory) } else { Ok(()) }
    }

    /// Completes the unfinished pack. Its records count only when they are read back.
    pub(super) fn finish(&mut self, inventory: &mut Inventory) -> io::Result<()> {
        let Some(mut draft) = self.draft.take() else { return Ok(()) };
        let path = draft.path.with_added_extension(PACK_EXTENSION);
        draft.close()?;
        move_over(&draft.path, &path)?;

        let counted = count_intact(vec![RecordFile { path, start: 0 }], inventory, &mut |_, _, _| ());
        counted.iter().find_map(CountedFile::fault).map_or(Ok(()), |fault| Err(io::Error::other(fault)))
    }

    /// Deletes damaged bytes, and the batches that have only `unwanted` records. A pack that cannot be read stays, because
    /// it may have the last copy of an older backup's records.
    pub(super) fn tidy(self, unwanted: &RecordSet) -> io::Result<()> {
        let mut changes = Vec::new();
        for CountedFile { file, section } in self.earlier {
            let Ok(section) = section else { continue };
            let wanted = section.records.clone().without(unwanted);
            if section.is_damaged || wanted != section.records {
                changes.push((file, wanted));
            }
        }

        // The smallest rest goes first, because the disk may be full.
        changes.sort_by_key(|(_, wanted)| wanted.len());
        let bar = progress_bar("files of records tidied", changes.len() as u64);
        for (pack, wanted) in bar.wrap_iter(changes.iter()) {
            if wanted.is_empty() {
                fs::remove_file(&pack.path)?;
            } else {
                rewrite(pack, wanted, &self.folder)?;
            }
        }
        Ok(())
    }
}

/// Replaces a pack in one step, so that a crash leaves no record twice.
fn rewrite(pack: &RecordFile, wanted: &RecordSet, folder: &Path) -> io::Result<()> {
    let mut draft = Draft::create(folder)?;
    pack.read(&mut |_, batch| {
        if !wanted.overlaps(batch.genesis(), &batch.sequences()) {
            return Ok(());
        }
        draft.add(&RecordSet::of(batch.genesis(), batch.sequences()), &write_frames(&[batch]))
    })?;
    draft.close()?;

    let section = RecordFile { path: draft.path.clone(), start: 0 }.read(&mut |_, _| Ok(()))?;
    if section.is_damaged || !wanted.clone().without(&section.records).is_empty() {
        return Err(io::Error::new(
            ErrorKind::InvalidData,
            format!("a copy of {} differs from it", pack.path.display()),
        ));
    }
    move_over(&draft.path, &pack.path)
}

pub(super) fn pack_failure(error: &io::Error) -> Failure {
    let message = format!("the folder `records` cannot be used: {error}");
    Failure::new(message, "check its owner, its mode and the free disk space")
}

/// Deletes what a run that was killed has left.
pub(super) fn delete_drafts(backup_folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(backup_folder.join(PACK_FOLDER))? {
        let entry = entry?;
        if entry.file_name().to_str().and_then(super::folder::drafted_name) == Some(PACK_PREFIX) {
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
        let (path, file) = create_draft(&folder.join(PACK_PREFIX))?;
        let mut draft = Self { path, file, bytes: 0, records: RecordSet::default() };
        draft.file.write_all(SECTION_START)?;
        Ok(draft)
    }

    fn add(&mut self, records: &RecordSet, frames: &[u8]) -> io::Result<()> {
        self.bytes += frames.len();
        self.records = std::mem::take(&mut self.records).union(records);
        self.file.write_all(frames)
    }

    fn close(&mut self) -> io::Result<()> {
        let summary = Summary { stored: self.records.clone(), ..Summary::default() };
        self.file.write_all(&summary.to_bytes())?;
        self.file.sync_all()
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // The next run deletes a draft that stays.
        let _ = fs::remove_file(&self.path);
    }
}
