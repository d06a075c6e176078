//! Runs test cases against components that fail.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test that fails may panic"
)]

mod capture;
mod log;
mod measure;
mod replies;
