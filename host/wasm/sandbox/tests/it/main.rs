//! Tests the public interface of the crate `policy` with valid, invalid and hostile components.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test that fails may panic"
)]

mod checker;
mod guests;
mod random_replies;

mod admission;
mod cache;
mod checks;
mod compat;
mod default_policies;
mod determinism;
mod hostile;
mod hostile_checks;
mod limits;
mod loader;
mod misbehave;
mod native;
mod signing;
mod wasi;
