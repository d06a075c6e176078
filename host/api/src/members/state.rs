//! A member's state for people, with its cause and its cure.
//!
//! Invariant: only this file derives a state. Commands, pages, badges and messages print it.

use kernel::Standing;
use kernel::model::members::{AdmissionError, HelloRejection};
use kernel::rules::rounds::status::StateReport;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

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
    /// The state `unknown`, with a cause that follows the node's name.
    pub fn unknown(cause: &str) -> Self {
        Self { state: Some(NodeState::Unknown), state_cause: Some(cause.into()), ..Self::default() }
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
