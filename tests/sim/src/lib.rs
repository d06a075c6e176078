//! Simulates whole clusters in simulated time. Supers run the kernel over a model of Raft. Followers connect, answer
//! pings, claim points, die and return. The network splits into partitions, and loses, delays, duplicates and reorders
//! messages. An oracle knows the true state of all nodes and checks invariants after every event.
//!
//! Runs are deterministic: the same seed gives the same events in the same order. `cargo run --release --bin sim --
//! --seeds 0..20000` runs many seeds and continues after failures; `--seed N` runs one and prints its events.
//!
//! Network, disks, clocks and processes are simulated. The kernel is the real one: walks, signed partial reports,
//! merge, guard, the leader's timing, settlements, seats and ledger. With `--real`, Raft, the store and the gRPC
//! between replicas are real too, which is many times slower. TLS, the followers' gRPC and files are tested in
//! `tests/cluster`.
//!
//! If a seed fails, either the program or the simulation is wrong. Never weaken the oracle to make a seed pass.
#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "the simulation must stop at a bug of its own"
)]

pub mod oracle;
pub mod policies;
pub mod raft;
pub mod random;

mod faults;
mod follower;
mod net;
mod operator;
mod real;
mod supers;
mod world;

pub use faults::FaultKind;
pub use world::World;

/// Simulated time, µs.
pub type Micros = u64;
/// A millisecond.
pub const MS: Micros = 1_000;
/// A second.
pub const S: Micros = 1_000_000;

/// A deliberate bug, to show that the oracle detects it. `NoQuorum` has an effect only with the model of Raft, and the
/// last three only with the real Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum PlantedBug {
    /// No bug.
    #[default]
    Nothing,
    /// A leader commits entries without a majority.
    NoQuorum,
    /// One replica applies some settlements twice.
    SettledTwice,
    /// The leader ignores the guard's result, so suspect rounds cause strikes.
    StrikesInSuspectRounds,
    /// The leader reports absent members as unknown.
    AbsentAsUnknown,
    /// The leader excuses a member's absence only if a super that pinged it last is in its grace period. Members that
    /// are still reconnecting after an earlier grace period count as down.
    ShortGrace,
    /// Disks confirm a sync without writing.
    LyingDisk,
    /// Linearizable reads return the local state.
    LocalRead,
    /// A super answers a request before the command is committed.
    EarlyAnswer,
}

/// The kind of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Scenario {
    /// Settings and faults drawn from the seed.
    #[default]
    Randomized,
    /// Rounds of default length. Each path to a follower loses 1 % of messages and has 200 ms of jitter in each
    /// direction.
    Paths,
    /// The same paths, but rounds of one second, in which followers have 250 ms to answer.
    ShortRounds,
    /// Settings and faults drawn from the seed, with the program's real Raft.
    Real,
    /// 100,000 rounds of a small cluster with changing supers, to check that log and state do not grow.
    Long,
}

impl Scenario {
    /// Whether lossy paths are the only faults.
    const fn has_bad_paths(self) -> bool {
        matches!(self, Self::Paths | Self::ShortRounds)
    }
}

/// Options of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The deliberate bug.
    pub bug: PlantedBug,
    /// Record events as lines of text.
    pub logs_events: bool,
    /// The kind of the run.
    pub scenario: Scenario,
    /// Simulated time until faults stop, µs; 0 = the scenario's default.
    pub length_us: Micros,
}

#[derive(Clone, Debug)]
pub struct RunResult {
    pub seed: u64,
    /// Simulated time.
    pub simulated_us: Micros,
    /// Number of events.
    pub events: u64,
    /// A hash of the order and times of the events. Two runs with the same seed and options have the same hash.
    pub digest: u64,
    /// Counters by name.
    pub counts: std::collections::BTreeMap<&'static str, u64>,
    /// The violation at which the run ended; `None` if it passed.
    pub violation: Option<String>,
    /// Recorded events. Empty unless [`Options::logs_events`] is set.
    pub lines: Vec<String>,
}

#[must_use]
pub fn run_seed(seed: u64, options: Options) -> RunResult {
    if options.scenario == Scenario::Real { real::run_seed(seed, options) } else { World::new(seed, options).run() }
}
