//! A member's state for people, with its cause and its beginning.
//!
//! Invariant: only this file derives a state. Commands, pages, badges and messages print it.

use kernel::checks::report::CheckedRound;
use kernel::members::admission::{AdmissionError, KeyStatus};
use kernel::members::outages::OutageCause;
use kernel::members::status::StateReport;
use kernel::members::{HelloRejection, Member, QueueState};
use kernel::round::facts::{Condition, Observation};
use kernel::{NodeId, Standing, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Cause, CauseKind, MemberChecks, non_empty};
use crate::text::after_standing;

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
    /// The state of a member. [`StateView::of`] adds the cause and the beginning.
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
        if member.is_banned(cluster.meta.settled) && !is_failing {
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
        if member.is_banned(cluster.meta.settled) && !is_final { Self::Banned } else { state }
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
    pub fn hides_standing(self, standing: &str, has_served: bool) -> bool {
        self.is_gone() || standing == Standing::Good.name() && (!has_served || self == Self::Outdated)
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
            Self::Is(NodeState::Banned) => member.is_banned(cluster.meta.settled),
            Self::Is(wanted) => NodeState::of(node, member, cluster) == wanted,
        }
    }
}

/// A member's state, with its cause and its beginning.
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
}

impl StateView {
    /// Describes a member. `checks` are its latest ones, if this super has them.
    pub fn of(node: &NodeId, member: &Member, checks: Option<&MemberChecks>, cluster: &State) -> Self {
        let state = NodeState::of(node, member, cluster);
        let subject = Subject { node, member, checks, cluster };
        Self { state: Some(state), state_cause: subject.cause(state), state_since_ms: subject.since_ms(state) }
    }

    /// The state that a super sends to a follower; `None` if the node is no member.
    pub fn report(node: &NodeId, checked: Option<&CheckedRound>, cluster: &State) -> Option<StateReport> {
        let member = cluster.members.get(node)?;
        let state = NodeState::of(node, member, cluster);
        // This runs for every follower in every round, and only a cause needs the checks.
        let checks = if state == NodeState::Up { None } else { MemberChecks::latest(node, checked, cluster) };
        let subject = Subject { node, member, checks: checks.as_ref(), cluster };

        Some(StateReport {
            word: state.name().into(),
            cause: subject.cause(state).unwrap_or_default(),
            since_ms: subject.since_ms(state),
        })
    }

    /// The state `unknown`, with a cause that follows the node's name.
    pub fn unknown(cause: &str) -> Self {
        Self { state: Some(NodeState::Unknown), state_cause: Some(cause.into()), state_since_ms: None }
    }
}

impl From<&StateReport> for StateView {
    fn from(report: &StateReport) -> Self {
        Self {
            state: Some(NodeState::parse(&report.word).unwrap_or(NodeState::Unknown)),
            state_cause: non_empty(&report.cause),
            state_since_ms: report.since_ms,
        }
    }
}

/// The member whose state is described.
struct Subject<'a> {
    node: &'a NodeId,
    member: &'a Member,
    checks: Option<&'a MemberChecks>,
    cluster: &'a State,
}

impl Subject<'_> {
    fn cause(&self, state: NodeState) -> Option<String> {
        let Self { node, member, checks, cluster } = *self;
        let failure = || Cause::of_member(node, member, checks, cluster).map(|cause| cause.text);
        let reason = |standing: Standing| after_standing(standing.name(), Some(&member.profile.reason));

        Some(match state {
            NodeState::Up => return None,
            NodeState::NoTraffic => self.why_no_traffic(),
            NodeState::Suspended => format!("works, but was suspended{}", reason(Standing::Suspended)),
            NodeState::Banned if member.hot.serves_ban => format!("works, but was banned{}", reason(Standing::Banned)),
            NodeState::Down | NodeState::Doubtful => self.why_failing()?,
            NodeState::Maintenance => "is in maintenance that its owner or an operator has declared".into(),
            NodeState::Absent => self.why_absent(),
            NodeState::Banned if member.profile.decided_by.is_none() => {
                with_reason("was banned by an operator", &member.profile.reason)
            }
            NodeState::Banned => failure().unwrap_or_else(|| format!("was banned{}", reason(Standing::Banned))),
            NodeState::Outdated => "runs a release that the network does not accept".into(),
            NodeState::Retired => with_reason("was retired by its owner", &member.retirement()?.reason),
            NodeState::Expelled => with_reason("was expelled by an operator", self.expulsion()?.1),
            NodeState::Dropped => "was dropped from its list".into(),
            NodeState::Unknown => self.why_unknown(),
        })
    }

    fn why_failing(&self) -> Option<String> {
        let Self { node, member, checks, cluster } = *self;
        let cause = Cause::of_member(node, member, checks, cluster)
            .or_else(|| member.lasting_outage().map(|outage| Cause::of_outage(&outage.cause)))?;

        let has_result = cluster.facts_of(member).observation != Observation::Unobserved;
        if has_result || cluster.runs_again(member) {
            return Some(cause.text);
        }
        Some(format!("{}, and {}", cause.text, self.why_unknown()))
    }

    fn why_no_traffic(&self) -> String {
        let Self { member, checks, cluster, .. } = *self;
        // While checks are only observed, a follower that fails them is up.
        if let Some(check) = checks.and_then(MemberChecks::failure) {
            return Cause::new(CauseKind::FailedCheck, Some(check)).text;
        }

        if member.is_drained() {
            return "works, but has the weight 0".into();
        }
        if member.hot.queue_state == QueueState::Leaving {
            return Cause::new(CauseKind::Stopped, None).text;
        }
        if cluster.expects_maintenance(member, 1) {
            return "works, but maintenance is declared for it".into();
        }

        if let Some(check) = checks.and_then(MemberChecks::any_failure) {
            let reply = check.text.as_ref().map(|text| format!(": {text}")).unwrap_or_default();
            return format!("failed its check at {}{reply}", check.observer);
        }

        match cluster.pool_return_round(member) {
            Some(round) => format!("has failed repeatedly, and must keep working until round {round} to get traffic"),
            None => "must pass its next check to get traffic".into(),
        }
    }

    fn why_absent(&self) -> String {
        if let Some(cause) = Cause::of_return(self.member, self.cluster) {
            return cause.text;
        }

        let outage = self.member.lasting_outage().map(|outage| &outage.cause);
        if self.member.hot.standing == Standing::Banned || outage == Some(&OutageCause::Banned) {
            return "has not returned since its ban ended".into();
        }

        let kind = if outage == Some(&OutageCause::Stopped) { CauseKind::Stopped } else { CauseKind::NoConnection };
        Cause::new(kind, None).text
    }

    fn why_unknown(&self) -> String {
        if self.member.is_listed() && self.cluster.running_check().is_none() {
            return "is not checked, because the network runs no check".into();
        }
        match self.checks.and_then(MemberChecks::unknown_reason) {
            Some(reason) => with_reason("could not be checked", reason),
            None if self.member.hot.age == 0 => "waits for its first result".into(),
            None => "has no result in the last round".into(),
        }
    }

    fn since_ms(&self, state: NodeState) -> Option<u64> {
        let Self { member, cluster, .. } = *self;
        let profile = &member.profile;
        let returned_ms = profile.outages.as_ref().map(|outages| outages.ended_ms).max(profile.restriction_changed_ms);

        match state {
            NodeState::Up | NodeState::Suspended => returned_ms,
            // A window takes a node out of the pool even if it serves.
            NodeState::NoTraffic => {
                let now_ms = cluster.meta.settled_ms;
                let start_ms = member.next_window(&cluster.meta, now_ms).map(|(window, _)| window.start_ms);
                returned_ms.max(start_ms.filter(|start_ms| *start_ms <= now_ms))
            }
            NodeState::Down
            | NodeState::Doubtful
            | NodeState::Maintenance
            | NodeState::Absent
            | NodeState::Outdated => {
                member.lasting_outage().map(|outage| outage.from_ms).or_else(|| cluster.last_served_ms(member))
            }
            NodeState::Banned | NodeState::Dropped => profile.restriction_changed_ms,
            NodeState::Retired => Some(member.retirement()?.time_ms),
            NodeState::Expelled => Some(self.expulsion()?.0),
            NodeState::Unknown => Some(cluster.last_served_ms(member).unwrap_or(profile.joined_ms)),
        }
    }

    /// The time and the reason.
    fn expulsion(&self) -> Option<(u64, &str)> {
        match self.cluster.key_status(self.node)? {
            KeyStatus::Expelled { time_ms, reason } => Some((*time_ms, reason)),
            KeyStatus::Admitted(_) | KeyStatus::Replaced { .. } => None,
        }
    }
}

fn with_reason(what: &str, reason: &str) -> String {
    if reason.is_empty() { what.into() } else { format!("{what}: {reason}") }
}
