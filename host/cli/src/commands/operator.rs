//! Commands for the operator of a cluster. Changes need the admin socket or a token, and are stored in the
//! change log with their reason.
//!
//! Each module has the name of its command, and contains the subcommands. Several commands share `change`,
//! `selection`, `start` and `units`.

pub mod approve;
pub mod audit;
pub mod bans;
mod change;
pub mod cluster;
pub mod compensate;
pub mod maintenance;
pub mod nodes;
pub mod operators;
pub mod payout;
pub mod policy;
pub mod profile;
mod selection;
mod start;
pub mod token;
pub mod units;
