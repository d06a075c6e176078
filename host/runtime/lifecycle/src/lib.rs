//! Runs a node, whatever its role is.
//!
//! [`Node::start`] prepares a [`Base`]: the key, the tasks, and a REST listener that already answers health checks. It
//! passes the base to the role, which starts its tasks and returns the [`Node`] from [`Base::finish`]. [`run`] does the
//! same for a process of its own, with signals, reloads and systemd.
//!
//! A process may run many nodes, as the demo does. Nodes share only the TLS provider and the process's limit of open
//! files.
#![forbid(unsafe_code)]

mod access;
mod base;
mod cluster_marker;
mod config_watch;
pub mod gitignore;
pub mod node;
mod process;
mod start_check;
mod supers;
mod systemd;

pub use base::{Base, Options, bind};
pub use cluster_marker::ClusterMarker;
pub use node::{Node, NotLoaded, PermanentFailure, Replica, StartRole, Starting};
pub use process::run;
pub use start_check::{check_start, write_identity};
pub use supers::{SuperLinks, watch_supers};
