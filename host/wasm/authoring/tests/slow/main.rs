//! Tests that need clang, or compile large components. `cargo test` does not run them; `.ci/run slow` does.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test that fails may panic"
)]

mod dependencies;
mod languages;
mod repository;
