//! A member in a settled round.

use api::checks::MemberChecks;
use api::members::explanation::RoundExcuse;
use api::rounds::RoundMember;
use api::typed::Typed;
use kernel::model::members::Member;
use kernel::model::rounds::{Excuse, Presence, RoundFacts};
use kernel::{RoundRecord, State};

use crate::{is_catching_up, name_of};

/// Describes an excuse. `state` gives the time of its end.
pub fn round_excuse(Excuse { kind, until }: Excuse, state: &State) -> RoundExcuse {
    RoundExcuse {
        kind: kind.into(),
        reason: kind.reason().into(),
        end: api::sentences::excuse_end(kind).into(),
        until_round: until.map(|round| round.0),
        until_ms: until.filter(|round| *round > state.rounds.settled).map(|round| state.round_end_ms(round)),
    }
}

/// Describes the excuse of the last settled round, of which the state knows more; `None` if there is none.
pub fn last_round_excuse(member: &Member, facts: RoundFacts, state: &State) -> Option<RoundExcuse> {
    let mut excuse = round_excuse(facts.excuse?, state);
    if is_catching_up(member, facts) {
        excuse.reason = "it follows a failure that most services shared, and the service gets time to catch up".into();
    }
    Some(excuse)
}

/// The member at a position of the round's columns; `None` if there is none.
pub fn round_member(
    record: &RoundRecord,
    at: usize,
    checks: Option<MemberChecks>,
    state: &State,
) -> Option<RoundMember> {
    let number = record.members.get(at)?;
    let node = state.members.numbers.get(number);

    Some(RoundMember {
        number: number.0,
        node: node.map(Into::into),
        name: node.and_then(|node| name_of(state, node)),
        presence: record.presence.get(at).and_then(|code| Typed::observed(Presence::from_code(*code))),
        points: record.points.get(at).copied(),
        reason_code: record.reasons.get(at).copied(),
        checks,
    })
}
