//! Code that applies commands to a second state: to check the past ([`audit`]), to try a policy ([`shadow`],
//! [`backtest`], [`rehearsal`]), or to look ahead ([`outlook`]).
//!
//! No other folder of the kernel imports this one.

pub mod audit;
pub mod backtest;
pub mod outlook;
pub mod rehearsal;
pub mod shadow;
pub mod simulation;
