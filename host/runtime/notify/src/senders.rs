//! What each kind of sender has reported. They differ only in where their readings come from.

pub mod follower;
pub mod supers;
pub mod watcher;
