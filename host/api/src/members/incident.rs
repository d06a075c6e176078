//! A member's last incident as JSON.

use kernel::Standing;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::message::Incident;

use crate::json::non_empty;
use crate::typed::Typed;

/// The time from a member's loss of good standing until its return to it. The probation after a ban is part of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IncidentView {
    /// The worst standing in that time: `warned`, `suspended` or `banned`.
    #[schema(value_type = String)]
    pub standing: Typed<Standing>,
    /// The reason for the last change to that standing; null if none was given.
    pub reason: Option<String>,
    /// The round of that change. Its explanation has the evidence.
    pub round: u64,
    /// The time of that change, ms since 1970.
    pub time_ms: u64,
    /// Whether an operator made that change.
    pub by_operator: bool,
    /// When the member lost its good standing, ms since 1970.
    pub began_ms: u64,
    /// When it was in good standing again, ms since 1970; null while the incident lasts.
    pub ended_ms: Option<u64>,
}

impl From<Incident> for IncidentView {
    fn from(incident: Incident) -> Self {
        let Incident { standing, reason, round, time_ms, by_operator, began_ms, ended_ms } = incident;
        let standing = standing.into();
        let reason = non_empty(&reason);
        Self { standing, reason, round: round.0, time_ms, by_operator, began_ms, ended_ms }
    }
}
