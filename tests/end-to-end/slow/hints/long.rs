//! The tests in `tests/nodes` have dishonest supers too, and `quick/backup.rs` has restores.

pub mod dishonest;
pub mod restore;
