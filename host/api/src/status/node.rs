//! The status and the health of a node.

use std::borrow::Cow;

use config::Role;
use kernel::model::policies::Slot;
use kernel::model::rounds::Presence;
use kernel::{Digest, NodeId, Standing};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::action::Hint;
use crate::checks::{ChecksStatus, HealthView, MemberChecks, ServiceView};
use crate::directory::ValidatorEntry;
use crate::members::{IncidentView, MaintenanceWindow, OutageView, StateView};
use crate::policies::RulesView;
use crate::problem::ProblemView;
use crate::records::RecordFeeView;
use crate::rounds::HistoryReach;
use crate::typed::Typed;

/// The status of a node.
///
/// A super also has the fields of GroupStatus, a follower those of OwnStatus, and a validator those of ValidatorStatus.
/// Followers and validators have those of RecordsStatus too.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct Status {
    /// The node's public key, 64 hex digits.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// `super`, `follower`, `validator` or `bootstrap`.
    #[schema(value_type = String)]
    pub role: Typed<Role>,
    /// Release version of the software.
    pub version: Cow<'static, str>,
    /// Protocol version of the node.
    pub protocol: String,
    /// The cluster, as `id#genesis`; null if the node has not joined one yet.
    pub cluster: Option<String>,
    /// Public key of the leader; null if this node knows none.
    #[schema(value_type = Option<String>)]
    pub leader: Option<Typed<NodeId>>,
    /// The last settled round, 0 before the first; null if the node does not know it.
    pub round: Option<u64>,
    /// Whether the last settled round is suspect; null before the first, and on nodes that do not know it.
    pub suspect: Option<bool>,
    /// Time since the start of the process, ms.
    pub uptime_ms: u64,
    /// The cluster's time, ms since 1970; null if this node does not know it. Signed payloads expire by this time, not
    /// by the signer's clock.
    pub time_ms: Option<u64>,
    /// The price of a record; null if this node does not know it. A follower can take ten minutes to learn of a change.
    pub record_fee: Option<RecordFeeView>,
    /// Fields of a super.
    #[serde(flatten)]
    pub group: Option<GroupStatus>,
    /// Fields of a follower.
    #[serde(flatten)]
    pub own: Option<OwnStatus>,
    /// Fields of a validator.
    #[serde(flatten)]
    pub validator: Option<ValidatorStatus>,
    /// Fields of a node that accepts records.
    #[serde(flatten)]
    pub kept: Option<RecordsStatus>,
}

/// Reads the parts that the node's role has. A derived implementation would turn an unreadable part into `None`, and
/// would give a field that several roles have, such as `clock_off_ms`, only to the first part.
impl<'de> Deserialize<'de> for Status {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::read(&Value::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

impl Status {
    fn read(json: &Value) -> Result<Self, serde_json::Error> {
        #[derive(Deserialize)]
        struct CommonFields {
            node: Typed<NodeId>,
            name: Option<String>,
            role: Typed<Role>,
            version: Cow<'static, str>,
            protocol: String,
            cluster: Option<String>,
            leader: Option<Typed<NodeId>>,
            round: Option<u64>,
            suspect: Option<bool>,
            uptime_ms: u64,
            time_ms: Option<u64>,
            record_fee: Option<RecordFeeView>,
        }

        let CommonFields {
            node,
            name,
            role,
            version,
            protocol,
            cluster,
            leader,
            round,
            suspect,
            uptime_ms,
            time_ms,
            record_fee,
        } = CommonFields::deserialize(json)?;

        let is = |wanted: Role| role == wanted;
        let group = is(Role::Super).then(|| GroupStatus::deserialize(json)).transpose()?;
        let own = is(Role::Follower).then(|| OwnStatus::deserialize(json)).transpose()?;
        let validator = is(Role::Validator).then(|| ValidatorStatus::deserialize(json)).transpose()?;
        let kept = (own.is_some() || validator.is_some()).then(|| RecordsStatus::deserialize(json)).transpose()?;

        Ok(Self {
            node,
            name,
            role,
            version,
            protocol,
            cluster,
            leader,
            round,
            suspect,
            uptime_ms,
            time_ms,
            record_fee,
            group,
            own,
            validator,
            kept,
        })
    }
}

/// The status of a super.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct GroupStatus {
    /// `disk`, or `memory` if no data survives a restart.
    pub storage: Cow<'static, str>,
    /// The URL that this super announces to the owners of nodes; null if it announces none.
    pub public_url: Option<String>,
    /// The version of the rules and of the stored data. It rises when all supers run a release that supports it.
    pub feature_level: u32,
    /// The current Raft term.
    pub term: u64,
    /// Time of the last settlement, ms since 1970; null before the first.
    pub settled_ms: Option<u64>,
    /// Time of the last change in this super's state, ms since 1970; null if it has no cluster yet.
    pub state_ms: Option<u64>,
    /// Number of consecutive suspect rounds up to the last one.
    pub suspect_rounds: u32,
    /// The last round that was not suspect; null if there was none.
    pub trusted_round: Option<u64>,
    /// Number of members in the queue.
    pub queue: usize,
    /// Number of known members, including those outside of the queue.
    pub members: usize,
    /// Number of followers that are connected to this super.
    pub connected: usize,
    /// Slots whose moves are paused until an operator accepts them.
    #[schema(value_type = Vec<String>)]
    pub held: Vec<Typed<Slot>>,
    /// Limits that an operator has lowered so far that a policy's answers are rejected. Until such a limit is raised
    /// again, the decisions of that policy are neutral: they change nothing.
    pub refused_by: Vec<String>,
    /// Deviation of this machine's clock from the cluster's time, ms; negative if it is behind. Null if it is small.
    pub clock_off_ms: Option<i64>,
    /// Version of the active settings.
    pub settings_version: u64,
    /// Number of validators in the set.
    pub validators: usize,
    /// Number of signatures that seal a batch of records.
    pub quorum: usize,
    /// State of the records, as the leader sees it: `ok`, `tolerates no failure`, `no validators`, `lost history`, `no majority of the supers`,
    /// `no policy`, `failing policy`, `too few validators connected`, `too few validators can sign`,
    /// or `stuck(b)` with the first batch that gets no quorum.
    pub records: String,
    /// Number of voters in the group of supers.
    pub voters: usize,
    /// Number of voters that answer; null if this super does not know.
    pub voters_answering: Option<usize>,
    /// Number of supers that take no part in rounds, for example while they compile their policies.
    pub voters_outside_rounds: usize,
    /// Number of validators that are connected to this super.
    pub validators_connected: usize,
    /// The checks of services; null if `checks.mode` is `off`.
    pub service_checks: Option<ChecksStatus>,
    /// Whether a new follower on another machine needs an invitation or an admission: `cluster.admission` is not `open`.
    pub closed: bool,
    /// Whether a new follower that connects over loopback needs neither. With `cluster.admission = "local"`, that is so
    /// while this super advertises a loopback address.
    #[serde(default)]
    #[schema(required = true)]
    pub admits_loopback: bool,
    /// The supers of the group that proposed forged requests in the last 7 days, the latest first.
    pub forgeries: Vec<ForgeryView>,
    /// The nodes that this super has lately refused, and that have no connection; null if there are none.
    pub refusals: Option<Refusals>,
    /// How far back the history of this super reaches; null until it has joined a group and measured its history.
    pub history: Option<HistoryReach>,
    /// The last backup of the cluster.
    pub backup: Option<BackupStatus>,
    /// The problems that this super has found itself.
    pub alerts: Vec<Alert>,
    /// The problems that any super has found.
    pub cluster_alerts: ClusterAlerts,
}

/// The alerts of all supers. Supers that hear each other have the same list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterAlerts {
    /// Each problem once, at most 100.
    pub alerts: Vec<ClusterAlert>,
    /// Number of alerts that do not fit. The field `alerts` of each super has all its own.
    pub omitted: usize,
    /// The names of the supers without word in the last 10 seconds. Their alerts are missing.
    pub unheard: Vec<String>,
    /// Whether that holds for all other supers, so that this status shows only the view of this one.
    pub own_view_only: bool,
}

impl ClusterAlerts {
    /// The limit of [`Self::alerts`].
    pub const MAX_LISTED: usize = 100;
}

/// A problem, with the super that has found it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterAlert {
    /// The kind of problem, as in an alert.
    pub code: String,
    /// What is wrong.
    pub summary: String,
    /// What to do.
    pub hint: String,
    /// The hint with its actions; missing if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint_parts: Option<Hint>,
    /// The name of the super that has raised it, which the texts call "this super". Several can have the same problem.
    pub supers: Vec<String>,
}

/// The nodes that a super refuses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Refusals {
    /// Number of nodes. It includes at most 100 that are no members.
    pub count: usize,
    /// The first 20, beginning with the members.
    pub nodes: Vec<RefusedNode>,
}

/// A node that tries to connect to a super.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RefusedNode {
    /// Its key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// The name that it gives itself; null if it has none.
    pub name: Option<String>,
    /// Whether it has ever joined.
    pub member: bool,
    /// Why it is refused.
    pub refusal: RefusalView,
}

/// Why a super refuses the connections of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RefusalView {
    /// The code of the refusal, such as `port_mismatch`, `port_taken`, `full`, `outdated` or `not_invited`. It is
    /// `readmitted` from the end of an expulsion until the node's next attempt.
    pub code: Cow<'static, str>,
    /// The reason in words.
    pub reason: String,
}

impl RefusalView {
    /// The code for a node that is admitted again after an expulsion, and has not tried to connect since.
    pub const READMITTED: &str = "readmitted";
}

/// The last backup that a client has reported as stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupStatus {
    /// Time since that backup, ms; null if there was none since the cluster was created or restored.
    pub age_ms: Option<u64>,
}

/// The requests that a super proposed without a valid signature of their author. They had no effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ForgeryView {
    /// Public key of the super, as the leader recorded it.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// Public key of the leader at the latest forgery. A dishonest leader can record another super than itself.
    #[schema(value_type = String)]
    pub leader: Typed<NodeId>,
    /// Number of its forgeries.
    pub count: u64,
    /// Time of the latest one, ms since 1970.
    pub time_ms: u64,
    /// The kind of the latest one, such as `transfer`.
    pub kind: String,
}

/// The records on a follower or validator.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RecordsStatus {
    /// Number of records stored here, of all cluster incarnations; null if the node stores none.
    pub records_kept: Option<u64>,
    /// Number of sealed records that this node knows that it lacks, apart from those beyond its limits; null if the
    /// node stores none.
    pub records_missing: Option<u64>,
    /// Why this node may not have all sealed records within its limits; null if it has them, or stores none.
    pub records_incomplete: Option<String>,
    /// Disk space that the stored records use, bytes.
    pub records_bytes: Option<u64>,
    /// Space that the records may use at the moment, bytes; absent if nothing limits it, or if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records_budget_bytes: Option<u64>,
    /// The system's error if the disk cannot be measured; otherwise absent. The last known budget then applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records_budget_failure: Option<String>,
    /// Disk space that a follower keeps free, bytes; absent unless that lowers its budget.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records_reserve_bytes: Option<u64>,
    /// The highest stored sequence number of the current incarnation.
    pub last_sequence: Option<u64>,
    /// Log index up to which all sealed records are stored.
    pub complete_to: Option<u64>,
    /// Version of the validator set that this node knows.
    pub set_version: Option<u64>,
    /// The system's error if records cannot be stored at the moment; otherwise null.
    pub records_failure: Option<String>,
    /// Why the validators refuse to send records to this node; null unless they do.
    pub records_refusal: Option<String>,
}

/// The status of a validator.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ValidatorStatus {
    /// The supers that it is connected to.
    pub connected_to: Vec<String>,
    /// Why a super last rejected it; null once a super has accepted it.
    pub refused: Option<String>,
    /// The last round that it has derived itself; null if there is none.
    pub checked_round: Option<u64>,
    /// The policy by which it signs records; null if no leader has named one.
    pub signing_policy: Option<SigningPolicyView>,
    /// The other validators that it cannot reach, because they are down or the network is at fault.
    #[serde(default)]
    #[schema(required = true)]
    pub unreachable: Vec<ValidatorEntry>,
    /// Its own problems: it signs no statements, its file of records is gone, or it reaches no quorum of validators.
    pub alerts: Vec<Alert>,
}

/// A signing policy, as a validator knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SigningPolicyView {
    /// The digest of its component and its config.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
    /// Its name and version; null unless it runs on this validator.
    pub name: Option<String>,
}

impl std::fmt::Display for SigningPolicyView {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{name} {}", self.digest),
            None => write!(f, "{}, which does not run here yet", self.digest),
        }
    }
}

/// The status of a follower, as last received from its supers. Unknown values are null.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct OwnStatus {
    /// The state for people. It is `unknown` while the follower has no contact with a super.
    #[serde(flatten)]
    pub state: StateView,
    /// Its latest 5 outages, the newest first.
    pub outages: Vec<OutageView>,
    /// `good`, `warned`, `suspended`, `banned`, `probation`.
    #[schema(value_type = Option<String>)]
    pub standing: Option<Typed<Standing>>,
    /// Why it has its standing.
    pub reason: Option<String>,
    /// Points earned and not claimed yet.
    pub earned: Option<i64>,
    /// Balance of the node's own wallet.
    pub wallet: Option<i64>,
    /// A problem that needs attention, such as a protocol version that the cluster will reject; null if there is none.
    pub warning: Option<String>,
    /// Estimated earliest return from a suspension or ban, ms since 1970.
    pub earliest_return: Option<u64>,
    /// `up` or `down` in the last settled round; null also if it did not serve, and had an excuse.
    #[schema(value_type = Option<String>)]
    pub presence: Option<Typed<Presence>>,
    /// The active and scheduled policies; null if no super has sent them.
    pub rules: Option<RulesView>,
    /// The supers that it is connected to.
    pub connected_to: Vec<String>,
    /// Why a super last rejected it, and how to fix it; null if it is accepted.
    pub refused: Option<ProblemView>,
    /// Time of the next attempt after a rejection, ms since 1970.
    pub retry_ms: Option<u64>,
    /// Why it cannot reach a super; null once a super has accepted it.
    pub failed: Option<String>,
    /// Deviation of this machine's clock from the cluster's time, ms; negative if it is behind. Null if it is small.
    pub clock_off_ms: Option<i64>,
    /// The service that its config declares; null if there is none.
    pub service: Option<ServiceView>,
    /// The checks of its service in the last settled round; null if checks are off.
    pub checks: Option<MemberChecks>,
    /// The result of `follower.health_command`; null if there is no such command.
    pub health: Option<HealthView>,
    /// The URL of a super's API and console, preferably of a connected one; null if no super has announced one.
    pub super_url: Option<String>,
    /// Its current or latest loss of good standing; null if it knows of none. Show `outages` to people.
    pub last_incident: Option<IncidentView>,
    /// The active or next maintenance window; null if there is none.
    pub maintenance: Option<MaintenanceWindow>,
}

/// A check of one condition that a node needs for its work.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Check {
    /// Name of the check.
    pub name: &'static str,
    /// Whether the check passed.
    pub ok: bool,
    /// What is wrong and how to fix it; null if the check passed.
    pub why: Option<String>,
    /// Whether the node must pass this check to be ready. If an optional check fails, the node is ready, but an
    /// operator should act.
    pub required: bool,
}

/// The readiness of a node.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Ready {
    /// Whether the node is ready.
    pub ready: bool,
    /// All checks of this node.
    pub checks: Vec<Check>,
}

impl Check {
    /// A check that a node must pass to be ready. `why` is `None` if it passes.
    pub const fn required(name: &'static str, why: Option<String>) -> Self {
        Self { name, ok: why.is_none(), why, required: true }
    }

    /// A check that needs an operator's attention but does not make the node unready.
    pub fn optional(name: &'static str, why: Option<String>) -> Self {
        Self { required: false, ..Self::required(name, why) }
    }
}

/// A problem that needs an operator.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct Alert {
    /// The kind of problem. Codes stay the same in later releases.
    pub code: Cow<'static, str>,
    /// What is wrong, with the names of the affected nodes.
    pub summary: String,
    /// What to do, with the command that helps.
    pub hint: String,
    /// The hint with its actions; missing if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint_parts: Option<Hint>,
    /// What the alert is about, to distinguish alerts of the same kind.
    #[serde(skip)]
    pub about: String,
    /// The labels of its series in `pingward_alerts`, beside `code`.
    #[serde(skip)]
    pub labels: Vec<(&'static str, String)>,
    /// Orders the degrees of one problem, from 0 for the mildest. Each degree is an alert of its own.
    #[serde(skip)]
    pub degree: u8,
    /// Whether this super knows more about a problem of the cluster than the leader, so that its words are shown.
    #[serde(skip)]
    pub is_first_hand: bool,
}

impl Alert {
    /// An alert that is the only one of its kind.
    pub fn new(code: &'static str, summary: impl Into<String>, hint: impl Into<Hint>) -> Self {
        let hint: Hint = hint.into();
        let has_action = hint.actions().next().is_some();
        Self {
            code: code.into(),
            summary: summary.into(),
            hint: hint.to_string(),
            hint_parts: has_action.then_some(hint),
            about: String::new(),
            labels: Vec::new(),
            degree: 0,
            is_first_hand: false,
        }
    }

    /// Whether both alerts report the same problem. The summary of a problem can change while it lasts.
    pub fn is_same_problem(&self, other: &Self) -> bool {
        (&self.code, &self.about) == (&other.code, &other.about)
    }

    /// Names what the alert is about, so that several of its kind can be open.
    #[must_use]
    pub fn about(self, about: impl ToString) -> Self {
        Self { about: about.to_string(), ..self }
    }

    /// Adds a label to the alert's series, for a rule that selects by it or names it. It must have few values.
    #[must_use]
    pub fn label(mut self, name: &'static str, value: impl ToString) -> Self {
        self.labels.push((name, value.to_string()));
        self
    }

    /// Sets the degree together with the label that names it, so that hooks and Prometheus tell the same alerts apart.
    #[must_use]
    pub fn graded(self, degree: u8, label: &'static str, value: &'static str) -> Self {
        Self { degree, ..self }.label(label, value)
    }
}
