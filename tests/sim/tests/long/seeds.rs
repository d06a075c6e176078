//! Helpers for tests with many seeds.
#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a test may panic and print")]

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use sim::{Options, RunResult, run_seed};

/// Runs seeds on all cores, and stops early once `enough` is true for a run.
pub fn run_seeds(seeds: Range<u64>, options: Options, enough: impl Fn(&RunResult) -> bool + Sync) -> Vec<RunResult> {
    let (next, all) = (AtomicU64::new(seeds.start), Mutex::new(Vec::new()));
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end {
                        return;
                    }
                    let result = run_seed(seed, options);
                    if enough(&result) {
                        next.store(seeds.end, Ordering::Relaxed);
                    }
                    all.lock().unwrap().push(result);
                }
            });
        }
    });
    all.into_inner().unwrap()
}

/// Asserts that no run failed. Otherwise prints the commands that repeat the failed runs, with these arguments.
pub fn assert_no_violation(all: &[RunResult], arguments: &str) {
    let failed: Vec<String> = all
        .iter()
        .filter_map(|run| run.violation.as_ref().map(|violation| (run.seed, violation)))
        .map(|(seed, violation)| {
            format!("seed {seed}: {violation}\n  cargo run --release --bin sim -- {arguments}--seed {seed}")
        })
        .collect();
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

/// Asserts that the sum of each counter over all runs reached its minimum.
pub fn assert_counts(all: &[RunResult], minimums: &[(&str, u64)]) {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for (name, count) in all.iter().flat_map(|run| &run.counts) {
        *counts.entry(name).or_default() += count;
    }
    for (name, minimum) in minimums {
        let sum = counts.get(name).copied().unwrap_or_default();
        assert!(sum >= *minimum, "{name}: {sum} instead of at least {minimum}; all: {counts:#?}");
    }
}

/// Asserts that the oracle detects the deliberate bug within these seeds, with one of these messages. For a rare bug,
/// they begin with a seed that is known to show it.
pub fn assert_detected(options: Options, seeds: Range<u64>, messages: &[&str]) {
    let is_detected = |run: &RunResult| {
        run.violation.as_ref().is_some_and(|violation| messages.iter().any(|message| violation.contains(message)))
    };
    let all = run_seeds(seeds, options, is_detected);
    let violations: Vec<_> = all.iter().filter_map(|run| run.violation.as_ref()).collect();
    let detected = all.iter().find(|run| is_detected(run));
    assert!(detected.is_some(), "{:?}: {violations:#?}", options.bug);
    println!("{:?}: {:?}", options.bug, detected.map(|run| (run.seed, &run.violation)));
}
