//! Tools for authors of policies. Only the command line uses them: no node runs this code.
//!
//! - [`project()`] writes the files of a new policy.
//! - [`build()`] compiles a source folder, and [`pack()`] wraps the resulting module into a component.
//!   [`newer_source()`] finds an edit since the last build.
//! - [`cases()`] reads test cases. [`CaseWriter`] writes a recorded call as one, and [`FailedCall`] reduces a fault to
//!   the members that cause it.
//! - [`measure()`] reports the fuel and the time of a call.
#![forbid(unsafe_code)]

mod build;
mod cases;
mod measure;
mod minimize;
mod pack;
mod project;
mod sources;

pub use build::{BuildError, BuildOptions, BuiltComponent, Language, TARGET, build};
pub use cases::{Case, CaseError, CaseResult, CaseWriter, Expected, MAX_CALL_MEMBERS, cases, unhex};
pub use measure::{Measurement, measure, measure_check, measure_review};
pub use minimize::{FailedCall, MinimalFailure};
pub use pack::{Label, PackError, compiler_of, pack};
pub use project::{ProjectError, project};
pub use sources::newer_source;
