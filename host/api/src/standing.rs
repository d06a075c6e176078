//! Bans and other changes of standing.

mod bans;

pub use bans::*;
