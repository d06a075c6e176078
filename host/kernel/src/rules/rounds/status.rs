//! What a super does with a follower's stream after a settlement: it sends the follower's status, or ends the stream.
//! See `protocol.md#standing`.

use crate::model::checks::CheckOutcome;
use crate::model::checks::service::text_with_address;
use crate::model::members::{HelloRejection, QueueState, Warning, Window};
use crate::model::rounds::Presence;
use crate::rules::standing::ban::Ban;
use crate::{Ip, MemberStatus, NodeId, Standing, State};

/// A follower's own status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FollowerStatus {
    /// The follower's status after a settlement.
    pub status: MemberStatus,
    /// Estimated end of the follower's suspension or ban, ms since 1970; `None` if there is none, or if it has no fixed
    /// end.
    pub until_ms: Option<u64>,
    /// A warning, for example of an approaching suspension.
    pub warning: Option<Warning>,
    /// The checks of its service in that round; `None` while checks are off.
    pub checks: Option<OwnChecks>,
    /// Its active or next maintenance window.
    pub maintenance: Option<Window>,
    /// `None` = not reported.
    pub state: Option<Box<StateReport>>,
}

/// A follower's state for people, as a super has derived it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateReport {
    /// Such as `up`. It is a text, because a later release may have more states.
    pub word: String,
    /// Follows the node's name; empty if the node is up.
    pub cause: String,
    /// When the state began, ms since 1970.
    pub since_ms: Option<u64>,
    /// What the owner can do, in whole sentences; empty if nothing has failed.
    pub cure: String,
}

impl FollowerStatus {
    /// Whether all is well with the follower. Of two such statuses in a row, the second has only new numbers.
    pub fn is_routine(&self) -> bool {
        let mut checks = self.checks.iter().flat_map(|checks| &checks.lines);
        (self.status.standing, self.status.presence) == (Standing::Good, Presence::Up)
            && self.warning.is_none()
            && self.maintenance.is_none()
            && self.state.as_ref().is_none_or(|state| state.cause.is_empty())
            && checks.all(|line| line.outcome == CheckOutcome::Passed)
    }
}

/// The checks of a follower's service in one round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnChecks {
    /// Whether a failed check makes the follower down.
    pub is_enforced: bool,
    /// One for each super that checked.
    pub lines: Vec<CheckLine>,
}

/// The result of one super's check, for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckLine {
    /// The super's name.
    pub observer: String,
    pub outcome: CheckOutcome,
    /// The code of the reason; 0 = none.
    pub reason: u16,
    /// The reason with value and limit; may be empty.
    pub text: String,
    /// The checked address, if the member has several. It is no part of `text`, which anybody may read.
    pub tried: Option<Ip>,
    /// Duration of the exchange, µs; 0 = none.
    pub duration_us: u32,
}

impl FollowerStatus {
    /// Adds the addresses to the texts, for a reader who may see them.
    pub fn reveal_addresses(&mut self) {
        if let Some(warning) = &mut self.warning {
            warning.reveal_address();
        }
        for line in self.checks.iter_mut().flat_map(|checks| &mut checks.lines) {
            line.text = text_with_address(&line.text, line.tried.take());
        }
    }
}

impl State {
    /// The status of an attached follower. The super adds its warning, its checks and its state for people.
    /// An error means that the stream must end, and contains the refusal if the follower gets one.
    pub fn follower_status(&self, node: &NodeId) -> Result<FollowerStatus, Option<HelloRejection>> {
        self.check_key(node).map_err(HelloRejection::NotAdmitted)?;
        let member = self.members.get(node).ok_or(None)?;
        if member.retirement().is_some() {
            return Err(Some(HelloRejection::Retired));
        }
        if let Some(Ban { until, .. }) = member.ban(self.rounds.settled) {
            return Err(Some(HelloRejection::Banned {
                until,
                until_ms: self.round_end_ms(until),
                reason: member.profile.reason.clone(),
            }));
        }

        match member.hot.queue_state {
            QueueState::Out => return Err(None),
            QueueState::OutOutdated => {
                return Err(Some(HelloRejection::Outdated {
                    accept: self.settings.active.accept_versions.to_string(),
                }));
            }
            QueueState::Entering | QueueState::Queued | QueueState::Leaving | QueueState::Outdated => {}
        }

        let status = self.member_status(node).ok_or(None)?;
        let until_ms = status.until.map(|until| self.round_end_ms(until));
        let maintenance = member.next_window(self, self.clock.stamp_ms).map(|(window, _)| window);
        Ok(FollowerStatus { status, until_ms, warning: None, checks: None, maintenance, state: None })
    }
}
