//! The program `pingward`, which runs every role. The binary, the end-to-end tests and the benchmarks start it with
//! [`main`].
//!
//! `program.rs` lists all commands. This crate has the demo, and by subject the commands for operators and for authors of
//! policies. Those that the owner of a follower also needs, and the client for the REST API, are in the crate `commands`.
#![deny(unsafe_code)]

mod access;
mod allocator;
mod approvals;
mod checks;
pub mod demo;
mod group;
mod members;
mod options;
mod points;
mod policies;
mod program;
mod restore;
mod rounds;
mod settings;
mod standing;
mod status;
#[cfg(test)]
mod testing;
mod time;

pub use crate::allocator::return_free_pages_soon;
pub use crate::program::{definition, main};
pub use commands::{client, failure, text};
