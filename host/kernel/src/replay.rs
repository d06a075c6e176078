//! Code that applies commands to a second state: to check the past ([`audit`]), to try a policy ([`shadow`],
//! [`backtest`]), or to look ahead ([`outlook`]). [`reach`] says whether a super stores enough history for that.
//!
//! No other folder of the kernel imports this one.

pub mod audit;
pub mod backtest;
pub mod outlook;
pub mod reach;
pub mod shadow;
pub mod simulation;
