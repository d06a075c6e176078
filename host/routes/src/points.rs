//! Points: balances, their movements, and proofs of them.

pub(crate) mod accounts;
pub(crate) mod claims;
pub(crate) mod compensations;
pub(crate) mod deductions;
pub mod earnings;
pub(crate) mod entries;
pub(crate) mod payouts;
pub(crate) mod rewards;
pub(crate) mod statement_trees;
pub(crate) mod statements;
pub(crate) mod transfers;
