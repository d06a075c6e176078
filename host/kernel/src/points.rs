//! Accounts and their balances: the [`ledger`], payments by operators ([`compensate`]), [`payout`]s to an [`address`],
//! and signed [`statement`]s.

pub mod address;
pub mod compensate;
pub mod ledger;
pub mod payout;
pub mod receipts;
pub mod statement;
mod wallets;
