//! Commands for the operator of a cluster. Changes need the admin socket or the admin token, and are stored in the
//! change log with their reason.

pub mod audit;
pub mod backup;
pub mod bans;
pub mod cluster;
pub mod compensate;
pub mod policy;
pub mod profile;
pub mod set;
pub mod stage;
pub mod time;
pub mod token;
