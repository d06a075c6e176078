//! Accounts and their balances: the [`ledger`], payments by operators ([`compensate`]), [`payout`]s to an [`address`]
//! with their [`amounts`], and signed [`statement`]s.

pub mod address;
pub mod amounts;
pub mod compensate;
pub mod ledger;
pub mod payout;
pub mod receipts;
pub mod statement;
mod wallets;
