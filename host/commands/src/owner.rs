//! Commands for the owner of a follower. Those that change something sign their request with the node's key, or with
//! its owner key.

pub mod accounts;
pub mod claim;
pub mod earnings;
mod export;
pub mod keys;
pub mod maintenance;
pub mod notify;
pub mod object;
pub mod objections;
pub mod payout_address;
pub mod retire;
mod several;
mod token;
pub mod transfer;
