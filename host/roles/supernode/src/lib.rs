//! The role of a super: it pings the followers, runs the policies, and replicates the cluster's state.
//!
//! [`start()`] connects the parts:
//!
//! - The [`group`] is the replicated state, and the only way to change it.
//! - [`grpc`] receives the followers' streams, and passes their messages through the [`mailbox`] to the [`rounds`].
//! - The [`checks`] of the members' services run beside the pings of each round.
//! - The [`policy_manager`] compiles policies, and proposes new ones. A [`shadow`] tries one without effect.
//! - [`records`] and [`statements`] are the super's side of the work of validators.
//! - These parts report their problems as [`findings`]. [`alerts`] tracks and shows them, and no part imports it.
//! - The supers share their alerts in [`bulletins`], which also tell a leader when to hand over.
//! - [`early_warnings`] turns the state into sentences for the owners of nodes.
//! - The REST API, in the crate `routes`, reads all of these through [`SuperPart`].
//!
//! The kernel makes all decisions. This crate does the I/O around it.
#![forbid(unsafe_code)]

mod addresses;
pub mod alerts;
pub mod audit_reports;
pub mod bulletins;
pub mod checks;
pub mod connected_followers;
pub mod early_warnings;
pub mod findings;
pub mod group;
pub mod grpc;
mod handover;
pub mod incident;
pub mod joining;
pub mod mailbox;
pub mod metrics;
pub mod notify;
mod other_cluster;
pub mod outages;
mod part;
pub mod policy_manager;
pub mod read_state;
pub mod records;
pub mod refused_members;
mod reload;
pub mod restore;
pub mod round_keys;
pub mod rounds;
pub mod shadow;
mod start;
pub mod statements;
#[cfg(any(test, feature = "testing"))]
#[allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "only tests use it")]
pub mod test_cluster;

pub use addresses::empty_super_advice;
pub use part::SuperPart;
pub use start::{CreateApi, SuperOptions, start};
