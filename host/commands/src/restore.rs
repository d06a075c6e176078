//! Backups, and restores from them.

pub mod backup_contents;
pub mod backup_copy;
