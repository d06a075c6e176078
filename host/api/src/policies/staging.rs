//! The answers to the upload of a policy, as JSON.

use kernel::base::format::{format_duration, pluralize};
use kernel::model::policies::Slot;
use kernel::rules::policies::IncomingMemory;
use kernel::{Digest, NodeId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Difference, HandoverView, PolicyAbout, PolicyVerdict, ReplicaView, ShadowView};
use crate::action::ActionKind;
use crate::approvals::ApprovalsView;
use crate::checks::CheckView;
use crate::typed::Typed;

/// A staged policy.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct StagedView {
    /// Name of the slot.
    #[schema(value_type = String)]
    pub slot: Typed<Slot>,
    /// Identifies the policy in later requests, such as its activation.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
    /// SHA-256 of the component's bytes.
    #[schema(value_type = String)]
    pub component: Typed<Digest>,
    /// SHA-256 of the config.
    #[schema(value_type = String)]
    pub config_digest: Typed<Digest>,
    /// The policy's name, from its own description.
    pub name: Option<String>,
    /// The policy's version, from its own description.
    pub version: Option<String>,
    /// Bytes that the policy stores per member.
    pub memory_bytes: u32,
    /// Name of the memory's layout, followed by ` adds to NAME` or ` extends NAME` for each older layout that the policy takes over.
    pub memory_schema: Option<String>,
    /// The memory with which it would begin if it were activated now: `taken_over` from the active policy, `restored`
    /// from a saved memory, or `empty`. Null if it has no memory.
    #[schema(value_type = Option<String>)]
    pub incoming_memory: Option<Typed<IncomingMemory>>,
    /// More about that memory, and about strikes. Its warnings are also in `warnings`.
    pub handover: Option<HandoverView>,
    /// What the policy would drop, perhaps by mistake: config keys that return to their defaults, and values of labels
    /// that it asks for and no member has.
    pub notes: Vec<String>,
    /// Number of members with memory of the active policy that this policy would not take over.
    pub memory_empty: u64,
    /// Number of members whose strikes would be reset, because another policy counted them; 0 if strikes are kept.
    pub strikes_reset: u64,
    /// The slot's oldest candidate, if it was removed: a slot has at most four.
    pub removed: Option<RemovedView>,
    /// Whether each super has compiled and self-tested the policy.
    pub replicas: Vec<ReplicaView>,
    /// Who has approved `digest`, and who has not; null if policies need no approval.
    pub approvals: Option<ApprovalsView>,
    /// What the policy does, and what its config means.
    pub about: PolicyAbout,
    /// What changes if it replaces the active policy.
    pub diff: Vec<Difference>,
    /// The texts of the verdict's concerns, such as a fault in a rehearsal. The policy is staged anyway.
    pub warnings: Vec<String>,
    /// What the policy was tried on; null for a check.
    pub rehearsed: Option<Rehearsed>,
    /// What speaks against its activation.
    pub verdict: PolicyVerdict,
}

/// What a policy was tried on. A fault can hide in any branch that these calls have not reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Rehearsed {
    /// Rounds with invented members. In some, one member stays down, and another returns. Null for a signing policy.
    pub simulated_rounds: Option<u64>,
    /// Rounds of this cluster: the last one, or none. Null for a signing policy.
    pub past_rounds: Option<u64>,
    /// Whether the member that stays down was banned. Null unless it is a ban policy.
    pub reached_ban: Option<bool>,
    /// The longest time for which the policy has saved up points before a simulated pay day, ms. A busy super reaches
    /// less. Null unless it is a reward policy with memory.
    pub pay_period_ms: Option<u64>,
    /// Recently signed records. Null unless it is a signing policy.
    pub records: Option<u64>,
}

impl Rehearsed {
    /// Such as "on 56 simulated rounds and the last real one, with a ban".
    pub fn text(&self) -> String {
        let test = ActionKind::TestPolicy;
        match self.records {
            Some(0) => return format!("on no record, because none was signed lately; use {test} first"),
            Some(records) => return format!("on {}", pluralize(&records, "signed record", "signed records")),
            None => {}
        }

        let simulated = pluralize(&self.simulated_rounds.unwrap_or(0), "simulated round", "simulated rounds");
        let past = match self.past_rounds {
            Some(0) => " and no real one",
            Some(_) => " and the last real one",
            None => "",
        };
        let ban = match self.reached_ban {
            Some(true) => ", with a ban".into(),
            Some(false) => format!(", which ended before any ban; try one with {test}"),
            None => String::new(),
        };
        let pay_day = match self.pay_period_ms {
            Some(0) => format!(", which ended before any pay day; try one with {test}"),
            Some(period_ms) => {
                format!(", with a pay day after {}; try a longer period with {test}", format_duration(period_ms))
            }
            None => String::new(),
        };
        format!("on {simulated}{past}{ban}{pay_day}")
    }
}

/// A candidate that was replaced by a newer one.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RemovedView {
    /// Digest that identifies the policy.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
    /// The policy's name, from its own description.
    pub name: Option<String>,
}

/// The result of a dry run.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct DryRunView {
    /// Digest that the policy gets if it is staged.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
    /// The policy's name, from its own description.
    pub name: Option<String>,
    /// The policy's version, from its own description.
    pub version: Option<String>,
    /// How its decisions differ from the real ones; null if the active policy has decided no round yet, and in a preview.
    pub differences: Option<ShadowView>,
    /// Who has approved `digest`, and who has not; null if policies need no approval.
    pub approvals: Option<ApprovalsView>,
    /// What the policy does, and what its config means.
    pub about: PolicyAbout,
    /// What changes if it replaces the active policy.
    pub diff: Vec<Difference>,
    /// What the policy would drop, such as config keys that return to their defaults.
    pub notes: Vec<String>,
    /// The memory that it would get if it were activated now. `differences` begins with the memory of a past round.
    pub handover: Option<HandoverView>,
    /// The oldest candidate, if staging the policy now would remove it; absent otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removes: Option<RemovedView>,
    /// The result of `try_on`; absent without it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial: Option<TrialView>,
    /// What speaks against its activation. Absent with `try_on`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<PolicyVerdict>,
}

/// One check of a member's service, which counts for nothing.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct TrialView {
    /// Public key of the member.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Its display name; null if it has none.
    pub name: Option<String>,
    /// The endpoint with the check's transport, such as `http://192.0.2.7:80/debian`; null if there is none to dial.
    pub url: Option<String>,
    /// The result.
    pub check: CheckView,
}

/// The form of the request, for the API's description.
#[derive(Clone, Debug, ToSchema)]
#[allow(dead_code, reason = "this type only describes the form, whose parts are read one by one")]
pub struct StageBody {
    /// The component, at most 32 MiB. Without it and without `builtin`, the component of the active policy is used.
    #[schema(value_type = String, required = false, format = Binary, content_media_type = "application/wasm")]
    component: Vec<u8>,
    /// In place of `component`: the name of a component that is built into this super, such as `ban-strikes`.
    builtin: Option<String>,
    /// In place of `component`: the SHA-256 of a component that the cluster has already.
    component_digest: Option<String>,
    /// JSON or TOML. With a component, this is the whole config; the default is `{}`, or that of a built-in component.
    /// Without one, it is a merge patch (RFC 7386) on the active config: other keys stay, and `null` removes a key.
    /// The config is public: for a check's credential, write `{secret}` and set the supers' `checks.secret_file`.
    config: Option<String>,
    /// Accept a check whose headers seem to contain a credential. It becomes public.
    declare_public: Option<bool>,
    /// The same as the parameter `dry_run`. If either is true, nothing is staged.
    dry_run: Option<bool>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rehearsal_says_which_pay_day_it_has_reached() {
        let text =
            |pay_period_ms| Rehearsed { simulated_rounds: Some(9), pay_period_ms, ..Rehearsed::default() }.text();

        assert_eq!(text(None), "on 9 simulated rounds");
        assert!(text(Some(0)).contains("ended before any pay day"));
        assert!(text(Some(7_200_000)).contains("with a pay day after 2 h; try a longer period"));
    }
}
