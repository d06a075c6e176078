//! Says which records a restored backup has, and how they return.

use std::path::Path;

use api::text::shell_word;
use commands::restore::backup_contents::BackupContents;
use commands::text::{note, pluralize};
use kernel::model::records::RecordSet;
use kernel::restore::backup::inventory::DueRecords;
use serde_json::{Value, json};

/// The sealed records that the state of a backup lists.
pub(super) struct BackupRecords {
    /// Those that its files have.
    saved: RecordSet,
    lacking: RecordSet,
    import_command: String,
}

impl BackupRecords {
    /// Warns of the records that the files lack. The cluster is restored already, so nothing here is an error.
    pub(super) fn find(backup: &Path, snapshot_bytes: u64, due: DueRecords) -> Self {
        let listed = due.records.clone();
        let (saved, lacking) = match BackupContents::read(backup, snapshot_bytes, due, &mut |_, _, _| ()) {
            Ok(contents) => {
                warn_of_lacking(&contents);
                (contents.intact, contents.lacking)
            }
            Err(error) => {
                note(&format!("warning: the records of the backup cannot be read: {error}"));
                (RecordSet::default(), listed)
            }
        };

        // The import runs in a validator's folder.
        let path = std::path::absolute(backup).unwrap_or_else(|_| backup.into());
        let import_command = format!("pingward record import {}", shell_word(&path.display().to_string()));
        Self { saved, lacking, import_command }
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

fn warn_of_lacking(contents: &BackupContents) {
    if let Err(failure) = contents.require_whole() {
        note(&format!("warning: the restore has worked, but {}", failure.message));
        failure.hint.iter().for_each(|hint| note(&format!("hint: {hint}")));
    } else if !contents.lacking.is_empty() {
        let count = pluralize(&contents.lacking.len(), "sealed record", "sealed records");
        note(&format!(
            "the backup was made without its {count}; a validator, an export or another backup may have them"
        ));
    }
}
