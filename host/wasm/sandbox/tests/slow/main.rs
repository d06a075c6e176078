//! Tests that compile the cookbook or large components. `cargo test` does not run them;
//! `.ci/run slow` does.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test that fails may panic"
)]

#[path = "../it/guests.rs"]
#[allow(dead_code, reason = "only the other tests use all of it")]
mod guests;
#[path = "../it/native.rs"]
#[allow(dead_code, reason = "only the other tests use all of it")]
mod native;
#[path = "../it/random_replies.rs"]
mod random_replies;
mod random_rounds;

mod cookbook_a;
mod cookbook_b;
mod cookbook_checks;
mod metering;
