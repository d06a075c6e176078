//! The details of one node as JSON.

use kernel::Digest;
use kernel::model::members::WarningCause;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::nodes::NodeView;
use super::{Cause, MaintenanceWindow, ObjectionView, OutageView, RetirementView};
use crate::action::Action;
use crate::checks::{MemberChecks, ServiceView};
use crate::kinds::Place;
use crate::typed::Typed;

/// A ban. The member stays banned and out of the queue until it connects again after the ban's last round.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BanNow {
    /// Last round of the ban.
    pub until_round: u64,
    /// Estimated end of that round, ms since 1970; rounds can be late.
    pub until_ms: u64,
    /// Why the member was banned.
    pub reason: Option<String>,
    /// Whether the last round is settled: the member may return on probation, but has not connected yet.
    pub over: bool,
    /// Whether the ban does not explain the member's silence: it was down before the ban, or has not returned in time.
    pub missing: bool,
}

/// Details of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeDetail {
    /// The same fields as in the list of nodes.
    #[serde(flatten)]
    pub node: NodeView,
    /// Number of strikes; null for a super.
    pub strikes: Option<u16>,
    /// The member's ban, even if its last round is over; null if the member is not banned.
    pub ban: Option<BanNow>,
    /// Why it has its standing.
    pub reason: Option<String>,
    /// What failed, if it is down or a policy has banned it for that; otherwise null.
    pub cause: Option<Cause>,
    /// The command that tests the cure; null if nothing has failed, or if the owner can only wait.
    pub action: Option<Action>,
    /// Its outage that lasts; null if there is none.
    pub outage: Option<OutageView>,
    /// Whether `outage` has had more than one failed round, so that it is worth a message.
    pub outage_confirmed: bool,
    /// Digest of the policy that decided its standing.
    #[schema(value_type = Option<String>)]
    pub decided_by: Option<Typed<Digest>>,
    /// Estimated earliest return from a suspension or ban, ms since 1970.
    pub earliest_return: Option<u64>,
    /// Remaining rounds of probation; null if it is not on probation.
    pub probation_left: Option<u32>,
    /// The active or next maintenance window; null if there is none.
    pub maintenance: Option<MaintenanceWindow>,
    /// The owner's latest objection, with its answer; null if there is none.
    pub objection: Option<ObjectionView>,
    /// The objections that were still open when the owner made the latest one, oldest first.
    #[serde(default)]
    pub earlier_objections: Vec<ObjectionView>,
    /// When and why the node was retired; null if it is not retired.
    pub retirement: Option<RetirementView>,
    /// The lowest free sequence for a request that the node's own key signs, other than a claim; null for a super.
    pub next_owner_sequence: Option<u64>,
    /// The same for a request about this node that its owner key signs; null if it has no owner.
    pub next_owner_key_sequence: Option<u64>,
    /// Points that are neither claimed nor paid out; null for a super.
    pub earned: Option<i64>,
    /// Total of points that payouts took and did not return; null for a super.
    pub paid_out: Option<i64>,
    /// Balance of the node's own wallet.
    pub wallet: i64,
    /// A problem that needs attention, such as a ban that comes if the node stays away; null if there is none.
    pub warning: Option<String>,
    /// What the warning is about: `suspension`, `ban`, `hold`, `failed_check`, `outdated`, `unpaid`, `no_points` or
    /// `certificate`. Unlike its text, these stay the same during a countdown.
    #[schema(value_type = Vec<String>)]
    pub warning_causes: Vec<Typed<WarningCause>>,
    /// The end of the certificate that the warning names, ms since 1970; null if it names none.
    pub certificate_until_ms: Option<u64>,
    /// `ip:port` of a second machine that connects with the same key; `hidden` if the client may not see
    /// addresses. Otherwise null.
    pub same_key: Option<String>,
    /// The last round in which it was up; null if there was none.
    pub last_up_round: Option<u64>,
    /// Number of rounds in the queue; null for a super.
    pub age_rounds: Option<u32>,
    /// When it first joined, ms since 1970; null for a super.
    pub joined_ms: Option<u64>,
    /// Class that the operator assigned; an input of policies. Null for a super.
    pub class: Option<u32>,
    /// Index of its network group; null for a super.
    pub group: Option<u32>,
    /// State in the queue: `out`, `entering`, `queued`, `leaving`, `outdated`; null for a super.
    #[schema(value_type = Option<String>)]
    pub place: Option<Typed<Place>>,
    /// The service that its follower declares; null if there is none, or if `endpoint` is null.
    pub service: Option<ServiceView>,
    /// Whether an operator approved `endpoint`. It then replaces the declared service.
    pub endpoint_approved: bool,
    /// The name that checks send in the header `Host` and in TLS; null if there is none, or if `endpoint` is null.
    pub server_name: Option<String>,
    /// Its latest checks; null if checks are off, if it was not in the queue, or if this super has just started.
    pub checks: Option<MemberChecks>,
}
