//! Points: balances, their movements, payouts, and proofs of them.

mod compensations;
mod deductions;
mod earnings;
mod ledger;
mod payouts;
mod statements;

pub use compensations::*;
pub use deductions::*;
pub use earnings::*;
pub use ledger::*;
pub use payouts::*;
pub use statements::*;
