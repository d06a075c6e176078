//! The settlement of a round: the merged report and the decisions of the policies.

use minicbor::{Decode, Encode};

use crate::model::policies::{Fault, Tariff};
use crate::model::rounds::{Report, SignedPartialReport};
use crate::{Digest, LogIndex, RoundId, Term};

/// See [`Command::Settle`](super::Command::Settle).
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Settle {
    /// The round to settle, as in the report. The settlement is refused unless this is the round after the last settled
    /// one.
    #[n(0)]
    pub round: RoundId,
    /// The term in which it was observed.
    #[n(1)]
    pub term: Term,
    /// Time set by the leader, ms since 1970.
    #[n(2)]
    pub now_ms: u64,
    /// Version of the settings that the leader used. The settlement is refused if another version is active.
    #[n(3)]
    pub settings_version: u64,
    /// The merged report, with the guard's result.
    #[n(4)]
    pub report: Report,
    /// The partial reports that it was merged from: evidence for audits, not used by `apply`.
    #[n(5)]
    pub partials: Vec<SignedPartialReport>,
    /// The ban policy's part.
    #[n(6)]
    pub ban: SlotDecision<BanColumns>,
    /// The reward policy's part.
    #[n(7)]
    pub reward: SlotDecision<RewardColumns>,
    /// Name and version of the engine that ran the policies.
    #[n(8)]
    pub engine: String,
    /// Log index of the state that the policies saw: the settlement of the previous round, or a later entry.
    #[n(9)]
    pub state_index: LogIndex,
}

/// A slot's part of a settlement: its policy, and the result of that policy.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SlotDecision<T> {
    /// The policy that was active for the round; `None` for a slot without one. A settlement with another policy is
    /// refused.
    #[n(0)]
    pub policy: Option<Digest>,
    /// SHA-256 of its input; `None` if it was not called.
    #[n(1)]
    pub input: Option<Digest>,
    #[n(2)]
    pub answer: Answer<T>,
    /// Fuel that it used.
    #[n(3)]
    pub fuel: u64,
}

/// The result of a policy's run for a round.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Answer<T> {
    /// It decided.
    #[n(0)]
    Columns(#[n(0)] T),
    /// It failed: the neutral decision applies.
    #[n(1)]
    Fault(#[n(0)] Fault),
    /// It was not called: the slot has no policy, or it is the ban policy, the round is suspect, and no suspended
    /// member has answered.
    #[n(2)]
    NotCalled,
}

impl<T> Answer<T> {
    /// The fault, if it failed.
    pub const fn fault(&self) -> Option<&Fault> {
        match self {
            Self::Fault(fault) => Some(fault),
            Self::Columns(_) | Self::NotCalled => None,
        }
    }
}

/// A ban policy's answer as encoded in the settlement: columns with one value per member, and its memory.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct BanColumns {
    /// Strikes after the round.
    #[n(0)]
    pub strikes: Vec<u16>,
    /// Standing codes.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub standing: Vec<u8>,
    /// Rounds until the earliest return; 0 = none.
    #[n(2)]
    pub until: Vec<u32>,
    /// Reason codes.
    #[n(3)]
    pub reasons: Vec<u16>,
    /// Change of memory: the XOR of the memory before and after, deflated. Empty if nothing changed.
    #[cbor(n(4), with = "minicbor::bytes")]
    pub delta: Vec<u8>,
}

/// A reward policy's answer as encoded in the settlement: columns with one value per member, memory and tariff.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct RewardColumns {
    #[n(0)]
    pub points: Vec<i64>,
    /// Reason codes.
    #[n(1)]
    pub reasons: Vec<u16>,
    /// Change of memory, as in [`BanColumns::delta`].
    #[cbor(n(2), with = "minicbor::bytes")]
    pub delta: Vec<u8>,
    /// Penalty and fees.
    #[n(3)]
    pub tariff: Tariff,
}
