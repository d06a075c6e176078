//! A super's verdict on a candidate policy, and the rules for what follows from it.

use kernel::Digest;
use kernel::model::policies::Slot;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Rehearsed;
use crate::kinds::ConcernKind;
use crate::typed::Typed;

/// What speaks against activating a policy now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PolicyVerdict {
    /// Empty if the policy has passed. The routes that activate a policy do not read this list.
    pub concerns: Vec<PolicyConcern>,
}

/// One reason to think again before an activation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PolicyConcern {
    /// `replaces_scheduled` and `other` are only warnings. Any other kind should stop a program: `faults`, `pays_nobody`,
    /// `excludes_most`, `fails_every_node`, `refuses_most`, `pays_again`, `rolled_back`, `replaced_after_faults`,
    /// `no_result`, and those of later releases.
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

    /// Whether it stops a change until a person accepts it, in commands and config files alike. The others are warnings.
    pub fn stops_change(&self) -> bool {
        !matches!(self.kind.known(), Some(ConcernKind::ReplacesScheduled | ConcernKind::Other))
    }
}

impl PolicyVerdict {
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
    /// What speaks against its activation.
    pub verdict: PolicyVerdict,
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

/// An activation of a staged policy.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ActivateBody {
    /// Digest of the staged policy.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
    /// The first round that it decides; the default is the earliest possible one.
    pub round: Option<u64>,
    /// Skip the notice period of `guardrails.notice_rounds`. The change log records the emergency, and all nodes are
    /// notified of it.
    #[serde(default)]
    pub emergency: bool,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// An activation of staged policies in several slots: all or none.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ActivateAllBody {
    /// Digests of the staged policies, at most one for each slot.
    #[schema(value_type = Vec<String>)]
    pub digests: Vec<Typed<Digest>>,
    /// The first round that they decide; the default is the latest of their earliest rounds.
    pub round: Option<u64>,
    /// Skip the notice period of `guardrails.notice_rounds`. The change log records the emergency, and all nodes are
    /// notified of it.
    #[serde(default)]
    pub emergency: bool,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
    /// Schedule nothing: check the request, and return the round and the verdict on each policy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// The slot whose paused moves were accepted.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SlotAccepted {
    /// Name of the slot. Its paused moves take effect with the next settlement.
    #[schema(value_type = String)]
    pub slot: Typed<Slot>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_two_kinds_are_warnings_and_an_unknown_one_stops_a_change() {
        let warnings = ConcernKind::ALL.into_iter().filter(|kind| !PolicyConcern::new(*kind, "text").stops_change());
        assert_eq!(Vec::from_iter(warnings.map(ConcernKind::name)), ["replaces_scheduled", "other"]);
        assert!(PolicyConcern { kind: Typed::read("of_a_later_release".into()), text: String::new() }.stops_change());
    }
}
