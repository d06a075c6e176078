//! Simulates whole clusters in simulated time. Supers run the kernel over a model of Raft. Followers run the program's
//! own role, and restart with only their files. Supers come and go, clocks jump, bits flip, and owners claim points and
//! declare maintenance. The network splits into partitions, drops packets, and delays, duplicates and reorders messages.
//! Listed members have a service and no follower. Their rows leave the list and return, and owners claim some of them.
//!
//! An oracle knows the true state of all nodes and checks invariants after every event. No member gets a strike that it
//! does not deserve, each member that answers and may be paid is paid, a broken service is struck in time, the pool lists the
//! services that serve best, people read what happened, and no super has or gives a wrong answer.
//!
//! [`Scenario::Shipped`] runs the default settings and the built-in policies for hours. Its oracle checks the promises of
//! the manual.
//!
//! Runs are deterministic: the same seed gives the same events in the same order. `cargo run --release --bin sim --
//! --seeds 0..20000` runs many seeds and continues after failures; `--seed N` runs one and prints its events.
//!
//! Network, disks, clocks and processes are simulated. The kernel is the real one: each super's observer with its
//! walks, signed partial reports, merge, guard, the leader's timing, the cluster's time, settlements, seats, ledger, and the answers to hellos.
//! So is the follower: its choice of supers, its waits, its frames and its files. A super's sockets and tasks are a model. With
//! `--real`, Raft, the store and the gRPC between replicas are real too, which is several times slower. TLS is tested in
//! `tests/end-to-end`.
//!
//! If a seed fails, either the program or the simulation is wrong. Never weaken the oracle to make a seed pass.
#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "the simulation must stop at a bug of its own"
)]

pub mod oracle;
pub mod policies;
pub mod raft;
pub mod random;

mod decisions;
mod faults;
mod follower;
mod link;
mod list;
mod members;
mod mirrors;
mod net;
mod operator;
mod payouts;
mod real;
mod records;
mod services;
mod supers;
mod world;

pub use faults::{FaultKind, Script};
pub use kernel::model::rounds::ExcuseKind;
pub use link::LinkFault;
use world::World;

/// Simulated time, µs.
pub type Micros = u64;
/// A millisecond.
pub const MS: Micros = 1_000;
/// A second.
pub const S: Micros = 1_000_000;

/// A deliberate bug, to show that the oracle detects it. `NoQuorum` has an effect only with the model of Raft, and the
/// last three only with the real Raft. [`Scenario::Validators`] has `NoAbstention`, `NoRenewal` and `LocalRead`.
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
    /// The leader excuses every failed check as if it had a common cause.
    EndlessExcuse,
    /// The leader reports members whose failed check is excused as up.
    ExcusedAsUp,
    /// A follower loses its files at each restart, and then knows only the supers of its config.
    LostFiles,
    /// The cluster stays at feature level 5, whose rules for checks and the pool have known faults.
    LevelFive,
    /// The cluster stays at feature level 7, which knows neither cycles of an origin nor address families.
    LevelSeven,
    /// The cluster stays at feature level 12, whose holds expire, and whose pool shrinks with the number of supers.
    LevelTwelve,
    /// A validator that has lost its disk signs every attempt.
    NoAbstention,
    /// The leader starts no new attempt for a validator that abstains.
    NoRenewal,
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
    /// Five supers fail in quick succession, and each follower is attached to only one of them.
    Failovers,
    /// 100,000 rounds of a small cluster with changing supers, to check that log and state do not grow.
    Long,
    /// The operator lengthens the rounds and shortens them again, and nothing else goes wrong.
    ChangedRounds,
    /// Followers provide services, and checks are enforced. Services, their origin, the check and supers fail.
    Services,
    /// Owners replace the keys of followers during random faults, while supers forge claims and thieves use former keys.
    Keys,
    /// The network admits only invited followers. Some of them start without an invitation, or with a false one.
    Invitations,
    /// Validators lose their disks while records wait. This cluster has no members and no rounds.
    Validators,
    /// The real Raft with its default timing over long round trips, with failovers and a restore. It has no rounds either.
    Continents,
    /// Three supers with the default settings and the built-in policies, for hours. Nodes fail and cheat, and the operator
    /// activates a mistaken policy and changes the length of rounds.
    Shipped,
    /// A short run with a fixed order of faults.
    Scripted(Script),
}

impl Scenario {
    /// The options of the command line that select a scenario.
    pub const FLAGS: [(&str, Self); 29] = [
        ("--paths", Self::Paths),
        ("--short-paths", Self::ShortRounds),
        ("--real", Self::Real),
        ("--failovers", Self::Failovers),
        ("--long", Self::Long),
        ("--changed-rounds", Self::ChangedRounds),
        ("--services", Self::Services),
        ("--keys", Self::Keys),
        ("--invitations", Self::Invitations),
        ("--validators", Self::Validators),
        ("--continents", Self::Continents),
        ("--shipped", Self::Shipped),
        ("--blind-supers", Self::Scripted(Script::BlindSupers)),
        ("--two-families", Self::Scripted(Script::TwoFamilies)),
        ("--stopping-origin", Self::Scripted(Script::StoppingOrigin)),
        ("--goodbyes", Self::Scripted(Script::Goodbyes)),
        ("--full-supers", Self::Scripted(Script::FullSupers)),
        ("--lone-fault", Self::Scripted(Script::LoneFault)),
        ("--short-outages", Self::Scripted(Script::ShortOutages)),
        ("--slow-uplink", Self::Scripted(Script::SlowUplink)),
        ("--skewed-clock", Self::Scripted(Script::SkewedClock)),
        ("--cut-super", Self::Scripted(Script::CutSuper)),
        ("--new-list", Self::Scripted(Script::NewList)),
        ("--cyclic-origin", Self::Scripted(Script::CyclicOrigin)),
        ("--lossy-link", Self::Scripted(Script::LossyLink)),
        ("--lost-family", Self::Scripted(Script::LostFamily)),
        ("--lost-route", Self::Scripted(Script::LostRoute)),
        ("--lost-network", Self::Scripted(Script::LostNetwork)),
        ("--stalled-streams", Self::Scripted(Script::StalledStreams)),
    ];

    /// Whether followers provide services, and checks are enforced.
    pub const fn has_services(self) -> bool {
        matches!(self, Self::Services | Self::Shipped | Self::Scripted(_))
    }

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
    /// Rounds after the faults in which the cluster must recover; 0 = the scenario's default.
    pub recovery_rounds: u64,
    /// Whether owners set payout addresses, and the operator closes payouts, in addition to the scenario.
    pub closes_payouts: bool,
    /// Number of followers in a script; 0 = eight.
    pub members: usize,
    /// Number of listed members beside the followers, in a scenario with services; 0 = none, or 24 in [`Script::NewList`].
    pub listed: usize,
    /// Number of supers in a script; 0 = three.
    pub supers: u8,
    /// Whether a script has rounds of 15 minutes. Its faults last for as many rounds as otherwise.
    pub has_long_rounds: bool,
    /// An excuse that the leader leaves out, to show which scenario needs it.
    pub without: Option<ExcuseKind>,
}

impl Options {
    /// A script with this many followers and supers. A small cluster runs faster.
    pub fn scripted(script: Script, members: usize, supers: u8) -> Self {
        Self { scenario: Scenario::Scripted(script), members, supers, ..Self::default() }
    }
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

pub fn run_seed(seed: u64, options: Options) -> RunResult {
    if options.scenario == Scenario::Validators {
        return records::run(seed, options);
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let _seeded = ::raft::seed(kernel::base::random::mix(seed ^ 0x6472_6177));
    let runtime = runtime.expect("a runtime");
    if options.scenario == Scenario::Continents {
        return runtime.block_on(real::continents::run(seed));
    }
    runtime.block_on(async { Box::pin(World::new(seed, options).run()).await })
}
