//! Commands for the operator of a cluster. Changes need the admin socket or a token, and are stored in the
//! change log with their reason.

mod activate;
mod approvals;
pub mod approve;
mod approvers;
pub mod audit;
pub mod backup;
pub mod bans;
mod change;
mod check_node;
pub mod cluster;
pub mod compensate;
mod confirm_restore;
mod find_policy;
pub mod keys;
pub mod operators;
mod page;
pub mod payout;
pub mod policy;
pub mod profile;
mod readiness;
mod rejoin;
mod restore;
pub mod set;
mod settings;
mod shadow;
pub mod stage;
mod sync_list;
pub mod time;
pub mod token;
pub mod units;
mod verify_owner;
