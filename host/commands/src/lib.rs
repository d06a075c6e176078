//! The commands that the programs `pingward` and `pingward-follower` share, and the parts that all commands use.
//!
//! A command is a struct that clap fills from the command line, with a method `run`. Its doc comments are its help.
//! Most commands call an operation of [`api::op`] with the [`client`], and print the answer as text or JSON.
//! Results go to standard output, notes and logs to standard error.
//! To add a command, copy `members/retire.rs`, and list it in the programs.
//!
//! | module | contains |
//! |---|---|
//! | [`setup`] | `init`, `join`, `run`, `doctor` and other commands for a node on this machine |
//! | [`members`], [`points`], [`records`], [`restore`], [`status`] | the commands of these subjects |
//! | [`access`] | how every signed request is built and sent; `sign` and `submit` for those in files |
//! | [`options`] | options that several commands have, such as `--api` and `--output` |
//! | [`help`], [`lists`] | the examples in the help, and the word `list` |
//! | [`client`], [`failure`], [`text`] | the client for the REST API, errors with hints, and output |
//! | [`stream`] | streams of events that reconnect |
//!
//! A program lists its commands in an enum, describes itself in a [`program::Program`], and calls [`main`]. Texts
//! always say `pingward COMMAND`; [`renaming`] adapts them to a program with another name.
//!
//! Two rules keep the small program small and the builds short:
//!
//! - This crate needs neither wasmtime nor openraft, so it starts no node. The program passes in the function that
//!   does.
//! - Commands are blocking functions, and other public functions return boxed futures. The body of a public `async fn`
//!   would be compiled again in each crate that polls it. Only thin generic wrappers are exempt.
#![forbid(unsafe_code)]

pub mod access;
mod checks;
pub mod client;
mod entry;
pub mod external;
pub mod failure;
pub mod files;
pub mod help;
mod hooks;
pub mod lists;
pub mod members;
pub mod options;
mod orphans;
pub mod points;
pub mod program;
pub mod progress;
pub mod records;
pub mod renaming;
pub mod restore;
pub mod setup;
pub mod skipped_lines;
pub mod spreadsheet;
pub mod status;
pub mod stream;
pub mod super_url;
pub mod text;
pub mod version;

pub use entry::{block_on, definition, main};
