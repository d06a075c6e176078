//! The rules of judgement, of the pool, of labels, of memory, of rollbacks and of the config file that only earlier
//! [feature levels](crate::machine::features) use.
//!
//! Supers follow them during a rolling upgrade, and audits and backtests when they replay old rounds. To learn today's
//! rules, skip this folder.
//!
//! Invariant: their results never change.

mod automatic_rollback;
pub(crate) mod backoff;
pub(crate) mod common_cause;
mod config_file;
pub(crate) mod facts;
pub(crate) mod first_merge;
pub(crate) mod guard;
mod hold;
pub(crate) mod labels;
mod last_resort;
mod memory;
pub(crate) mod one_saved_memory;
pub(crate) mod pool;
pub(crate) mod presence;
pub(crate) mod results;
mod upgrade;

#[cfg(test)]
mod tests;
