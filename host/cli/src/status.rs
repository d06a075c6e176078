//! The status of a node, its alerts and events, and the log of changes.

pub mod changes;
pub mod profile;
