//! A service's failed checks since it last passed. [Blame](crate::observe::rounds::blame) and the [pool](crate::rules::checks::pool) both ask
//! whether these failures are the member's own.

use minicbor::{Decode, Encode};

use crate::{RoundId, Seat, Settings};

pub mod legacy;

/// Failed checks that give no strike. An outage of all services begins and ends within a round, where it hits too few
/// members to be recognised.
pub const PATIENCE_ROUNDS: u8 = 2;

/// Longest time in which a member may catch up after a common cause has ended, ms.
const MAX_CATCH_UP_MS: u64 = 24 * 3_600_000;
/// Longest time after its first failure in which a member is excused, ms.
pub const MAX_EXCUSE_MS: u64 = 7 * MAX_CATCH_UP_MS;

/// A series of failed checks. Rounds without a result do not end it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Failure {
    /// The round of the first failure.
    #[n(0)]
    pub since: RoundId,
    /// `None` unless other services have shown the same change.
    #[n(1)]
    pub cause: Option<CommonCause>,
    /// Whether it has lasted [`PATIENCE_ROUNDS`] without a common cause. Other services are not compared with it. Rounds
    /// without a result count here, although they use up no patience.
    #[n(2)]
    pub is_own: bool,
    /// Whether an operator has decided that the failures count.
    #[n(3)]
    pub is_accepted: bool,
    /// Whether the service replied when the cause last showed.
    #[n(4)]
    pub has_replied: bool,
    /// Whether it was the member's own, without a doubt, at a super where the member passed last. False below feature
    /// level 13.
    #[cbor(n(5), default, skip_if = "core::ops::Not::not")]
    pub is_witnessed: bool,
}

/// A [common cause](crate::observe::checks::common_cause) of a member's failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum CommonCause {
    /// It showed in the member's last check.
    #[n(0)]
    Showing {
        #[n(0)]
        since: RoundId,
        /// The time that the check measured in that round, such as an age, ms.
        #[n(1)]
        measured_ms: u64,
    },
    /// Most others have recovered. Mirrors do so one by one, so the member has time to catch up.
    #[n(1)]
    Ended {
        #[n(0)]
        until: RoundId,
    },
}

impl Failure {
    pub(crate) const fn new(since: RoundId) -> Self {
        Self { since, cause: None, is_own: false, is_accepted: false, has_replied: false, is_witnessed: false }
    }

    /// Adds a failure that most other services share.
    pub(crate) const fn add_shared(&mut self, round: RoundId, measured_ms: u64, has_reply: bool) {
        self.has_replied = has_reply;
        if !self.is_shared() {
            self.cause = Some(CommonCause::Showing { since: round, measured_ms });
        }
    }

    /// Adds a failure that most other services do not share.
    pub(crate) fn add_lone(&mut self, round: RoundId, settings: &Settings) {
        if let Some(CommonCause::Showing { since, measured_ms }) = self.cause {
            // The first age that failed is about the limit, within which a working mirror synchronises.
            let interval_ms = settings.interval_ms.max(1);
            let lasted_ms = round.since(since).saturating_mul(interval_ms);
            let catch_up_rounds = measured_ms.max(lasted_ms).min(MAX_CATCH_UP_MS) / interval_ms;
            self.cause = Some(CommonCause::Ended { until: round.plus(catch_up_rounds.saturating_sub(1)) });
        }

        if !self.has_common_cause(round) && round.since(self.since) >= PATIENCE_ROUNDS.into() {
            self.is_own = true;
        }
    }

    /// Whether most other services shared its last failure.
    pub const fn is_shared(&self) -> bool {
        matches!(self.cause, Some(CommonCause::Showing { .. }))
    }

    /// Whether a common cause shows in a round, or the member may still catch up.
    pub(super) fn has_common_cause(&self, round: RoundId) -> bool {
        match self.cause {
            Some(CommonCause::Showing { .. }) => true,
            Some(CommonCause::Ended { until }) => until >= round,
            None => false,
        }
    }

    /// Whether a common cause explains the failure of a round. A stopped origin does not explain a closed port.
    pub(crate) fn is_explained(&self, round: RoundId, has_reply: bool) -> bool {
        self.has_common_cause(round) && (has_reply || !self.has_replied)
    }

    /// The last round in which the member may catch up; `None` unless a common cause has ended.
    pub(crate) const fn catch_up_end(&self) -> Option<RoundId> {
        if let Some(CommonCause::Ended { until }) = self.cause { Some(until) } else { None }
    }

    /// The last round in which any excuse can apply; `None` if that is before `round`.
    pub(crate) fn excuse_deadline(&self, settings: &Settings, round: RoundId) -> Option<RoundId> {
        let rounds = MAX_EXCUSE_MS / settings.interval_ms.max(1);
        if self.is_accepted || round.since(self.since) >= rounds {
            return None;
        }
        Some(self.since.plus(rounds - 1))
    }
}

/// The medians that one super usually measures in passed checks, µs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UsualTimes {
    #[n(0)]
    pub(crate) seat: Seat,
    /// The size of the values that are times, such as ages or offsets. 0 from feature level 8 on.
    #[n(1)]
    pub(crate) value_us: u64,
    #[n(2)]
    pub(crate) duration_us: u64,
}

/// How a check has failed, as far as failures are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Symptom {
    /// The host failed it. A broken network gives several of the host's reasons at once.
    NoReply,
    /// The component failed it with this reason, such as an error of the server.
    WrongReply(u16),
    /// A [sampled file](crate::observe::checks::files) is gone or replaced.
    ChangedFile,
    /// The component failed it with this reason, whose value is a time.
    Behind(u16),
}
