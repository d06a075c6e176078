//! Policies as WebAssembly components: admission, execution and build.
//!
//! - Admission: [`admit()`] runs a checklist over untrusted bytes. It returns a [`PreparedPolicy`], or findings that
//!   say what is wrong and how to fix it. [`prepare`] loads a policy that was admitted before.
//! - Execution: each call gets a fresh instance, with all limits set before guest code runs (`sandbox`). Every failure
//!   becomes a fault with its kind.
//! - Build: [`build()`] compiles a source folder, and [`pack()`] wraps the resulting module into a component.
//!
//! Invariants: the host links one function, the write-only `log`; no guest state survives an evaluation; no wasmtime
//! type is public in this crate; only native code that this program compiled is loaded (in `engine`, nowhere else).
#![deny(unsafe_code)]

mod admit;
mod finding;
mod inspect;

mod cache;
mod compile;
mod engine;
mod prepared;
mod sandbox;
#[cfg(debug_assertions)]
mod test_cache;

mod contract;
mod convert;

mod annotations;
mod build;
mod cases;
mod measure;
mod minimize;
mod pack;
mod project;
mod samples;

pub use admit::trial::{TRIAL_TIME, Trial, TrialFault};
pub use admit::{Admitted, CHECKS, WIT_VERSIONS, admit, prepare};
pub use build::{BuildError, BuildOptions, BuiltComponent, Language, TARGET, build};
pub use cache::{CACHE_BYTES, CACHE_FILES, Cache};
pub use cases::{Case, CaseError, CaseResult, CaseWriter, Expected, MAX_CALL_MEMBERS, cases, unhex};
pub use compile::child::compile_for_parent;
pub use compile::{ARTEFACT_BYTES, Child, CompileLimits, Compiler};
pub use engine::{Engine, EngineError, EngineOptions, engine_name};
pub use finding::{Finding, Findings};
pub use inspect::{DescribeError, Inspection, inspect};
pub use measure::{Measurement, measure, measure_check, measure_review};
pub use minimize::{FailedCall, MinimalFailure};
pub use pack::{Label, PackError, pack};
pub use prepared::PreparedPolicy;
pub use project::{ProjectError, project};
pub use sandbox::STACK_BYTES;
