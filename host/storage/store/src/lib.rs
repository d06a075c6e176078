//! Stores a cluster's state and its history in one file, and the Raft log that they come from in another.
//!
//! [`Store::commit`] writes the rows that `apply` returned, and the last applied log index, in one durable transaction.
//! [`Store::load`] reads that state back. The same file has the history: settlements, changes of standing, points, and
//! the change log. History is deflated and limited in size: its oldest part is deleted first.
//!
//! [`LogFile`] is the log of a replica. The log has its own file because each file has only one writer, and commits of
//! the state must not wait until the log is flushed. [`Store::queue`] accepts the result of log entries, and
//! [`Store::checkpoint`] stores it with the position of the last applied one.
//! [`Store::snapshot`] and [`Store::install`] copy a whole store to another replica.
//!
//! [`Records`] are the files in which validators and followers store users' records. [`backup_records`] is their format in a
//! backup.
//!
//! Each has a folder: `state`, `log` and `records`. `disk` has what lies beneath all three.
//!
//! Invariants: after a crash the file has the state of the last commit or checkpoint, and the log has the rest.
//! Damaged data is never returned: see `disk.rs`. A log index is never stored twice.
//! Lists of history are returned in pages of limited size.
//!
//! Not here, on purpose: decisions, which the kernel makes. There is no second engine for memory mode: the same code
//! runs on an in-memory backend. There is no cache of decoded rows: the kernel has the state in memory.
#![forbid(unsafe_code)]

pub mod backup_records;
mod disk;
mod error;
mod inspect;
mod log;
mod page;
mod records;
mod state;

#[cfg(test)]
mod tests;

pub use disk::damage::{Damage, FileKind, REPLACE_SUPER};
#[cfg(any(test, feature = "lossy"))]
pub use disk::lossy;
pub use disk::{Disk, Verification, checksums_file, segments_folder};
pub use error::StoreError;
pub use inspect::{Inspection, inspect, is_in_use};
pub use log::encoded_command::EncodedCommand;
pub use log::log_entry::{LogEntry, Payload};
pub use log::progress::{Exclusion, Progress};
pub use log::{Identity, LogChange, LogFile, LogHead};
pub use page::{Direction, Page, Seek};
pub use records::{KEEP_SIGNED_ROOTS, PassedBatch, PendingBatch, RecordTotals, Records, SealResult, SignPermission};
pub use state::Store;
pub use state::account::{AccountLine, signed_points};
pub use state::audit::{HistoryRows, PackedCommand, PackedRound, unpack_command, unpack_state};
pub use state::earnings::{Caveat, Earner, Earnings, EarningsReader, Income};
pub use state::excerpt::{Excerpt, ExcerptPage, RoundFilter};
pub use state::identity::{IdentityError, check_identity};
pub use state::read::{LineKey, MoveKey};
pub use state::replay::{KEYFRAME_ROUNDS, keyframe_rounds};
pub use state::rows::checkpoint::{pack_checkpoint, unpack_checkpoint};
pub use state::rows::last_applied::{LastApplied, LogPosition, Membership, Replica, Vote};
pub use state::rows::outage::OutageKey;
pub use state::rows::presence::{PRESENCE_DAYS, PresenceDay};
pub use state::rows::settlement::Measurements;
pub use state::since::Since;
pub use state::snapshot::{Backup, BackupError, BackupProgress, BackupStep};
pub use state::spool::{Spool, SpoolLocation, SpoolStream};
pub use state::statement_limits::StatementLimits;
pub use state::stopped::StoppedSuper;
pub use state::usage::TableUsage;
