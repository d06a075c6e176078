//! What failed when a member was down, and its cure. Pages, commands and notifications take these words from here.

use std::borrow::Cow;

use kernel::Standing;
use kernel::checks::result::CheckOutcome;
use kernel::members::Member;
use kernel::round::{Presence, fact};
use kernel::settlement::grounds::{Grounds, PingResult};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::MemberChecks;

kernel::named_enum! {
    /// Why a member was down in a round, as far as the supers can tell.
    pub enum CauseKind {
        NoConnection = "no_connection",
        NoAnswer = "no_answer",
        LateAnswer = "late_answer",
        InvalidMessages = "invalid_messages",
        FailedCheck = "failed_check",
        /// One of the first four. Only the settlement tells which, and it takes long to read.
        Silent = "silent",
    }
}

impl CauseKind {
    /// `None` unless the member was down.
    pub fn of(grounds: &Grounds) -> Option<Self> {
        let has = |facts: u16| grounds.facts & facts != 0;
        let was_pinged = has(fact::MISSED) || grounds.sightings.iter().any(|one| one.result == PingResult::Missed);
        Some(match grounds.presence {
            Presence::Up | Presence::Unknown => return None,
            Presence::Down if has(fact::FAILED_CHECK) => Self::FailedCheck,
            Presence::Down if has(fact::MALFORMED | fact::FLOOD) => Self::InvalidMessages,
            Presence::Down if has(fact::LATE | fact::STALE_NONCE) => Self::LateAnswer,
            Presence::Down if was_pinged => Self::NoAnswer,
            Presence::Down => Self::NoConnection,
        })
    }

    /// What failed, and the cure. A node whose health command fails neither connects nor answers, and no super can tell
    /// that from other faults.
    const fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::NoConnection => {
                ("was not connected", "Start the node. If it runs, check its network and any health command.")
            }
            Self::NoAnswer => (
                "was connected, but did not answer",
                "Check whether the node hangs, its machine is asleep or overloaded, or its health command fails.",
            ),
            Self::LateAnswer => ("answered too late", "Check the load of the node's machine and of its network."),
            Self::InvalidMessages => ("sent invalid or too many messages", "Install the release of the supers."),
            Self::FailedCheck => {
                ("failed its check", "Repair the node's service, and then let a super check it again.")
            }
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

/// What failed, and what cures it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Cause {
    /// `failed_check`, `no_connection`, `no_answer`, `late_answer` or `invalid_messages`; `silent` for any of the last four.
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
        Self { kind: kind.name().into(), text, cure: cure.into() }
    }

    /// The cause in the record of a ban; `None` if the member was not down.
    pub fn of_ban(grounds: &Grounds) -> Option<Self> {
        let mut checks = grounds.checks.iter().flat_map(|checks| checks.results.iter().zip(&checks.texts));
        let failed = checks.find(|((_, result), _)| result.verdict.outcome == CheckOutcome::Failed);
        Some(Self::new(CauseKind::of(grounds)?, failed.map(|(_, text)| text.as_str())))
    }

    /// Why a member is down, or was down when a policy banned it. This reads no history. `checks` are its latest ones.
    pub fn of_member(member: &Member, checks: Option<&MemberChecks>) -> Option<Self> {
        let hot = &member.hot;
        let is_down = if hot.standing == Standing::Banned {
            member.profile.decided_by.is_some() && hot.last_up < hot.excluded_at
        } else {
            hot.queue_state.is_queued() && hot.presence == Presence::Down
        };
        let kind = if member.lacks_service() { CauseKind::FailedCheck } else { CauseKind::Silent };
        is_down.then(|| Self::new(kind, checks.and_then(MemberChecks::failure)))
    }

    /// Whether the node answered, and its service failed.
    pub fn is_failed_check(&self) -> bool {
        self.kind == CauseKind::FailedCheck.name()
    }
}
