//! Sets up the sandbox of policies for a node. A child process, which runs this same program, compiles them. A super
//! caches the machine code in its data folder for the next start.
//!
//! Every component that is not built into the binary is compiled in the child, even one that the config file names: it
//! may be somebody else's code.
#![forbid(unsafe_code)]

pub mod policy_log;
pub mod replay;

use std::path::{Path, PathBuf};

use config::builtin;
use net::keys::NodeKey;
use policy::{Cache, Child, CompileLimits, Compiler, Engine, EngineError, EngineOptions, UserCompiler};

/// The hidden command that makes this program a compiler: see [`policy::compile_for_parent`].
pub const COMMAND: &str = "compile-component";
/// Folder of the cache, in the data folder.
pub const FOLDER: &str = "compiled";
/// Context string from which the cache's key is derived.
const PURPOSE: &[u8] = b"pingward compiled cache 1";
/// Maximum number of compiler threads for a policy author. More threads gain little, and each one uses part of the
/// limited address space.
const MAX_AUTHOR_THREADS: usize = 4;
/// The file of the running program, even if an update has replaced it since the start.
const SELF: &str = "/proc/self/exe";

/// A compiler in a child process, for a node. The running program must support [`COMMAND`], as `pingward` does, because
/// the child runs the same program.
pub fn node_compiler() -> Compiler {
    Compiler::Child(child_with(CompileLimits::default()))
}

/// A compiler for commands. It uses more threads and the normal priority, because its user waits for the result. See
/// [`UserCompiler`].
pub fn user_compiler(open_cache: fn() -> Option<Cache>, announce: fn(usize)) -> Compiler {
    let threads = std::thread::available_parallelism().map_or(1, |all| all.get().min(MAX_AUTHOR_THREADS));
    let threads = u8::try_from(threads).unwrap_or(1);
    let child = child_with(CompileLimits { threads, has_low_priority: false, ..CompileLimits::default() });
    Compiler::ForUser(UserCompiler { child, open_cache, announce })
}

fn child_with(limits: CompileLimits) -> Child {
    let own_file = Path::new(SELF);
    let program = if own_file.exists() { Ok(own_file.to_owned()) } else { std::env::current_exe() };
    let program = program.unwrap_or_else(|_| PathBuf::from("pingward"));
    Child { program, arguments: vec![COMMAND.into()], limits }
}

/// The cache in a node's data folder. The key that authenticates it is derived from the node's own key, so there is no
/// second secret to protect. A cache that was copied to another node is not valid there.
pub fn cache(data_dir: &Path, key: &NodeKey) -> Cache {
    Cache::new(data_dir.join(FOLDER), key.derive(PURPOSE), |file, why| {
        tracing::warn!(file = %file.display(), why, "ignoring a cached policy; compiling it again");
    })
}

/// An engine for this program, which trusts its own builtins.
///
/// # Errors
/// [`EngineError`] when the engine cannot be created.
pub fn engine(compiler: Compiler, cache: Option<Cache>) -> Result<Engine, EngineError> {
    let trusted = builtin::ALL.iter().map(|builtin| builtin.component).collect();
    Engine::with(EngineOptions { compiler, trusted, cache })
}
