//! Points: balances, their movements, payouts, and proofs of them.

pub mod accounts;
pub mod claim;
pub mod earnings;
mod export;
pub mod statement;
pub mod transfer;
