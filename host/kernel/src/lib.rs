//! The logic of a pingward cluster, without any I/O.
//!
//! This crate has no clock, sockets, files, threads or logging, and no floats in state. Time, randomness and the
//! network are arguments. The logic is therefore the same on every replica, testable in milliseconds, and replayable on
//! recorded history. Clippy enforces this with the lists in this crate's `.clippy.toml`.
//!
//! Read it in this order:
//!
//! 1. [`base`] has the basic types, and [`readings`](crate::model::members::readings) those of the numbers that followers report.
//! 2. [`model`] has the commands of the replicated log, the state, and `State::apply`.
//! 3. `apply` calls the rules of each subject: [`members`](crate::model::members), [`supers`](crate::rules::group), [`settlement`](crate::rules::rounds), [`points`](crate::rules::points), [`policies`](crate::rules::policies),
//!    [`operator`], [`checks`](crate::observe::checks), [`signed_requests`](crate::model::access::signed) and [`records`](crate::rules::records). Each of them adds rows and methods to `State`, so they import each other.
//! 4. [`round`](crate::observe::rounds) is what happens before a settlement, in memory only.
//! 5. [`replay`] applies commands to a second state, for audits, shadows and backtests. [`history_reach`](crate::replay::history_reach) says whether a
//!    super stores enough history for that.
//!
//! `legacy` has the rules of judgement, of the pool and of the config file that only earlier feature levels use.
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
pub use state::effects::SharedRows;
pub(crate) use state::effects::{Effects, Mode};

#[cfg(test)]
mod transcripts;
