//! Profiles of the running process. A [`Recording`] samples call stacks, and the resulting [`Profile`] can be written
//! in the format of pprof or drawn as a flame graph.
//!
//! Without a recording there is no timer and no thread, and [`Allocator`] adds one load and one branch to each call.
//!
//! The crate `pprof` is not used, because its signal handler takes the lock of the system's unwinder. A node takes the
//! same lock whenever it loads a policy, so a sample at that moment would block the thread for ever.
#![deny(unsafe_code)]

mod allocator;
pub mod flame_graph;
pub mod pprof;
#[cfg_attr(
    not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))),
    path = "unsupported.rs"
)]
mod sampling;

use std::collections::BTreeMap;
use std::time::Duration;

pub use allocator::Allocator;
pub use flame_graph::{flame_graph, is_flame_graph};
pub use sampling::{IS_SUPPORTED, Recording};

/// What a recording samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Processor time of all threads.
    Cpu,
    /// Memory that [`Allocator`] allocates during the recording.
    Heap,
}

/// Why a recording cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A process has only one recording at a time.
    #[error("another profile is being recorded")]
    Busy,
    /// The system is not supported, or the process cannot inspect itself.
    #[error("this process cannot sample its call stacks: {0}")]
    System(#[from] std::io::Error),
}

/// A quantity that a profile has for each call stack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// Processor time in nanoseconds.
    Cpu,
    /// Bytes that were allocated during the recording.
    Allocated,
    /// Bytes that were allocated during the recording, and not freed before its end.
    Retained,
}

impl Measure {
    /// The measure in words.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Cpu => "processor time",
            Self::Allocated => "memory allocated",
            Self::Retained => "memory allocated and not freed",
        }
    }

    /// A value with its unit.
    pub fn format(self, value: u64) -> String {
        match self {
            Self::Cpu => format!("{:.2} s", value as f64 / 1e9),
            Self::Allocated | Self::Retained => format!("{:.1} MiB", value as f64 / f64::from(1 << 20)),
        }
    }
}

/// Call stacks with their costs. The costs are estimates from samples.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Profile {
    /// The length of the recording.
    pub duration: Duration,
    /// The meaning of the values of each stack.
    pub measures: Vec<Measure>,
    /// The names of the functions that the stacks refer to.
    pub functions: Vec<String>,
    /// Each stack as indexes of `functions`, the innermost function first, with one value per measure.
    pub stacks: BTreeMap<Vec<u32>, Vec<u64>>,
}

impl Profile {
    /// The stacks that have a cost in this measure, as names with the innermost function first.
    pub fn costs(&self, measure: Measure) -> impl Iterator<Item = (Vec<&str>, u64)> {
        let column = self.measures.iter().position(|known| *known == measure);
        self.stacks.iter().filter_map(move |(stack, values)| {
            let cost = values.get(column?).copied().filter(|cost| *cost > 0)?;
            Some((stack.iter().filter_map(|at| self.functions.get(*at as usize)).map(String::as_str).collect(), cost))
        })
    }

    /// The cost of each function without the functions that it calls, the highest first. Memory counts for the caller
    /// of the standard library, because nearly all of it would otherwise belong to `Vec`.
    pub fn own_costs(&self, measure: Measure) -> Vec<(&str, u64)> {
        let mut sums = BTreeMap::<&str, u64>::new();
        for (stack, cost) in self.costs(measure) {
            let owner = stack.iter().find(|name| measure == Measure::Cpu || !is_standard_library(name));
            let sum = sums.entry(owner.or(stack.first()).copied().unwrap_or_default()).or_default();
            *sum = sum.saturating_add(cost);
        }

        let mut sums: Vec<_> = sums.into_iter().collect();
        sums.sort_by_key(|(_, cost)| std::cmp::Reverse(*cost));
        sums
    }
}

/// The crate in the name of a function: `core` for `core::mem::drop`, and for `<T as core::clone::Clone>::clone`.
fn crate_of(function: &str) -> &str {
    let path = function.split("::").next().unwrap_or_default();
    path.rsplit(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
}

fn is_standard_library(function: &str) -> bool {
    // Methods of slices have no crate in their names.
    ["", "alloc", "core", "std", "hashbrown", "__rustc"].contains(&crate_of(function))
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(crate) fn example() -> Profile {
        Profile {
            duration: Duration::from_secs(3),
            measures: vec![Measure::Allocated, Measure::Retained],
            functions: ["main", "store::read", "<T as alloc::Grow<&u8>>::grow"].map(String::from).into(),
            stacks: [(vec![2, 1, 0], vec![3 << 20, 0]), (vec![0], vec![1 << 20, 7])].into(),
        }
    }

    #[test]
    fn memory_counts_for_the_caller_of_the_standard_library() {
        assert_eq!(example().own_costs(Measure::Allocated), [("store::read", 3 << 20), ("main", 1 << 20)]);
        assert_eq!(example().own_costs(Measure::Retained), [("main", 7)]);
        assert_eq!(example().own_costs(Measure::Cpu), []);
    }
}
