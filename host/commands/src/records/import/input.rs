//! Decides by its first bytes whether the input of an import is a backup, an export, or neither.

use std::io::{Cursor, Read as _};
use std::path::Path;

use store::{Backup, BackupError};

use super::HINT;
use crate::failure::Failure;
use crate::files::{self, input_name, is_standard, read_failure};
use crate::progress::{BackupBar, ProgressBar, bytes_bar, download_line};
use crate::records::saved::file::{SavedFile, SavedRecord};
use crate::restore::backup_contents::backup_failure;

/// An export has a record within this many bytes, even if its start is damaged.
const HEAD_BYTES: usize = 1 << 20;

pub(super) enum Input {
    Backup(Box<Backup>),
    /// The bar follows the bytes that are read.
    Export(Box<SavedFile>, ProgressBar),
}

impl Input {
    pub(super) fn open(path: &Path) -> Result<Self, Failure> {
        if path.is_dir() && !is_standard(path) {
            return Err(backup_failure(path, BackupError::Folder));
        }

        let name = input_name(path);
        let failed = |error| read_failure(&error, "the file", HINT).at(&name);
        let file = files::open(path).map_err(failed)?;
        let file_bytes = file.metadata().ok().filter(std::fs::Metadata::is_file).map(|found| found.len());
        let mut head = Vec::new();
        (&file).take(HEAD_BYTES as u64).read_to_end(&mut head).map_err(failed)?;

        if head.starts_with(Backup::MAGIC) {
            let backup =
                if is_standard(path) { Err(BackupError::NotAFile) } else { Backup::open(path, &BackupBar::default()) };
            return backup.map(Box::new).map(Self::Backup).map_err(|error| backup_failure(path, error).at(name));
        }
        if !may_be_export(&head) {
            let hint = format!("{}. For an export, {HINT}", BackupError::NotABackup.hint());
            return Err(Failure::new("this does not begin like a backup or an export", hint).at(name));
        }

        let bar = file_bytes.map_or_else(|| download_line("importing"), |bytes| bytes_bar("importing", bytes));
        let source = bar.wrap_read(Cursor::new(head).chain(file));
        Ok(Self::Export(Box::new(SavedFile::of_source(name, Box::new(source), file_bytes.is_some(), HINT)), bar))
    }
}

/// A short text may be one too, because the reader of exports can say best what is wrong with it.
fn may_be_export(head: &[u8]) -> bool {
    if head.len() < HEAD_BYTES && str::from_utf8(head).is_ok() {
        return true;
    }

    let mut entries = SavedFile::of_source(String::new(), Box::new(Cursor::new(head.to_vec())), true, HINT);
    std::iter::from_fn(|| entries.next_value().ok()?).any(|value| SavedRecord::parse(value).is_ok())
}
