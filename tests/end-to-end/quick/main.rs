//! End-to-end tests: run commands as a user does, with real processes, sockets and components.
//!
//! They run side by side (`build.rs`). Tests that take minutes, or need a browser or a compiler, are in `slow`.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stderr,
    reason = "a test that fails may panic and print what it saw"
)]

mod advice;
mod apply;
mod approvals;
mod atomic_files;
mod authors;
mod backtest;
mod backup;
mod bans_and_claims;
mod bodies;
mod capture;
mod certificates;
mod check_secret;
mod cli;
mod config_file;
mod conventions;
mod damage;
mod decisions;
mod demo;
mod demo_screen;
mod equal_pay;
mod events;
mod explain;
mod failed_reads;
mod fees;
mod followers;
mod formats;
mod guard;
mod health_output;
mod history_reach;
mod hook_test;
mod http_clients;
mod joining;
mod kept_records;
mod languages;
mod list_sync;
mod listed;
mod log_and_shutdown;
mod maintenance;
mod memory;
mod new_cluster;
mod orchestration;
mod outgoing_proxy;
mod outputs;
mod owners;
mod page;
mod paid_once;
mod policies;
mod policy_faults;
mod policy_previews;
mod profile;
mod quota;
mod readers;
mod readings;
mod rejections;
mod restores;
mod rules;
mod service_tls;
mod settings;
mod several_nodes;
mod spot_checks;
mod submissions;
mod swaps;
mod three_supers;
mod work;
mod written_urls;
