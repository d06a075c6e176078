//! Which problems a super would notice at present. The absence of any other problem does not show that it has ended.

use std::time::{Duration, Instant};

use api::view::AlertCode;
use kernel::RoundId;
use kernel::base::limits::REFUSED_WAIT_MS;

use super::Health;
use crate::refused_members::NOTICE_ROUNDS;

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
    /// The time of the first check.
    started: Option<Instant>,
    /// Whether each node that the previous process run refused has had the time to try again.
    has_awaited_retries: bool,
    /// The rounds that this process has seen.
    rounds_seen: u32,
    /// Whether the leader has been the same for [`REPORT_TIME`].
    is_steady: bool,
    /// The kinds of problems that this super would notice.
    codes: Vec<AlertCode>,
    /// Some of those kinds also need news about the node in question.
    subjects: Vec<Subject>,
}

/// A problem that one super or validator can have.
#[derive(Clone, Debug)]
pub(super) struct Subject {
    pub code: AlertCode,
    /// What its alert would be about.
    pub about: String,
    /// The node's display name.
    pub name: String,
    has_news: bool,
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
        let uptime = now.duration_since(*self.started.get_or_insert(now));
        self.has_awaited_retries = uptime >= Duration::from_millis(REFUSED_WAIT_MS) + REPORT_TIME;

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
        self.subjects = subjects(health);
    }

    fn would_notice(&self, code: AlertCode, health: &Health, leadership: Leadership) -> bool {
        match code {
            AlertCode::NoMajority => self.leader != Leader::Unknown,
            // A super that waits to be added to a group has no leader to wait for.
            AlertCode::ConfigNotLoaded | AlertCode::CertificateExpiring if health.members.is_empty() => true,
            _ if !self.is_steady => false,

            // The replicated state shows these, together with the config file or the stored outages.
            AlertCode::ForgedCommand
            | AlertCode::TimeJumped
            | AlertCode::RestoreUnconfirmed
            | AlertCode::RoundsSuspect
            | AlertCode::LargeOutage
            | AlertCode::MovesHeld
            | AlertCode::PolicyCannotRun
            | AlertCode::PolicyFailing
            | AlertCode::PayStopped
            | AlertCode::PolicyUnapproved
            | AlertCode::ConfigNotApplied
            | AlertCode::CheckMissing
            | AlertCode::TokenExpiring => true,
            // This super finds these in its own files, clock and connections.
            AlertCode::SuperExcluded
            | AlertCode::SuperDistant
            | AlertCode::ClockOff
            | AlertCode::ConfigNotLoaded
            | AlertCode::HistoryShort
            | AlertCode::CertificateExpiring
            | AlertCode::ChangesLost => true,
            // `subjects` decides these for each node.
            AlertCode::SuperSilent
            | AlertCode::SuperBehind
            | AlertCode::StatementRefused
            | AlertCode::StatementUnchecked => true,

            // A dispute about the state stops the rounds.
            AlertCode::NoRounds | AlertCode::StateDiverged => self.round != leadership.round,
            // The evidence for these is in memory, so a super that has started must gather it again.
            AlertCode::LinkDoubted
            | AlertCode::SuperOverloaded
            | AlertCode::ChecksVoid
            | AlertCode::ChecksDisagree
            | AlertCode::ChecksExcused
            | AlertCode::CheckFaults
            | AlertCode::PoolEmpty
            | AlertCode::PoolOld => self.rounds_seen >= SERIES_ROUNDS,
            AlertCode::MembersRefused => u64::from(self.rounds_seen) >= NOTICE_ROUNDS,
            // Followers that answer show that this is their cluster, so the right restore needs no long wait.
            AlertCode::OtherCluster => self.has_awaited_retries || health.has_answering_follower,

            // Only the leader raises these, but validators report their causes to all supers.
            AlertCode::ValidatorsMissing => {
                health.leads || health.validators.iter().all(|(_, is_connected)| *is_connected)
            }
            AlertCode::ValidatorDiskLow => !health.has_unknown_disk && health.low_disks.is_empty(),
            AlertCode::RecordsFewCopies => !health.copies.may_be_lost && health.copies.alert().is_none(),
            // A batch that was stuck under the former leader is not stuck under this one until it has failed again.
            AlertCode::BatchStuck => {
                health.unsealed_batches.is_none_or(|(oldest, _)| Some(oldest) > leadership.newest_unsealed)
            }
        }
    }

    /// The problems of single nodes, whether or not this super would notice them.
    pub fn subjects(&self) -> &[Subject] {
        &self.subjects
    }

    fn unheard(&self, code: AlertCode) -> impl Iterator<Item = &Subject> {
        self.subjects.iter().filter(move |subject| subject.code == code && !subject.has_news)
    }

    /// Whether this super would notice every problem of this kind.
    pub fn covers_all(&self, code: AlertCode) -> bool {
        self.codes.contains(&code) && self.unheard(code).next().is_none()
    }

    /// Whether this super would notice this problem.
    pub fn covers(&self, code: &str, about: &str) -> bool {
        // The file of the open alerts can be from a later release.
        let Some(code) = AlertCode::parse(code) else { return self.is_steady };
        self.codes.contains(&code) && self.unheard(code).all(|subject| subject.about != about)
    }

    /// Whether another super leads, and has had the time to raise its own alerts.
    pub fn has_other_leader(&self) -> bool {
        self.is_steady && self.leader == Leader::Other
    }
}

fn subjects(health: &Health) -> Vec<Subject> {
    let mut all = Vec::new();
    for member in &health.members {
        let subject =
            |code, has_news| Subject { code, about: member.replica.to_string(), name: member.display_name(), has_news };
        all.push(subject(AlertCode::SuperSilent, member.reachable.is_some()));
        all.push(subject(AlertCode::SuperBehind, member.reachable == Some(true)));
    }

    let reported = health.audit_reports.iter().map(|(name, _)| (name, true));
    for (name, has_news) in reported.chain(health.unreported_validators.iter().map(|name| (name, false))) {
        let subject = |code| Subject { code, about: name.clone(), name: name.clone(), has_news };
        all.extend([AlertCode::StatementRefused, AlertCode::StatementUnchecked].map(subject));
    }
    all
}
