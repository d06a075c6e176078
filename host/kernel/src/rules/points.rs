//! Points: integers in double-entry accounts whose sum is always zero. See `protocol.md#points`.
//!
//! `treasury` issues points and takes them back; it is the only account that may be below zero. `earned:<node>` holds a
//! member's unclaimed points, and `wallet:<key>` the claimed ones. `paid` holds the points of all payouts.

pub mod claims;
pub mod compensate;
pub mod payout;
pub mod receipts;
pub mod recovery;
pub mod statement;
mod transfers;
mod wallets;
