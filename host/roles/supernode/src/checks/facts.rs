//! The facts of each problem of the checks. A `name` is the display name of a super.

use api::checks::OldPoolView;
use api::status::AlertCode;
use kernel::model::checks::{CheckMode, CheckOutcome, Verdict};

/// What the alert is about that the changed files share if they are too many.
pub(super) const FURTHER_FILES: &str = "further files";

#[derive(Clone, Debug)]
pub(crate) enum CheckProblem {
    /// Listed members get no pings, so nothing observes them while checks are off.
    ChecksOff {
        listed: usize,
        has_component: bool,
    },
    NoComponent(CheckMode),
    /// No super can grade `count` members, of which `names` are the first.
    Ungraded {
        names: Vec<String>,
        count: usize,
        reason: Reason,
    },
    ManyVoid {
        name: String,
        void: usize,
        all: usize,
        reason: Reason,
    },
    /// Of the `shared` members that pass at other supers, some fail at this one. With `is_by_address`, most of them pass
    /// at another address.
    Disagreement {
        name: String,
        failed: usize,
        shared: usize,
        is_by_address: bool,
        reason: Reason,
    },
    /// A super gets no file, while the others do.
    RefusedSuper {
        name: String,
    },
    /// The path of a file that most mirrors lack.
    ChangedFile(String),
    /// The number of such files that have no alert of their own.
    FurtherFiles(usize),
    CommonCause {
        count: usize,
        all: usize,
        reason: Reason,
    },
    /// The number of replies on which the component has failed.
    Faults(usize),
    EmptyPool(OutcomeCounts),
    OldPool(OldPoolView),
}

impl CheckProblem {
    /// The code of its alert, and what that is about. Both stay the same while the problem lasts.
    pub(crate) fn identity(&self) -> (AlertCode, &str) {
        match self {
            Self::ChecksOff { .. } | Self::NoComponent(_) => (AlertCode::CheckMissing, ""),
            Self::Ungraded { .. } => (AlertCode::ChecksVoid, "single nodes"),
            Self::ManyVoid { name, .. } => (AlertCode::ChecksVoid, name.as_str()),
            Self::Disagreement { name, .. } | Self::RefusedSuper { name } => (AlertCode::ChecksDisagree, name.as_str()),
            Self::ChangedFile(path) => (AlertCode::ChecksExcused, path.as_str()),
            Self::FurtherFiles(_) => (AlertCode::ChecksExcused, FURTHER_FILES),
            Self::CommonCause { .. } => (AlertCode::ChecksExcused, ""),
            Self::Faults(_) => (AlertCode::CheckFaults, ""),
            Self::EmptyPool(_) => (AlertCode::PoolEmpty, ""),
            Self::OldPool(_) => (AlertCode::PoolOld, ""),
        }
    }
}

/// The commonest verdict of some checks, with the text of its reason. That can be a component's, or empty.
#[derive(Clone, Debug)]
pub(crate) struct Reason {
    pub verdict: Verdict,
    pub text: String,
}

/// Members by the merged outcome of their checks in a round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OutcomeCounts {
    pub passed: usize,
    pub failed: usize,
    pub unknown: usize,
}

impl OutcomeCounts {
    pub(super) fn of(merged: &[CheckOutcome]) -> Self {
        Self {
            passed: merged.iter().filter(|outcome| **outcome == CheckOutcome::Passed).count(),
            failed: merged.iter().filter(|outcome| **outcome == CheckOutcome::Failed).count(),
            unknown: merged.iter().filter(|outcome| **outcome == CheckOutcome::Unknown).count(),
        }
    }
}
