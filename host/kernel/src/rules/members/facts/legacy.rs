//! The facts of rounds that were settled below feature level 7, as far as their presence shows them.

use crate::model::members::Member;
use crate::model::rounds::{Condition, ConditionCounts, Excuse, ExcuseKind, Observation, Presence, RoundFacts};
use crate::{MemberNumber, RoundRecord, State};

fn of_presence(presence: Presence, has_failed_check: bool, is_suspect: bool) -> RoundFacts {
    let observation = match presence {
        Presence::Up => return RoundFacts::SERVED,
        Presence::Down if has_failed_check => Observation::FailedCheck,
        Presence::Down => Observation::NotSeen,
        Presence::Unknown => Observation::Unobserved,
    };
    let excuse = is_suspect.then_some(Excuse { kind: ExcuseKind::SuspectRound, until: None });
    RoundFacts { observation, condition: Condition::of(observation, None, is_suspect, false), excuse }
}

pub(crate) fn of_member(state: &State, member: &Member) -> RoundFacts {
    of_presence(member.hot.presence, member.lacks_service(), state.rounds.suspect)
}

pub(crate) fn of_record(record: &RoundRecord, member: MemberNumber) -> Option<RoundFacts> {
    let code = record.presence.get(record.members.binary_search(&member).ok()?)?;
    Some(of_presence(Presence::from_code(*code), record.has_failed_check(member), record.guard_result.is_suspect()))
}

pub(crate) fn network_of_record(record: &RoundRecord) -> ConditionCounts {
    let (up, down, unknown) = record.counts;
    let mut counts = ConditionCounts::default();
    for (presence, count) in [(Presence::Up, up), (Presence::Down, down), (Presence::Unknown, unknown)] {
        counts.add(of_presence(presence, false, record.guard_result.is_suspect()).condition, count.into());
    }
    counts.out = u64::from(record.banned.unwrap_or(0)) + u64::from(record.left.unwrap_or(0));
    counts
}

/// An estimate from the number of rounds since then.
pub(crate) fn served_ms(state: &State, member: &Member) -> u64 {
    let rounds = state.rounds.settled.since(member.hot.last_up);
    state.rounds.settled_ms.saturating_sub(rounds.saturating_mul(state.settings.active.interval_ms))
}
