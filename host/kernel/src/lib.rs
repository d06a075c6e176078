//! The logic of a pingward cluster, without any I/O.
//!
//! This crate has no clock, sockets, files, threads or logging, and no floats in state. Time, randomness and the
//! network are arguments. The logic is therefore the same on every replica, testable in milliseconds, and replayable on
//! recorded history. Clippy enforces this with the lists in this crate's `.clippy.toml`.
//!
//! Read it in this order:
//!
//! 1. [`base`] has the basic types, and [`readings`] those of the numbers that followers report.
//! 2. [`machine`] has the commands of the replicated log, the state, and `State::apply`.
//! 3. `apply` calls the rules of each subject: [`members`], [`supers`], [`settlement`], [`points`], [`policies`],
//!    [`operator`], [`checks`], [`signed_requests`] and [`records`]. Each of them adds rows and methods to `State`, so they import each other.
//! 4. [`round`] is what happens before a settlement, in memory only.
//! 5. [`replay`] applies commands to a second state, for audits, shadows and backtests. [`history_reach`] says whether a
//!    super stores enough history for that.
//!
//! `legacy` has the rules of judgement, of the pool and of the config file that only earlier feature levels use.
//!
//! Invariant: the kernel verifies signatures and never signs.
#![forbid(unsafe_code)]
// A new command or state must be considered in every rule that it meets.
#![warn(clippy::wildcard_enum_match_arm)]
#![cfg_attr(test, allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "tests read files and clocks"))]

pub mod base;
pub mod checks;
pub mod history_reach;
mod legacy;
pub mod machine;
pub mod members;
pub mod operator;
pub mod points;
pub mod policies;
pub mod readings;
pub mod records;
pub mod replay;
pub mod round;
pub mod settlement;
pub mod signed_requests;
pub mod supers;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod time;

// Nearly every file of every crate needs some of these.
pub use base::id::*;
pub use base::similar::nearest;
pub use base::standing::*;
pub use base::units::*;
pub use machine::command::*;
pub use machine::features::*;
pub use machine::outcome::*;
pub use machine::settings::*;
pub use machine::state::*;

#[cfg(test)]
mod transcripts;
