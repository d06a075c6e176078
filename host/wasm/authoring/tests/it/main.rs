//! Runs test cases against components that fail.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test that fails may panic"
)]

#[path = "../../../sandbox/tests/it/checker.rs"]
#[allow(dead_code, reason = "only the tests of the sandbox use all of it")]
mod checker;
#[path = "../../../sandbox/tests/it/guests.rs"]
#[allow(dead_code, reason = "only the tests of the sandbox use all of it")]
mod guests;

mod capture;
mod log;
mod measure;
mod replies;
