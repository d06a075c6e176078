//! The role of a follower: the node of an owner, which supers ping and pay.
//!
//! [`start()`] connects the parts. [`role`] keeps a stream to each observing super, answers its pings, and publishes what
//! the supers report as a [`role::FollowerView`]. The API ([`FollowerPart`]), the [`metrics`] and the notifications
//! ([`notify`]) only read that view. [`health`] runs the owner's command that decides whether pings are answered.
//!
//! A Rust service can run a follower in its own process with [`start_node`]; `examples/embed.rs` shows how.
//!
//! Invariant: this crate needs neither WebAssembly nor Raft, so that the owners' program stays small.
#![forbid(unsafe_code)]

pub mod announced_policies;
mod checks;
pub mod health;
mod incident;
pub mod metrics;
pub mod notify;
mod part;
pub mod role;
mod start;

use std::sync::Arc;

pub use config::{Config, environment, load as load_config};
use futures_util::future::BoxFuture;
pub use part::FollowerPart;
pub use records::budget::BudgetSource;
pub use server::{Node, Options, Starting};
pub use start::{FollowerOptions, start};

/// Starts a follower in this process, and returns when its API is available. It needs a runtime of tokio.
pub fn start_node(config: Config, options: Options) -> Starting {
    Node::start(config, options, Arc::new(|base| start(base, FollowerOptions::default())))
}

/// Runs a follower as its own process: see [`server::run`].
pub fn run(config: Config, options: Options) -> BoxFuture<'static, anyhow::Result<()>> {
    server::run(config, options, Arc::new(|base| start(base, FollowerOptions::default())))
}
