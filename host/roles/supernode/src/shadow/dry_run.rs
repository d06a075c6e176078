//! A dry run: it repeats the last rounds with a component that is not staged, and compares the decisions.

use std::time::{Duration, Instant};

use kernel::model::policies::{PolicyRow, Slot};
use kernel::replay::shadow::{Shadow, StopReason};
use kernel::{Command, Digest, LogIndex, RoundId, State};
use store::{Store, StoreError};

use super::decide;
use crate::group::Group;
use crate::policy_manager::PolicyManager;

/// Most rounds in a dry run on a super. The command line replays longer periods in its own process.
const DRY_ROUNDS: u64 = 100;
/// Time limit of a dry run, because a client waits for the result. In a large cluster, a dry run stops early.
const DRY_TIME: Duration = Duration::from_secs(15);

/// The row that the state would contain if the policy were staged after the round `settled`.
pub fn unstaged_row(slot: Slot, admitted: &policy::Admitted, config: &str, settled: RoundId) -> PolicyRow {
    PolicyRow {
        slot,
        component: admitted.component,
        config: config.to_string(),
        config_digest: admitted.config_digest,
        description: admitted.description.clone(),
        ready_seats: Vec::new(),
        staged: settled,
        unused_since: settled,
        unready_seats: Vec::new(),
        ready_validators: Vec::new(),
        unready_validators: Vec::new(),
        approvals: None,
    }
}

/// Repeats the last rounds of the active policy with an admitted component. `settled` is the last settled round, and
/// `last` the last log index to apply. `None` if the history contains no round that can be repeated.
///
/// # Errors
/// [`StoreError`] when the history cannot be read.
pub fn dry_run(
    group: &Group,
    store: &Store,
    policies: &PolicyManager,
    slot: Slot,
    admitted: &policy::Admitted,
    config: &str,
    (settled, last): (RoundId, LogIndex),
) -> Result<Option<Shadow>, StoreError> {
    let Some(first) = first_dry_round(group, store, slot, settled)? else { return Ok(None) };
    let oldest = store.oldest_round()?.unwrap_or(settled);
    let mut from = RoundId(first.0.saturating_sub(1)).max(oldest);
    let state = loop {
        if from >= settled {
            return Ok(None);
        }
        let index = store.round(from)?.map(|record| record.index);
        match index.map(|index| store.state_at(index)).transpose()?.flatten() {
            Some(state) => break state,
            // The history cannot restore the state of this round, so try a later one.
            None => from = RoundId(from.0 + DRY_ROUNDS / 10),
        }
    };

    let row = unstaged_row(slot, admitted, config, settled);
    let mut shadow = Shadow::begin(state, slot, admitted.digest, &row).with_limits(&group.read(State::latest_settings));
    let find = |policy: Digest| {
        if policy == admitted.digest {
            return Some(admitted.policy.clone());
        }
        group.read(|state| policies.prepared_for_trial(state, &policy))
    };

    let until = Instant::now() + DRY_TIME;
    let has_history = store.for_each_command(shadow.applied(), last, |index, command| {
        if matches!(command, Command::Settle(_)) && shadow.settled() < settled {
            if Instant::now() >= until {
                shadow.stop(StopReason::TimeLimit);
            } else if shadow.policies().any(|policy| policy != admitted.digest && !policies.is_prepared(&policy)) {
                shadow.stop(StopReason::NotCompiled);
            }
        }

        shadow.apply_entry(index, &command, &mut |inputs| decide(inputs, &find));
        shadow.tally().stop.is_none()
    })?;
    shadow.require_round(settled);
    Ok(has_history.then_some(shadow))
}

/// `None` if the active policy has decided no round yet.
fn first_dry_round(group: &Group, store: &Store, slot: Slot, last: RoundId) -> Result<Option<RoundId>, StoreError> {
    let active = group.read(|state| state.active(slot).map(|(digest, row)| (digest, row.description.memory_bytes)));
    let (policy, memory_bytes) = active.unzip();
    let has_memory = memory_bytes.is_some_and(|bytes| bytes > 0);

    // With memory, only the later half of the rounds is repeated.
    let most_rounds = if has_memory { 2 * DRY_ROUNDS } else { DRY_ROUNDS };
    let mut since = last.next();
    for round in (1..=last.0).rev().take(most_rounds as usize).map(RoundId) {
        let Some(record) = store.round(round)? else { break };
        if !record.slots.iter().any(|part| part.slot == slot && part.policy == policy) {
            break;
        }
        since = round;
    }
    Ok(kernel::replay::dry_run::first_round(since, last, has_memory))
}
