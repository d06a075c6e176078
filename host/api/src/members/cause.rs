//! What failed when a member did not serve, and its usual cure. Pages, commands and notifications take these words from here.
//!
//! Invariant: a cure follows the last step that succeeded. If the process, the network and the load can all cause a
//! symptom, it names all three.

use kernel::model::checks::{CheckOutcome, HostReason, Verdict};
use kernel::model::members::OutageCause;
use kernel::model::rounds::{Observation, Presence, fact};
use kernel::model::standing::{Grounds, PingResult};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::checks::MemberChecks;
use crate::json::non_empty;

kernel::named_enum! {
    /// Why a member did not serve, as far as the supers can tell. Treat a kind of a later release as `unknown`.
    #[derive(Serialize, Deserialize, ToSchema)]
    #[serde(rename_all = "snake_case")]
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
        #[serde(other)]
        Unknown = "unknown",
    }
}

/// The steps that a member must pass to serve, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// It has a connection to a super.
    Connect,
    /// It answers pings.
    Answer,
    /// Its service passes the check.
    PassCheck,
}

impl CauseKind {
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

    /// The step that failed; `None` if the member itself has not failed.
    pub const fn failed_step(self) -> Option<Step> {
        match self {
            Self::NoConnection | Self::Stopped | Self::Outdated => Some(Step::Connect),
            Self::NoAnswer | Self::LateAnswer | Self::InvalidMessages | Self::Silent => Some(Step::Answer),
            Self::FailedCheck => Some(Step::PassCheck),
            Self::Banned | Self::RunsAgain | Self::Unknown => None,
        }
    }

    /// What failed, and the cure. A node whose health command fails neither connects nor answers, and no super can tell
    /// that from other faults.
    const fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::NoConnection => (
                "was not connected",
                "Start the node. If it runs, see in its log whether it restarts or hangs, and check its network, its load \
                 and any health command.",
            ),
            Self::NoAnswer => (
                "was connected, but did not answer",
                "Check whether the node hangs, its machine is asleep or overloaded, or its health command fails. A firewall \
                 or a network that drops its packets looks the same.",
            ),
            Self::LateAnswer => (
                "answered too late",
                "Check the load of the node's machine and of its network, and whether its process pauses.",
            ),
            Self::InvalidMessages => ("sent invalid or too many messages", "Install the release of the supers."),
            Self::FailedCheck => {
                ("failed its check", "Repair the node's service, and then let a super check it again.")
            }
            // A restored cluster knows only the stop until the follower has reconnected.
            Self::Stopped => ("was stopped", "Start the node. If it runs, check that it reaches a super."),
            Self::Banned => ("was banned", "Wait until the ban ends, or object to it."),
            Self::Outdated => ("had an outdated version", "Install the release of the supers."),
            Self::RunsAgain => ("runs again", "Keep the node running: it connects when the ban ends."),
            Self::Silent | Self::Unknown => {
                ("did not answer in time", "Check the node's process, its network, its load and any health command.")
            }
        }
    }

    /// What the owner can do, in whole sentences.
    pub const fn cure(self) -> &'static str {
        self.words().1
    }
}

/// What failed, before it is put into words.
#[derive(Clone, Debug)]
pub struct Fault {
    /// The kind of its cause.
    pub kind: CauseKind,
    /// The reason of a failed check, and its verdict, as far as they are known.
    reason: Option<String>,
    verdict: Option<Verdict>,
}

impl From<CauseKind> for Fault {
    fn from(kind: CauseKind) -> Self {
        Self { kind, reason: None, verdict: None }
    }
}

impl Fault {
    /// `None` unless the merged outcome is a failure.
    pub fn of_checks(checks: &MemberChecks) -> Option<Self> {
        let check = checks.deciding().filter(|check| check.outcome == CheckOutcome::Failed)?;
        let verdict = check.reason_code.zip(check.value).map(|(reason, value)| failed_verdict(reason, value));
        Some(Self { kind: CauseKind::FailedCheck, reason: check.text.clone(), verdict })
    }

    /// The fault with which an outage began.
    pub fn of_outage(cause: &OutageCause) -> Self {
        let (kind, verdict) = match *cause {
            OutageCause::FailedCheck { .. } => (CauseKind::FailedCheck, None),
            OutageCause::FailedExchange { reason, value } => {
                (CauseKind::FailedCheck, Some(failed_verdict(reason, value)))
            }
            OutageCause::NoAnswer => (CauseKind::Silent, None),
            OutageCause::NoConnection => (CauseKind::NoConnection, None),
            OutageCause::Stopped => (CauseKind::Stopped, None),
            OutageCause::Banned => (CauseKind::Banned, None),
            OutageCause::Outdated => (CauseKind::Outdated, None),
        };
        Self { kind, reason: cause.check_text(), verdict }
    }

    /// The fault in the record of a ban; `None` unless the policy got the presence `down`.
    pub fn of_ban(grounds: &Grounds) -> Option<Self> {
        if grounds.presence != Presence::Down {
            return None;
        }
        if grounds.facts & fact::FAILED_CHECK == 0 {
            return Some(CauseKind::of_silence(grounds).into());
        }

        let mut checks = grounds.checks.iter().flat_map(|checks| checks.results.iter().zip(&checks.texts));
        let failed = checks.find(|((_, result), _)| result.verdict.outcome == CheckOutcome::Failed);
        Some(Self {
            kind: CauseKind::FailedCheck,
            reason: failed.and_then(|(_, text)| non_empty(text)),
            verdict: failed.map(|((_, result), _)| result.verdict),
        })
    }

    /// Whether the service failed its check.
    pub fn is_failed_check(&self) -> bool {
        self.kind == CauseKind::FailedCheck
    }

    /// The words for it, with the usual cure.
    pub fn cause(&self) -> Cause {
        Cause { cure: self.with_suspects(self.kind.cure()), ..Cause::new(self.kind, self.reason.as_deref()) }
    }

    /// Adds to a cure what else can cause the verdict of a failed check.
    pub fn with_suspects(&self, cure: &str) -> String {
        match self.verdict.and_then(suspects) {
            Some(suspects) => format!("{cure} {suspects}"),
            None => cure.into(),
        }
    }
}

const fn failed_verdict(reason: u16, value: i64) -> Verdict {
    Verdict { outcome: CheckOutcome::Failed, reason, value }
}

/// `None` if the check's reason says enough.
fn suspects(verdict: Verdict) -> Option<&'static str> {
    Some(match HostReason::from_code(verdict.reason) {
        Some(HostReason::Refused) => {
            "Either its process does not listen on that port, or a firewall rejects the super."
        }
        Some(HostReason::Unreachable) => {
            "Either its machine is off, or a firewall or a network keeps the super from it."
        }
        Some(HostReason::Timeout) => {
            "Either the service hangs or is overloaded, or a firewall or a network drops its packets."
        }
        // A component's reasons have no kinds, so the value may also be another number than a status.
        None if matches!(verdict.value, 301..=303 | 307 | 308) => {
            "If it redirects, `pingward check URL` shows where. Serve the URL without that, or ask the operator to change \
             the URL, or the key `redirects` of the check."
        }
        Some(_) | None => return None,
    })
}

/// What failed, and what cures it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Cause {
    /// `failed_check`, `no_connection`, `no_answer`, `late_answer` or `invalid_messages`; `silent` for any of the last four.
    /// A follower can be `outdated`, and has `runs_again` if it has come back during its ban. An outage can also have
    /// `stopped` or `banned`.
    pub kind: CauseKind,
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
        Self { kind, text, cure: cure.into() }
    }

    /// What failed at the beginning of an outage.
    pub fn of_outage(cause: &OutageCause) -> Self {
        Fault::of_outage(cause).cause()
    }

    /// The cause in the record of a ban; `None` if the member was not down.
    pub fn of_ban(grounds: &Grounds) -> Option<Self> {
        Fault::of_ban(grounds).map(|fault| fault.cause())
    }

    /// Whether the node answered, and its service failed.
    pub fn is_failed_check(&self) -> bool {
        self.kind == CauseKind::FailedCheck
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cure_of(Verdict { reason, value, .. }: Verdict) -> String {
        Cause::of_outage(&OutageCause::FailedExchange { reason, value }).cure
    }

    #[test]
    fn a_silence_names_the_process_the_network_and_the_load() {
        let kinds = [CauseKind::NoConnection, CauseKind::NoAnswer, CauseKind::LateAnswer, CauseKind::Silent];
        for cure in kinds.map(|kind| kind.cure().to_owned()).into_iter().chain([cure_of(HostReason::Timeout.with(1))]) {
            let names_process = cure.contains("hangs") || cure.contains("process");
            assert!(names_process && cure.contains("network") && cure.contains("load"), "{cure}");
        }
    }

    #[test]
    fn the_cure_of_a_check_follows_its_verdict_and_not_its_words() {
        let cure = |value| {
            let reason = Some("answered 404, a redirect".into());
            Fault { kind: CauseKind::FailedCheck, reason, verdict: Some(failed_verdict(1, value)) }.cause().cure
        };
        assert_eq!(cure(404), CauseKind::FailedCheck.cure());
        assert!(cure(302).contains("`redirects`"));
        assert!(cure_of(HostReason::Refused.with(302)).ends_with("a firewall rejects the super."));
    }

    #[test]
    fn a_kind_keeps_its_name_in_json_and_a_later_one_is_unknown() {
        for kind in CauseKind::ALL {
            assert_eq!(serde_json::json!(kind), kind.name());
        }
        assert_eq!(serde_json::from_str::<CauseKind>("\"flooded\"").unwrap(), CauseKind::Unknown);
    }
}
