//! Runs four tests of this package per core, because they mostly wait for rounds and elections.
//!
//! Cargo sets the variables of a build script when it runs the package's tests. `--test-threads` takes precedence.

/// With more, groups of supers get too little processor time on a busy machine.
const PER_CORE: usize = 4;
/// Limits the number of open files on a large machine.
const MAX_THREADS: usize = 12;

fn main() {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    println!("cargo::rustc-env=RUST_TEST_THREADS={}", (cores * PER_CORE).min(MAX_THREADS));
    println!("cargo::rerun-if-changed=build.rs");
}
