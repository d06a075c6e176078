//! The call of a policy in a round, as JSON. Values have the codes and bits of the policy interface, so that the call
//! can be repeated exactly.

use std::collections::BTreeMap;

use kernel::model::policies::{FaultKind, Slot, Tariff, WasiAnswers};
use kernel::{Digest, NodeId};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::checks::MemberChecks;
use crate::typed::Typed;

/// The input and the answer of a policy in a round. They are rebuilt from history; their digest matches the one in the
/// round's settlement.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct InputsView {
    /// Round number.
    pub round: u64,
    /// `reward` or `ban`.
    #[schema(value_type = String)]
    pub slot: Typed<Slot>,
    /// The cluster, as `id#genesis`.
    pub cluster: String,
    /// Digest of the policy.
    #[schema(value_type = String)]
    pub policy: Typed<Digest>,
    /// SHA-256 of the policy's component.
    #[schema(value_type = String)]
    pub component: Typed<Digest>,
    /// The policy's name, from its own description.
    pub name: String,
    /// The policy's version, from its own description.
    pub version: String,
    /// The policy's config.
    #[schema(value_type = Object)]
    pub config: Value,
    /// Bytes that the policy stores per member.
    pub memory_bytes: u32,
    /// Texts of the policy's reason codes; the text of code *i* is entry *i* - 1.
    pub reasons: Vec<String>,
    /// The engine that ran the policy.
    pub engine: String,
    /// Whether the policy got answers from WASI. If this is absent, every call of WASI was a fault.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub answers_wasi: bool,
    /// Whether its wall clock showed `now_ms`. If this is absent, reading that clock was a fault.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub answers_clock: bool,
    /// Whether its random bytes followed from `seed`. If this is absent, every round had the same ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub answers_seed: bool,
    /// SHA-256 of the policy's complete input, for all members.
    #[schema(value_type = String)]
    pub input: Typed<Digest>,
    /// Time of the settlement, ms since 1970.
    pub now_ms: u64,
    /// Time since the previous settlement, ms.
    pub elapsed_ms: u64,
    /// Length of a round, ms.
    pub interval_ms: u64,
    /// Whether the guard distrusted the observations of the round.
    pub suspect: bool,
    /// Digest of the previous settlement, hex.
    pub seed: String,
    /// Number of members in the round; `members` has fewer if the request selected some.
    pub population: usize,
    /// The cluster settings that applied, by key.
    pub settings: BTreeMap<String, String>,
    /// Names of the extra columns.
    pub extra: Vec<String>,
    /// Why the policy's answer was discarded; null if it was used. A discarded answer is still shown in `members`.
    pub fault: Option<FaultSaid>,
    /// The penalties and fees that a reward policy set; null if it set none.
    pub tariff: Option<TariffView>,
    /// The members, in the order of the policy's input.
    pub members: Vec<InputRow>,
}

impl InputsView {
    /// The answers that the policy got from WASI.
    pub const fn wasi_answers(&self) -> WasiAnswers {
        WasiAnswers::of(self.answers_wasi, self.answers_clock, self.answers_seed)
    }

    /// Whether WASI gave the policy random bytes that did not depend on the round.
    pub const fn has_fixed_random(&self) -> bool {
        self.answers_wasi && !self.answers_seed
    }
}

/// Why a policy's answer was discarded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FaultSaid {
    /// Kind of the fault, as in `GET /v1/rounds/{round}`.
    #[schema(value_type = String)]
    pub kind: Typed<FaultKind>,
    /// Description for people; the panic message after a panic.
    pub message: String,
}

/// Penalties for claims above the earned points, and fees for records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TariffView {
    /// Penalty in basis points of the excess.
    pub overclaim_bp: u32,
    /// Minimum penalty, in points.
    pub overclaim_min: u32,
    /// Points per record.
    pub record_fee: u32,
    /// Points per KiB of record body.
    pub record_fee_kib: u32,
}

impl From<Tariff> for TariffView {
    fn from(Tariff { overclaim_bp, overclaim_min, record_fee, record_fee_kib }: Tariff) -> Self {
        Self { overclaim_bp, overclaim_min, record_fee, record_fee_kib }
    }
}

/// A member as the policy saw it. Codes and bits are defined in `wit/policy.wit`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct InputRow {
    /// The member's public key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; can be empty.
    pub name: String,
    /// 0 down, 1 up, 2 unknown.
    pub presence: u8,
    /// Fact bits of the round.
    pub facts: u16,
    /// Lowest round trip, µs; 0 = not measured.
    pub rtt_us: u32,
    /// Seats of supers, as bits: those that pinged it in the high byte, those that got an answer in the low byte.
    pub observers: u16,
    /// Number of rounds in the queue.
    pub age: u32,
    /// 0 good, 1 warned, 2 suspended, 3 banned, 4 probation.
    pub standing: u8,
    /// Number of strikes.
    pub strikes: u16,
    /// Earned points that are not claimed yet.
    pub earned: u64,
    /// The `data` value of its last pong.
    pub data: u64,
    /// Class that the operator assigned.
    pub class: u32,
    /// Index of its network group.
    pub group: u32,
    /// Flag bits.
    pub flags: u32,
    /// The policy's memory of the member before the call, hex.
    pub memory: String,
    /// Values of the extra columns, in the order of their names.
    pub extra: Vec<i64>,
    /// The checks of its service; null if checks were off. The policy saw them only through `presence`, `facts` and
    /// `extra`.
    pub checks: Option<MemberChecks>,
    /// The policy's answer; null if it returned none.
    pub answer: Option<RowAnswer>,
    /// The policy's memory of the member after the call, hex; null if the policy returned none.
    pub memory_after: Option<String>,
}

/// A policy's answer for a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum RowAnswer {
    /// From a ban policy.
    Judged(JudgedView),
    /// From a reward policy.
    Paid(PaidView),
}

/// A ban policy's answer for a member, before guardrails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JudgedView {
    /// Code of the new standing.
    pub standing: u8,
    /// New number of strikes.
    pub strikes: u16,
    /// Number of rounds until the earliest return.
    pub until: u32,
    /// Reason code, 0 = none.
    pub reason: u16,
}

/// A reward policy's answer for a member, before limits are applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PaidView {
    /// Points that the member gains or loses.
    pub points: i64,
    /// Reason code, 0 = none.
    pub reason: u16,
}
