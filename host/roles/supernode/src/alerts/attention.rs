//! For how long a super has watched its cluster without a gap, and under which leader.
//!
//! A super that has just started, or was paused, has missed events. So it cannot yet say that a problem is absent. For
//! example, it knows that no member is refused only after each member has had time to try again. The checks of alerts
//! ask [`Attention`] before they draw such a conclusion.

use std::time::{Duration, Instant};

use kernel::RoundId;

use super::Health;
use crate::refused_members::RetryWait;

/// After a start or a change of leader, a super catches up and its peers connect within this time.
const STEADY_AFTER: Duration = Duration::from_secs(6);
/// A longer time between two checks means that the process was paused.
const MAX_GAP: Duration = Duration::from_secs(10);

/// Which super leads with a majority.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Leader {
    This,
    Other,
    #[default]
    Unknown,
}

/// Each check of the alerts updates it, and a pause resets it to the default.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Attention {
    pub leader: Leader,
    /// The time since the start or the last pause, and the rounds seen in it.
    pub time: Duration,
    pub rounds: u64,
    pub retries: RetryWait,
    /// The time of the last check, and the last settled round then.
    checked: Option<(Instant, RoundId)>,
    /// `time`, `rounds` and the newest unsealed batch when `leader` last changed.
    time_before_leader: Duration,
    rounds_before_leader: u64,
    batch_before_leader: Option<u64>,
    /// `time` since when a quorum of validators is connected to this super.
    quorum_since: Option<Duration>,
    /// `time` since when validators *avoid* this super: none is connected, although another super has a quorum.
    avoided_since: Option<Duration>,
}

impl Attention {
    pub fn update(&mut self, now: Instant, health: &Health) {
        match self.checked {
            Some((checked, round)) if now.duration_since(checked) <= MAX_GAP => {
                self.time += now.duration_since(checked);
                self.rounds += u64::from(round != health.settled_round);
            }
            Some(_) | None => *self = Self::default(),
        }
        self.checked = Some((now, health.settled_round));
        self.retries.update(self.time, self.rounds, health.settled_round, health.silent_followers);

        let connected = health.connected_validators();
        let has_quorum = connected > 0 && connected >= health.quorum;
        self.quorum_since = has_quorum.then(|| self.quorum_since.unwrap_or(self.time));
        let is_avoided = connected == 0 && health.has_other_super_quorum;
        self.avoided_since = is_avoided.then(|| self.avoided_since.unwrap_or(self.time));

        if self.leader != health.leadership() {
            self.leader = health.leadership();
            self.time_before_leader = self.time;
            self.rounds_before_leader = self.rounds;
            self.batch_before_leader = health.unsealed_batches.map(|(_, newest)| newest);
        }
    }

    /// Whether this super has had its leader for long enough to have the current state.
    pub fn is_steady(&self) -> bool {
        self.leader != Leader::Unknown && self.time >= self.time_before_leader + STEADY_AFTER
    }

    /// For how long a quorum of validators has been connected; `None` if it is not.
    pub fn quorum_for(&self) -> Option<Duration> {
        self.quorum_since.map(|since| self.time.saturating_sub(since))
    }

    /// For how long validators have avoided this super; `None` if they do not.
    pub fn avoided_for(&self) -> Option<Duration> {
        self.avoided_since.map(|since| self.time.saturating_sub(since))
    }

    /// Whether a round was settled since the last change of leader.
    pub const fn has_leader_settled_round(&self) -> bool {
        self.rounds > self.rounds_before_leader
    }

    /// Whether a batch is newer than all that were unsealed at the last change of leader.
    pub fn is_batch_of_this_leader(&self, batch: u64) -> bool {
        Some(batch) > self.batch_before_leader
    }
}
