//! The status of this node.

use api::problem::{Problem, ProblemView};
use api::view;
use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use kernel::base::id::ProtocolVersion;
use kernel::base::standing::Standing;
use kernel::members::HelloRejection;
use kernel::policies::decide::Slot;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::App;
use super::capacity::blocking;
use super::input::{QueryParams, ReadLevel};
use super::response::Freshness;
use crate::alerts::Alert;
use crate::context::{Context, FollowerPart, Part, RecordsPart, ValidatorPart};
use crate::roles::follower::{FollowerView, RejectionInfo};

/// The status of a node.
///
/// A super also has the fields of GroupStatus, a follower those of OwnStatus, and a validator those of ValidatorStatus.
/// Followers and validators have those of RecordsStatus too.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Status {
    /// The node's public key, 64 hex digits.
    pub node: String,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// `super`, `follower`, `validator` or `bootstrap`.
    pub role: &'static str,
    /// Release version of the software.
    pub version: &'static str,
    /// Protocol version of the node.
    pub protocol: String,
    /// The cluster, as `id#genesis`; null if the node has not joined one yet.
    pub cluster: Option<String>,
    /// Public key of the leader; null if this node knows none.
    pub leader: Option<String>,
    /// The last settled round, 0 before the first; null if the node does not know it.
    pub round: Option<u64>,
    /// Whether the last settled round is suspect; null before the first, and on nodes that do not know it.
    pub suspect: Option<bool>,
    /// Time since the start of the process, ms.
    pub uptime_ms: u64,
    /// The cluster's time, ms since 1970; null if this node does not know it. Signed payloads expire by this time, not
    /// by the signer's clock.
    pub time_ms: Option<u64>,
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

/// The status of a super.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct GroupStatus {
    /// `disk`, or `memory` if no data survives a restart.
    pub storage: &'static str,
    /// The version of the rules and of the stored data. It rises when all supers run a release that supports it.
    pub feature_level: u32,
    /// The current Raft term.
    pub term: u64,
    /// Time of the last settlement, ms since 1970; null before the first.
    pub settled_ms: Option<u64>,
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
    pub held: Vec<&'static str>,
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
    /// State of the records: `ok`, `tolerates no failure`, `no validators`, `no policy`, or `stuck(b)` with the first
    /// batch that gets no quorum.
    pub records: String,
    /// Number of voters in the group of supers.
    pub voters: usize,
    /// Number of voters that answer; null if this super does not know.
    pub voters_answering: Option<usize>,
    /// Number of validators that are connected to this super.
    pub validators_connected: usize,
    /// Problems that need an operator.
    pub alerts: Vec<Alert>,
}

/// The records on a follower or validator.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct RecordsStatus {
    /// Number of records stored here; null if the node stores none.
    pub records_kept: Option<u64>,
    /// Disk space that the stored records use, bytes.
    pub records_bytes: Option<u64>,
    /// The highest stored sequence number.
    pub last_sequence: Option<u64>,
    /// Log index up to which all sealed records are stored.
    pub complete_to: Option<u64>,
    /// Version of the validator set that this node knows.
    pub set_version: Option<u64>,
    /// The system's error if records cannot be stored at the moment; otherwise null.
    pub records_failure: Option<String>,
}

/// The status of a validator.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ValidatorStatus {
    /// The supers that it is connected to.
    pub connected_to: Vec<String>,
    /// Why a super last rejected it; null once a super has accepted it.
    pub refused: Option<String>,
}

/// The status of a follower, as last received from its supers. Unknown values are null.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct OwnStatus {
    /// `good`, `warned`, `suspended`, `banned`, `probation`.
    pub standing: Option<&'static str>,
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
    /// `up` or `down` in the last settled round; null also if it had no fair chance to answer.
    pub presence: Option<&'static str>,
    /// The active and scheduled policies; null if no super has sent them.
    pub rules: Option<view::RulesView>,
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
}

/// Parameters of the status.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct StatusQuery {
    /// Has no effect on this route: the response contains what this node knows at the moment.
    #[allow(dead_code, reason = "other reads have this parameter, so clients may send it")]
    pub read: Option<ReadLevel>,
}

/// Returns the status of this node.
#[utoipa::path(get, path = "/v1/status", tag = "read", params(StatusQuery), responses((status = 200, body = Status)))]
pub async fn status(State(app): State<App>, QueryParams(_): QueryParams<StatusQuery>) -> Result<Response, Problem> {
    let context = app.context();
    match &context.part {
        Part::Follower(part) => Ok(Json(follower_status(context, part)).into_response()),
        Part::Validator(part) => Ok(Json(validator_status(context, part)).into_response()),
        Part::Bootstrap(part) => {
            let directory = part.directory.borrow();
            let cluster = directory.as_ref().map(|directory| directory.cluster.clone());
            Ok(Json(Status { cluster, ..base_status(context) }).into_response())
        }
        Part::Super(part) => {
            let (streams, in_memory) = (part.streams.clone(), part.in_memory);
            let now_ms = part.group.now_ms();
            let alert_source = part.alerts.clone();
            let (health, alerts) = blocking(move || (alert_source.health(), alert_source.firing())).await?;
            let (voters, voters_answering) = health.voters();
            let base = base_status(context);
            let read = app.read(Freshness::LOCAL, move |state| {
                let meta = &state.meta;
                let settled = view::nonzero_round(meta.settled);
                Status {
                    cluster: state.is_created().then(|| meta.cluster.to_string()),
                    leader: health.leader.map(|leader| leader.to_string()),
                    round: Some(meta.settled.0),
                    // The cluster's time never decreases, so it is at least the last timestamp in the log.
                    time_ms: Some(now_ms.max(meta.stamp_ms)),
                    suspect: settled.map(|_| meta.suspect),
                    group: Some(GroupStatus {
                        storage: if in_memory { "memory" } else { "disk" },
                        feature_level: meta.level.0,
                        term: meta.term.0,
                        settled_ms: settled.map(|_| meta.settled_ms),
                        suspect_rounds: meta.suspect_rounds,
                        trusted_round: view::nonzero_round(meta.trusted),
                        queue: state.queue.len(),
                        members: state.members.len(),
                        connected: streams.count(),
                        held: Slot::ALL
                            .into_iter()
                            .filter(|slot| state.slot(*slot).row.has_held_moves)
                            .map(Slot::name)
                            .collect(),
                        refused_by: Slot::ALL
                            .into_iter()
                            .filter_map(|slot| state.slot(slot).row.limiting_setting.clone())
                            .collect(),
                        clock_off_ms: health.clock_off_ms,
                        settings_version: meta.settings_version,
                        validators: state.validators.set.len(),
                        quorum: state.quorum(),
                        records: records_state(state, &health.stuck_batches),
                        voters,
                        voters_answering,
                        validators_connected: health.validators.iter().filter(|(_, connected)| *connected).count(),
                        alerts,
                    }),
                    ..base
                }
            });
            Ok(read.await?.into_response())
        }
    }
}

fn base_status(context: &Context) -> Status {
    Status {
        node: context.node.to_string(),
        name: view::non_empty(&context.name),
        role: context.role.name(),
        version: env!("CARGO_PKG_VERSION"),
        protocol: ProtocolVersion::OURS.to_string(),
        cluster: None,
        leader: None,
        round: None,
        suspect: None,
        uptime_ms: context.uptime_ms(),
        time_ms: context.records().map(|part| part.ingress.now_ms()),
        group: None,
        own: None,
        validator: None,
        kept: context.records().map(records_status),
    }
}

/// The state of the records as text for the API.
fn records_state(state: &kernel::machine::state::State, stuck: &[u64]) -> String {
    match (stuck.first(), state.validators.set.len()) {
        (Some(batch), _) => format!("stuck({batch})"),
        (None, 0) => "no validators".into(),
        (None, _) if state.slot(Slot::Signing).row.active.is_none() => "no policy".into(),
        (None, n) if state.quorum() == n => "tolerates no failure".into(),
        (None, _) => "ok".into(),
    }
}

fn records_status(part: &RecordsPart) -> RecordsStatus {
    let store = part.store.borrow().clone();
    let figures = store.as_ref().and_then(|store| store.totals().ok());
    RecordsStatus {
        records_kept: figures.as_ref().map(|figures| figures.records),
        records_bytes: figures.as_ref().map(|figures| figures.bytes),
        last_sequence: figures.as_ref().and_then(|figures| figures.last_sequence),
        complete_to: figures.as_ref().map(|figures| figures.complete_to.0),
        set_version: part.directory.borrow().as_ref().map(|directory| directory.validators.version),
        records_failure: store.and_then(|store| store.failure()),
    }
}

fn validator_status(context: &Context, part: &ValidatorPart) -> Status {
    let view = part.view.borrow();
    Status {
        cluster: part.records.cluster.borrow().as_ref().map(ToString::to_string),
        leader: view.leader.map(|leader| leader.to_string()),
        validator: Some(ValidatorStatus { connected_to: view.supers.clone(), refused: view.refused.clone() }),
        ..base_status(context)
    }
}

fn follower_status(context: &Context, part: &FollowerPart) -> Status {
    let follower = part.view.borrow();
    let last_status = follower.status.as_ref();
    let mut status = OwnStatus {
        standing: last_status.map(|last| last.status.standing.name()),
        reason: last_status.and_then(|last| view::non_empty(&last.status.reason)),
        earned: last_status.map(|last| last.status.earned.0),
        wallet: last_status.map(|last| last.status.wallet.0),
        warning: last_status.and_then(|last| last.warning.clone()),
        earliest_return: last_status.and_then(|last| last.until_ms),
        presence: last_status.and_then(|last| last.status.presence.name()),
        rules: follower.policies.as_ref().map(view::RulesView::of),
        connected_to: connected_supers(&follower),
        refused: follower.refused.as_ref().map(|refused| refusal_problem(refused).view(None)),
        retry_ms: follower.refused.as_ref().map(|refused| refused.retry_ms),
        failed: follower.failed.clone(),
        clock_off_ms: follower.clock_off_ms,
    };
    // A banned node receives no status, so the rejection is newer than the last status.
    if let Some(HelloRejection::Banned { until_ms, reason, .. }) =
        follower.refused.as_ref().map(|refused| &refused.refusal)
    {
        status.standing = Some(Standing::Banned.name());
        status.reason = view::non_empty(reason);
        status.earliest_return = Some(*until_ms);
        status.presence = None;
    }
    Status {
        cluster: follower.cluster.as_ref().map(ToString::to_string),
        leader: follower.leader.map(|leader| leader.to_string()),
        round: last_status.map(|last| last.status.round.0),
        own: Some(status),
        ..base_status(context)
    }
}

/// Converts a follower's rejection to a problem, with the same texts as in the follower's log.
pub fn refusal_problem(refused: &RejectionInfo) -> Problem {
    let problem = Problem::from(&refused.refusal).hint(refused.explanation.remedy.clone());
    Problem { detail: refused.explanation.what.clone(), ..problem }
}

/// The supers that a follower is connected to, with their keys if known.
pub fn connected_supers(view: &FollowerView) -> Vec<String> {
    let attached = view.supers.iter().filter(|link| link.attached);
    attached
        .map(|link| link.key.map_or_else(|| link.address.clone(), |key| format!("{key}@{}", link.address)))
        .collect()
}
