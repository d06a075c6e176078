//! The program `pingward`, which runs every role. The binary, the end-to-end tests and the benchmarks start it with
//! [`main`].
//!
//! This crate has the demo, and the commands for operators and for authors of policies. The commands that the owner of
//! a follower also needs, and the client for the REST API, are in the crate `pingward-commands`.
#![deny(unsafe_code)]

mod allocator;
mod commands;
pub mod demo;
mod list_file;
#[cfg(test)]
mod testing;
mod trace;

pub use ::commands::{client, failure, text};

pub use crate::allocator::return_free_pages_soon;
pub use crate::commands::{definition, main};
