//! Tests that need clang, or compile large components. `cargo test` does not run them; `.ci/run slow` does.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test that fails may panic"
)]

#[path = "../../../sandbox/tests/it/guests.rs"]
#[allow(dead_code, reason = "only the tests of the sandbox use all of it")]
mod guests;
#[path = "../../../sandbox/tests/it/native.rs"]
#[allow(dead_code, reason = "only the tests of the sandbox use all of it")]
mod native;
#[path = "../../../sandbox/tests/it/random_replies.rs"]
#[allow(dead_code, reason = "only the tests of the sandbox use all of it")]
mod random_replies;
#[path = "../../../sandbox/tests/slow/random_rounds.rs"]
#[allow(dead_code, reason = "only the tests of the sandbox use all of it")]
mod random_rounds;

mod dependencies;
mod languages;
