//! Whether a member is to blame for a round in which it did not serve.
//! See `internals/excuses.md#why-was-there-no-strike`.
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

use alloc::vec;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::facts::Observation;
use super::grace::Grace;
use super::merge::Pings;
use super::{Presence, Report, fact};
use crate::checks::common_cause::Evidence;
use crate::checks::failure::{MAX_EXCUSE_MS, PATIENCE_ROUNDS};
use crate::members::{Member, QueueState};
use crate::{RoundId, Standing, State};

/// A doubted link excuses a follower that is down for this many rounds after its last answer. The test of a lossy link
/// misses some silences, and one such strike must not lead to the next.
pub(super) const RECENT_ANSWER_ROUNDS: u64 = 8;

crate::named_enum! {
    /// A reason why a member that did not serve gets no strike.
    #[derive(Encode, Decode)]
    #[cbor(index_only)]
    pub enum ExcuseKind {
        #[n(1)]
        NoResult = "no_result",
        #[n(2)]
        Leaving = "leaving",
        #[n(3)]
        Reconnecting = "reconnecting",
        #[n(4)]
        CutOff = "cut_off",
        #[n(5)]
        Outage = "outage",
        #[n(6)]
        OtherSuper = "other_super",
        #[n(7)]
        CommonCause = "common_cause",
        #[n(8)]
        Patience = "patience",
        #[n(9)]
        SuspectRound = "suspect_round",
        #[n(10)]
        Maintenance = "maintenance",
        #[n(11)]
        NeverPassed = "never_passed",
    }
}

/// An excuse for one member and round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Excuse {
    #[n(0)]
    pub kind: ExcuseKind,
    /// The last round that it covers unless its cause returns; `None` if it ends with its cause.
    #[n(1)]
    pub until: Option<RoundId>,
}

/// The judgement on one member's round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Blame {
    /// What policies get in a trusted round.
    pub presence: Presence,
    pub excuse: Option<Excuse>,
}

/// What the judgements of one round have in common.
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

/// Judges the member at a position of the report.
pub(super) fn blame(round: &Circumstances<'_>, at: usize, member: &Member, pings: Pings) -> Blame {
    use ExcuseKind::{CommonCause, CutOff, Leaving, NeverPassed, NoResult, OtherSuper, Outage, Patience, Reconnecting};
    let Circumstances { state, report, grace, .. } = *round;
    let allows = |kind| round.without != Some(kind);
    let excused = |kind, until| Blame { presence: Presence::Unknown, excuse: Some(Excuse { kind, until }) };

    let observation = report.observation(at);
    if observation == Observation::Served {
        return Blame { presence: Presence::Up, excuse: None };
    }

    let is_absent = observation == Observation::NotSeen;
    let is_silent = is_absent || observation == Observation::NoAnswer;
    if allows(NoResult) && (observation == Observation::Unobserved || is_silent && pings.void != 0) {
        return excused(NoResult, None);
    }
    if allows(Leaving) && is_leaving(member, round.base) {
        return excused(Leaving, None);
    }

    if allows(CutOff)
        && is_silent
        && let Some(until) = link_excuse_end(round, member, pings)
    {
        return excused(CutOff, Some(until));
    }
    if allows(Reconnecting) && is_absent && grace.excuses(pings, &member.hot) {
        return excused(Reconnecting, Some(grace.last_round(report.round, &member.hot)));
    }

    // For a member that was up, the guard makes the round suspect instead.
    if allows(CutOff) && is_silent && report.has_fact(at, fact::UNCONFIRMED) && !member.hot.trusted_up {
        return excused(CutOff, None);
    }
    if allows(Outage) && is_absent && member.hot.is_unseen_since_outage {
        return excused(Outage, None);
    }

    // A new list always has dead rows. Their suspensions would use up the guardrail that protects the others.
    if allows(NeverPassed) && member.is_listed() && member.hot.last_up == RoundId(0) {
        return excused(NeverPassed, None);
    }

    if observation == Observation::FailedCheck
        && let Some(evidence) = &round.evidence
        && let Some(service) = member.profile.service.as_deref()
        && let Some(failure) = evidence.failure(at, member)
        && let Some(deadline) = failure.excuse_deadline(&state.meta.settings, report.round)
    {
        if allows(OtherSuper) && evidence.witnesses(at, member).next().is_none() {
            return excused(OtherSuper, Some(deadline));
        }
        let is_doubted = report.checks.as_deref().is_some_and(|checks| checks.is_doubted(at));
        if allows(CutOff) && (is_doubted || member.is_listed() && pings.is_link_doubted) {
            return excused(CutOff, None);
        }

        if allows(CommonCause) && failure.is_explained(report.round, evidence.has_reply(at)) {
            return excused(CommonCause, Some(failure.catch_up_end().unwrap_or(deadline).min(deadline)));
        }
        if allows(Patience) && service.patience_used < PATIENCE_ROUNDS {
            let further_rounds = PATIENCE_ROUNDS - service.patience_used - 1;
            return excused(Patience, Some(report.round.plus(further_rounds.into())));
        }
    }

    Blame { presence: Presence::Down, excuse: None }
}

/// The last round in which a doubted [link](super::link) excuses a silent follower; `None` if it does not.
fn link_excuse_end(round: &Circumstances<'_>, member: &Member, pings: Pings) -> Option<RoundId> {
    let hot = &member.hot;
    let now = round.report.round;
    // `rounds accept` ends `trusted_up`, and with it the long excuse.
    let longest = if hot.trusted_up {
        MAX_EXCUSE_MS / round.state.meta.settings.interval_ms.max(1)
    } else {
        RECENT_ANSWER_ROUNDS
    };

    let until = if pings.is_link_doubted {
        // When the path returns, its followers reconnect one by one.
        now.plus(round.grace.rounds)
    } else {
        hot.last_seen?.facts.excuse.filter(|excuse| excuse.kind == ExcuseKind::CutOff)?.until?
    };
    let until = until.min(hot.last_up.plus(longest));
    if until >= now { Some(until) } else { None }
}

/// Whether the supers closed the member's stream, or the member did so properly, while a round with this base was open.
pub(crate) fn is_leaving(member: &Member, base: RoundId) -> bool {
    matches!(member.hot.queue_state, QueueState::Leaving | QueueState::Outdated)
        // Coming back before the settlement must not be worse than staying away.
        || member.has_returned_since(base)
        // In the queue, only an operator's ban since the last settlement gives this standing.
        || member.hot.standing == Standing::Banned
}

impl ExcuseKind {
    /// When it applies, as a clause that follows "because".
    pub const fn reason(self) -> &'static str {
        match self {
            Self::NoResult => {
                "a super was delayed, did not report, had refused the node for load or for a limit, or could not judge the service"
            }
            Self::Leaving => {
                "the node had said goodbye, its version was no longer accepted, or an operator had banned it or taken it off its list"
            }
            Self::Reconnecting => "the node was new in the queue or had lost its super, and needs time to connect",
            Self::CutOff => {
                "the super had no route, or had trouble reaching other nodes too, so its own link may be the cause"
            }
            Self::Outage => "the node was not seen since an outage of the supers, which may have lost its goodbye",
            Self::OtherSuper => "the service failed only at other supers than those at which it passed last",
            Self::CommonCause => {
                "most other services changed in the same way, as they do when their origin stops or a super has a fault"
            }
            Self::Patience => "a service's first two failed checks can be the start or the end of an outage",
            Self::SuspectRound => "the round was suspect, so the supers may be the cause",
            Self::Maintenance => "its owner had declared maintenance, which the default ban policy excuses",
            Self::NeverPassed => {
                "the node comes from a list and has never passed a check, so it has neither traffic nor pay"
            }
        }
    }

    /// When it ends, as a phrase that follows "ends".
    pub const fn end(self) -> &'static str {
        match self {
            Self::NoResult => "with the next result",
            Self::Leaving | Self::Outage => "when the node leaves the queue, at the settlement",
            Self::Reconnecting => "with the super's grace period",
            Self::CutOff => {
                "once the link works and the node had time to connect, with `pingward rounds accept`, or after a week"
            }
            Self::OtherSuper => "when such a super checks it again, with `pingward rounds accept`, or after a week",
            Self::CommonCause => {
                "once the cause is over and the service had time to catch up, with `pingward rounds accept`, or after a week"
            }
            Self::Patience => "with the third failed check, and is renewed once the service passes steadily",
            Self::SuspectRound => "with the next trusted round, or with `pingward rounds accept`",
            Self::Maintenance => "with the maintenance window",
            Self::NeverPassed => "with the first passed check",
        }
    }

    /// Whether it says that the supers may have caused a member's silence.
    pub const fn doubts_silence(self) -> bool {
        matches!(self, Self::NoResult | Self::Reconnecting | Self::CutOff | Self::Outage)
    }

    /// Whether it excuses only failed checks.
    pub const fn is_for_checks(self) -> bool {
        matches!(self, Self::OtherSuper | Self::CommonCause | Self::Patience)
    }

    const fn code(self) -> u8 {
        self as u8 + 1
    }

    fn from_code(code: u8) -> Option<Self> {
        Self::ALL.get(usize::from(code).checked_sub(1)?).copied()
    }
}

/// The excuses of a report, with one entry per member.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Excuses {
    /// The stored number of the [`ExcuseKind`]; 0 = none.
    #[cbor(n(0), with = "minicbor::bytes")]
    kinds: Vec<u8>,
    /// The rounds until [`Excuse::until`], including the report's; 0 = none.
    #[n(1)]
    rounds: Vec<u32>,
}

impl Excuses {
    pub(super) fn is_well_formed(&self, len: usize) -> bool {
        self.kinds.len() == len && self.rounds.len() == len
    }
}

impl Report {
    /// Why the member at a position gets no strike; `None` if it served, or is to blame. Below feature level 7, reports
    /// have only the last two excuses.
    pub fn excuse(&self, at: usize, has_maintenance: bool) -> Option<Excuse> {
        if self.presence(at) == Presence::Up {
            return None;
        }

        let stored = self.stored_excuse(at);
        // A suspect round uses up no patience.
        if self.guard_result.is_suspect() && stored.is_none_or(|excuse| excuse.kind == ExcuseKind::Patience) {
            return Some(Excuse { kind: ExcuseKind::SuspectRound, until: None });
        }
        if stored.is_none() && has_maintenance {
            return Some(Excuse { kind: ExcuseKind::Maintenance, until: None });
        }
        stored
    }

    /// Whether the guard counts the member at a position as missing. An excuse that could hide a large loss for long
    /// does not keep a round trusted.
    pub(super) fn is_missing(&self, at: usize) -> bool {
        let hides_loss = |excuse: Excuse| {
            excuse.kind.is_for_checks() || matches!(excuse.kind, ExcuseKind::Outage | ExcuseKind::CutOff)
        };
        self.presence(at) == Presence::Down || self.stored_excuse(at).is_some_and(hides_loss)
    }

    pub(crate) fn stored_excuse(&self, at: usize) -> Option<Excuse> {
        let excuses = self.excuses.as_ref()?;
        let kind = ExcuseKind::from_code(*excuses.kinds.get(at)?)?;
        let further_rounds = excuses.rounds.get(at)?.checked_sub(1);
        Some(Excuse { kind, until: further_rounds.map(|rounds| self.round.plus(rounds.into())) })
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

        if let Some(checks) = &mut self.checks
            && let Some(facts) = self.facts.get_mut(at).filter(|facts| **facts & fact::FAILED_CHECK != 0)
        {
            checks.excused.set(at);
            if excuse.kind == ExcuseKind::CommonCause {
                *facts |= fact::COMMON_CAUSE;
            }
        }
    }
}

#[cfg(test)]
mod tests;
