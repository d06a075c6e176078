//! Policies as WebAssembly components: admission and execution. The tools for authors are in `authoring`.
//!
//! - Admission: [`admit()`] runs a checklist over untrusted bytes. It returns a [`PreparedPolicy`], or findings that
//!   say what is wrong and how to fix it. [`prepare`] loads a policy that was admitted before.
//! - Execution: each call gets a fresh instance, with all limits set before guest code runs (`sandbox`). Every failure
//!   becomes a fault with its kind.
//!
//! Invariants: no import reveals anything about the machine; no guest state survives an evaluation; no wasmtime
//! type is public in this crate; only native code that this program compiled is loaded (in `engine`, nowhere else).
#![deny(unsafe_code)]

mod admit;
mod annotations;
mod finding;
mod inspect;
pub mod samples;

mod cache;
mod compile;
mod engine;
mod prepared;
mod sandbox;
#[cfg(debug_assertions)]
mod test_cache;
mod wasi;

pub mod contract;
mod convert;

pub use admit::rehearsal::{REHEARSAL_TIME, RehearsalFault, RehearsalResult, SyntheticRehearsal};
pub use admit::self_test::round_calls;
pub use admit::{Admitted, CHECKS, WIT_VERSIONS, admit, admit_for_cluster, prepare};
pub use annotations::annotation;
pub use cache::{CACHE_BYTES, CACHE_FILES, Cache};
pub use compile::child::compile_for_parent;
pub use compile::{ARTEFACT_BYTES, Child, CompileLimits, Compiler, UserCompiler, compiles_quickly};
pub use engine::{Engine, EngineError, EngineOptions, engine_name};
pub use finding::{Finding, Findings};
pub use inspect::{DescribeError, Inspection, inspect};
pub use prepared::PreparedPolicy;
pub use sandbox::STACK_BYTES;
