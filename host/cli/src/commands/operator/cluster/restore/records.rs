//! Says which records a restored backup has, and how they return.

use std::io;
use std::path::Path;

use api::text::shell_word;
use commands::records::saved::ranges::sequences_text;
use commands::text::{note, pluralize};
use kernel::records::record_set::RecordSet;
use serde_json::{Value, json};
use store::backup_records::{RecordFile, due_records};

/// The sealed records that the state of a backup lists.
pub(super) struct BackupRecords {
    /// Those that its files have.
    saved: RecordSet,
    lacking: RecordSet,
    import_command: String,
}

impl BackupRecords {
    /// Warns of the records that the files lack. The cluster is restored already, so nothing here is an error.
    pub(super) fn find(backup: &Path, snapshot_bytes: u64, listed: &RecordSet) -> Self {
        let (due, stored) = due_and_stored(backup, snapshot_bytes, listed).unwrap_or_else(|error| {
            note(&format!("warning: the records of the backup cannot be read: {error}"));
            (listed.clone(), RecordSet::default())
        });

        let lacking = due.clone().without(&stored);
        if !lacking.is_empty() {
            note(&format!(
                "warning: the restore has worked, but the backup lacks {} (sequences {}). If it is from a folder of backups, \
                 put that folder's `records` beside it before `pingward record import`. Otherwise they return only from a \
                 validator, an export or another backup",
                pluralize(&lacking.len(), "sealed record", "sealed records"),
                sequences_text(&lacking, &due)
            ));
        }

        // The import runs in a validator's folder.
        let path = std::path::absolute(backup).unwrap_or_else(|_| backup.into());
        let import_command = format!("pingward record import {}", shell_word(&path.display().to_string()));
        Self { saved: due.without(&lacking), lacking, import_command }
    }

    pub(super) fn text(&self) -> String {
        if self.saved.is_empty() {
            return String::new();
        }
        format!(
            "the backup has {}. If the validators have lost theirs, copy the backup and any folder `records` to one of \
             them.\nAfter that validator has joined, run this there, with the path of the copy:\n  {}\n",
            pluralize(&self.saved.len(), "sealed record", "sealed records"),
            self.import_command
        )
    }

    pub(super) fn to_json(&self) -> Value {
        let command = (!self.saved.is_empty()).then_some(&self.import_command);
        json!({ "saved": self.saved.len(), "lacking": self.lacking.len(), "import_command": command })
    }
}

fn due_and_stored(backup: &Path, snapshot_bytes: u64, listed: &RecordSet) -> io::Result<(RecordSet, RecordSet)> {
    let mut stored = RecordSet::default();
    for file in RecordFile::all_of(backup, snapshot_bytes)? {
        stored = stored.union(&file.stored()?);
    }
    Ok((due_records(backup, listed.clone())?, stored))
}
