//! Replicates the cluster's state among the supers with Raft, over openraft.
//!
//! Each super has one *replica*: a log of commands, and the state that results from applying them in order. The
//! replicas elect a leader, which appends commands to its log and sends them to the others. An entry is *committed*
//! when a majority has it on disk. Every replica applies the committed entries with the kernel's `State::apply`, so all
//! reach the same state. A single super is a group of one, and runs the same code.
//!
//! # The path of a command
//!
//! Begin reading at [`Group`], the handle that other crates use.
//!
//! 1. `propose` passes the command to openraft, or forwards it to the leader.
//! 2. `log` writes the entry. `network` sends it to the others, where `service` receives it. `messages` has the
//!    conversions to protobuf, with their limits.
//! 3. `machine` applies the committed entry in memory, and the proposer gets its answer.
//! 4. A checkpoint stores the state later. After a crash, the replica applies the rest of its log again.
//!
//! # What this crate adds to openraft
//!
//! - `members` adds a super as a learner, promotes it and removes it. It refuses a change that would lose the majority.
//! - Raft assumes that a disk never forgets. `progress` detects a replica whose files were replaced by an older copy,
//!   and `divergence` one whose state differs from that of the majority. Such a replica is excluded.
//! - `fence` keeps the supers of old releases from entries that they would misread.
//! - The tasks in `group` transfer leadership if the leader's disk or connections are too slow, follow supers that
//!   move, and limit the log's size.
//!
//! # What it lacks
//!
//! - It tolerates supers that fail, but not supers that lie.
//! - It does nothing without a majority. If a majority is lost for good, an operator must restore a backup.
//! - It does not recognise a repeated command. After [`GroupError::Unknown`], a command may have been applied or not.
//! - It has no leases for reads, so each linearizable read waits for a majority. Concurrent reads share that wait.
//! - It checks no keys: the [`Connector`] and the server that supplies the [`Caller`] do.
//!
//! # Invariants
//!
//! An acknowledged command is on the disks of a majority. No type of openraft is stored or sent: [`types`] and
//! `messages` convert them.
//!
//! The methods of [`Group`] return boxed futures. The body of an `async fn` is compiled in the crate that polls it, so
//! each caller would otherwise compile openraft again.
#![forbid(unsafe_code)]

mod blocking;
mod dial;
mod divergence;
mod encoding;
mod fence;
mod group;
mod introduce;
mod keyframes;
mod log;
mod machine;
mod members;
mod messages;
mod network;
mod offer;
mod open;
mod progress;
mod propose;
mod runtime;
mod service;
mod start;
mod state_lock;
mod status;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod time;
pub mod types;
mod view;

#[cfg(test)]
mod tests;

pub use blocking::BlockingMode;
pub use group::checkpoints::CHECKPOINT_DELAY;
pub use group::stop::GroupFailure;
pub use group::{Applied, Group, GroupError, Leadership, Timing};
pub use log::{Log, LogEnd, LogReader, LogView};
pub use machine::{AppliedBatch as Batch, Machine, SnapshotBuilder, Watcher};
pub use members::{ChangeError, REPLICAS};
pub use network::{Connecting, Connector, Io, Lane, connect};
pub use open::{OpenError, OpenReplica, ReplicaFiles};
pub use progress::ProgressTable;
pub use runtime::{SeedGuard, seed};
pub use service::{Caller, RaftServer, Roster};
pub use start::{GroupOptions, LogRetention, StartError};
pub use state_lock::{StateGuard, StateLock, StateUpdate};
pub use status::{DistantMember, Member};
pub use store::Exclusion;
pub use time::WallClock;
pub use wire::raft::RefusalCode;
