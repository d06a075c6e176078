//! Tests the public interface of the crate `policy` with valid, invalid and hostile components.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test that fails may panic"
)]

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
mod signing;
mod wasi;
