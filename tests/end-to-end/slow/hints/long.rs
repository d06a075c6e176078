//! The node's tests have dishonest supers too, and `it/backup.rs` has restores.

pub mod dishonest;
pub mod restore;
