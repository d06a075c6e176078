//! The nodes that the supers watch: their lists, labels, owners, maintenance and outages.

pub mod explain;
mod figures;
pub mod forecast;
pub mod maintenance;
pub mod nodes;
pub mod object;
pub mod objections;
pub mod owner;
mod owner_token;
pub mod payout_address;
pub mod retire;
mod several;
pub(crate) mod state;
