//! The bodies of an operator's requests.
//!
//! Nodes reject unknown fields. A client therefore leaves out a field that the previous release lacks, unless it is
//! needed.

use std::collections::BTreeMap;

use kernel::model::access::OperatorRole;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::envelope::Envelope;

/// The reason for a change.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Reason {
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The report that a backup is verified and stored.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StoredBackup {
    /// The backup's cluster with its genesis, as in `/v1/status`.
    pub cluster: String,
}

/// A request to set the cluster's time back.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RewindBody {
    /// The current time by a clock that you trust, ms since 1970. The supers' clocks must be within 5 minutes of it.
    pub time_ms: u64,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// A ban by an operator, of `node` or `nodes`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BanBody {
    /// Public key of the member, 64 hex digits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Public keys of several members, at most 10,000. All are banned, or none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Vec<String>>,
    /// Length of the ban in rounds, from the last settled one.
    #[schema(minimum = 1)]
    pub rounds: u64,
    /// Reason for the change log and the member, at most 200 characters.
    pub reason: String,
    /// Only check the request, and return when the ban would end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// An operator's maintenance window for `node` or `nodes`, with `end_ms` or `duration_ms`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddMaintenanceBody {
    /// Public key of the member, 64 hex digits.
    pub node: Option<String>,
    /// Public keys of several members, at most 10,000. All get the window, or none.
    pub nodes: Option<Vec<String>>,
    /// Start, ms since 1970: between one round and 90 days ahead. The default is the earliest.
    pub start_ms: Option<u64>,
    /// End, ms since 1970.
    pub end_ms: Option<u64>,
    /// Length, ms: from one round to 30 days.
    pub duration_ms: Option<u64>,
    /// Reason for the change log and for everybody who may read about the members, at most 200 characters.
    pub reason: String,
    /// Only check the request, and return the window.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// The end of operators' maintenance windows for `node` or `nodes`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LiftMaintenanceBody {
    /// Public key of the member, 64 hex digits.
    pub node: Option<String>,
    /// Public keys of several members, at most 10,000.
    pub nodes: Option<Vec<String>>,
    /// Start of the window, ms since 1970. Without a start or an end, the window is active or starts within a round.
    pub start_ms: Option<u64>,
    /// End of the window, ms since 1970.
    pub end_ms: Option<u64>,
    /// Reason for the change log, at most 200 characters.
    pub reason: String,
    /// Only check the request, and return the number of members that would change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// The members whose bans and suspensions are lifted: `node`, `nodes`, or `policy` with `since`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LiftBody {
    /// Public key of a member.
    pub node: Option<String>,
    /// Public keys of several members.
    pub nodes: Option<Vec<String>>,
    /// Digest of a policy: lifts the bans and suspensions that it decided.
    pub policy: Option<String>,
    /// With `policy`: the first round of its decisions to lift.
    pub since: Option<u64>,
    /// Reason for the change log, at most 200 characters.
    pub reason: String,
    /// Only check the request, and return the number of members that it would change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// Points to pay from the treasury.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CompensateBody {
    /// The payments, at most 10,000.
    pub lines: Vec<CompensateLine>,
    /// Reason for the change log, at most 200 characters.
    pub reason: String,
    /// Identifies the compensation, at most 200 bytes: a second request with the same key is rejected as `paid_before`.
    /// With the key of `pingward compensate`, a member that was paid for a line's round gives `line_paid`.
    /// Without a key, each request pays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Pay nothing: return what would be paid, and which lines would be refused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// A payment to one member.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CompensateLine {
    /// Public key of the member, 64 hex digits.
    pub node: String,
    /// Amount in points, at least 1.
    #[schema(minimum = 1)]
    pub points: i64,
    /// The settled round that the payment compensates for.
    pub round: u64,
    /// Reason for this payment, at most 200 characters; the default is the reason of the compensation.
    pub reason: Option<String>,
}

/// The class of a member.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClassBody {
    /// The class, a number that is an input of policies.
    pub class: u32,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The endpoint at which supers check a member, and which the pool publishes.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EndpointBody {
    /// `HOST:PORT` or `HOST:PORT/PATH`. The host is a DNS name or an IP address, with IPv6 in brackets.
    pub endpoint: String,
    /// The name for the header `Host` and for TLS; the default is the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Accept an `endpoint` that seems to contain a key. It becomes public.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub declare_public: bool,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// Settings to change, either all or none.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetBody {
    /// Values by key, such as `round.interval_ms`: a whole number, `true` or `false`, or text.
    #[schema(value_type = Object)]
    pub settings: BTreeMap<String, Value>,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// A super to add to the group.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddBody {
    /// Public key of the super, 64 hex digits.
    pub node: String,
    /// gRPC address at which the other supers reach it, `host:port`.
    pub address: String,
}

/// The reason for a removal.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveBody {
    /// Reason for the change log and the removed super, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The members to remove.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveAbsentBody {
    /// Remove the members that could have joined again for this number of days, but did not. 0 removes all that left.
    pub absent_days: u64,
    /// Remove nothing: return how many members would be removed.
    #[serde(default)]
    pub dry_run: bool,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// An operator's answer to an objection.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ObjectionAnswerBody {
    /// `true` ends the contested decision, and leaves later ones in force; `false` changes no standing.
    pub accept: bool,
    /// The text for the owner and the change log: one public line of at most 1,000 characters.
    pub reason: String,
    /// The `number` of the objection; the default is the member's oldest open one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u32>,
}

/// A role that needs a permit.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum PermitRole {
    /// A super.
    Super,
    /// A validator.
    Validator,
    /// A follower: the permit is an invitation.
    Follower,
}

/// A new permit.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IssuePermit {
    /// SHA-256 of a new random secret.
    pub digest: String,
    /// The role that the node gets.
    pub role: PermitRole,
    /// How long the permit is valid, ms; at most 30 days.
    pub valid_ms: u64,
    /// Number of keys that an invitation admits; the default is 1. Only for `follower`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    pub uses: Option<u32>,
    /// The class of a new member; the default is 0. Only for `follower`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<u32>,
    /// The key that owns the points of a new member, 64 hex digits. Only for `follower`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The approved endpoint of a new member, `HOST:PORT` or `HOST:PORT/PATH`. It needs the role `admin`. Only for
    /// `follower`, with one use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// With `endpoint`: the name for the header `Host` and for TLS; the default is the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Accept an `endpoint` that seems to contain a key. It becomes public.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub declare_public: bool,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// A permit to revoke.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RevokePermit {
    /// SHA-256 of its secret, as in the list of permits.
    pub digest: String,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The terms under which a key may join.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AdmitBody {
    /// The class of a new member; the default is 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<u32>,
    /// The key that owns the points of a new member, 64 hex digits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The approved endpoint of a new member, `HOST:PORT` or `HOST:PORT/PATH`. It needs the role `admin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// With `endpoint`: the name for the header `Host` and for TLS; the default is the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Accept an `endpoint` that seems to contain a key. It becomes public.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub declare_public: bool,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The reason for an expulsion.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ExpelBody {
    /// Reason for the change log and the node's owner, at most 200 characters.
    pub reason: String,
}

/// What an operator may do. Each role includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum RoleName {
    /// Reads everything, including backups, history and addresses.
    Auditor,
    /// Also handles bans, objections, classes and invitations.
    Operator,
    /// Does the rest.
    Admin,
}

impl From<RoleName> for OperatorRole {
    fn from(role: RoleName) -> Self {
        match role {
            RoleName::Auditor => Self::Auditor,
            RoleName::Operator => Self::Operator,
            RoleName::Admin => Self::Admin,
        }
    }
}

impl From<OperatorRole> for RoleName {
    fn from(role: OperatorRole) -> Self {
        match role {
            OperatorRole::Auditor => Self::Auditor,
            OperatorRole::Operator => Self::Operator,
            OperatorRole::Admin => Self::Admin,
        }
    }
}

/// A new named operator.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddOperator {
    /// Name for the change log: at most 32 characters of a-z, 0-9 and `-`.
    pub name: String,
    /// What the operator may do.
    pub role: RoleName,
    /// SHA-256 of a new random token, over the text that follows `Bearer `.
    pub digest: String,
    /// How long the token is valid, ms; the default is until it is revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    pub valid_ms: Option<u64>,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// An envelope with a new list of approvers.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SetApprovers {
    /// The signed ApproversPayload.
    #[serde(flatten)]
    pub envelope: Envelope,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// An activation of a staged policy.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ActivateBody {
    /// Digest of the staged policy.
    pub digest: String,
    /// The first round that it decides; the default is the earliest possible one.
    pub round: Option<u64>,
    /// Skip the notice period of `guardrails.notice_rounds`. The change log records the emergency, and all nodes are
    /// notified of it.
    #[serde(default)]
    pub emergency: bool,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// An activation of staged policies in several slots: all or none.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ActivateAllBody {
    /// Digests of the staged policies, at most one for each slot.
    pub digests: Vec<String>,
    /// The first round that they decide; the default is the latest of their earliest rounds.
    pub round: Option<u64>,
    /// Skip the notice period of `guardrails.notice_rounds`. The change log records the emergency, and all nodes are
    /// notified of it.
    #[serde(default)]
    pub emergency: bool,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
    /// Schedule nothing: check the request, and return the round and the verdict on each policy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// The policy to simulate.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ShadowBody {
    /// Digest of a staged policy; null ends the simulation.
    #[serde(default)]
    pub digest: Option<String>,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// A validator to add.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddValidator {
    /// Public key of the validator, 64 hex digits.
    pub node: String,
    /// gRPC address at which other validators and followers reach it, `host:port`.
    pub address: String,
    /// Display name. If it is empty, a validator of the set keeps its name.
    #[serde(default)]
    pub name: String,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The batches to retry.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RetryBody {
    /// Number of one batch. Give either this or `all`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<u64>,
    /// Retry every unsealed batch.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all: bool,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The set of validators to reopen.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReopenSetBody {
    /// A set of an earlier incarnation, as `"GENESIS:3"`.
    pub set: String,
    /// The new end for all sets of that incarnation, ms since 1970. Required if it has no end; otherwise that stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The sets of validators to withdraw, or to reinstate.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetsBody {
    /// Each is a version such as `"3"`, or `"GENESIS:3"` for a set of an earlier incarnation; from 1 to 1,000.
    pub sets: Vec<String>,
    /// Reason for the change log, at most 200 characters.
    pub reason: String,
}
