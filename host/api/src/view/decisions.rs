//! The answers to an operator's changes, as JSON.

use std::borrow::Cow;

use kernel::{Digest, NodeId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Difference, ValueInUse};
use crate::typed::Typed;

/// When a change takes effect.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = From)]
pub struct EffectiveFrom {
    /// The first round to which the change applies.
    pub round: u64,
    /// Number of members whose policy memory is not taken over from the active policy. It starts empty, or as it
    /// was saved.
    pub memory_empty: u64,
    /// Number of members whose strikes are not taken over from the active policy. They start at 0, or as they were
    /// saved.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub strikes_reset: u64,
    /// The digest of the scheduled policy that a rollback has cancelled; the active one stays. Absent otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub cancelled: Option<Typed<Digest>>,
}

/// The result of a change.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Changed {
    /// Number of changed items.
    pub changed: u64,
    /// Remarks for people, for example that a number is rounded. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

impl Changed {
    /// A result without notes.
    pub const fn new(changed: u64) -> Self {
        Self { changed, notes: Vec::new() }
    }
}

/// The result of setting the cluster's time back.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Rewound {
    /// How far the time went back, ms.
    pub rewound_ms: u64,
}

/// The new trusted round.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Accepted {
    /// The trusted round. Later rounds are compared with the presence of its members.
    pub round: u64,
    /// Number of members that were up in the trusted round.
    pub up: u64,
}

/// A ban that was set.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Banned {
    /// Public key of the member; absent if the request has `nodes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub node: Option<Typed<NodeId>>,
    /// Number of banned members; absent unless the request has `nodes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed: Option<u64>,
    /// Last round of the ban.
    pub until_round: u64,
    /// Estimated end of that round, ms since 1970.
    pub until_ms: u64,
    /// Reason for the ban.
    pub reason: String,
}

/// A compensation that was paid completely.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Compensated {
    /// Number of payments.
    pub lines: u64,
    /// Total of all payments in points.
    pub points: i64,
}

/// What a compensation would do.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CompensationDryRun {
    /// Whether the compensation would be paid. It is not if a line would be refused, because all lines are paid or none.
    pub accepted: bool,
    /// Total of all lines in points.
    pub points: i64,
    /// Why the whole compensation would be refused, even if each line is valid; null if it would not.
    pub refused: Option<String>,
    /// The lines, in the order of the request.
    pub lines: Vec<DryRunLine>,
}

/// A line of a compensation that was not paid.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DryRunLine {
    /// Public key of the member.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Its display name; null if it has none.
    pub name: Option<String>,
    /// Amount in points.
    pub points: i64,
    /// The round that the payment would compensate for.
    pub round: u64,
    /// Why the line would be refused; null if it is valid.
    pub refused: Option<String>,
    /// Whether that is because an earlier compensation paid the member these points for this round.
    pub paid_before: bool,
}

/// An effect of a changed setting on members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Warning {
    /// Key of the setting.
    pub setting: Cow<'static, str>,
    /// Number of affected members.
    pub members: u64,
    /// Description of the effect.
    pub text: String,
    /// The keys of all members that the change would remove, stop paying or otherwise alter; empty for an estimate.
    pub nodes: Vec<String>,
}

/// An accepted change of settings.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SettingsChanged {
    /// The first round to which the whole change applies.
    pub round: u64,
    /// Always 0: policies keep their memory.
    pub memory_empty: u64,
    /// Estimated time until that round begins, ms.
    pub applies_in_ms: u64,
    /// Effects of the change on members; empty if there are none.
    pub warnings: Vec<Warning>,
    /// The named settings for which the cluster uses another value than the one that is set. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub in_use: Vec<ValueInUse>,
}

/// The effects that a change of settings would have.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SettingsPreview {
    /// The settings that would change, compared with the latest ones, which may be scheduled and not active yet.
    pub diff: Vec<Difference>,
    /// Effects of the change on members; empty if there are none.
    pub warnings: Vec<Warning>,
    /// The named settings for which the cluster would use another value than the one that is set. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub in_use: Vec<ValueInUse>,
    /// Confirms that enforcing checks would make no member down; absent for any other change or result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(count: &u64) -> bool {
    *count == 0
}
