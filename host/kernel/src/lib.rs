//! The logic of a pingward cluster, without any I/O.
//!
//! This crate has no clock, sockets, files, threads or logging, and no floats in state. Time, randomness and the
//! network are arguments. The logic is therefore the same on every replica, testable in milliseconds, and replayable on
//! recorded history. Clippy enforces this with the lists in this crate's `.clippy.toml`.
//!
//! It has these layers, and each uses only those before it:
//!
//! 1. [`base`]: identifiers, units, limits and encodings.
//! 2. [`model`]: the rows, the commands of the replicated log, and their outcomes.
//! 3. [`state`]: one closed part for each subject.
//! 4. [`observe`]: what supers see of a round before its settlement, in memory only.
//! 5. [`rules`]: what each command does, by subject.
//! 6. [`restore`]: how a backup becomes a new cluster.
//! 7. [`apply`]: from a command to its rule.
//! 8. [`replay`]: a second state, for audits, shadows, backtests and previews.
//!
//! A module named `legacy` has the rules that its parent has replaced. Supers follow them during a rolling upgrade, and
//! replays for old rounds, so their results never change. To learn today's rules, skip these modules.
//!
//! Invariant: the kernel verifies signatures and never signs.
#![forbid(unsafe_code)]
// A new command or state must be considered in every rule that it meets.
#![warn(clippy::wildcard_enum_match_arm)]
#![cfg_attr(test, allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "tests read files and clocks"))]

pub mod apply;
pub mod base;
pub mod model;
pub mod observe;
pub mod replay;
pub mod restore;
pub mod rules;
pub mod state;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

// Nearly every file of every crate needs some of these.
pub use base::id::*;
pub use base::similar::nearest;
pub use base::standing::*;
pub use base::units::*;
pub use model::command::*;
pub use model::features::*;
pub use model::meta::{Meta, PolicyUsage};
pub use model::outcome::*;
pub use model::settings::{SettingError, SettingKey, Settings};
pub use state::State;
pub(crate) use state::decision::Decision;
pub(crate) use state::effects::{Effects, Mode};

#[cfg(test)]
mod transcripts;
