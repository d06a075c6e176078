//! The role of a validator: it signs users' records, and statements of all balances.
//!
//! The leading super sends each batch over one of the [`super_streams`]. The [`signer`] runs the signing policy, stores
//! the batch and signs its root. One validator per batch collects the signatures of the others, from their
//! [`record_server`], which also sends sealed records to followers. Apart from that, [`statements`] derives all
//! balances from the leader's history, and signs their root.
//!
//! The [`self_checks`] test whether the validator reaches the others, and still has its file.
//!
//! The crate `records` stores the sealed records, as it does on a follower.
#![forbid(unsafe_code)]

pub mod connections;
pub mod metrics;
mod notify;
mod part;
mod policy_loader;
pub mod readers;
pub mod record_server;
mod reports;
pub mod self_checks;
pub mod signer;
mod start;
pub mod statements;
pub mod super_streams;

pub use part::ValidatorPart;
pub use start::{ValidatorOptions, start};
