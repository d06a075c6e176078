//! The command line of pingward, with its client for the REST API and the demo. The binary, the end-to-end tests and
//! the benchmarks start it with [`main`].
#![cfg_attr(
    test,
    allow(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing,
        reason = "a test that fails may panic"
    )
)]
#![forbid(unsafe_code)]

pub mod client;
mod commands;
pub mod demo;
pub mod failure;
mod files;
mod hooks;
mod progress_bar;
mod spreadsheet;
pub mod text;
mod trace;

pub use commands::main;
use mimalloc::MiMalloc;

/// Lets `pingward profile heap` sample allocations.
#[global_allocator]
static ALLOCATOR: profile::Allocator<MiMalloc> = profile::Allocator(MiMalloc);
