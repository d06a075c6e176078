//! The bodies and answers that several changes by operators share.
//!
//! Nodes reject unknown fields in any body. A client therefore leaves out a field that the previous release lacks, unless
//! it is needed.

use std::borrow::Cow;

use kernel::Digest;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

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

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// The reason for a change.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Reason {
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}
