//! Audits a cluster's history, from a backup file or from a running super.

mod report;

use std::io::Write as _;
use std::path::{Path, PathBuf};

use api::op;
use clap::Args;
use commands::block_on;
use commands::client::printable;
use commands::failure::Failure;
use commands::options::connection::ConnectionOptions;
use commands::options::source::ReadLevel;
use commands::progress::{BackupBar, download_line, progress_bar};
use commands::restore::backup_contents::{BackupContents, backup_failure};
use node::audit::{AuditError, AuditResult, audit};
use store::{Backup, Disk, Store, StoreError};

use report::{text, to_json};

/// Derive every balance and standing again from the history
///
/// The audit starts from the oldest stored state. For each round it verifies the supers' signed reports, merges them,
/// evaluates the guard, runs the policies, and compares the results with the stored ones. It also verifies the
/// signatures of claims, transfers, owners' requests and approvals. It runs on this machine. Without FILE, it first
/// downloads a backup from the super. The report has the period, the points by origin, the grants, the restores, and the
/// share of each payout that was derived. Exit code 0 means that there is no difference, and that history does not begin within
/// the period of the latest payout. The audit also reads the sealed records of FILE, and fails if one is missing or damaged,
/// unless the backup was made without them.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward audit lab.backup                      offline, on the file of `pingward cluster backup`
  pingward audit --config super-1/node.toml      on the data of a running super")]
pub struct Audit {
    /// A backup file
    #[arg(conflicts_with_all = ["config", "api", "token_file", "read"])]
    file: Option<PathBuf>,
    /// How fresh the downloaded backup must be; the default is `linearizable`
    #[arg(long, value_enum, value_name = "LEVEL")]
    read: Option<ReadLevel>,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Audit {
    pub fn run(self) -> Result<(), Failure> {
        let backup = match &self.file {
            Some(file) => Backup::open(file, &BackupBar::default()).map_err(|error| backup_failure(file, error))?,
            None => block_on(self.download())?,
        };
        let store = temporary(|path| Store::open(&Disk::file(path), u64::MAX))?.1.map_err(store_failed)?;
        store.restore_backup(&backup, &BackupBar::default()).map_err(store_failed)?;
        let records = self.file.as_deref().map(|file| read_records(file, &backup)).transpose()?;
        drop(backup);

        let engine = crate::policies::author::component::create_engine()?;

        let bar = progress_bar("rounds", 0);
        let result = audit(&store, engine, &mut |done, all| {
            bar.set_length(all);
            bar.set_position(done);
        });
        bar.finish_and_clear();

        let result = result.map_err(|error| match error {
            AuditError::Store(error) => store_failed(error),
            AuditError::NoStart => Failure::new(error.to_string(), COMPARE_HINT),
            AuditError::Stopped(stop) => Failure::new(stop.to_string(), "upgrade pingward on this machine"),
        })?;

        let records = records.as_ref();
        let (name, verdict) = verdict(&result, records);
        self.connection.output.print(&to_json(&result, records, name), |_| text(&result, records, name))?;
        verdict
    }

    async fn download(&self) -> Result<Backup, Failure> {
        let level = self.read.unwrap_or(ReadLevel::Linearizable).name();
        let api = self.connection.operator_api()?;
        let (mut file, ()) = temporary(|_| ())?;

        let call = op::Backup.with(&format!("read={level}"));
        let line = download_line("downloading the state");
        api.download(call, &mut |piece| line.wrap_write(&mut file).write_all(piece).map_err(temporary_failed)).await?;
        Backup::read(file).map_err(store_failed)
    }
}

fn read_records(file: &Path, backup: &Backup) -> Result<BackupContents, Failure> {
    let due = backup.record_state().map_err(store_failed)?.records_to_back_up();
    BackupContents::read(file, backup.len(), due, &mut |_, _, _| ()).map_err(|error| backup_failure(file, error))
}

const COMPARE_HINT: &str = "audit the backup of another super: if it is the same there, the leader was wrong or history \
                            was changed; if not, replace this super";

/// Creates a private file, lets `open` use its path, and removes the path. The space is freed however the process ends.
fn temporary<T>(open: impl FnOnce(&Path) -> T) -> Result<(std::fs::File, T), Failure> {
    let file = tempfile::NamedTempFile::new().map_err(temporary_failed)?;
    let opened = open(file.path());
    Ok((file.into_file(), opened))
}

fn temporary_failed(error: impl std::fmt::Display) -> Failure {
    let hint = "set TMPDIR to a folder with free space for three times the backup's size";
    Failure::new(format!("cannot use a temporary file: {error}"), hint).at(std::env::temp_dir().display().to_string())
}

fn store_failed(error: StoreError) -> Failure {
    if let StoreError::Damaged { table, key, what } = &error {
        let message = format!("the data is damaged: row {key} of table `{table}` cannot be read ({what})");
        Failure::new(printable(&message), "audit the backup of another super; if it is intact, replace this super")
    } else if let StoreError::MustReopen { source } = &error {
        temporary_failed(source)
    } else {
        Failure::plain(error.to_string())
    }
}

/// The name of the result, and the failure for exit code 1.
fn verdict(result: &AuditResult, records: Option<&BackupContents>) -> (&'static str, Result<(), Failure>) {
    if let Some(difference) = &result.difference {
        (
            "different",
            Err(Failure::new(format!("the audit found a difference in round {}", difference.round), COMPARE_HINT)),
        )
    } else if let Some(Err(failure)) = records.map(BackupContents::require_whole) {
        ("incomplete", Err(failure))
    } else if let Some(skipped) = &result.first_skipped {
        let message = format!("no difference, but the audit is incomplete: {}", printable(skipped));
        ("incomplete", Err(Failure::new(message, "audit an earlier backup, or use the release that ran the policy")))
    } else if result.totals.rounds == 0 {
        let hint = "wait for more rounds; history.max_bytes must be large enough for more than 256 of them";
        ("incomplete", Err(Failure::new("history has no round that can be audited", hint)))
    } else if let Some(latest) = result.payouts.last().filter(|latest| result.summary.lacks_rounds_of(latest)) {
        let message = format!("no difference, but history lacks rounds of the latest payout, {}", latest.name);
        let hint = "audit a backup from the time of that payout too; for later payouts, raise history.max_bytes";
        ("incomplete", Err(Failure::new(message, hint)))
    } else {
        ("confirmed", Ok(()))
    }
}
