//! The policies in their slots.

use api::json::non_empty;
use api::kinds::{PolicyState, Readiness};
use api::policies::{
    Difference, HandoverView, PoliciesView, PolicyAbout, PolicyParts, PolicyView, ReplicaView, ScheduledView,
    SlotFault, SlotView, Slots, UploadView,
};
use config::builtin;
use kernel::model::policies::{Fault, PolicyRow, ScheduledActivation, Slot};
use kernel::rules::policies::Switch;
use kernel::rules::policies::memory::handover::Handover;
use kernel::{Digest, NodeId, RoundId, RoundRecord, State};
use serde_json::Value;

use crate::approvals_view;

mod failure;

pub use failure::*;

/// What changes if a policy replaces the active one of a slot.
pub fn differences_to_active(slot: Slot, policy: PolicyParts<'_>, state: &State) -> Vec<Difference> {
    Difference::of_policies(state.active(slot).map(|(_, row)| row.into()), Some(policy), &state.settings.active)
}

/// The rounds that [`policies_view`] needs from history: those with faults.
pub fn rounds_with_faults(state: &State) -> Vec<RoundId> {
    let mut rounds = Vec::new();
    for slot in Slot::ALL {
        let row = &state.slot(slot).row;
        rounds.extend(row.faults.iter().copied());
        rounds.extend(row.failures().iter().map(|failure| failure.round));
    }
    rounds
}

/// Reads the policies from the state. `rounds`: the stored rounds with faults.
pub fn policies_view(state: &State, rounds: &[RoundRecord]) -> PoliciesView {
    let slots = Slots {
        reward: slot_view(Slot::Reward, state, rounds),
        ban: slot_view(Slot::Ban, state, rounds),
        signing: slot_view(Slot::Signing, state, rounds),
        check: slot_view(Slot::Check, state, rounds),
    };

    let uploads = state.policies.uploads.iter().map(|(component, (size, received))| UploadView {
        component: component.into(),
        bytes: u64::from(*size),
        received_bytes: received.len() as u64,
    });
    PoliciesView { slots, uploads: uploads.collect() }
}

/// Shows that a super is compiling these policies again, as after a start without its cache. The state only says that
/// they have run there once.
pub fn show_compiling(view: &mut PoliciesView, node: NodeId, policies: &[Digest]) {
    let Slots { reward, ban, signing, check } = &mut view.slots;

    for SlotView { active, previous, staged, shadow, .. } in [reward, ban, signing, check] {
        let all = active.iter_mut().chain(previous).chain(staged).chain(shadow);
        let replicas = all
            .filter(|policy| policies.iter().any(|digest| policy.digest == *digest))
            .flat_map(|policy| &mut policy.replicas);
        for replica in replicas.filter(|replica| replica.node == node) {
            replica.state = readiness(false, replica.why.is_some()).into();
        }
    }
}

fn stored_fault(slot: Slot, round: RoundId, rounds: &[RoundRecord]) -> Option<&Fault> {
    let record = rounds.iter().find(|record| record.round == round)?;
    record.slots.iter().find(|part| part.slot == slot)?.fault.as_ref()
}

fn slot_fault(slot: Slot, round: RoundId, rounds: &[RoundRecord]) -> SlotFault {
    let fault = stored_fault(slot, round, rounds);
    SlotFault {
        round: round.0,
        kind: fault.map(|fault| fault.kind.into()),
        message: fault.map(|fault| fault.message.clone()),
    }
}

/// The policy's readiness on every super.
pub fn replicas(row: &PolicyRow, state: &State) -> Vec<ReplicaView> {
    let mut views = Vec::new();
    for seat in &state.group.seats {
        let is_ready = row.ready_seats.contains(&seat.seat);
        let failure = row.unready_seats.iter().find(|(unready, _)| *unready == seat.seat);
        views.push(ReplicaView {
            node: seat.holder.node.into(),
            name: non_empty(&seat.holder.name),
            state: readiness(is_ready, failure.is_some()).into(),
            why: failure.map(|(_, why)| why.clone()),
        });
    }
    views
}

/// The policy's readiness on every validator; empty except in the signing slot.
pub fn validators(row: &PolicyRow, state: &State) -> Vec<ReplicaView> {
    if row.slot != Slot::Signing {
        return Vec::new();
    }

    let mut views = Vec::new();
    for validator in &state.records.validators.set {
        let is_ready = row.ready_validators.contains(&validator.node);
        let failure = row.unready_validators.iter().find(|(unready, _)| *unready == validator.node);
        views.push(ReplicaView {
            node: validator.node.into(),
            name: non_empty(&validator.name),
            state: readiness(is_ready, failure.is_some()).into(),
            why: failure.map(|(_, why)| why.clone()),
        });
    }
    views
}

const fn readiness(is_ready: bool, has_failed: bool) -> Readiness {
    match (is_ready, has_failed) {
        (true, _) => Readiness::Ready,
        (false, true) => Readiness::Failed,
        (false, false) => Readiness::Waiting,
    }
}

fn scheduled_view(slot: Slot, scheduled: ScheduledActivation, state: &State) -> ScheduledView {
    ScheduledView {
        digest: scheduled.policy.map(Into::into),
        policy: find_policy_view(scheduled.policy, PolicyState::Scheduled, state),
        round: scheduled.round.0,
        from_ms: state.round_start_ms(scheduled.round),
        returned: scheduled.is_rollback,
        emergency: scheduled.emergency,
        cancellable: state.cancellable(slot).is_some(),
    }
}

fn slot_view(slot: Slot, state: &State, rounds: &[RoundRecord]) -> SlotView {
    let row = &state.slot(slot).row;
    let scheduled = row.scheduled.and_then(|scheduled| scheduled.policy);
    let shadow = row.shadow.map(|shadow| shadow.policy);
    let used = [row.active, row.previous, scheduled, shadow];
    let staged =
        state.policies.iter().filter(|(digest, policy)| policy.slot == slot && !used.contains(&Some(**digest)));

    SlotView {
        active: find_policy_view(row.active, PolicyState::Active, state),
        previous: find_policy_view(row.previous, PolicyState::Previous, state),
        rolled_back: row.completed_rollback().is_some(),
        staged: staged.map(|(digest, policy)| policy_view(digest, policy, PolicyState::Staged, state)).collect(),
        shadow: find_policy_view(shadow, PolicyState::Shadow, state),
        scheduled: row.scheduled.map(|scheduled| scheduled_view(slot, scheduled, state)),
        faults: row.faults.iter().map(|round| slot_fault(slot, *round, rounds)).collect(),
        failures: row.failures().iter().map(|failure| failure_view(slot, failure, state, rounds)).collect(),
        faults_total: row.faults_total,
        held: row.has_held_moves,
        memory: Slot::OF_ROUNDS.contains(&slot).then(|| state.memories(slot).into()),
    }
}

/// `None` without a digest, or if the state lacks the policy.
fn find_policy_view(digest: Option<Digest>, place: PolicyState, state: &State) -> Option<PolicyView> {
    let digest = digest?;
    let row = state.policies.get(&digest)?;
    Some(policy_view(&digest, row, place, state))
}

fn policy_view(digest: &Digest, row: &PolicyRow, place: PolicyState, state: &State) -> PolicyView {
    let slot = &state.slot(row.slot).row;
    let handover_by = |switch| state.handover_to(row.slot, *digest, row.schema(), switch);
    let scheduled = slot.scheduled.filter(|_| place == PolicyState::Scheduled);
    let switch = scheduled.map_or(Switch::Activation, |scheduled| slot.switch_of(scheduled));
    let handover = (place != PolicyState::Active).then(|| handover_by(switch));
    let is_rollback_target = place == PolicyState::Previous && slot.rollback_target() == Some(*digest);

    PolicyView {
        digest: digest.into(),
        component: row.component.into(),
        config_digest: row.config_digest.into(),
        config: serde_json::from_str(&row.config).unwrap_or_else(|_| Value::String(row.config.clone())),
        name: non_empty(&row.description.name),
        version: non_empty(&row.description.version),
        memory_bytes: row.description.memory_bytes,
        memory_schema: non_empty(&row.description.memory_schema),
        incoming_memory: handover.as_ref().and_then(Handover::incoming_memory).map(Into::into),
        handover: handover.map(HandoverView::from),
        rollback_handover: is_rollback_target.then(|| handover_by(Switch::Rollback).into()),
        transport: row.description.transport.map(Into::into),
        state: place.into(),
        builtin: builtin::is_builtin(&row.description.name, &row.component),
        replicas: replicas(row, state),
        validators: validators(row, state),
        approvals: approvals_view(digest, state),
        about: PolicyAbout::of(row.into(), &state.settings.active),
        diff: differences_to_active(row.slot, row.into(), state),
    }
}
