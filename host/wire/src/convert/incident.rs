//! Converts a member's last incident.

use kernel::RoundId;

use super::{check_super_text, read_standing, sanitize_text, write_standing};
use crate::message::{Incident, Malformed};
use crate::pb;

pub fn read_incident(incident: pb::Incident) -> Result<Incident, Malformed> {
    let standing = read_standing(incident.standing()).ok_or(Malformed("an incident without a standing"))?;
    let pb::Incident { reason, round, time_ms, by_operator, began_ms, ended_ms, .. } = incident;
    let reason = check_super_text(reason)?;
    let round = RoundId(round);
    Ok(Incident { standing, reason, round, time_ms, by_operator, began_ms, ended_ms })
}

pub fn write_incident(incident: Incident) -> pb::Incident {
    let Incident { standing, reason, round, time_ms, by_operator, began_ms, ended_ms } = incident;
    let standing = write_standing(standing).into();
    let reason = sanitize_text(&reason);
    pb::Incident { standing, reason, round: round.0, time_ms, by_operator, began_ms, ended_ms }
}
