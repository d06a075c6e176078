//! Selects the collector of each batch: the validator that gathers its signatures. The selection exists only in the
//! leader's memory, not in the state. A new leader selects collectors itself, and existing signatures stay valid.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::{NodeId, State};

/// The next step for a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CollectorStep {
    /// This validator becomes the collector.
    Assign { batch: u64, validator: NodeId },
    /// The batch has no quorum after `turns` collectors per validator. Reported once per attempt and version of the
    /// validator set.
    Stuck {
        batch: u64,
        /// Number of failed collectors, divided by the number of validators.
        turns: u64,
    },
}

#[derive(Clone, Debug)]
struct CollectorState {
    attempt: u32,
    set_version: u64,
    timeouts: u64,
    collector: Option<NodeId>,
    since_us: u64,
    stuck: bool,
}

/// Time for which a collector that timed out is skipped, as a multiple of `turn_ms`. Then it is selected again, because
/// it may only have been paused, or too few other validators were available. A validator that never answers therefore
/// causes only one timeout in each of these periods.
const SILENT_TIMEOUTS: u64 = 60;

/// The collectors of all batches in progress.
#[derive(Clone, Debug, Default)]
pub struct Collectors {
    open: BTreeMap<u64, CollectorState>,
    /// Collectors that timed out, each with the time of its last timeout, µs.
    silent: BTreeMap<NodeId, u64>,
}

impl Collectors {
    /// The steps to take now. `attached`: the validators with a stream to this super. Call this whenever a batch is
    /// ordered or sealed, and several times per `turn_ms`.
    pub fn tick(&mut self, now_us: u64, state: &State, attached: &BTreeSet<NodeId>) -> Vec<CollectorStep> {
        let settings = &state.meta.settings;
        let window: BTreeSet<u64> = state
            .record_index
            .pending
            .iter()
            .copied()
            .take(usize::try_from(settings.handed_out).unwrap_or(1))
            .collect();
        let turn_us = settings.turn_ms.saturating_mul(1_000);
        let silence_us = turn_us.saturating_mul(SILENT_TIMEOUTS);
        self.silent.retain(|node, since_us| attached.contains(node) && now_us.saturating_sub(*since_us) < silence_us);
        let silent = &mut self.silent;
        self.open.retain(|batch, progress| {
            let open = window.contains(batch);
            if let Some(collector) = progress.collector.filter(|_| !open) {
                // The batch has probably been sealed through this collector, so it is available again.
                silent.remove(&collector);
            }
            open
        });
        let mut steps = Vec::new();
        for number in window {
            let Some(batch) = state.batches.get(&number) else { continue };
            let (attempt, set_version) = (batch.attempt, state.validators.version);
            let fresh =
                CollectorState { attempt, set_version, timeouts: 0, collector: None, since_us: now_us, stuck: false };
            let progress = self.open.entry(number).or_insert_with(|| fresh.clone());
            if (progress.attempt, progress.set_version) != (attempt, set_version) {
                *progress = fresh;
            }
            // A collector whose stream broke is replaced at once.
            if progress.collector.is_some_and(|collector| !attached.contains(&collector)) {
                progress.collector = None;
                progress.timeouts += 1;
            }
            let waited_us = now_us.saturating_sub(progress.since_us);
            if let Some(collector) = progress.collector.filter(|_| waited_us >= turn_us) {
                self.silent.insert(collector, now_us);
                progress.collector = None;
                progress.timeouts += 1;
            }
            let n = state.validators.set.len() as u64;
            if n > 0 && progress.timeouts / n >= settings.stuck_turns && !progress.stuck {
                progress.stuck = true;
                steps.push(CollectorStep::Stuck { batch: number, turns: progress.timeouts / n });
            }
            if progress.collector.is_none()
                && let Some(validator) = select_collector(state, number, progress.timeouts, |node| {
                    attached.contains(node) && !self.silent.contains_key(node)
                })
                .or_else(|| select_collector(state, number, progress.timeouts, |node| attached.contains(node)))
            {
                progress.collector = Some(validator);
                progress.since_us = now_us;
                steps.push(CollectorStep::Assign { batch: number, validator });
            }
        }
        steps
    }

    /// The batches that are stuck.
    pub fn stuck(&self) -> impl Iterator<Item = u64> {
        self.open.iter().filter(|(_, progress)| progress.stuck).map(|(batch, _)| *batch)
    }
}

/// Returns the collector of a batch. Batch number and timeouts determine an index in the set, and the first available
/// validator from there on is the collector.
fn select_collector(
    state: &State,
    batch: u64,
    timeouts: u64,
    is_available: impl Fn(&NodeId) -> bool,
) -> Option<NodeId> {
    let set = &state.validators.set;
    let first = batch.wrapping_add(timeouts).checked_rem(set.len() as u64)? as usize;
    let rotation = set.iter().cycle().skip(first).take(set.len());
    rotation.map(|validator| validator.node).find(|node| is_available(node))
}
