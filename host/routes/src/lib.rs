//! The REST routes of a super: reads, signed requests, and changes by operators.
//!
//! Each subject has a file that joins its operations of [`api::op`] to their handlers; `standing.rs` is one to copy. The
//! second group of modules below has the steps that routes share. Reads run outside of the super's main loop.
//!
//! Invariant: each change of the cluster is an entry in the log, and the response is sent when the entry is durable.
#![forbid(unsafe_code)]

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

pub use app::App;
pub use part::create_api;
pub use records::local_validators::LocalValidators;

/// All routes of a super.
pub fn routes() -> Vec<rest::Route<App>> {
    let subjects = [
        access::routes,
        approvals::routes,
        checks::routes,
        group::routes,
        members::routes,
        points::routes,
        policies::routes,
        records::routes,
        restore::routes,
        rounds::routes,
        settings::routes,
        standing::routes,
        status::routes,
        time::routes,
    ];
    subjects.into_iter().flat_map(|routes| routes()).collect()
}
