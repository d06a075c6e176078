//! The interface between the kernel and policies. A policy is a pure function from one round's columns to its
//! decisions.
//!
//! The population is the queue in ascending order of key. Every column has one entry per member in that order. The
//! crate `policy` implements [`Policy`] with WebAssembly; native implementations allow tests without an engine.
//!
//! Invariant: this module only defines types and checks answers. The limits on decisions are in `guardrails`.

use core::fmt;

use minicbor::{Decode, Encode};

use self::call::Call;
use self::fault::{Fault, FaultKind};
use crate::model::checks::{Reply, Request, Seed, Transport, Verdict};
use crate::model::records::Review;
use crate::{Feature, Settings};

pub(super) mod call;
mod check;
pub(super) mod columns;
pub(super) mod fault;

pub use call::{flag, presence, sample};
pub use check::{check_judgement, check_reward};
pub(crate) use check::{check_lengths, check_reason_codes, check_standing_codes};

crate::named_enum! {
    /// The kind of decision that a policy makes. Each slot has at most one active policy.
    #[derive(PartialOrd, Ord, Hash, Encode, Decode)]
    #[cbor(index_only)]
    pub enum Slot {
        /// Points for a round, and the tariff.
        #[n(0)]
        Reward = "reward",
        /// Standing: good, warned, suspended, banned.
        #[n(1)]
        Ban = "ban",
        /// Records: sign or refuse.
        #[n(2)]
        Signing = "signing",
        /// Whether the service of a member works.
        #[n(3)]
        Check = "check",
    }
}

impl Slot {
    /// The slots that decide rounds. Their policies run on supers at settlements, with memory for each member. The
    /// signing policy runs on validators when records arrive, and the check on every super during a round.
    pub const OF_ROUNDS: [Self; 2] = [Self::Reward, Self::Ban];
}

impl core::str::FromStr for Slot {
    type Err = UnknownSlot;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse(text).ok_or(UnknownSlot)
    }
}

/// The text is not the name of a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownSlot;

impl fmt::Display for UnknownSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the slots are `reward`, `ban`, `signing` and `check`")
    }
}

impl core::error::Error for UnknownSlot {}

/// A policy's description of itself, for one config. The limits of each field are checked at admission.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Description {
    /// Its name, at most 64 printable characters.
    #[n(0)]
    pub name: String,
    /// Its version, at most 32 printable characters.
    #[n(1)]
    pub version: String,
    /// Bytes of memory per member.
    #[n(2)]
    pub memory_bytes: u32,
    /// Names the layout of this memory, and the older layouts that the policy takes over. See [`schema`](super::memory::schema).
    #[n(3)]
    pub memory_schema: String,
    /// Texts of its reason codes; code *i* is entry *i* - 1, code 0 is "none".
    #[n(4)]
    pub reasons: Vec<String>,
    /// Names of the extra columns that it needs.
    #[n(5)]
    pub extra: Vec<String>,
    /// How the host carries its checks; `None` unless it is for the slot `check`.
    #[n(6)]
    pub transport: Option<Transport>,
    /// Whether it is a signing policy that gets the [facts about authors](crate::rules::records::author_facts).
    #[cbor(n(7), default, skip_if = "core::ops::Not::not")]
    pub reads_authors: bool,
    /// Whether it imports WASI, and the host gives it answers. Otherwise every call of WASI is a fault.
    /// [Staging](crate::State::wasi_answers) fixes this.
    #[cbor(n(8), default, skip_if = "core::ops::Not::not")]
    pub answers_wasi: bool,
    /// Whether the wall clock also shows it the time of the call. Otherwise reading that clock is a fault.
    #[cbor(n(9), default, skip_if = "core::ops::Not::not")]
    pub answers_clock: bool,
    /// Whether its random bytes also follow from the round's seed. Otherwise every call gets the same ones.
    #[cbor(n(10), default, skip_if = "core::ops::Not::not")]
    pub answers_seed: bool,
}

/// What a policy's calls of WASI return. A policy keeps the answers that it was staged with, so that nodes of all
/// releases decide alike, and audits meet the same faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WasiAnswers {
    None,
    /// Those that a language's runtime needs.
    Runtime,
    /// Also the wall clock.
    Clock,
    /// Also random bytes that follow from the round's seed. Only reward and ban policies have a round.
    Seed,
}

impl WasiAnswers {
    /// What a policy gets if it is staged with this release.
    pub const NEWEST: Self = Self::Seed;

    /// From the fields in which it is stored and sent.
    pub const fn of(answers_wasi: bool, answers_clock: bool, answers_seed: bool) -> Self {
        match (answers_wasi, answers_clock, answers_seed) {
            (false, _, _) => Self::None,
            (true, false, _) => Self::Runtime,
            (true, true, false) => Self::Clock,
            (true, true, true) => Self::Seed,
        }
    }

    pub fn has_runtime(self) -> bool {
        self >= Self::Runtime
    }

    pub fn has_clock(self) -> bool {
        self >= Self::Clock
    }

    pub fn has_seed(self) -> bool {
        self >= Self::Seed
    }

    pub const fn feature(self) -> Feature {
        match self {
            Self::None => Feature::Original,
            Self::Runtime => Feature::WasiAnswers,
            Self::Clock => Feature::WallClock,
            Self::Seed => Feature::SafeDefaults,
        }
    }
}

impl Description {
    pub const fn wasi_answers(&self) -> WasiAnswers {
        WasiAnswers::of(self.answers_wasi, self.answers_clock, self.answers_seed)
    }

    #[must_use]
    pub fn with_wasi_answers(self, answers: WasiAnswers) -> Self {
        Self {
            answers_wasi: answers.has_runtime(),
            answers_clock: answers.has_clock(),
            answers_seed: answers.has_seed(),
            ..self
        }
    }

    /// The newest feature that nodes need to provide the policy's inputs.
    pub fn feature(&self) -> Feature {
        // A new field must not compile without a decision about its feature.
        let Self {
            name: _,
            version: _,
            memory_bytes: _,
            memory_schema: _,
            reasons: _,
            extra: _,
            transport: _,
            reads_authors,
            answers_wasi: _,
            answers_clock: _,
            answers_seed: _,
        } = self;
        let authors = if *reads_authors { Feature::AuthorFacts } else { Feature::Original };
        self.column_features().fold(authors.max(self.wasi_answers().feature()), Ord::max)
    }

    /// The text of a reason code; empty for code 0 and unknown codes.
    pub fn reason_text(&self, code: u16) -> &str {
        let Some(at) = usize::from(code).checked_sub(1) else { return "" };
        self.reasons.get(at).map(String::as_str).unwrap_or_default()
    }
}

/// Penalties for over-claims and fees for records. The reward policy returns them with each answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Tariff {
    /// Over-claim penalty, basis points of the claimed excess, up to 10,000.
    #[n(0)]
    pub overclaim_bp: u32,
    /// Minimum over-claim penalty, points.
    #[n(1)]
    pub overclaim_min: u32,
    /// Points per record.
    #[n(2)]
    pub record_fee: u32,
    /// Points per KiB of record body.
    #[n(3)]
    pub record_fee_kib: u32,
}

impl Default for Tariff {
    /// The tariff that `reward-flat` returns.
    fn default() -> Self {
        Self { overclaim_bp: 1_000, overclaim_min: 1, record_fee: 0, record_fee_kib: 0 }
    }
}

/// A reward policy's answer. Columns are in the order of the input.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Reward {
    /// Points for each member; a negative value takes from its earned points.
    pub points: Vec<i64>,
    /// Reason codes.
    pub reasons: Vec<u16>,
    /// Memory for the next round.
    pub memory: Vec<u8>,
    /// Penalty and fees from this round on.
    pub tariff: Tariff,
}

/// A ban policy's answer. Columns are in the order of the input.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Judgement {
    /// New number of strikes.
    pub strikes: Vec<u16>,
    /// Standing codes 0 good, 1 warned, 2 suspended, 3 banned. Only the host sets probation (4).
    pub standing: Vec<u8>,
    /// Rounds until the earliest return; 0 = none. For a ban this is its length. For a suspension it is only shown.
    pub until: Vec<u32>,
    /// Reason codes.
    pub reasons: Vec<u16>,
    /// Memory for the next round.
    pub memory: Vec<u8>,
}

/// One line that a policy wrote to `log`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    /// 0 trace, 1 debug, 2 info, 3 warn, 4 error.
    pub level: u8,
    /// Escaped text of limited length.
    pub message: String,
}

/// Result and cost of one evaluation.
#[derive(Clone, Debug)]
pub struct Evaluation<T> {
    /// The decision, or the fault if the policy failed.
    pub result: Result<T, Fault>,
    /// Fuel used.
    pub fuel: u64,
    /// Lines that the policy logged.
    pub log: Vec<LogLine>,
}

impl<T> Evaluation<T> {
    /// The evaluation of a native policy: it uses no fuel and logs nothing.
    pub const fn native(result: Result<T, Fault>) -> Self {
        Self { result, fuel: 0, log: Vec::new() }
    }
}

/// A policy that is ready to run. Implementations are pure: the same call gives the same answer and changes nothing.
pub trait Policy: Send + Sync {
    /// Its description for its config.
    fn description(&self) -> &Description;

    /// Decides points. Called for reward policies only.
    fn reward(&self, call: &Call<'_>) -> Evaluation<Reward>;

    /// Judges standing. Called for ban policies only.
    fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement>;

    /// Reviews records: one code per record, 0 = sign. Called for signing policies only.
    fn review(&self, review: &Review<'_>) -> Evaluation<Vec<u16>> {
        let _ = review;
        other_slot()
    }

    /// Builds one request per seed. Called for checks only, through [`exchange`](crate::model::checks::exchange).
    fn prepare_checks(&self, config: &str, now_ms: u64, seeds: &[Seed]) -> Evaluation<Vec<Request>> {
        let _ = (config, now_ms, seeds);
        other_slot()
    }

    /// Returns one verdict per reply. Called for checks only, through [`exchange`](crate::model::checks::exchange).
    fn grade_replies(&self, config: &str, replies: &[Reply]) -> Evaluation<Vec<Verdict>> {
        let _ = (config, replies);
        other_slot()
    }
}

fn other_slot<T>() -> Evaluation<T> {
    Evaluation::native(Err(Fault::new(FaultKind::NotPrepared, "this policy is for another slot")))
}

/// Limits for one evaluation, already scaled to the population. See `protocol.md#policy-inputs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PolicyLimits {
    /// Units of work that the engine allows.
    pub fuel: u64,
    /// Guest memory, bytes.
    pub memory_bytes: u64,
    /// Data that the component may return, bytes.
    pub output_bytes: u64,
    /// Wall-clock time, ms: a safety net. Fuel is the deterministic limit.
    pub deadline_ms: u64,
    /// `log` text per round, bytes.
    pub log_bytes: u64,
}

/// The cluster settings from which [`PolicyLimits`] are computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LimitSettings {
    /// Fuel for each call.
    #[n(0)]
    pub fuel_base: u64,
    /// Additional fuel per member.
    #[n(1)]
    pub fuel_member: u64,
    /// Guest memory for each call, bytes.
    #[n(2)]
    pub memory_base_bytes: u64,
    /// Additional guest memory per member, besides three times its `memory-bytes`.
    #[n(3)]
    pub memory_member_bytes: u64,
    /// Data that a policy may return beyond the size of its input columns and its memory, bytes.
    #[n(4)]
    pub output_base_bytes: u64,
    /// Wall-clock time of a call, ms.
    #[n(5)]
    pub deadline_ms: u64,
    /// `log` text per round, bytes.
    #[n(6)]
    pub log_bytes: u64,
    /// Largest `memory-bytes` of a policy.
    #[n(7)]
    pub state_bytes: u32,
}

impl Default for LimitSettings {
    /// The limits of a new cluster.
    fn default() -> Self {
        Settings::default().policy_limits()
    }
}

impl LimitSettings {
    /// Limits of one call with `columns_bytes` of columns, for `population` members with `memory_bytes` each.
    pub const fn scaled(&self, population: u64, memory_bytes: u64, columns_bytes: u64) -> PolicyLimits {
        PolicyLimits {
            fuel: self.fuel_base.saturating_add(self.fuel_member.saturating_mul(population)),
            memory_bytes: self
                .memory_base_bytes
                .saturating_add(self.memory_member_bytes.saturating_add(3 * memory_bytes).saturating_mul(population)),
            output_bytes: self
                .output_base_bytes
                .saturating_add(columns_bytes)
                .saturating_add(memory_bytes.saturating_mul(population)),
            deadline_ms: self.deadline_ms,
            log_bytes: self.log_bytes,
        }
    }
}
