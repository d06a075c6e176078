//! Points: balances, their movements, payouts, and proofs of them.

pub mod compensate;
pub mod payout;
pub mod rewards;
