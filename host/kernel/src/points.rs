//! Accounts and their balances: the [`ledger`], payments by operators ([`compensate`]), and signed [`statement`]s.

pub mod compensate;
pub mod ledger;
pub mod receipts;
pub mod statement;
mod wallets;
