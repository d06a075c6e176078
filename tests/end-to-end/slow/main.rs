//! End-to-end tests that take minutes, or need a browser, a proxy or a compiler. `cargo test` does not run them;
//! `.ci/run slow` does. It runs the modules named `long` only with `--release`.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stderr,
    reason = "a test that fails may panic and print what it saw"
)]

mod address_filter;
mod backup_timer;
mod balancers;
mod builtins;
mod compiler;
mod console;
mod deductions;
mod drill;
mod entrances;
mod event_streams;
mod exports;
mod faults_command;
mod formats;
mod hints;
mod lab;
mod languages;
mod lone_follower;
mod long;
mod manual;
mod mirrors;
mod old_disks;
mod outage_messages;
mod payouts;
mod policies;
mod readme;
mod small_disks;
mod time_servers;
