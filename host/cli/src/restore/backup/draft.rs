//! Writes a backup under a temporary name: first the state, and then its records.

use std::io;
use std::io::{BufReader, Write as _};

use api::operation::Read;
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::files::{Destination, Writer};
use commands::progress::{BackupBar, download_line};
use commands::restore::backup_contents::backup_failure;
use kernel::State;
use kernel::restore::backup::inventory::Outcome;
use kernel::restore::backup::space::Part;
use store::Backup;

use super::disk::{Disk, SPACE_HINT};
use super::folder::BackupFolder;
use super::history::OTHER_HISTORY;
use super::records::{RecordCopy, SavedRecords};

pub(super) struct Job<'a> {
    pub api: &'a ApiClient,
    pub call: Read<Vec<u8>>,
    pub destination: &'a Destination,
    pub disk: &'a Disk,
    pub has_records: bool,
    /// Whether the state may be older than the folder's backups, as with `--read local`.
    pub may_be_old: bool,
}

/// A backup that waits for its name.
pub(super) struct Draft<'a> {
    pub writer: Writer<'a>,
    /// See [`Backup::record_state`].
    pub state: State,
    /// `None` for a stream, which cannot be read back.
    pub backup: Option<Backup>,
    pub records: SavedRecords,
}

/// A draft, and the size of its state if the disk had no space for that. Such a draft only shows what would make space.
type Attempt<'a> = (Draft<'a>, Option<u64>);

impl<'a> Job<'a> {
    /// If the disk is too full, and the folder has something to spare, the job deletes that and begins again.
    pub(super) async fn write(&self, mut folder: Option<&mut BackupFolder>) -> Result<Draft<'a>, Failure> {
        let (mut draft, mut unsaved_bytes) = Box::pin(self.attempt(folder.as_deref_mut())).await?;

        if let Some(folder) = &mut folder
            && (unsaved_bytes.is_some() || draft.records.lacks_space)
            && folder.can_make_space(&draft.state, &draft.records)
        {
            let Draft { writer, state, backup, records } = draft;
            drop((writer, backup));

            let needed_bytes = unsaved_bytes.unwrap_or(0).saturating_sub(self.disk.available_for_state());
            folder.make_space(&state, records, needed_bytes)?;
            (draft, unsaved_bytes) = Box::pin(self.attempt(Some(folder))).await?;
        }

        let Some(bytes) = unsaved_bytes else { return Ok(draft) };
        // The free space is measured without the draft.
        drop(draft.writer);
        let mut message = format!(
            "no backup was saved, because it needs {} MiB, more than the disk or your quota allows\n  {}",
            bytes.div_ceil(1 << 20),
            self.disk.describe(Part::State)
        );
        if draft.records.outcome == Some(Outcome::OtherHistory) {
            message.push_str(&format!("\n  also, {OTHER_HISTORY}, so move that folder away"));
        }
        Err(Failure::new(message, SPACE_HINT).at(self.destination.path().display().to_string()))
    }

    async fn attempt(&self, folder: Option<&mut BackupFolder>) -> Result<Attempt<'a>, Failure> {
        let mut writer = self.destination.begin()?;
        let (state, unsaved_bytes) = self.download_state(&mut writer).await?;
        let backup = writer.draft().filter(|_| unsaved_bytes.is_none()).map(|draft| {
            Backup::open(draft, &BackupBar::default()).map_err(|error| backup_failure(self.destination.path(), error))
        });
        let backup = backup.transpose()?;

        // Even a backup without records must not push those of another history out of a folder.
        let copy = Box::pin(RecordCopy::begin(self, &state, folder.as_deref())).await;
        let has_section = self.has_records && !state.sealed_records().is_empty() || copy.conflict().is_some();
        if let Some(folder) = folder.filter(|_| !has_section && !copy.has_same_history()) {
            folder.spare_backups_with_records();
        }

        let records = match unsaved_bytes {
            Some(_) => copy.abandon(),
            None if has_section => Box::pin(copy.save(&mut writer)).await?,
            None => SavedRecords::default(),
        };
        Ok((Draft { writer, state, backup, records }, unsaved_bytes))
    }

    /// Writes the snapshot, and returns what it says about records. It is read to its end even if the disk is full.
    async fn download_state(&self, writer: &mut Writer<'_>) -> Result<(State, Option<u64>), Failure> {
        let failed = |error: io::Error| Failure::plain(format!("cannot read the backup while it arrives: {error}"));

        // A stream cannot be read back, so a thread reads the bytes on their way.
        let (pipe, to_reader) = io::pipe().map_err(failed)?;
        let reading = tokio::task::spawn_blocking(move || {
            let mut pipe = BufReader::new(pipe);
            let state = Backup::read_record_state(&mut pipe);
            io::copy(&mut pipe, &mut io::sink()).map(|_| state)
        });

        let mut to_reader = download_line("downloading the state").wrap_write(to_reader);
        let mut has_space = true;
        let mut take_piece = |piece: &[u8]| {
            has_space = has_space && self.disk.take(Part::State, piece.len()) && fits(writer.write(piece), writer)?;
            to_reader.write_all(piece).map_err(failed)
        };
        let bytes = self.api.download(self.call.clone(), &mut take_piece).await?;
        has_space = has_space && fits(writer.sync(), writer)?;
        drop(to_reader);

        let state = reading.await.unwrap_or_else(|panic| Err(io::Error::other(panic))).map_err(failed)?;
        let state =
            state.map_err(|error| Failure::new(error.to_string(), "use the super's release of pingward, and retry"))?;
        Ok((state, (!has_space).then_some(bytes)))
    }
}

/// Separates a full disk from the other failures of a write. A quota shows in no other way.
fn fits(written: Result<(), Failure>, writer: &Writer<'_>) -> Result<bool, Failure> {
    match written {
        Err(_) if writer.is_disk_full() && writer.draft().is_some() => Ok(false),
        written => written.map(|()| true),
    }
}
