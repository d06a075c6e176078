//! Why a policy fails, and which policy came before it.

use api::json::non_empty;
use api::policies::{FailureView, FaultyRounds, PreviousPolicy, policy_label};
use kernel::model::policies::{PolicyFailure, Slot};
use kernel::{Feature, RoundRecord, State};

use super::stored_fault;

/// Describes a failure. The message comes from `rounds`.
pub fn failure_view(slot: Slot, failure: &PolicyFailure, state: &State, rounds: &[RoundRecord]) -> FailureView {
    let message = if slot == Slot::Signing {
        Some(
            "a record was refused with `policy_fault`; `pingward policy stage signing --dry-run` shows the fault"
                .into(),
        )
    } else {
        stored_fault(slot, failure.round, rounds).map(|fault| fault.message.clone())
    };

    let is_active = state.slot(slot).row.active == Some(failure.policy);
    let stays = is_active && slot != Slot::Signing && state.has(Feature::GuardedPolicies);

    FailureView {
        digest: failure.policy.into(),
        name: non_empty(&failure.name),
        round: failure.round.0,
        time_ms: failure.time_ms,
        kind: failure.kind.map(Into::into),
        message,
        faulty_rounds: failure.series.map(|it| FaultyRounds { first: it.first_round.0, count: it.rounds }),
        replaced: failure.caused_rollback,
        stays_because: stays.then(|| "only an operator replaces a policy".into()),
    }
}

/// `None` if no rollback is possible.
pub fn previous_policy(slot: Slot, state: &State) -> Option<PreviousPolicy> {
    let digest = state.slot(slot).row.rollback_target()?;
    let row = state.policies.get(&digest)?;
    let name = non_empty(&row.description.name);
    Some(PreviousPolicy { label: policy_label(name.as_deref(), &digest.to_string()), config: row.config.clone() })
}
