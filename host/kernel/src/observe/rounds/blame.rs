//! Whether a member is to blame for a round in which it did not serve.
//! See `reference/excuses.md#list-of-excuses`.
//!
//! The default ban policy gives a *strike* for a round in which a member is `down`, and strikes lead to a ban. But a
//! working member also looks dead while its super restarts. An *excuse* is a reason not to count such a round. The
//! kernel finds the excuses, so that no policy needs to know how supers fail.
//!
//! ```text
//! what happened                                    excuse         presence
//! the member served                                none           up
//! it was silent, and a super stalled at its ping   no_result      unknown
//! it was absent just after its super restarted     reconnecting   unknown
//! it was silent, and nothing explains that         none           down
//! ```
//!
//! `blame` tries the excuses in turn. With the first one that applies, policies get the presence
//! `unknown`, and without any they get `down`. Two excuses concern more than one member's round, and so follow when a
//! report is read ([`Report::excuse`]): the [guard](super::guard) doubts a whole round, and the ban policy decides what
//! maintenance is worth.
//!
//! Invariant: no failure of a super makes a member down in a trusted round, except the [only working one](super::lone).
//!
//! [`audit`](crate::replay::audit) repeats this for old rounds, so a change of its results needs a new feature level.
//! Before you add an excuse, write the scenario of `tests/sim` that fails without it.

use super::grace::Grace;
use super::merge::Pings;
use crate::model::checks::failure::{MAX_EXCUSE_MS, PATIENCE_ROUNDS};
use crate::model::members::{Hot, Member, QueueState};
use crate::model::rounds::{Excuse, ExcuseKind, Excuses, Observation, Presence, Report, fact};
use crate::observe::checks::common_cause::Evidence;
use crate::{RoundId, Standing, State};

pub(crate) mod legacy;

/// If a follower is down already, a doubted link excuses it until this many rounds after its last answer. The test of a
/// lossy link misses some silences, and one such strike must not lead to the next.
pub(super) const RECENT_ANSWER_ROUNDS: u64 = 8;

/// Whether one member is to blame for a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Blame {
    /// What policies get in a trusted round.
    pub presence: Presence,
    pub excuse: Option<Excuse>,
}

/// What [`blame`] needs for every member of a round.
pub(super) struct Circumstances<'a> {
    pub state: &'a State,
    /// Has the merged observations, and no presence yet.
    pub report: &'a Report,
    /// The last settled round when this one opened.
    pub base: RoundId,
    pub grace: Grace,
    /// `None` unless a check has failed that counts.
    pub evidence: Option<Evidence<'a>>,
    /// An excuse that does not apply. Only simulations set this, to show which scenario needs it.
    pub without: Option<ExcuseKind>,
}

impl Circumstances<'_> {
    fn allows(&self, kind: ExcuseKind) -> bool {
        self.without != Some(kind)
    }
}

/// Decides the presence of the member at a position of the report.
pub(super) fn blame(round: &Circumstances<'_>, at: usize, member: &Member, pings: Pings) -> Blame {
    let observation = round.report.observation(at);
    if observation == Observation::Served {
        return Blame { presence: Presence::Up, excuse: None };
    }

    let excuse = find_excuse(round, at, member, pings, observation);
    let presence = if excuse.is_some() { Presence::Unknown } else { Presence::Down };
    Blame { presence, excuse }
}

/// The first excuse that applies to a member that did not serve.
fn find_excuse(
    round: &Circumstances<'_>,
    at: usize,
    member: &Member,
    pings: Pings,
    observation: Observation,
) -> Option<Excuse> {
    use ExcuseKind::{CutOff, Leaving, NeverPassed, NoResult, Outage, Reconnecting};
    let report = round.report;
    let hot = &member.hot;
    let is_absent = observation == Observation::NotSeen;
    let is_silent = is_absent || observation == Observation::NoAnswer;

    // One answer at any super would be enough, and a super with a void result may have lost that answer.
    let may_have_answered = is_silent && pings.void != 0;
    let has_no_result = observation == Observation::Unobserved || may_have_answered;
    if round.allows(NoResult) && has_no_result {
        return Some(Excuse { kind: NoResult, until: None });
    }

    // A member that was told to go, or has said goodbye, is not expected to answer.
    if round.allows(Leaving) && is_leaving(member, round.base) {
        return Some(Excuse { kind: Leaving, until: None });
    }

    // The path to this member has failed, so the super cannot tell a dead member from a working one.
    if round.allows(CutOff)
        && is_silent
        && let Some(until) = link_excuse_end(round, member, pings)
    {
        return Some(Excuse { kind: CutOff, until: Some(until) });
    }

    // A follower needs time to connect, when it is new, its super had trouble, or the rounds have become shorter.
    if round.allows(Reconnecting)
        && is_absent
        && let Some(until) = reconnect_excuse_end(round, hot, pings)
    {
        return Some(Excuse { kind: Reconnecting, until: Some(until) });
    }

    // All paths have failed, so the silence shows nothing. For a member that was up, the guard makes the
    // whole round suspect instead.
    let is_unconfirmed = is_silent && report.has_fact(at, fact::UNCONFIRMED);
    if round.allows(CutOff) && is_unconfirmed && !hot.trusted_up {
        return Some(Excuse { kind: CutOff, until: None });
    }

    // The member may have said goodbye while no super could store that.
    if round.allows(Outage) && is_absent && hot.is_unseen_since_outage {
        return Some(Excuse { kind: Outage, until: None });
    }

    // A new list always has dead rows. Their suspensions would use up the guardrail that protects the others.
    let has_never_passed = member.is_listed() && hot.last_up == RoundId(0);
    if round.allows(NeverPassed) && has_never_passed {
        return Some(Excuse { kind: NeverPassed, until: None });
    }

    if observation == Observation::FailedCheck { excuse_failed_check(round, at, member, pings) } else { None }
}

/// The first excuse that applies to a member whose service failed its check.
fn excuse_failed_check(round: &Circumstances<'_>, at: usize, member: &Member, pings: Pings) -> Option<Excuse> {
    use ExcuseKind::{CommonCause, CutOff, OtherSuper, Patience};
    let Circumstances { state, report, .. } = *round;
    let evidence = round.evidence.as_ref()?;
    let service = member.profile.service.as_deref()?;
    let failure = evidence.failure(at, member)?;

    // A dead service must not stay excused for ever. After the deadline, or `rounds accept`, nothing below applies.
    let deadline = failure.excuse_deadline(&state.settings.active, report.round)?;

    // A super at which the service has not passed may use a route on which it never worked. But a follower that has
    // failed where it passed must not escape its strikes by connecting to other supers.
    let has_failed_where_it_passed = failure.is_witnessed || evidence.witnesses(at, member).next().is_some();
    if round.allows(OtherSuper) && !has_failed_where_it_passed {
        return Some(Excuse { kind: OtherSuper, until: Some(deadline) });
    }

    // The super's own link may have failed the check. For a follower, a doubt in `pings` is only about its pings.
    let is_check_doubted = report.checks.as_deref().is_some_and(|checks| checks.is_doubted(at));
    let is_listed_and_doubted = member.is_listed() && pings.is_link_doubted;
    let is_link_doubted = is_check_doubted || is_listed_and_doubted;
    if round.allows(CutOff) && is_link_doubted {
        return Some(Excuse { kind: CutOff, until: None });
    }

    // When most services fail in the same way, the likely cause is their origin or a super.
    if round.allows(CommonCause) && failure.is_explained(report.round, evidence.has_reply(at)) {
        let until = failure.catch_up_end().unwrap_or(deadline).min(deadline);
        return Some(Excuse { kind: CommonCause, until: Some(until) });
    }

    // The first service that fails from a common cause looks as if it failed alone.
    let has_patience_left = service.patience_used < PATIENCE_ROUNDS;
    if round.allows(Patience) && has_patience_left {
        let further_rounds = PATIENCE_ROUNDS - service.patience_used - 1;
        return Some(Excuse { kind: Patience, until: Some(report.round.plus(further_rounds.into())) });
    }
    None
}

/// The last round in which an absent follower has time to connect; `None` if it had enough.
fn reconnect_excuse_end(round: &Circumstances<'_>, hot: &Hot, pings: Pings) -> Option<RoundId> {
    let grace = round.grace;
    let grace_end = if grace.excuses(pings, hot) { Some(grace.last_round(round.report.round, hot)) } else { None };
    grace_end.max(round.state.shortening_excuse_end(hot))
}

/// The last round in which a doubted [link](super::link) excuses a silent follower; `None` if it does not.
fn link_excuse_end(round: &Circumstances<'_>, member: &Member, pings: Pings) -> Option<RoundId> {
    let hot = &member.hot;
    let now = round.report.round;

    // When the path returns, its followers reconnect one by one. So a doubt lasts for a grace period, and without a new
    // doubt the excuse of the previous round continues to its end.
    let until = if pings.is_link_doubted {
        now.plus(round.grace.rounds)
    } else {
        let previous = hot.last_seen?.facts.excuse?;
        if previous.kind != ExcuseKind::CutOff {
            return None;
        }
        previous.until?
    };

    // A dead member must not hide behind a bad link for ever, so the excuse is limited from its last answer on.
    // `rounds accept` ends `trusted_up`, and with it the long limit.
    let longest = if hot.trusted_up {
        MAX_EXCUSE_MS / round.state.settings.active.interval_ms.max(1)
    } else {
        RECENT_ANSWER_ROUNDS
    };
    let until = until.min(hot.last_up.plus(longest));
    if until >= now { Some(until) } else { None }
}

/// Whether the supers closed the member's stream, or the member did so properly, while a round with this base was open.
pub(crate) fn is_leaving(member: &Member, base: RoundId) -> bool {
    let leaves_queue = matches!(member.hot.queue_state, QueueState::Leaving | QueueState::Outdated);
    // Coming back before the settlement must not be worse than staying away.
    let has_returned = member.has_returned_since(base);
    // In the queue, only an operator's ban since the last settlement gives this standing.
    let is_banned_by_operator = member.hot.standing == Standing::Banned;
    leaves_queue || has_returned || is_banned_by_operator
}

impl Report {
    /// Whether the guard counts the member at a position as missing. An excuse that could hide a large loss for long
    /// does not keep a round trusted.
    pub(super) fn is_missing(&self, at: usize) -> bool {
        let hides_loss = |excuse: Excuse| {
            excuse.kind.is_for_checks() || matches!(excuse.kind, ExcuseKind::Outage | ExcuseKind::CutOff)
        };
        self.presence(at) == Presence::Down || self.stored_excuse(at).is_some_and(hides_loss)
    }

    /// Stores an excuse for the member at a position. All members must have their presence.
    pub fn set_excuse(&mut self, at: usize, excuse: Excuse) {
        let len = self.len();
        let excuses = self.excuses.get_or_insert_with(|| Excuses { kinds: vec![0; len], rounds: vec![0; len] });
        if let Some(kind) = excuses.kinds.get_mut(at) {
            *kind = excuse.kind.code();
        }
        if let Some(rounds) = excuses.rounds.get_mut(at)
            && let Some(until) = excuse.until
        {
            *rounds = u32::try_from(until.since(self.round)).unwrap_or(u32::MAX).saturating_add(1);
        }

        // Policies also see the results of single checks, and must not punish an excused failure through those.
        let has_failed_check = self.has_fact(at, fact::FAILED_CHECK);
        if has_failed_check && let Some(checks) = &mut self.checks {
            checks.excused.set(at);
            if excuse.kind == ExcuseKind::CommonCause
                && let Some(facts) = self.facts.get_mut(at)
            {
                *facts |= fact::COMMON_CAUSE;
            }
        }
    }
}

#[cfg(test)]
mod tests;
