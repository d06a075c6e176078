//! Runs more tests of this package at once than the machine has cores, because they mostly wait for rounds.
//!
//! Cargo sets the variables of a build script when it runs the package's tests, so other packages keep their default.
//! `--test-threads` takes precedence.

/// Tests per core. With more, nodes get too little processor time to answer their pings.
const PER_CORE: usize = 4;
/// Limits the number of processes and open files on a large machine.
const MAX_THREADS: usize = 12;

fn main() {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    println!("cargo::rustc-env=RUST_TEST_THREADS={}", (cores * PER_CORE).min(MAX_THREADS));
    println!("cargo::rerun-if-changed=build.rs");
}
