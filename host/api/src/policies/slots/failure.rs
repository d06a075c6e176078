//! The faults of a policy as JSON, and what to do about them.

use kernel::Digest;
use kernel::base::format::{format_utc, pluralize};
use kernel::base::plain::shortened;
use kernel::model::policies::{FaultKind, Slot};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::PolicyView;
use crate::action::ActionKind::{Compensate, ListPolicies, ListRounds, RollBackPolicy};
use crate::action::Hint;
use crate::hint;
use crate::typed::Typed;

/// Most characters of a config in a hint.
const CONFIG_CHARS: usize = 80;

/// The latest fault of one kind that a policy has had.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FailureView {
    /// Digest of the policy.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
    /// The policy's name, from its own description.
    pub name: Option<String>,
    /// The round in which it failed; for a signing policy, the last round that was settled before.
    pub round: u64,
    /// When that round was settled, ms since 1970.
    pub time_ms: u64,
    /// Kind of the fault, as in `GET /v1/rounds/{round}`; null for a signing policy.
    #[schema(value_type = Option<String>)]
    pub kind: Option<Typed<FaultKind>>,
    /// Description of the fault; null if the round is no longer stored.
    pub message: Option<String>,
    /// The rounds that have decided nothing. Null for a signing policy, and for a fault below feature level 16.
    pub faulty_rounds: Option<FaultyRounds>,
    /// Whether the cluster has replaced the policy automatically, which happens only below feature level 16.
    pub replaced: bool,
    /// Why the policy stays active. Null if it is no longer active, for a signing policy, and below feature level 16.
    pub stays_because: Option<String>,
}

/// The rounds with a fault of any kind, from the start of the alert to the round of this fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FaultyRounds {
    /// The first of them.
    pub first: u64,
    /// Their number. Rounds without a fault can lie between them.
    pub count: u64,
}

impl FailureView {
    /// Whether the policy will fail again with the same inputs. Other faults may come from a busy machine.
    pub fn is_deterministic(&self) -> bool {
        self.kind.as_ref().and_then(Typed::known).is_none_or(FaultKind::is_deterministic)
    }

    /// Which policy failed, when and why, and what follows from it, in one line for messages.
    pub fn summary(&self, slot: Slot) -> String {
        let mut summary = self.headline(slot);
        if let Some(message) = &self.message {
            summary += &format!(": {message}");
        }
        if self.stays_because.is_some() {
            summary += "; it stays active";
        }

        let effect = match slot {
            Slot::Reward => "Nobody was paid",
            Slot::Ban | Slot::Signing => "No standing changed",
            Slot::Check => "Most checks did not count",
        };
        match self.faulty_rounds {
            Some(FaultyRounds { count: 1, .. }) => format!("{summary}. {effect} in that round"),
            Some(FaultyRounds { first, count }) => {
                format!(
                    "{summary}. {effect} in {} from {first} to {}",
                    pluralize(&count, "round", "rounds"),
                    self.round
                )
            }
            None => summary,
        }
    }

    /// The beginning of the summary, which does not depend on the stored rounds.
    pub fn headline(&self, slot: Slot) -> String {
        let policy = policy_label(self.name.as_deref(), &self.digest);
        let round = self.round;
        let time = format_utc(self.time_ms);
        let replaced = if self.replaced { " and was replaced automatically" } else { "" };
        let kind = self.kind.as_ref().map(|kind| format!(", with a fault of the kind `{kind}`")).unwrap_or_default();

        format!("the {slot} policy {policy} failed in round {round} ({time}){replaced}{kind}")
    }

    /// What an operator can do about it. `previous` is the target of a rollback.
    pub fn hint(&self, slot: Slot, previous: Option<&PreviousPolicy>) -> Hint {
        let limits = self.kind.as_ref().and_then(Typed::known).into_iter().flat_map(FaultKind::limits);
        let raise: String = limits.map(|limit| format!("raise {limit}, or ")).collect();

        // The previous policy may be a mistake that the operator has reverted, so the hint says which one returns.
        let back = match previous.filter(|_| !self.replaced) {
            Some(PreviousPolicy { label, config }) => hint![
                ". ",
                RollBackPolicy.of([slot]),
                format!(" goes back to {label} with the config {}", shortened(config, CONFIG_CHARS))
            ],
            None => Hint::default(),
        };

        hint![
            ListPolicies,
            format!(" shows the fault; {raise}correct the policy or its input, such as a label"),
            back,
            self.compensation_hint(slot),
            ". Any activation clears this report, also that of the active policy"
        ]
    }

    /// A further sentence about the pay that is missing; empty if the slot's faults cost no pay.
    pub fn compensation_hint(&self, slot: Slot) -> Hint {
        match self.faulty_rounds.filter(|_| matches!(slot, Slot::Reward | Slot::Check)) {
            Some(FaultyRounds { first, .. }) => hint![
                format!(". Then pay for the faulty rounds from {first} on with "),
                Compensate,
                "; ",
                ListRounds,
                " shows what each round has paid"
            ],
            None => Hint::default(),
        }
    }
}

/// The policy to which a rollback returns.
#[derive(Clone, Debug)]
pub struct PreviousPolicy {
    /// Its name and the first digits of its digest.
    pub label: String,
    /// Its config as JSON.
    pub config: String,
}

impl From<&PolicyView> for PreviousPolicy {
    fn from(policy: &PolicyView) -> Self {
        Self { label: policy_label(policy.name.as_deref(), &policy.digest), config: policy.config.to_string() }
    }
}

/// A policy's name with the first digits of its digest.
pub fn policy_label(name: Option<&str>, digest: &str) -> String {
    format!("{} ({:.8})", name.unwrap_or("without a name"), digest.trim_start_matches("sha256:"))
}
