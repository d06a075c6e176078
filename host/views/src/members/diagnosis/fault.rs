//! Finds what keeps a member from serving.

use api::members::{Cause, CauseKind, Fault, Step};
use kernel::base::format::format_utc;
use kernel::model::members::{Member, QueueState};
use kernel::model::rounds::{Observation, RoundFacts};
use kernel::{Standing, State};

use super::Subject;

/// Why a follower that has come back during its ban does not serve yet; `None` for all other members.
pub(crate) fn cause_of_return(member: &Member, state: &State) -> Option<Cause> {
    if !state.runs_again(member) {
        return None;
    }

    let cause = Cause::new(CauseKind::RunsAgain, None);
    let text = match member.imposed_ban(state.rounds.settled).filter(|ban| !ban.is_over) {
        Some(ban) => format!("{}, and is banned until {}", cause.text, format_utc(state.round_end_ms(ban.until))),
        None => format!("{}, and is about to return from its ban", cause.text),
    };
    Some(Cause { text, ..cause })
}

impl Subject<'_> {
    /// What failed when a super last looked at the member, with or without a strike.
    pub(super) fn fault(&self) -> Option<Fault> {
        let hot = &self.member.hot;
        if hot.standing == Standing::Banned {
            return self.fault_during_ban();
        }

        let facts = self.cluster.facts_of(self.member);
        if facts.observation == Observation::Unobserved {
            return self.fault_without_result(facts);
        }

        let kind = CauseKind::of_observation(facts.observation)?;
        Some(match self.evidence.grounds {
            _ if kind == CauseKind::FailedCheck => self.failed_check(),
            _ if matches!(hot.queue_state, QueueState::Outdated | QueueState::OutOutdated) => {
                CauseKind::Outdated.into()
            }
            _ if !hot.queue_state.is_queued() => kind.into(),
            Some(grounds) => CauseKind::of_silence(grounds).into(),
            // Below feature level 7, the state does not tell one kind of silence from another.
            None if hot.last_seen.is_none() => CauseKind::Silent.into(),
            None => kind.into(),
        })
    }

    /// No super looks at a banned follower, so its fault is that of its last round in the queue.
    fn fault_during_ban(&self) -> Option<Fault> {
        let Self { member, evidence, cluster, .. } = *self;
        let was_down = member.profile.decided_by.is_some() && member.hot.last_up < member.hot.excluded_at;
        if !was_down {
            return None;
        }

        // It answered until its ban, and should have connected again by now.
        if member.lacks_service() && member.is_missing_despite_ban(cluster) {
            return Some(CauseKind::NoConnection.into());
        }
        if let Some(recorded) = evidence.grounds.and_then(Fault::of_ban) {
            return Some(recorded);
        }
        if member.lacks_service() {
            return Some(self.failed_check());
        }

        let last_kind = member.hot.last_seen.and_then(|seen| CauseKind::of_observation(seen.facts.observation));
        Some(last_kind.unwrap_or(CauseKind::Silent).into())
    }

    /// Only a result ends a fault. So it outlasts a void check, and the wait for the first round after a ban.
    fn fault_without_result(&self, facts: RoundFacts) -> Option<Fault> {
        let member = self.member;
        let first = Fault::of_outage(&member.lasting_outage()?.cause);
        // A round in which nobody could look has an excuse. Without one, the member has just entered the queue.
        let has_just_connected = facts.excuse.is_none();
        // A good member may only have restarted.
        let is_known_missing = matches!(member.hot.standing, Standing::Warned | Standing::Suspended);

        match first.kind.failed_step()? {
            Step::PassCheck => Some(first),
            _ if has_just_connected && member.lacks_service() => Some(self.failed_check()),
            _ if member.has_answered() || member.is_listed() => None,
            Step::Connect if has_just_connected || !is_known_missing => None,
            Step::Connect | Step::Answer => Some(first),
        }
    }

    /// A member outside of the queue gets no checks, and a super that has just started has none. Its outage then has the reason.
    fn failed_check(&self) -> Fault {
        let recorded = self.member.lasting_outage().map(|outage| Fault::of_outage(&outage.cause));
        let latest = self.evidence.checks.and_then(Fault::of_checks);
        latest.or(recorded.filter(Fault::is_failed_check)).unwrap_or_else(|| CauseKind::FailedCheck.into())
    }
}
