//! Starts real processes, sends requests to them, and waits for conditions. The end-to-end tests, the fault tests and
//! the benchmarks share this kit. It uses only interfaces that users have too.
//!
//! A function that returns no `Result` panics if it fails, as a test does.
#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stderr, reason = "a test that fails may panic and print")]

pub mod ban_policy;
pub mod browser;
mod files;
pub mod formats;
mod group;
mod hooks;
mod http;
mod own_network;
mod pauses;
mod process;
mod programs;
mod reads;
mod records;
mod site;
pub mod strikes;
mod wait;
mod web_server;

pub use self::files::*;
pub use self::group::*;
pub use self::hooks::*;
pub use self::http::*;
pub use self::own_network::*;
pub use self::pauses::*;
pub use self::process::*;
pub use self::programs::*;
pub use self::reads::*;
pub use self::records::*;
pub use self::site::*;
pub use self::wait::*;
pub use self::web_server::*;
pub use test_support::stretch::stretched;
