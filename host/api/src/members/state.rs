//! A member's state for people, and the form in which JSON and followers get its [`Diagnosis`].
//!
//! Invariant: only this file derives a state. Commands, pages, badges and messages print it.

use kernel::model::checks::CheckedRound;
use kernel::model::members::{AdmissionError, HelloRejection, Member, QueueState};
use kernel::model::rounds::Condition;
use kernel::rules::rounds::status::StateReport;
use kernel::{NodeId, Standing, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Diagnosis, Evidence};
use crate::checks::MemberChecks;
use crate::json::non_empty;

kernel::named_enum! {
    /// A member's state. People read it with a space for `_`. Treat a state of a later release as `unknown`.
    #[derive(PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
    #[serde(rename_all = "snake_case")]
    pub enum NodeState {
        /// It serves.
        Up = "up",
        /// It serves, but its service is not in the pool.
        NoTraffic = "no traffic",
        /// It serves, but gets neither traffic nor pay until its suspension ends.
        Suspended = "suspended",
        /// It does not serve, with or without a strike.
        Down = "down",
        /// It does not serve as far as the supers see, but they may be the cause.
        Doubtful = "doubtful",
        /// It does not serve during maintenance that its owner or an operator has declared.
        Maintenance = "maintenance",
        /// It has left the queue, and may return at any time.
        Absent = "absent",
        /// It gets neither traffic nor pay until its ban ends. The supers refuse a follower meanwhile.
        Banned = "banned",
        /// The supers refuse its protocol version.
        Outdated = "outdated",
        /// Its owner has retired it.
        Retired = "retired",
        /// An operator has expelled its key.
        Expelled = "expelled",
        /// Its row has left its list.
        Dropped = "dropped",
        /// There is no result for it, and it has no open outage.
        #[serde(other)]
        Unknown = "unknown",
    }
}

impl NodeState {
    /// The state of a member. [`Diagnosis::of`] adds the cause and the beginning.
    pub fn of(node: &NodeId, member: &Member, cluster: &State) -> Self {
        if cluster.check_key(node) == Err(AdmissionError::Expelled) {
            return Self::Expelled;
        }
        if member.retirement().is_some() {
            return Self::Retired;
        }
        if member.is_dropped() {
            return Self::Dropped;
        }

        // After the last round of a ban, the standing stays `banned` until the member connects again. A listed member is
        // still checked during its ban, and its failure matters more.
        let is_failing = member.hot.serves_ban && cluster.facts_of(member).condition != Condition::Up;
        if member.is_banned(cluster.rounds.settled) && !is_failing {
            return Self::Banned;
        }
        if matches!(member.hot.queue_state, QueueState::Outdated | QueueState::OutOutdated) {
            return Self::Outdated;
        }

        let expects_traffic = || cluster.running_check().is_some() && member.profile.service.is_some();
        match cluster.facts_of(member).condition {
            Condition::Up if member.hot.standing == Standing::Suspended => Self::Suspended,
            Condition::Up if expects_traffic() && !cluster.is_in_pool(member) => Self::NoTraffic,
            Condition::Up => Self::Up,
            Condition::Down => Self::Down,
            Condition::Doubtful => Self::Doubtful,
            Condition::Maintenance => Self::Maintenance,
            Condition::Unobserved => Self::Unknown,
            // A listed member cannot stay away: it returns to the queue with the next settlement.
            Condition::Out if member.is_listed() && member.lasting_outage().is_some() => Self::Down,
            Condition::Out if member.is_listed() => Self::Unknown,
            Condition::Out => Self::Absent,
        }
    }

    /// The state under which a member is counted. Each ban in force counts, also that of a listed member that still fails.
    pub fn counted(node: &NodeId, member: &Member, cluster: &State) -> Self {
        let state = Self::of(node, member, cluster);
        let is_final = matches!(state, Self::Expelled | Self::Retired);
        if member.is_banned(cluster.rounds.settled) && !is_final { Self::Banned } else { state }
    }

    /// The state for which a super refuses a follower; `None` if the refusal has another reason.
    pub const fn of_refusal(refusal: &HelloRejection) -> Option<Self> {
        match refusal {
            HelloRejection::Banned { .. } => Some(Self::Banned),
            HelloRejection::Outdated { .. } => Some(Self::Outdated),
            HelloRejection::Retired => Some(Self::Retired),
            HelloRejection::NotAdmitted(AdmissionError::Expelled) => Some(Self::Expelled),
            _ => None,
        }
    }

    /// The form in JSON, queries and metrics.
    pub fn code(self) -> String {
        self.name().replace(' ', "_")
    }

    /// The state under which sums count it. A ban repairs nothing, so it must not lower the number of nodes that are down.
    #[must_use]
    pub const fn counts_as(self) -> Self {
        match self {
            Self::Up | Self::NoTraffic | Self::Suspended => Self::Up,
            Self::Down | Self::Absent | Self::Banned | Self::Outdated => Self::Down,
            Self::Doubtful | Self::Maintenance | Self::Retired | Self::Expelled | Self::Dropped | Self::Unknown => self,
        }
    }

    /// Whether the member no longer belongs to the network.
    pub const fn is_gone(self) -> bool {
        matches!(self, Self::Retired | Self::Expelled | Self::Dropped)
    }

    /// Whether a standing would mislead beside this state, because no policy judges the member.
    pub fn hides_standing(self, standing: Option<Standing>, has_served: bool) -> bool {
        self.is_gone() || standing == Some(Standing::Good) && (!has_served || self == Self::Outdated)
    }
}

/// A selection of members by their state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateFilter {
    /// The members that belong to the network and did not serve, for any reason.
    NotUp,
    /// The members that serve, and are banned, suspended or outside of the pool.
    Idle,
    /// The members in this state. `banned` selects every member whose ban is in force, whatever its state.
    Is(NodeState),
}

impl StateFilter {
    /// The word for [`Self::NotUp`] in queries.
    pub const NOT_UP: &'static str = "not_up";
    /// The word for [`Self::Idle`].
    pub const IDLE: &'static str = "idle";

    /// The words of all filters.
    pub fn codes() -> Vec<String> {
        [Self::NOT_UP, Self::IDLE].map(str::to_owned).into_iter().chain(NodeState::ALL.map(NodeState::code)).collect()
    }

    /// Reads one of [`Self::codes`].
    pub fn parse(code: &str) -> Option<Self> {
        match code {
            Self::NOT_UP => Some(Self::NotUp),
            Self::IDLE => Some(Self::Idle),
            _ => NodeState::parse(&code.replace('_', " ")).map(Self::Is),
        }
    }

    /// Whether the filter selects a member.
    pub fn selects(self, node: &NodeId, member: &Member, cluster: &State) -> bool {
        match self {
            Self::NotUp => {
                let has_failed = !matches!(cluster.facts_of(member).condition, Condition::Up | Condition::Unobserved);
                has_failed && cluster.may_return(node, member)
            }
            Self::Idle => {
                cluster.facts_of(member).condition == Condition::Up
                    && NodeState::of(node, member, cluster) != NodeState::Up
                    && cluster.may_return(node, member)
            }
            Self::Is(NodeState::Banned) => member.is_banned(cluster.rounds.settled),
            Self::Is(wanted) => NodeState::of(node, member, cluster) == wanted,
        }
    }
}

/// A member's state, with its cause, its beginning and its cure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StateView {
    /// The state to show to people; null for a node that is no member.
    pub state: Option<NodeState>,
    /// Why it has that state, as it follows the node's name: `failed its check: answered 404`. Null if it is `up`. The
    /// wording may change.
    pub state_cause: Option<String>,
    /// When that state began, ms since 1970; null if that is not known. For a node that is `down`, `doubtful`, `absent` or
    /// `outdated`, this is the beginning of its outage.
    pub state_since_ms: Option<u64>,
    /// What the owner can do first, in whole sentences; null if nothing has failed. The wording may change.
    pub state_cure: Option<String>,
}

impl StateView {
    /// Describes a member. `checks` are its latest ones, if this super has them.
    pub fn of(node: &NodeId, member: &Member, checks: Option<&MemberChecks>, cluster: &State) -> Self {
        Diagnosis::of(node, member, Evidence::of_checks(checks), cluster).into()
    }

    /// The state that a super sends to a follower; `None` if the node is no member.
    pub fn report(node: &NodeId, checked: Option<&CheckedRound>, cluster: &State) -> Option<StateReport> {
        let member = cluster.members.get(node)?;
        // This runs for every follower in every round, and only a cause needs the checks.
        let is_up = NodeState::of(node, member, cluster) == NodeState::Up;
        let checks = if is_up { None } else { MemberChecks::latest(node, checked, cluster) };
        let diagnosis = Diagnosis::of(node, member, Evidence::of_checks(checks.as_ref()), cluster);

        Some(StateReport {
            word: diagnosis.state.name().into(),
            cause: diagnosis.summary.unwrap_or_default(),
            since_ms: diagnosis.since_ms,
            cure: diagnosis.cure.unwrap_or_default(),
        })
    }

    /// The state `unknown`, with a cause that follows the node's name.
    pub fn unknown(cause: &str) -> Self {
        Self { state: Some(NodeState::Unknown), state_cause: Some(cause.into()), ..Self::default() }
    }
}

impl From<Diagnosis> for StateView {
    fn from(Diagnosis { state, summary, since_ms, cure, .. }: Diagnosis) -> Self {
        Self { state: Some(state), state_cause: summary, state_since_ms: since_ms, state_cure: cure }
    }
}

impl From<&StateReport> for StateView {
    fn from(report: &StateReport) -> Self {
        Self {
            state: Some(NodeState::parse(&report.word).unwrap_or(NodeState::Unknown)),
            state_cause: non_empty(&report.cause),
            state_since_ms: report.since_ms,
            state_cure: non_empty(&report.cure),
        }
    }
}
