//! Commands for authors of policies.

pub mod backtest;
pub mod bench;
pub mod build;
pub mod builtins;
mod cache;
pub mod capture;
pub mod check;
pub mod component;
pub mod fault;
pub mod inspect;
pub mod new;
mod overrides;
pub mod policy_file;
pub mod test;
