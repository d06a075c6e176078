//! Policies as WebAssembly components: admission, loading and execution. The tools for authors are in `authoring`.
//!
//! A component takes these steps from its file to a call. Names in parentheses are modules of this crate.
//!
//! 1. **Read.** A route of `routes` receives the file, or `node.toml` names it. The built-in components are in
//!    `config::builtin`. All of them reach `supernode::policy_manager`.
//! 2. **Admit.** [`admit()`] runs a checklist over the untrusted bytes. It returns the compiled policy, or findings
//!    that say what is wrong and how to fix it (`admit`).
//! 3. **Compile.** The checklist asks the [`Engine`] for machine code. One function looks into all caches
//!    (`engine::caches`). If none has the code, a child process compiles it (`compile`). The crate `compiler` sets up
//!    that child and the cache of a node.
//! 4. **Stage and activate.** The super proposes the bytes and the config to the log. `kernel::rules::policies` stores them
//!    under their digest, fixes their answers of WASI, and schedules the first round.
//! 5. **Load.** Each super, validator, audit and backtest keeps its compiled policies in a [`Loader`]. A command that
//!    runs one policy calls [`prepare`] (`loader`).
//! 6. **Choose the limits.** [`Loader::get`] and [`prepare`] take a [`Purpose`] and the cluster's [`Environment`]. They
//!    return a [`PreparedPolicy`] with the right limits and answers of WASI (`purpose`).
//! 7. **Call.** The kernel calls it through its trait `Policy` (`prepared`), and the arguments become the contract's
//!    types (`convert`). Each call gets a fresh instance, with all limits set before guest code runs (`sandbox`,
//!    `wasi`). Every failure becomes a fault with its kind.
//!
//! Invariants: no import reveals anything about the machine; no guest state survives an evaluation; no wasmtime
//! type is public in this crate; only native code that this program compiled is loaded (in `engine`, nowhere else).
#![deny(unsafe_code)]

mod admit;
mod annotations;
pub mod attempts;
mod finding;
mod inspect;
pub mod samples;

mod cache;
mod compile;
mod engine;
mod loader;
mod prepared;
mod purpose;
mod sandbox;
mod wasi;

pub mod contract;
mod convert;

pub use admit::rehearsal::{REHEARSAL_TIME, RehearsalFault, RehearsalResult, SyntheticRehearsal};
pub use admit::self_test::round_calls;
pub use admit::{Admitted, CHECKS, WIT_VERSIONS, admit, admit_for_cluster, check_description};
pub use annotations::revision_of;
pub use cache::{CACHE_BYTES, CACHE_FILES, Cache};
pub use compile::child::compile_for_parent;
pub use compile::{ARTEFACT_BYTES, Child, CompileLimits, Compiler, UserCompiler, compiles_quickly};
pub use engine::{Engine, EngineError, EngineOptions, engine_name};
pub use finding::{Finding, Findings};
pub use inspect::{DescribeError, Inspection, inspect};
pub use loader::{LoadError, LoadStatus, Loader, prepare};
pub use prepared::PreparedPolicy;
pub use purpose::{Environment, Purpose};
pub use sandbox::STACK_BYTES;
