//! End-to-end tests: run commands as a user does, with real processes, sockets and components.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stderr,
    reason = "a test that fails may panic and print what it saw"
)]

#[path = "../../../host/policy/tests/compile/bombs.rs"]
#[allow(dead_code, reason = "these tests do not use all of its functions")]
mod bombs;
#[path = "../../../host/node/src/tests/rest/event_source.rs"]
mod event_source;
mod support;

mod backtest;
mod backup;
mod bans_and_claims;
mod capture;
mod cli;
mod console;
mod demo;
mod demo_screen;
mod event_streams;
mod explain;
mod faults_command;
mod followers;
mod formats;
mod joining;
mod languages;
mod log_and_shutdown;
mod orchestration;
mod owners;
mod policies;
mod profile;
mod readme;
mod rejections;
mod settings;
mod super_faults;
mod upgrades;
