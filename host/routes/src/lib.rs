//! The REST routes of a super: reads, signed requests, and changes by operators.
//!
//! [`ROUTES`] lists them all. Each subject has a file with its main routes, and a folder with the others;
//! `nodes/bans.rs` is one to copy. The second group of modules below has the steps that routes share. Responses use the
//! views of [`api::view`](api::json). Reads run outside of the super's main loop.
//!
//! Invariant: each change of the cluster is an entry in the log, and the response is sent when the entry is durable.
#![forbid(unsafe_code)]
#![allow(unused_qualifications, reason = "the macros that describe routes generate full paths")]

mod access;
mod approvals;
mod checks;
mod group;
pub mod members;
pub mod points;
mod policies;
mod records;
mod restore;
mod rounds;
mod settings;
mod standing;
mod status;
mod time;

mod app;
mod conditions;
mod csv_file;
mod operate;
mod part;
mod path;
mod planned;
mod response;
mod round_cache;
mod short_ids;
mod sorted;
mod table;

pub use app::App;
pub use part::create_api;
pub use records::local_validators::LocalValidators;
pub use table::ROUTES;
