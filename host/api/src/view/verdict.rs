//! A super's verdict on a candidate policy, and the rules for what follows from it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Rehearsed;
use crate::kinds::ConcernKind;
use crate::typed::Typed;

/// What speaks against activating a policy now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PolicyVerdict {
    /// Empty if the policy has passed. Commands and the console ask before they activate a policy with any concern.
    pub concerns: Vec<PolicyConcern>,
}

/// One reason to think again before an activation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PolicyConcern {
    /// `faults`, `pays_nobody`, `excludes_most`, `fails_every_node`, `replaces_scheduled`, `replaced_after_faults`,
    /// `no_result` or `other`. A later release may have more.
    #[schema(value_type = String)]
    pub kind: Typed<ConcernKind>,
    /// What would happen, and what to do about it.
    pub text: String,
}

impl PolicyConcern {
    /// A concern with this sentence, which has no final full stop.
    pub fn new(kind: ConcernKind, text: impl Into<String>) -> Self {
        Self { kind: kind.into(), text: text.into() }
    }

    /// Whether it makes the edit of a config file wait. Nobody is there to answer a question, so only harm that the
    /// policy itself would do counts, or the lack of a result.
    pub fn holds_file_edit(&self) -> bool {
        matches!(
            self.kind.known(),
            Some(
                ConcernKind::Faults
                    | ConcernKind::PaysNobody
                    | ConcernKind::ExcludesMost
                    | ConcernKind::FailsEveryNode
                    | ConcernKind::NoResult
            )
        )
    }
}

impl PolicyVerdict {
    /// The verdict of an answer. A super of release 0.15.0 sends only warnings, which become concerns of the kind `other`.
    fn or_warnings(verdict: Option<&Self>, warnings: &[String]) -> Self {
        verdict.cloned().unwrap_or_else(|| Self {
            concerns: warnings.iter().map(|text| PolicyConcern::new(ConcernKind::Other, text)).collect(),
        })
    }

    /// Whether a person must confirm the activation.
    pub const fn needs_confirmation(&self) -> bool {
        !self.concerns.is_empty()
    }

    /// The first concern of this kind.
    pub fn find(&self, kind: ConcernKind) -> Option<&PolicyConcern> {
        self.concerns.iter().find(|concern| concern.kind == kind)
    }

    /// The sentence of each concern.
    pub fn warnings(&self) -> Vec<String> {
        self.concerns.iter().map(|concern| concern.text.clone()).collect()
    }
}

/// The result of trying a stored policy.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct PolicyWarnings {
    /// The texts of the verdict's concerns.
    pub warnings: Vec<String>,
    /// What the policy was tried on; null for a check, and while this super is compiling it.
    pub rehearsed: Option<Rehearsed>,
    /// What speaks against its activation. Absent from a super of release 0.15.0.
    pub verdict: Option<PolicyVerdict>,
}

impl PolicyWarnings {
    /// The verdict, also of a super that sends only warnings.
    pub fn verdict(&self) -> PolicyVerdict {
        PolicyVerdict::or_warnings(self.verdict.as_ref(), &self.warnings)
    }
}

impl super::StagedView {
    /// The verdict, also of a super that sends only warnings.
    pub fn verdict(&self) -> PolicyVerdict {
        PolicyVerdict::or_warnings(self.verdict.as_ref(), &self.warnings)
    }
}

/// The result of activating policies in several slots.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ActivatedPolicies {
    /// The first round that all of them decide.
    pub round: u64,
    /// Whether nothing was scheduled, because the request was a dry run.
    pub dry_run: bool,
    /// In a dry run, the verdict on each policy, in the order of the request. Otherwise empty.
    pub verdicts: Vec<PolicyVerdict>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_concern_needs_a_confirmation_and_five_kinds_hold_the_edit_of_a_file() {
        let concern = |kind| PolicyConcern::new(kind, "text");
        let holding = ConcernKind::ALL.into_iter().filter(|kind| concern(*kind).holds_file_edit());
        let holding: Vec<_> = holding.map(ConcernKind::name).collect();
        assert_eq!(holding, ["faults", "pays_nobody", "excludes_most", "fails_every_node", "no_result"]);

        assert!(!PolicyVerdict::default().needs_confirmation());
        for kind in ConcernKind::ALL {
            assert!(PolicyVerdict { concerns: vec![concern(kind)] }.needs_confirmation());
        }
    }

    #[test]
    fn the_warnings_of_a_super_without_verdicts_are_concerns() {
        let answer: PolicyWarnings = serde_json::from_str(r#"{"warnings":["it fails"],"rehearsed":null}"#).unwrap();
        assert_eq!(answer.verdict().concerns, [PolicyConcern::new(ConcernKind::Other, "it fails")]);
    }
}
