//! Which problems a super would notice at present. The absence of any other problem does not show that it has ended.

use std::time::{Duration, Instant};

use api::view::AlertCode;
use kernel::RoundId;

use super::Health;
use crate::checks::health::ROUND_ALERTS;

/// After a start or a change of leader, supers and validators connect and report within this time.
const REPORT_TIME: Duration = Duration::from_secs(6);
/// A super that has started notices the problems that need a series of rounds within this many rounds.
const SERIES_ROUNDS: u32 = 4;

/// Which super leads with a majority.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Leader {
    This,
    Other,
    #[default]
    Unknown,
}

/// What a super knew at its last check. Before the first one, it knows nothing.
#[derive(Clone, Debug, Default)]
pub(super) struct Knowledge {
    pub leader: Leader,
    /// `None` before the first check.
    leadership: Option<Leadership>,
    round: RoundId,
    /// The rounds that this process has seen.
    rounds_seen: u32,
    /// Whether the leader has been the same for [`REPORT_TIME`].
    is_steady: bool,
    /// The kinds of problems that this super would notice.
    codes: Vec<AlertCode>,
    /// The exceptions among them: a code, and what its alert would be about.
    unheard: Vec<(AlertCode, String)>,
}

/// How things stood when [`Knowledge::leader`] last changed.
#[derive(Clone, Copy, Debug)]
struct Leadership {
    since: Instant,
    round: RoundId,
    newest_unsealed: Option<u64>,
}

impl Knowledge {
    pub fn update(&mut self, now: Instant, health: &Health) {
        if self.leadership.is_some() && self.round != health.settled_round {
            self.rounds_seen = self.rounds_seen.saturating_add(1);
        }
        self.round = health.settled_round;

        let leader = health.leadership();
        let newest_unsealed = health.unsealed_batches.map(|(_, newest)| newest);
        let leadership = match self.leadership {
            Some(leadership) if self.leader == leader => leadership,
            _ => Leadership { since: now, round: self.round, newest_unsealed },
        };
        (self.leader, self.leadership) = (leader, Some(leadership));
        self.is_steady = leader != Leader::Unknown && now.duration_since(leadership.since) >= REPORT_TIME;

        self.codes =
            AlertCode::ALL.iter().copied().filter(|code| self.would_notice(*code, health, leadership)).collect();
        self.unheard = unheard(health);
    }

    fn would_notice(&self, code: AlertCode, health: &Health, leadership: Leadership) -> bool {
        let has_all_validators = health.validators.iter().all(|(_, is_connected)| *is_connected);
        let has_seen_series = self.rounds_seen >= SERIES_ROUNDS;

        match code {
            AlertCode::NoMajority => self.leader != Leader::Unknown,
            // A super that waits to be added to a group has no leader to wait for.
            AlertCode::ConfigNotLoaded | AlertCode::CertificateExpiring if health.members.is_empty() => true,
            _ if !self.is_steady => false,

            // A dispute about the state stops the rounds.
            AlertCode::NoRounds | AlertCode::StateDiverged => self.round != leadership.round,
            AlertCode::LinkDoubted | AlertCode::SuperOverloaded | AlertCode::MembersRefused => has_seen_series,
            _ if ROUND_ALERTS.contains(&code) => has_seen_series,

            // Only the leader raises these, but validators report their causes to all supers.
            AlertCode::ValidatorsMissing => health.leads || has_all_validators,
            AlertCode::ValidatorDiskLow => has_all_validators && health.low_disks.is_empty(),
            AlertCode::RecordsFewCopies => !health.copies.may_be_lost && health.copies.alert().is_none(),
            // A batch that was stuck under the former leader is not stuck under this one until it has failed again.
            AlertCode::BatchStuck => {
                health.unsealed_batches.is_none_or(|(oldest, _)| Some(oldest) > leadership.newest_unsealed)
            }
            _ => true,
        }
    }

    /// Whether this super would notice every problem of this kind.
    pub fn covers_all(&self, code: AlertCode) -> bool {
        self.codes.contains(&code) && self.unheard.iter().all(|(unheard, _)| *unheard != code)
    }

    /// Whether this super would notice this problem.
    pub fn covers(&self, code: &str, about: &str) -> bool {
        // The file of the open alerts can be from a later release.
        let Some(code) = AlertCode::parse(code) else { return self.is_steady };
        self.codes.contains(&code) && !self.unheard.iter().any(|unheard| unheard.0 == code && unheard.1 == about)
    }

    /// Whether another super leads, and has had the time to raise its own alerts.
    pub fn has_other_leader(&self) -> bool {
        self.is_steady && self.leader == Leader::Other
    }
}

/// The problems of single supers and validators about which this super has no news.
fn unheard(health: &Health) -> Vec<(AlertCode, String)> {
    let mut all = Vec::new();
    for member in &health.members {
        if member.reachable.is_none() {
            all.push((AlertCode::SuperSilent, member.replica.to_string()));
        }
        if member.reachable != Some(true) {
            all.push((AlertCode::SuperBehind, member.replica.to_string()));
        }
    }

    for name in &health.unreported_validators {
        all.extend([AlertCode::StatementRefused, AlertCode::StatementUnchecked].map(|code| (code, name.clone())));
    }
    all
}
