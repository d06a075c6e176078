//! The files and tasks of a node on its own machine. Nothing here uses the network.
//!
//! [`data_dir`] keeps the data folder private. [`files`] names its files and writes them atomically, [`json_file`] stores
//! small values, and [`disk_space`] measures what is free and used.
//!
//! All background work of a node runs in [`tasks`], so that a node can drain or stop as a whole. Work that must not
//! delay pings gets a [`separate_runtime`]. Tasks wait before a [`retry`], and group their items by [`batching`].
//!
//! Log lines have targets that begin with `net::`, because users' log filters and searches rely on those names.
#![forbid(unsafe_code)]

pub mod batching;
pub mod data_dir;
pub mod disk_space;
pub mod files;
pub mod json_file;
pub mod retry;
pub mod separate_runtime;
pub mod tasks;
