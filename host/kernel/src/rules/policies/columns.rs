//! What policies see of the members: *columns*, each with one value for each position of the queue.
//!
//! Every ban and reward policy gets the common columns, which the WIT fixes. It can ask for [extra](crate::model::policies::columns::table::EXTRA) ones by
//! name. [`calls`](crate::rules::rounds::calls) passes the columns to the policies. See `protocol.md#policy-inputs`.

use crate::model::checks::CheckOutcome;
use crate::model::members::Member;
use crate::model::policies::interface::{flag, presence};
use crate::model::policies::{Extra, Groups, Members};
use crate::model::rounds::{Report, fact};
use crate::{ProtocolVersion, State};

/// The facts that only the host uses.
const HOST_FACTS: u16 = fact::UNCONFIRMED | fact::COMMON_CAUSE | fact::REJECTED | fact::LISTED;

/// The columns that every policy gets: what this round observed, and the state after the previous settlement.
pub(crate) fn common_columns(state: &State, report: &Report, now_ms: u64) -> Members {
    let mut columns = Members::with_capacity(report.len());
    let is_suspect = report.guard_result.is_suspect();
    let observations = report.presence.iter().zip(&report.facts).zip(&report.data);
    for (at, ((_, member), ((presence, facts), data))) in state.queued().zip(observations).enumerate() {
        // In a suspect round only an answer is certain, so policies learn nothing else that was observed.
        let is_in_doubt = is_suspect && *presence != presence::UP;
        if is_in_doubt {
            columns.presence.push(presence::UNKNOWN);
            columns.facts.push(0);
            columns.rtt_us.push(0);
            columns.observers.push(0);
            columns.data.push(0);
        } else {
            columns.presence.push(*presence);
            columns.facts.push(visible_facts(*facts, *presence));
            columns.rtt_us.push(report.rtt_us(at));
            columns.observers.push(observers(report, at));
            columns.data.push(*data);
        }

        // The member's state does not depend on this round, so it is never in doubt.
        let profile = member.profile.summary();
        let hot = &member.hot;
        columns.age.push(hot.age);
        columns.standing.push(hot.standing.code());
        columns.strikes.push(hot.strikes);
        columns.earned.push(u64::try_from(hot.earned.0).unwrap_or_default());
        columns.class.push(profile.class);
        columns.group.push(profile.network_group);
        columns.flags.push(flags(state, member, report.return_requests.get(at), now_ms));
    }
    columns
}

/// The facts that policies see. An excused failure of a check is hidden, so that no policy can punish it.
const fn visible_facts(facts: u16, presence_code: u8) -> u16 {
    let is_down = presence_code == presence::DOWN;
    let hidden = if is_down { HOST_FACTS } else { HOST_FACTS | fact::FAILED_CHECK };
    facts & !hidden
}

/// Two sets of seats. The high byte has the supers with a result for the member, the low byte those that it served.
fn observers(report: &Report, at: usize) -> u16 {
    let (pinged, answered) = report.contacts(at);
    let Some(checks) = report.deciding_checks(at) else { return u16::from_be_bytes([pinged, answered]) };

    // As in the column `presence`, an answer counts only together with its super's check.
    let passed = checks.seats_with(CheckOutcome::Passed, at);
    let failed = checks.seats_with(CheckOutcome::Failed, at);
    let missed = pinged & !answered;
    let checked = pinged & (passed | failed);
    let served = answered & passed;
    u16::from_be_bytes([missed | checked, served])
}

fn flags(state: &State, member: &Member, asks_to_return: bool, now_ms: u64) -> u32 {
    let mut flags = 0;
    if state.is_in_maintenance(member, now_ms) {
        flags |= flag::MAINTENANCE;
    }
    if member.profile.summary().version > ProtocolVersion::OURS {
        flags |= flag::NEWER_VERSION;
    }
    if asks_to_return {
        flags |= flag::ASKED_TO_RETURN;
    }
    flags
}

impl Extra {
    fn values(&self, state: &State, report: &Report) -> Vec<i64> {
        let members = state.queued().map(|(_, member)| member);
        match self {
            Self::Observed(observed) => observed.values(report),
            Self::Listed => (0..report.len()).map(|at| report.is_listed(at).into()).collect(),
            Self::Owner => {
                let keys: Vec<_> = members.map(Member::owner_key).collect();
                let mut owners = Groups::default();
                keys.into_iter().map(|key| key.map_or(0, |key| owners.number_of(key))).collect()
            }
            Self::AwayMs => members.map(|member| signed(state.away_ms(member))).collect(),
            Self::LastBanMs => members.map(|it| it.profile.last_ban.map_or(0, |ban| signed(ban.length_ms))).collect(),
            Self::LastBanEndMs => members.map(|it| it.profile.last_ban.map_or(0, |ban| signed(ban.end_ms))).collect(),
            Self::Label(column) => {
                let labels: Vec<_> = members.map(|member| member.label(&column.key)).collect();
                column.values(&labels, state.settings.level)
            }
            Self::Reading(name) => {
                let column = report.readings.column(name).unwrap_or_default();
                (0..report.len()).map(|at| report.visible_reading(column, at)).collect()
            }
        }
    }
}

fn signed(ms: u64) -> i64 {
    i64::try_from(ms).unwrap_or(i64::MAX)
}

/// Whether an extra column of that name exists.
pub fn is_extra(name: &str) -> bool {
    Extra::parse(name).is_some()
}

pub(crate) fn extra_column(name: &str, state: &State, report: &Report) -> Vec<i64> {
    // Admission rejects all other names.
    Extra::parse(name).map_or_else(|| vec![0; report.len()], |extra| extra.values(state, report))
}
