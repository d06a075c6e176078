//! What failed when a member did not serve, and its cure. Pages, commands and notifications take these words from here.

use std::borrow::Cow;

use kernel::checks::result::CheckOutcome;
use kernel::members::Member;
use kernel::members::outages::OutageCause;
use kernel::round::blame::ExcuseKind;
use kernel::round::facts::{Condition, Observation, RoundFacts};
use kernel::round::{Presence, fact};
use kernel::settlement::grounds::{Grounds, PingResult};
use kernel::{NodeId, Standing, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::MemberChecks;
use crate::text::format_utc;

/// The service works, so "repair it" would not help.
const REDIRECT_CURE: &str = "`pingward check URL` shows where the redirect leads. Serve the URL without it, or ask the \
                             operator to change the URL, or the key `redirects` of the check.";

/// Whether a text has a reason of `check-http` for a redirect. The contract gives reasons no kinds.
fn is_redirect(text: &str) -> bool {
    text.contains(", a redirect")
}

kernel::named_enum! {
    /// Why a member did not serve in a round, as far as the supers can tell.
    pub enum CauseKind {
        NoConnection = "no_connection",
        NoAnswer = "no_answer",
        LateAnswer = "late_answer",
        InvalidMessages = "invalid_messages",
        FailedCheck = "failed_check",
        /// One of the first four. Only the settlement tells which, and it takes long to read.
        Silent = "silent",
        Stopped = "stopped",
        Banned = "banned",
        Outdated = "outdated",
        /// The follower has come back, and only its ban keeps it out.
        RunsAgain = "runs_again",
    }
}

impl CauseKind {
    /// What a policy counted against a member; `None` unless it got the presence `down`.
    pub fn of_miss(grounds: &Grounds) -> Option<Self> {
        match grounds.presence {
            Presence::Up | Presence::Unknown => None,
            Presence::Down if grounds.facts & fact::FAILED_CHECK != 0 => Some(Self::FailedCheck),
            Presence::Down => Some(Self::of_silence(grounds)),
        }
    }

    /// Why no answer of a member counted in a round.
    pub fn of_silence(grounds: &Grounds) -> Self {
        let has = |facts: u16| grounds.facts & facts != 0;
        if has(fact::MALFORMED | fact::FLOOD) {
            Self::InvalidMessages
        } else if has(fact::LATE | fact::STALE_NONCE) {
            Self::LateAnswer
        } else if has(fact::MISSED) || grounds.sightings.iter().any(|one| one.result == PingResult::Missed) {
            Self::NoAnswer
        } else {
            Self::NoConnection
        }
    }

    /// `None` if the member served, or nobody could look.
    pub const fn of_observation(observation: Observation) -> Option<Self> {
        match observation {
            Observation::Served | Observation::Unobserved => None,
            Observation::FailedCheck => Some(Self::FailedCheck),
            Observation::NoAnswer => Some(Self::Silent),
            Observation::NotSeen => Some(Self::NoConnection),
        }
    }

    /// What failed, and the cure. A node whose health command fails neither connects nor answers, and no super can tell
    /// that from other faults.
    const fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::NoConnection => (
                "was not connected",
                "Start the node. If it runs, see in its log whether it restarts, and check its network and any health command.",
            ),
            Self::NoAnswer => (
                "was connected, but did not answer",
                "Check whether the node hangs, its machine is asleep or overloaded, or its health command fails.",
            ),
            Self::LateAnswer => ("answered too late", "Check the load of the node's machine and of its network."),
            Self::InvalidMessages => ("sent invalid or too many messages", "Install the release of the supers."),
            Self::FailedCheck => {
                ("failed its check", "Repair the node's service, and then let a super check it again.")
            }
            // A restored cluster knows only the stop until the follower has reconnected.
            Self::Stopped => ("was stopped", "Start the node. If it runs, check that it reaches a super."),
            Self::Banned => ("was banned", "Wait until the ban ends, or object to it."),
            Self::Outdated => ("had an outdated version", "Install the release of the supers."),
            Self::RunsAgain => ("runs again", "Keep the node running: it connects when the ban ends."),
            Self::Silent => {
                ("did not answer in time", "Check the node's process, its network, its load and any health command.")
            }
        }
    }

    /// What the owner can do, in whole sentences.
    pub const fn cure(self) -> &'static str {
        self.words().1
    }
}

/// Whether a member's service gave no reply that a check could read, like most others.
/// An origin that stops does not explain that.
pub fn shares_silence(member: &Member) -> bool {
    let failure = member.profile.service.as_deref().and_then(|service| service.failure);
    failure.is_some_and(|failure| failure.is_shared() && !failure.has_replied)
}

/// What decides whether an owner has something to repair.
#[derive(Clone, Copy, Debug)]
pub struct LastRound {
    /// The member's facts in the last settled round.
    pub facts: RoundFacts,
    /// Whether it comes from a list, and so has no follower.
    pub is_listed: bool,
    /// Whether the member failed alone, and is excused only because a common cause has just ended. Its failure may be
    /// its own, such as another file that it lacks.
    pub is_catching_up: bool,
    /// See [`shares_silence`].
    pub shares_silence: bool,
}

impl LastRound {
    /// Adds what the member's state knows to its facts.
    pub fn of(member: &Member, facts: RoundFacts) -> Self {
        let failure = member.profile.service.as_deref().and_then(|service| service.failure);
        let is_alone = failure.is_some_and(|failure| !failure.is_shared());
        let is_catching_up = is_alone && facts.has_excuse(ExcuseKind::CommonCause);
        Self { facts, is_listed: member.is_listed(), is_catching_up, shares_silence: shares_silence(member) }
    }
}

/// What failed, and what cures it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Cause {
    /// `failed_check`, `no_connection`, `no_answer`, `late_answer` or `invalid_messages`; `silent` for any of the last four.
    /// An outage can also have `stopped`, `banned` or `outdated`. A follower that has come back during its ban has `runs_again`.
    pub kind: Cow<'static, str>,
    /// What failed, as it follows the node's name: `failed its check: 3 days behind, limit 6 h`. The wording may change.
    pub text: String,
    /// What the owner can do, in whole sentences.
    pub cure: String,
}

impl Cause {
    /// `check` is the reason of a failed check, if it is known.
    pub fn new(kind: CauseKind, check: Option<&str>) -> Self {
        let (what, cure) = kind.words();
        let check = check.filter(|text| kind == CauseKind::FailedCheck && !text.is_empty());
        let text = check.map_or_else(|| what.into(), |check| format!("{what}: {check}"));
        let cure = if is_redirect(&text) { REDIRECT_CURE } else { cure };
        Self { kind: kind.name().into(), text, cure: cure.into() }
    }

    /// What failed at the beginning of an outage.
    pub fn of_outage(cause: &OutageCause) -> Self {
        match cause {
            OutageCause::FailedCheck { .. } | OutageCause::FailedExchange { .. } => {
                Self::new(CauseKind::FailedCheck, cause.check_text().as_deref())
            }
            OutageCause::NoAnswer => Self::new(CauseKind::Silent, None),
            OutageCause::NoConnection => Self::new(CauseKind::NoConnection, None),
            OutageCause::Stopped => Self::new(CauseKind::Stopped, None),
            OutageCause::Banned => Self::new(CauseKind::Banned, None),
            OutageCause::Outdated => Self::new(CauseKind::Outdated, None),
        }
    }

    /// The cause in the record of a ban; `None` if the member was not down.
    pub fn of_ban(grounds: &Grounds) -> Option<Self> {
        let mut checks = grounds.checks.iter().flat_map(|checks| checks.results.iter().zip(&checks.texts));
        let failed = checks.find(|((_, result), _)| result.verdict.outcome == CheckOutcome::Failed);
        Some(Self::new(CauseKind::of_miss(grounds)?, failed.map(|(_, text)| text.as_str())))
    }

    /// Why a follower that has come back during its ban does not serve yet; `None` for all other members.
    pub fn of_return(member: &Member, state: &State) -> Option<Self> {
        if !state.runs_again(member) {
            return None;
        }

        let cause = Self::new(CauseKind::RunsAgain, None);
        let text = match member.imposed_ban(state.meta.settled).filter(|ban| !ban.is_over) {
            Some(ban) => format!("{}, and is banned until {}", cause.text, format_utc(state.round_end_ms(ban.until))),
            None => format!("{}, and is about to return from its ban", cause.text),
        };
        Some(Self { text, ..cause })
    }

    /// Whether it can be a fault that a member does not serve. It is none after a decision of its owner or an operator,
    /// and only such a decision takes a listed member out of the queue.
    pub fn concerns(node: &NodeId, member: &Member, state: &State) -> bool {
        state.may_return(node, member)
            && (!member.is_listed() || member.hot.queue_state.is_queued() || state.spot_facts(member).is_some())
    }

    /// Why a member did not serve in the last round, with or without a strike, or why a policy banned it. This reads no
    /// history. `checks` are its latest ones.
    pub fn of_member(node: &NodeId, member: &Member, checks: Option<&MemberChecks>, state: &State) -> Option<Self> {
        let hot = &member.hot;
        // A banned member gets no checks.
        let recorded = member.lasting_outage().and_then(|outage| outage.cause.check_text());
        let check = checks.and_then(MemberChecks::failure).or(recorded.as_deref());

        if !Self::concerns(node, member, state) {
            return None;
        }
        if let Some(cause) = Self::of_return(member, state) {
            return Some(cause);
        }

        if hot.standing == Standing::Banned {
            let was_down = member.profile.decided_by.is_some() && hot.last_up < hot.excluded_at;
            let kind = match member.lasting_outage() {
                _ if member.lacks_service() => CauseKind::FailedCheck,
                Some(outage) if outage.cause == OutageCause::NoConnection => CauseKind::NoConnection,
                Some(_) | None => CauseKind::Silent,
            };
            return was_down.then(|| Self::new(kind, check));
        }

        let facts = state.facts_of(member);
        let mut kind = CauseKind::of_observation(facts.observation)?;
        // Below feature level 7, the state does not tell one kind of silence from another.
        if kind == CauseKind::NoConnection && hot.queue_state.is_queued() && hot.last_seen.is_none() {
            kind = CauseKind::Silent;
        }

        Some(Self::new(kind, check).fitted_to(LastRound::of(member, facts)))
    }

    /// Replaces the cure if the facts of the round suggest that the owner has nothing to repair, or if the member is listed
    /// and so has no follower.
    pub fn fitted_to(mut self, LastRound { facts, is_listed, is_catching_up, shares_silence }: LastRound) -> Self {
        let cure = if facts.condition == Condition::Maintenance {
            "The node must be up when the window ends. If you end your own window early, you keep the unused time."
        } else if is_redirect(&self.text) {
            REDIRECT_CURE
        } else if is_catching_up {
            "Most other services do not fail like this now. Repair the service unless it catches up by itself."
        } else if facts.has_excuse(ExcuseKind::CommonCause) && shares_silence {
            "Most other services fail in the same way, so a shared host, a network or a super may be the cause. Check \
             that the service works."
        } else if facts.has_excuse(ExcuseKind::CommonCause) {
            "The cause is probably the services' origin or a super. Keep the service running, and check that it catches up \
             when the others do."
        } else if facts.has_excuse(ExcuseKind::OtherSuper) {
            "Check that every super can reach the service, over IPv4 and IPv6."
        } else if facts.has_excuse(ExcuseKind::NeverPassed) {
            "Repair the service. If its URL is wrong, ask the operator to correct the list."
        } else if facts.condition != Condition::Doubtful && is_listed {
            "Repair the service. The supers check it in every round, and at once if an operator runs \
             `pingward nodes check`."
        } else if facts.condition != Condition::Doubtful {
            return self;
        } else if self.is_failed_check() {
            "The supers may be the cause. Test the service from another machine, with `pingward check`."
        } else {
            "The supers may be the cause. Check that the node runs, and tell the operator if it cannot reach them."
        };

        self.cure = cure.into();
        self
    }

    /// Whether the node answered, and its service failed.
    pub fn is_failed_check(&self) -> bool {
        self.kind == CauseKind::FailedCheck.name()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redirect_that_was_not_followed_has_its_own_cure() {
        let cure = |text| Cause::new(CauseKind::FailedCheck, Some(text)).cure;
        assert_eq!(cure("answered 302, a redirect to another host"), REDIRECT_CURE);
        assert_eq!(cure("answered 404"), CauseKind::FailedCheck.cure());
    }
}
