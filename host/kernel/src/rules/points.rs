//! Accounts and their balances: the [`ledger`], payments by operators ([`compensate`]), [`payout`]s to an [`address`](crate::model::points::address)
//! with their [`amounts`](crate::model::points::amounts), and signed [`statement`]s.

pub mod compensate;
pub mod ledger;
pub mod payout;
pub mod receipts;
pub mod recovery;
pub mod statement;
mod wallets;
