//! Tests that compile the cookbook or large components. `cargo test` does not run them;
//! `.ci/run slow` does.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test that fails may panic"
)]

mod cookbook_a;
mod cookbook_b;
mod cookbook_checks;
mod metering;
