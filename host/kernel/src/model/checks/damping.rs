//! Keeps a member that fails often out of the [pool](crate::rules::checks::pool). A flapping port, or a check that samples the files of
//! a partial mirror, would otherwise reload the balancers in every round.
//!
//! The pool remembers up to [`MAX_FAILURES`] failures of a member, and forgets one in every [`FORGET_ROUNDS`] rounds
//! without a failure. While it remembers more than one, the member waits, but for at most [`MAX_WAIT_MS`].
//!
//! A round counts by the share of its checks that failed, because three supers see three times as many failures as one.
//! Failed rounds in a row are at most one failure, so a repaired service returns with its first pass. A failure that most
//! other members share does not count, and neither does one in a window of maintenance.

use minicbor::{Decode, Encode};

use self::legacy::Backoff;
use super::finding::Finding;
use crate::model::members::service::ServiceData;
use crate::{Feature, FeatureLevel, RoundId, Settings};

pub(crate) mod legacy;

/// Number of rounds in which the pool forgets one failure. A member that fails more often than this stays out.
pub const FORGET_ROUNDS: u64 = 15;
/// Most failures that the pool remembers. Forgetting all but one takes an hour if a round takes a minute.
const MAX_FAILURES: u64 = 5;
pub(crate) const MAX_REMEMBERED_ROUNDS: u64 = MAX_FAILURES * FORGET_ROUNDS;
/// Longest wait, ms.
const MAX_WAIT_MS: u64 = 3_600_000;

/// The part of a whole failure that a round adds, as the number of rounds that the pool needs to forget it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FailedShare(u64);

impl FailedShare {
    pub(crate) const NONE: Self = Self(0);
    pub(crate) const WHOLE: Self = Self(FORGET_ROUNDS);

    /// The share of a round with these numbers of checks.
    pub(crate) const fn of(failed: usize, passed: usize) -> Self {
        if failed == 0 {
            return Self::NONE;
        }
        Self((FORGET_ROUNDS * failed as u64).div_ceil((failed + passed) as u64))
    }
}

/// The failures of a member that the pool remembers. It changes only when a failure begins, grows or ends, and when all
/// are forgotten, so that other rounds write nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Damping {
    /// Number of rounds, from `recovered` on, that the pool needs to forget the failures.
    #[n(0)]
    pub(crate) remembered_rounds: u64,
    /// The round in which the last of these failures ended.
    #[n(1)]
    pub(crate) recovered: RoundId,
    /// The first round of a failure that has not ended. It counts only at its end, because it can turn out to be shared.
    #[n(2)]
    pub(crate) failing_since: Option<RoundId>,
    /// Whether the service sent no reply in that failure.
    #[n(3)]
    pub(crate) was_silent: bool,
    /// What that failure has added up to, in rounds of forgetting; `None` once it is a whole one.
    #[n(4)]
    pub(crate) partial_rounds: Option<u64>,
    /// Whether a file had wrong content in any of the remembered failures. False below feature level 15.
    #[cbor(n(5), default, skip_if = "core::ops::Not::not")]
    pub(crate) had_wrong_content: bool,
}

impl Damping {
    /// The record after a round; `None` if nothing is left to remember.
    fn after(self, finding: Finding, round: RoundId) -> Option<Self> {
        let next = match finding {
            Finding::Passed { failed: FailedShare::NONE, .. } => self.after_recovery(round),
            Finding::Passed { failed, .. } => self.after_failure(failed, true, round),
            // While the origin is stopped, a reply is the only recovery that a port can show.
            Finding::Shared(_) | Finding::CatchingUp { .. } if self.was_silent && finding.has_reply() => {
                self.after_recovery(round)
            }
            Finding::Shared(_) | Finding::CatchingUp { .. } => self.without_open_failure(),
            Finding::Failed { has_reply, has_wrong_content, failed } => Self {
                had_wrong_content: self.had_wrong_content || has_wrong_content,
                ..self.after_failure(failed, has_reply, round)
            },
            Finding::Gone | Finding::NoResult => self,
        };

        let is_forgotten = next.failing_since.is_none() && next.remaining_rounds(round) == 0;
        if is_forgotten { None } else { Some(next) }
    }

    /// Begins a failure, or adds to the one that has begun.
    fn after_failure(self, FailedShare(added_rounds): FailedShare, has_reply: bool, round: RoundId) -> Self {
        let rounds = self.open_rounds().saturating_add(added_rounds);
        let partial_rounds = if rounds < FORGET_ROUNDS { Some(rounds) } else { None };
        Self { failing_since: self.failing_since.or(Some(round)), was_silent: !has_reply, partial_rounds, ..self }
    }

    const fn without_open_failure(self) -> Self {
        Self { failing_since: None, was_silent: false, partial_rounds: None, ..self }
    }

    /// Number of rounds that the pool will need to forget the failure that has not ended.
    fn open_rounds(self) -> u64 {
        if self.failing_since.is_some() { self.partial_rounds.unwrap_or(FORGET_ROUNDS) } else { 0 }
    }

    /// Counts the failure that ends in this round, if there is one.
    fn after_recovery(self, round: RoundId) -> Self {
        let Some(failing_since) = self.failing_since else { return self };

        // The pool forgets nothing during a failure. A port that is nearly always closed would otherwise return at each pass.
        let earlier_rounds = self.remaining_rounds(failing_since);
        let remembered_rounds = earlier_rounds.saturating_add(self.open_rounds()).min(MAX_REMEMBERED_ROUNDS);
        Self { remembered_rounds, recovered: round, ..self.without_open_failure() }
    }

    /// Number of rounds that the pool still needs to forget the failures, at the start of a round.
    const fn remaining_rounds(self, round: RoundId) -> u64 {
        self.remembered_rounds.saturating_sub(round.since(self.recovered))
    }

    /// The round after which the pool remembers only one failure, or in which the longest wait ends.
    fn return_round(self, settings: &Settings) -> RoundId {
        let longest_rounds = MAX_WAIT_MS / settings.interval_ms.max(1);
        let wait_rounds = self.remembered_rounds.saturating_sub(FORGET_ROUNDS).min(longest_rounds);

        // The round of the recovery is the first of the wait.
        self.recovered.plus(wait_rounds.saturating_sub(1))
    }
}

/// A member's [`Damping`], or below its feature level the record of the earlier rule. No member has both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecentFailures {
    damping: Option<Damping>,
    backoff: Option<Backoff>,
}

impl RecentFailures {
    pub(crate) const fn of(data: &ServiceData) -> Self {
        Self { damping: data.damping, backoff: data.backoff }
    }

    pub(crate) const fn store(self, data: &mut ServiceData) {
        data.damping = self.damping;
        data.backoff = self.backoff;
    }

    pub(crate) fn after(self, finding: Finding, round: RoundId, level: FeatureLevel, settings: &Settings) -> Self {
        if !level.has(Feature::GradualDamping) {
            return Self { backoff: Backoff::after(self.backoff, finding, round, level, settings), ..self };
        }
        Self { damping: self.damping.unwrap_or_default().after(finding, round), ..self }
    }

    /// Whether the member has not recovered from its last failure.
    pub(crate) fn is_failing(self) -> bool {
        self.damping.is_some_and(|damping| damping.failing_since.is_some())
            || self.backoff.is_some_and(Backoff::is_failing)
    }

    pub(crate) fn had_wrong_content(self) -> bool {
        self.damping.is_some_and(|damping| damping.had_wrong_content)
    }

    /// The first round in which the member may be in the pool again; `None` if it has no recent failure.
    pub(crate) fn return_round(self, settings: &Settings) -> Option<RoundId> {
        let by_earlier_rule = self.backoff.map(|backoff| backoff.return_round(settings));
        self.damping.map(|damping| damping.return_round(settings)).or(by_earlier_rule)
    }

    /// Whether a member that has passed in a round may get traffic. Some of its checks may have failed, so a failure that
    /// has not ended counts too.
    pub(crate) fn may_return(self, settings: &Settings, round: RoundId) -> bool {
        Self { damping: self.damping.map(|damping| damping.after_recovery(round)), ..self }.is_steady(settings, round)
    }

    /// Whether the member need not wait in a round.
    pub(crate) fn is_steady(self, settings: &Settings, round: RoundId) -> bool {
        self.return_round(settings).is_none_or(|first| first <= round)
    }
}
