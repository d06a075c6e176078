//! Why a member has its standing and points, as JSON. A super's module `explain` collects the values.

use std::borrow::Cow;
use std::collections::BTreeMap;

use kernel::model::rounds::{Condition, Exception, ExcuseKind, Observation, Presence};
use kernel::rules::members::owner::objection::ObjectionStatus;
use kernel::{Digest, NodeId, Standing};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::{
    Cause, FormerKey, IncidentView, KeyView, ListMembership, MaintenanceWindow, NodeWarning, OutageView,
    ReliabilityView, StateView,
};
use crate::action::{Action, Machine};
use crate::checks::MemberChecks;
use crate::kinds::{AdviceCause, RecentRound};
use crate::points::EntryView;
use crate::rounds::{FaultView, RoundSummary};
use crate::standing::MoveView;
use crate::status::RefusalView;
use crate::typed::Typed;

/// What was seen and decided about a member in a round, and what comes next.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Explanation {
    /// The member's current key, also if the request named an earlier one.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The round that is explained; 0 before the first one.
    pub round: u64,
    /// The round as a whole; null if history has deleted it.
    pub summary: Option<RoundSummary>,
    /// What the supers saw; null if the member was not in the queue, or if this is no longer stored.
    pub seen: Option<SeenView>,
    /// The readings that the policies read; null if they read none, if these are no longer stored, or if the client may
    /// not see readings.
    pub reported: Option<super::PolicyReadings>,
    /// What the supers saw in this round, as in `now`; null if the member was out, or if history has deleted the round.
    #[schema(value_type = Option<String>)]
    pub observation: Option<Typed<Observation>>,
    /// This round in one word, as in `now`; null if `observation` is.
    #[schema(value_type = Option<String>)]
    pub condition: Option<Typed<Condition>>,
    /// Why this round gave no strike; null if the member served or was to blame, or if `observation` is null.
    pub excuse: Option<RoundExcuse>,
    /// The member in up to 30 stored rounds that end with this one, oldest first: `up`, `down`, `failed` (down by its
    /// check), `suspect` (the supers may be the cause), `maintenance`, `unknown` or `out` (not in the queue).
    #[schema(value_type = Vec<String>)]
    pub recent: Vec<Typed<RecentRound>>,
    /// The last round up to this one in which the member was up; null if none is known.
    pub last_up_round: Option<u64>,
    /// The component that checked its service; null if there was none, or if `seen` is null.
    pub check_policy: Option<PolicyPart>,
    /// The ban policy's part; null if there was none, or if `seen` is null.
    pub ban_policy: Option<PolicyPart>,
    /// What the ban policy asked for. Guardrails and probation may have led to another standing.
    pub verdict: Option<VerdictView>,
    /// Why the answers of the policies did not apply as they were: `suspension_held`, `ban_held`, `ban_deferred`,
    /// `earlier_ban` (a postponed ban replaced the verdict), `probation`, `goodbye`, `overridden` (by an operator),
    /// `outdated`, `retired`, `away` (not paid after a goodbye), `points_withheld` (from an excluded member),
    /// `points_limited`, `serving_ban`, `suspect_round` or `outage` (not seen since an outage of the supers).
    /// Rounds from before release 0.6.0 do not record them.
    #[schema(value_type = Vec<String>)]
    pub exceptions: Vec<Typed<Exception>>,
    /// The reward policy's part; null if there was none, or if `points` is null.
    pub reward_policy: Option<PolicyPart>,
    /// Points that the member gained or lost; null if it was not in the queue, or if history has deleted the round.
    pub points: Option<i64>,
    /// Changes of its standing, from the settlement of this round until the next one.
    pub moves: Vec<MoveView>,
    /// The other members that the ban policy hit in this round; null if that is no longer stored.
    pub others: Option<OthersHit>,
    /// The member's situation after the last settled round.
    pub now: Situation,
    /// Its uptime beside the network's median, and its forecast, after the last settled round.
    pub reliability: ReliabilityView,
    /// The rounds of its bans, oldest first. Each can be explained.
    pub ban_rounds: Vec<u64>,
    /// Its last 5 outages, newest first, whichever round is explained.
    pub outages: Vec<OutageView>,
    /// Its outages in the last 7 days, without maintenance.
    pub outages_7d: OutageSum,
    /// Its claims and penalties, whichever round is explained.
    pub claims: Claims,
    /// Its current or latest loss of good standing, whichever round is explained; null if history has none.
    pub last_incident: Option<IncidentView>,
    /// What failed in the last settled round, or led to the member's ban, whichever round is explained; null if nothing did.
    pub cause: Option<Cause>,
    /// What the owner can do now, the most urgent first.
    pub advice: Vec<Advice>,
    /// The sentences of `text` without the advice, in parts that a page can lay out.
    pub sections: Vec<Section>,
    /// All this in sentences for the node's owner. Their wording may change.
    pub text: Vec<Paragraph>,
}

/// Why a member that did not serve in a round got no strike.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RoundExcuse {
    /// `no_result`, `leaving`, `reconnecting`, `cut_off`, `outage`, `other_super`, `common_cause`, `patience`,
    /// `suspect_round`, `maintenance` or `never_passed`. Later releases may have other kinds.
    #[schema(value_type = String)]
    pub kind: Typed<ExcuseKind>,
    /// When it applies, as a clause that follows "because". The wording may change.
    pub reason: Cow<'static, str>,
    /// When it ends, as a phrase that follows "ends". The wording may change.
    pub end: Cow<'static, str>,
    /// The last round that it covers unless its cause returns; null if it ends with its cause.
    pub until_round: Option<u64>,
    /// Estimated end of that round, ms since 1970; null if it is settled.
    pub until_ms: Option<u64>,
}

/// The observations of a member in a round.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SeenView {
    /// What policies got: `up` or `down`; null if nobody could look, or the member had an excuse.
    #[schema(value_type = Option<String>)]
    pub presence: Option<Typed<Presence>>,
    /// `absent`, `missed`, `late`, `stale_nonce`, `out_of_turn`, `malformed`, `flood`, `unconfirmed`, `failed_check`,
    /// `common_cause`, `rejected`.
    pub facts: Vec<Cow<'static, str>>,
    /// The ping of each super; empty for a listed member, which gets none.
    pub supers: Vec<SightingView>,
    /// The checks of its service; null if checks were off.
    pub checks: Option<MemberChecks>,
}

/// The observation of one super.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SightingView {
    /// The super's seat in that round.
    pub seat: u8,
    /// The super's public key; null if it is not known.
    #[schema(value_type = Option<String>)]
    pub node: Option<Typed<NodeId>>,
    /// Display name; null if it has none, or has left the group.
    pub name: Option<String>,
    /// `answered`, `missed`, `not_pinged` (no connection, or the ping did not count) or `no_report`.
    pub result: Cow<'static, str>,
    /// Round-trip time, µs.
    pub rtt_us: Option<u32>,
}

/// A policy, and its reason for the decision on one member. Name, version and config are null if the cluster dropped the
/// policy before release 0.4.0.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PolicyPart {
    /// Digest of the policy.
    #[schema(value_type = String)]
    pub policy: Typed<Digest>,
    /// The policy's name, from its own description.
    pub name: Option<String>,
    /// The policy's version, from its own description.
    pub version: Option<String>,
    /// The policy's config. Keys that it lacks had the policy's defaults.
    #[schema(value_type = Option<Object>)]
    pub config: Option<Value>,
    /// The policy's reason; null if it gave none.
    pub reason: Option<String>,
    /// Why the policy failed; null if it did not.
    pub fault: Option<FaultView>,
}

/// The answer of a ban policy about one member.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct VerdictView {
    /// `good`, `warned`, `suspended` or `banned`.
    #[schema(value_type = String)]
    pub standing: Typed<Standing>,
    /// Number of strikes after the round.
    pub strikes: u16,
    /// Length of the ban or suspension, rounds.
    pub rounds: Option<u32>,
}

/// The other members that got a worse standing from the ban policy in a round.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct OthersHit {
    /// Number of members that were warned.
    pub warned: u32,
    /// Number of members that were suspended.
    pub suspended: u32,
    /// Number of members that were banned.
    pub banned: u32,
    /// Up to 10 of these changes, while history has them.
    pub moves: Vec<MoveView>,
}

/// Several outages of a member.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct OutageSum {
    /// Their number.
    pub count: u64,
    /// The time without service, ms.
    pub duration_ms: u64,
}

/// A member's situation after the last settled round.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Situation {
    /// Its state for people.
    #[serde(flatten)]
    pub state: StateView,
    /// Whether the active reward policy has paid any node.
    pub pays: bool,
    /// Those of its labels that an active policy reads as numbers, such as `{"bytes": "6000000000"}`.
    #[serde(default)]
    pub number_labels: BTreeMap<String, String>,
    /// The last settled round.
    pub round: u64,
    /// What the supers saw in it: `served`, `failed_check`, `no_answer`, `not_seen`, or `unobserved` if nobody could look.
    #[schema(value_type = String)]
    pub observation: Typed<Observation>,
    /// That round in one word: `up`, `down`, `doubtful` (the supers may be the cause), `maintenance`, `unobserved` or `out`.
    #[schema(value_type = String)]
    pub condition: Typed<Condition>,
    /// Why that round gave no strike; null if the member served, was to blame, or is out of the queue.
    pub excuse: Option<RoundExcuse>,
    /// When the last round in which it served was settled, ms since 1970; null if it never served.
    pub last_served_ms: Option<u64>,
    /// `good`, `warned`, `suspended`, `banned` or `probation`.
    #[schema(value_type = String)]
    pub standing: Typed<Standing>,
    /// Number of strikes.
    pub strikes: u16,
    /// Why it has its standing.
    pub reason: Option<String>,
    /// Whether it is out of the queue, and has not connected again.
    pub out: bool,
    /// Whether its owner has retired the node.
    pub retired: bool,
    /// When and why an operator expelled its key; null if it is not expelled.
    pub expelled: Option<KeyView>,
    /// Its row, if it is a listed member, which runs no follower; otherwise null.
    pub list: Option<ListMembership>,
    /// The key that owns its points; null if that is its own key, or if it is listed and nobody has claimed it.
    #[schema(value_type = Option<String>)]
    pub owner: Option<Typed<NodeId>>,
    /// The key that replaces its key at the next settlement; null if there is none.
    #[schema(value_type = Option<String>)]
    pub next_key: Option<Typed<NodeId>>,
    /// The address to which payouts assign its points; null if its owner has set none.
    pub payout_address: Option<String>,
    /// Total of its points that payouts took and did not return.
    pub paid_out: i64,
    /// Its last 16 earlier keys, oldest first.
    pub former_keys: Vec<FormerKey>,
    /// Whether its endpoint is in the pool; null if checks are off.
    pub in_pool: Option<bool>,
    /// Whether it is in the pool without a current pass.
    pub old_in_pool: bool,
    /// Its endpoint as `host:port` with the prefix of paths; null if it has none, if checks are off, or if it is not in the
    /// pool and addresses are hidden. A listed member always has its URL here.
    pub endpoint: Option<String>,
    /// The round until which it must keep passing to return to the pool after repeated failures; otherwise null.
    pub pool_return_round: Option<u64>,
    /// Its checks in the last settled round; null if there were none.
    pub checks: Option<MemberChecks>,
    /// The active or next maintenance window; null if there is none.
    pub maintenance: Option<MaintenanceWindow>,
    /// Status of the owner's latest objection: `open`, `accepted` or `rejected`; null if there is none.
    #[schema(value_type = Option<String>)]
    pub objection: Option<Typed<ObjectionStatus>>,
    /// Whether its owner can make an objection now.
    pub may_object: bool,
    /// When the pause after a rejected objection ends, ms since 1970; null if there is no such pause.
    pub may_object_ms: Option<u64>,
    /// Last round of its ban, or earliest return from its suspension.
    pub until_round: Option<u64>,
    /// Estimated end of that round, ms since 1970; null if it is settled.
    pub until_ms: Option<u64>,
    /// Remaining rounds of probation; null if it is not on probation.
    pub probation_left: Option<u32>,
    /// Number of suspect rounds in a row up to the last settled one, since an operator last accepted a round.
    pub suspect_rounds: u32,
    /// `suspended` or `banned`, if a guardrail held this move in the last settled round and it still waits for an
    /// operator; otherwise null.
    #[schema(value_type = Option<String>)]
    pub held: Option<Typed<Standing>>,
    /// A problem that needs attention; null if there is none.
    pub warning: Option<String>,
    /// All that is wrong with it, as in its detail.
    pub warnings: Vec<NodeWarning>,
    /// The limit of capacity at which a super refuses it; null if it has a place at any super.
    #[schema(required = true)]
    pub refused: Option<String>,
    /// Why a super refuses its connections, at a limit or otherwise; null if it has a place at any super.
    #[schema(required = true)]
    pub refusal: Option<RefusalView>,
    /// The worse standings that it reaches if it misses all rounds from now on; empty while an excuse delays the misses.
    pub thresholds: Vec<ThresholdView>,
    /// Number of rounds over which the ban policy was run to find the thresholds; 0 if it was not run.
    pub rounds_ahead: u32,
    /// `suspended` or `banned`, if a guardrail would hold this move for the rest of these rounds; otherwise null.
    #[schema(value_type = Option<String>)]
    pub held_ahead: Option<Typed<Standing>>,
    /// Whether the round after these would be suspect.
    pub suspect_ahead: bool,
}

/// A standing that a member reaches if it stays away.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ThresholdView {
    /// `warned`, `suspended` or `banned`.
    #[schema(value_type = String)]
    pub standing: Typed<Standing>,
    /// Number of further misses in a row that lead to it.
    pub misses: u32,
    /// The time that these rounds take, ms.
    pub in_ms: u64,
}

/// The subject of a part of an explanation. Show that of a later release like any other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Topic {
    /// The member's present situation.
    Now,
    /// What the owner can do. Only a paragraph has this subject.
    Advice,
    /// Its latest outages.
    Outages,
    /// Its uptime and its forecast.
    Uptime,
    /// Its claims and penalties.
    Claims,
    /// What the supers saw in the explained round.
    Seen,
    /// The checks of its service in that round.
    Checks,
    /// What the policies read in that round.
    Readings,
    /// What the policies decided in that round.
    Decided,
    /// Its points in that round, and its payouts.
    Pay,
    /// Its keys.
    Keys,
    /// A subject of a later release.
    #[default]
    #[serde(other)]
    Unknown,
}

/// Sentences about one subject.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Paragraph {
    /// What it is about.
    pub kind: Topic,
    /// The subject.
    pub title: String,
    /// Plain text. It may contain texts of policies and operators.
    pub sentences: Vec<String>,
    /// Whether it is evidence, which a reader needs only on request.
    pub evidence: bool,
}

/// One thing that the owner of a node can do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Advice {
    /// The cause, which stays the same in later releases: `no_connection`, `no_answer`, `late_answer`, `failed_check`,
    /// `invalid_messages`, `silent`, `unjudged`, `unchecked`, `outdated`, `left`, `refused`, `policy`, `operator`,
    /// `out_of_turn`, `recovering`, `banned`, `probation`, `expelled`, `retired`, `maintenance`, `objection`, `object`, `incident`,
    /// `earlier_ban` or `payout_address`. For a listed member also `dropped`, `checks_off`, `unclaimed` and `verify`.
    #[schema(value_type = String)]
    pub cause: Typed<AdviceCause>,
    /// Whole sentences, without the command. Their wording may change.
    pub text: String,
    /// The command that does it, to be run in the node's folder; null if there is none. The owner fills in the words in
    /// capitals. That of a listed member needs no folder.
    pub command: Option<String>,
    /// That command as a value, with the machine on which to run it; null if there is none.
    pub action: Option<Action>,
    /// The page of the console that has more, such as `#/objections`; null if there is none.
    pub link: Option<String>,
    /// The round whose explanation has more; null if there is none.
    pub round: Option<u64>,
}

impl Advice {
    /// The text, then the command and where to run it.
    pub fn sentences(&self) -> Vec<String> {
        let Some(action) = &self.action else { return vec![self.text.clone()] };
        let place = match action.machine {
            Machine::Super => "In a super's folder, the operator runs",
            Machine::Member => "In the node's folder on its machine, run",
            Machine::Owner => "On the machine with the owner key, run",
            Machine::Any | Machine::ThisNode | Machine::Validator | Machine::Unknown => "On any machine, run",
        };
        vec![self.text.clone(), format!("{place} {action}.")]
    }
}

/// What left a member's balance by claims and by penalties.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Claims {
    /// Total of its claims, without payouts.
    pub claimed: i64,
    /// Total of its penalties.
    pub penalties: i64,
    /// The last 5 of both, newest first, as far as they are among its latest 200 movements other than rewards.
    pub latest: Vec<EntryView>,
}

/// Sentences about one subject, in parts.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Section {
    /// What it is about.
    pub kind: Topic,
    /// The subject, without a time.
    pub title: String,
    /// The time that it is about, ms since 1970; null if there is none.
    pub time_ms: Option<u64>,
    /// The sentences. The texts of a sentence's parts, joined without spaces, are the sentence in plain text.
    pub sentences: Vec<Vec<Span>>,
    /// Whether it is evidence, which a reader needs only on request.
    pub evidence: bool,
}

/// A part of a sentence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Span {
    /// `text`; `time`; `code` for a command or a config; or `recent` for a whole sentence that draws the field `recent`
    /// in characters. Show other kinds as text.
    pub kind: Cow<'static, str>,
    /// Plain text. It may contain texts of policies and operators.
    pub text: String,
    /// The value of a time, ms since 1970; null for other kinds.
    pub time_ms: Option<u64>,
}
