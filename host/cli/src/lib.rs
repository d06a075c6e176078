//! The program `pingward`, which runs every role. The binary, the end-to-end tests and the benchmarks start it with
//! [`main`].
//!
//! This crate has the demo, and the commands for operators and for authors of policies. The commands that the owner of
//! a follower also needs, and the client for the REST API, are in the crate `pingward-commands`.
#![forbid(unsafe_code)]

mod commands;
pub mod demo;
mod progress_bar;
mod spreadsheet;
#[cfg(test)]
mod testing;
mod trace;

pub use ::commands::{client, failure, text};
use mimalloc::MiMalloc;

pub use crate::commands::main;

/// Lets `pingward profile heap` sample allocations.
#[global_allocator]
static ALLOCATOR: profile::Allocator<MiMalloc> = profile::Allocator(MiMalloc);
