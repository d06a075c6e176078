//! Replicates the cluster's state among the supers with Raft, over openraft.
//!
//! Invariant: an acknowledged command is on the disks of a majority. No type of openraft is stored or sent: [`types`]
//! converts between openraft's types and those of pingward.
//!
//! The methods of [`Group`] return boxed futures. The body of an `async fn` is compiled in the crate that polls it, so
//! each caller would otherwise compile openraft again.
//!
//! Other crates do the rest: `kernel` makes the decisions, `store` reads and writes the files, and `supernode` runs the
//! rounds.
#![forbid(unsafe_code)]
#![cfg_attr(
    test,
    allow(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing,
        reason = "a test that fails may panic"
    )
)]

mod blocking;
mod dial;
mod divergence;
mod encoding;
mod group;
mod introduce;
mod invitation;
mod keyframes;
mod log;
mod machine;
mod members;
mod messages;
mod network;
mod open;
mod progress;
mod propose;
mod runtime;
mod service;
mod start;
mod state_lock;
mod status;
mod time;
pub mod types;
mod view;

#[cfg(test)]
mod tests;

pub use blocking::BlockingMode;
pub use group::checkpoints::CHECKPOINT_DELAY;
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
pub use state_lock::{StateLock, StateUpdate};
pub use status::Member;
pub use store::Exclusion;
pub use time::WallClock;
