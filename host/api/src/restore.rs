//! Backups, and restores from them.

mod report;

use crate::change::{Changed, Reason};
use crate::operation::operations;

pub use report::*;

operations! {
    /// Downloads a backup of the cluster, including history.
    ///
    /// `pingward cluster restore` creates a cluster from it. The last 32 bytes are the SHA-256 of the bytes before them.
    Backup = get "/v1/cluster/backup", Auditor => 200 Vec<u8> [content_type = "application/octet-stream"],
        "backup" in "cluster", 503 "busy: other backups are being read";

    /// Fetches sealed records from a validator, for a backup.
    ///
    /// The answer has about 4 MiB of whole batches in CBOR, as `POST /v1/records/import` takes them. Repeat the request for
    /// the remaining records until the list is empty. The super does not check the certificates.
    BackupRecords = get "/v1/cluster/backup/records", Auditor => 200 Vec<u8>
        [content_type = "application/octet-stream"],
        "backup_records" in "cluster", 404 "unknown_validator",
        503 "busy: other backups are being read; not_ready: the validator does not answer";

    /// Reports that a backup was just downloaded, verified and stored.
    ///
    /// Only this request renews the age of the last backup in the status and the metrics. `changed` is 0 if that age is below
    /// a minute.
    ReportBackup = post "/v1/cluster/backup/report", Operator, StoredBackup => 200 Changed,
        "report_backup" in "cluster"
        [params(("Idempotency-Key" = Option<String>, Header, description = "Ignored: a repeated report does no harm"))];

    /// Lists what the last restore from a backup has lost, and what it has applied again, and what else makes payouts wait.
    RestoreStatus = get "/v1/cluster/restore", Auditor => 200 RestoreStatus,
        "restore_status" in "cluster";

    /// Accepts the losses of a restore.
    ///
    /// This ends the alert `restore_unconfirmed`, and payouts can be closed again. `changed` is 0 if they do not wait.
    /// A cluster that has lost history must be restored first.
    ConfirmRestore = post "/v1/cluster/restore/confirm", Admin, Reason => 200 Changed,
        "confirm_restore" in "cluster", 409 "supers_awaited, restore_unconfirmed";
}
