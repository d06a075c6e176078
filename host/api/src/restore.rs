//! Backups, and restores from them.

mod report;

pub use report::*;
