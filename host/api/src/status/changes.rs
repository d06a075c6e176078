//! The change log as JSON, with names in place of keys and digests.

use std::borrow::Cow;

use kernel::model::policies::Slot;
use kernel::{Digest, NodeId};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::paging::HistoryLinks;
use crate::policies::Difference;
use crate::typed::Typed;

/// The values of `topic` in a change.
pub const CHANGE_TOPICS: [&str; 6] = ["policies", "settings", "nodes", "points", "access", "cluster"];

kernel::named_enum! {
    /// The `kind` of a change.
    pub enum ChangeKind {
        Activation = "activation",
        Admission = "admission",
        Approved = "approved",
        Approvers = "approvers",
        AutomaticRollback = "automatic_rollback",
        Ban = "ban",
        Batch = "batch",
        Builtin = "builtin",
        Cancelled = "cancelled",
        Class = "class",
        Compensation = "compensation",
        Deductions = "deductions",
        Endpoint = "endpoint",
        Expulsion = "expulsion",
        FeatureLevel = "feature_level",
        FilePolicy = "file_policy",
        Forgery = "forgery",
        KeyReplaced = "key_replaced",
        Labels = "labels",
        Lift = "lift",
        List = "list",
        Maintenance = "maintenance",
        MovesAccepted = "moves_accepted",
        Objection = "objection",
        Operator = "operator",
        Other = "other",
        Owner = "owner",
        Page = "page",
        PayPause = "pay_pause",
        Payout = "payout",
        Presence = "presence",
        Records = "records",
        Removal = "removal",
        Request = "request",
        Restore = "restore",
        Rollback = "rollback",
        Setting = "setting",
        Shadow = "shadow",
        Staged = "staged",
        Super = "super",
        Time = "time",
        Token = "token",
        Validator = "validator",
    }
}

/// An entry of the change log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangeView {
    /// Log index of the change.
    pub index: u64,
    /// Number of this change among those with the same log index.
    pub part: u32,
    /// Time of the change, ms since 1970.
    pub time_ms: u64,
    /// Who made the change: an operator (`token`, `socket`, `file`, `console`), or `cluster` for an automatic change.
    pub by: Cow<'static, str>,
    /// The named operator whose token made the change; null for all other changes.
    pub operator: Option<String>,
    /// Public key of the super that received an operator's request; null for other changes, and before feature level 5.
    #[serde(rename = "super")]
    pub via: Option<String>,
    /// Display name of that super; null if it has none, or has left the group.
    pub super_name: Option<String>,
    /// What changed.
    pub what: String,
    /// The value before; null if there was none.
    pub from: Option<String>,
    /// The value after; null if there is none.
    pub to: Option<String>,
    /// Why it changed; null if no reason was given.
    pub reason: Option<String>,
    /// Who made the change, for people: the operator's name, or else `admin token`, `admin socket`, `config file`,
    /// `console` or `cluster`.
    pub author: String,
    /// The change as one line for people, such as `banned home-1 (6a1ae8e9) through round 599`.
    pub text: String,
    /// `policies`, `settings`, `nodes`, `points`, `access` or `cluster`.
    pub topic: Cow<'static, str>,
    /// What happened. Later releases can add kinds.
    ///
    /// Policies: `staged`, `approved`, `shadow`, `activation`, `rollback`, `automatic_rollback`, `cancelled`,
    /// `moves_accepted`, `builtin`, `file_policy`, `approvers`. Releases before 0.6.0 stored a rollback as an activation.
    /// Settings: `setting`. Nodes: `ban`, `lift`, `objection`, `removal`, `class`, `endpoint`, `admission`, `expulsion`,
    /// `key_replaced`, `maintenance`. Points: `compensation`, `payout`. Access: `operator`, `token`, `request`. Cluster:
    /// `super`, `validator`, `presence`, `batch`, `forgery`, `time`, `feature_level`, `restore`, `other`.
    #[schema(value_type = String)]
    pub kind: Typed<ChangeKind>,
    /// Whether this is only bookkeeping of a super that starts or reads its config file.
    pub routine: bool,
    /// The slot of a change of policies; otherwise null.
    #[schema(value_type = Option<String>)]
    pub slot: Option<Typed<Slot>>,
    /// The first round of the new policy, for an activation or a rollback; otherwise null.
    pub round: Option<u64>,
    /// The name of a payout that was closed or returned; otherwise null.
    pub payout: Option<String>,
    /// The nodes that `text` names.
    pub nodes: Vec<NamedNode>,
    /// The values that a setting or a change of the active policy changed. Empty for other changes, and if a
    /// policy is no longer stored.
    pub diff: Vec<Difference>,
    /// The policy that was active when an activation or a rollback was scheduled. Null for other changes, if the slot
    /// was neutral, and if the policy is no longer stored.
    pub replaced: Option<Box<ReplacedPolicy>>,
}

/// The policy whose digest is in `from` of a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReplacedPolicy {
    /// The policy's name, from its own description.
    pub name: String,
    /// SHA-256 of the component's bytes.
    #[schema(value_type = String)]
    pub component: Typed<Digest>,
    /// The policy's config.
    #[schema(value_type = Object)]
    pub config: Value,
}

/// A node that a text names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NamedNode {
    /// The node's current public key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The words that stand for the node in the text.
    pub label: String,
}

/// A page of the change log.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Changes {
    /// The changes, oldest first.
    pub changes: Vec<ChangeView>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: HistoryLinks,
}
