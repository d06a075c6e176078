//! The policies in their slots, and how they are staged, tried and activated.

mod builtin_docs;
mod decisions;
mod differences;
mod inputs;
mod memory;
mod rules;
mod shadow;
mod slots;
mod staging;
mod verdict;

use kernel::model::policies::Slot;

use crate::change::{EffectiveFrom, Reason};
use crate::operation::operations;

pub use decisions::*;
pub use differences::*;
pub use inputs::*;
pub use memory::*;
pub use rules::*;
pub use shadow::*;
pub use slots::*;
pub use staging::*;
pub use verdict::*;

operations! {
    /// Returns the active policies with their latest decisions, and the points that were paid.
    PageDecisions = get "/v1/page/decisions", Read => 200 PageDecisions,
        "page_decisions" in "read";

    /// Returns the policies of each slot: active, previous, staged, shadowed and scheduled.
    Policies = get "/v1/policies", Read => 200 PoliciesView,
        "policies" in "read"
        [params(("If-None-Match" = Option<String>, Header, description = "Tag of an earlier read; gives 304 if nothing changed since"))],
        304 "nothing changed since the read with this tag";

    /// Returns what a slot decided in the latest rounds, by reason, with the swaps of its policy.
    Decisions(Slot) = get "/v1/policies/{slot}/decisions", Read => 200 Decisions,
        "decisions" in "read" [params(("slot" = String, Path, description = "`reward`, `ban` or `check`"))];

    /// Stages a component with a config as a candidate for the slot.
    ///
    /// Every super then compiles and tests it; `GET /v1/policies` shows the progress. Approvers sign the `digest` of the
    /// response, which a dry run and a refusal have too.
    Stage(Slot) = post "/v1/policies/{slot}", Admin, StageBody [content_type = "multipart/form-data"]
        => 201 StagedView,
        "stage" in "operator" [params(("slot" = String, Path, description = "`reward`, `ban`, `signing` or `check`"))],
        200 "`dry_run`, `preview` or `try_on`: nothing was staged" [body = DryRunView],
        422 "not_admitted: `findings` lists the errors and their fixes";

    /// Tries a stored policy again, with the cluster as it is now.
    ///
    /// The verdict has a concern if the policy would fail, pay nobody, exclude most nodes, or replace a scheduled change,
    /// for example. While checks are enforced, a check is tried on up to 16 members. Nothing changes.
    PolicyWarnings(Slot) = get "/v1/policies/{slot}/warnings", Auditor => 200 PolicyWarnings,
        "warnings" in "operator"
        [params(("slot" = String, Path, description = "`reward`, `ban`, `signing` or `check`"))];

    /// Activates a staged policy from a round on.
    ///
    /// The earliest round is two after the last settled one, or later if `guardrails.notice_rounds` is higher. A majority
    /// of the supers must have acknowledged the policy.
    Activate(Slot) = post "/v1/policies/{slot}/activate", Admin, ActivateBody => 202 EffectiveFrom,
        "activate" in "operator"
        [params(("slot" = String, Path, description = "`reward`, `ban`, `signing` or `check`"))],
        409 "`policy_not_ready`, `not_approved`, `too_early`";

    /// Activates staged policies in several slots from the same round on: all, or none.
    ///
    /// Each policy must meet the conditions of a single activation. The default round is the latest of their earliest
    /// rounds. Open batches of records keep their signing policy.
    ActivateAll = post "/v1/policies/activate", Admin, ActivateAllBody => 202 ActivatedPolicies,
        "activate_all" in "operator", 200 "`dry_run`: nothing was scheduled" [body = ActivatedPolicies],
        409 "`policy_not_ready`, `not_approved`, `too_early`";

    /// Returns how the decisions of the simulated policy differ from the real ones, per round and member.
    ///
    /// Each super computes this from the log.
    Shadow(Slot) = get "/v1/policies/{slot}/shadow", Read => 200 ShadowOf,
        "report" in "read" [params(("slot" = String, Path, description = "`reward` or `ban`"))];

    /// Simulates a staged policy beside the active one, from the next round on.
    ///
    /// The simulation has its own ledger and standings, and no effect on the cluster. `digest: null` ends it.
    SetShadow(Slot) = post "/v1/policies/{slot}/shadow", Admin, ShadowBody => 202 EffectiveFrom,
        "begin" in "operator" [params(("slot" = String, Path, description = "`reward` or `ban`"))];

    /// Accepts the paused moves of the ban policy, or what the reward policy has taken or not paid.
    ///
    /// The moves take effect with the next settlement. Earlier moves then do not count towards the limit over time. In the
    /// reward slot, this ends the alert `large_deductions`, and `pay_stopped` until the next pay.
    AcceptPolicy(Slot) = post "/v1/policies/{slot}/accept", Admin, Reason => 200 SlotAccepted,
        "accept_policy" in "operator" [params(("slot" = String, Path, description = "`ban` or `reward`"))];

    /// Undoes one step: cancels a scheduled activation, or else reverts to the previous policy.
    ///
    /// After a return to the previous policy, a further rollback gets the same answer. Only an activation brings back a policy that was rolled back.
    Rollback(Slot) = post "/v1/policies/{slot}/rollback", Admin, Reason => 202 EffectiveFrom,
        "rollback" in "operator"
        [params(("slot" = String, Path, description = "`reward`, `ban`, `signing` or `check`"))],
        409 "nothing_to_roll_back, not_approved";
}
