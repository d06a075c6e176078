//! A cache that all tests, and the nodes that they start, share. The compiler is not optimised in their build, and each
//! process would otherwise spend seconds on the same policies.
//!
//! Its key is no secret, so this module exists only in builds with debug assertions.

use std::fs::{self, File};
use std::path::PathBuf;

use kernel::Digest;

use crate::cache::Cache;
use crate::compile::{Child, CompileError};
use crate::engine::Fingerprint;

/// The environment variable that names the folder. `.cargo/config.toml` sets it.
const FOLDER: &str = "PINGWARD_TEST_CACHE";
/// Smaller components compile at once, and tests generate many of them.
const MIN_BYTES: usize = 16 << 10;

/// The cached code of a component, or else the result of `compile`.
pub(super) fn get_or_compile(
    bytes: &[u8],
    engine: &Fingerprint,
    child: Option<&Child>,
    compile: impl FnOnce() -> Result<Vec<u8>, CompileError>,
) -> Result<Vec<u8>, CompileError> {
    let Some(folder) = std::env::var_os(FOLDER).filter(|folder| !folder.is_empty() && bytes.len() >= MIN_BYTES) else {
        return compile();
    };

    let digest = Digest::of(bytes);
    let folder = PathBuf::from(folder).join(digest.to_string());
    // A cache expects one writer. With the lock, other processes also wait for the code instead of compiling it too.
    let lock = fs::create_dir_all(&folder).and_then(|()| File::open(&folder));
    let Ok(_lock) = lock.and_then(|lock| lock.lock().map(|()| lock)) else { return compile() };

    let cache = Cache::new(folder, [0; 32], |_, _| {});
    let compiler = child.map_or(*engine, |child| child_fingerprint(engine, child));
    match cache.get(digest, &compiler) {
        Some(code) => Ok(code),
        None => compile().inspect(|code| cache.put(digest, &compiler, code)),
    }
}

/// The code of a child is valid only for the same build with the same limits. So the cache cannot hide a child that
/// fails.
fn child_fingerprint(engine: &Fingerprint, child: &Child) -> Fingerprint {
    let built = fs::metadata(&child.program).and_then(|program| program.modified()).ok();
    Digest::of(format!("{engine:?} {child:?} {built:?}").as_bytes()).0
}
