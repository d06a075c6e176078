//! Tests of whole nodes that repeat a case for every slot or every node. `cargo test` does not run them; `.ci/run slow`
//! does.
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test that fails may panic")]

#[path = "../src/kit/mod.rs"]
#[allow(dead_code, reason = "these tests do not use all of its functions")]
mod kit;

mod config_file;
mod records;
