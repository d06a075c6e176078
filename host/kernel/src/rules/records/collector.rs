//! Selects the collector of each batch: the validator that gathers its signatures. The selection exists only in the
//! leader's memory, not in the state. A new leader selects collectors itself, and existing signatures stay valid.
//! The leader also decides here when a batch needs another attempt.

use std::collections::{BTreeMap, BTreeSet};

use super::attempts::LostAttempts;
use super::disagreement::{ReportedCodes, disputed_records};
use crate::model::records::{Batch, RenewAttempt};
use crate::{NodeId, State};

/// The validators with a stream to this super, each with the attempts from which it abstains.
pub type Attached<'a> = BTreeMap<NodeId, &'a LostAttempts>;

/// The next step for a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CollectorStep {
    /// This validator becomes the collector.
    Assign { batch: u64, validator: NodeId },
    /// The leader proposes this command. Repeated after each `turn_ms` until it is applied.
    Renew(RenewAttempt),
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
    /// The earliest time of the next [`CollectorStep::Renew`].
    renew_from_us: u64,
    stuck: bool,
    reported: ReportedCodes,
    /// Whether all validators were made collectors at once, to learn their codes.
    has_asked_all: bool,
}

impl CollectorState {
    /// After the first collector without a quorum, the others try at once. Turn by turn, disputed batches would fill
    /// the window for seconds, and delay all later ones.
    fn ask_all(&mut self, state: &State, batch: u64, attached: &Attached<'_>) -> Vec<CollectorStep> {
        if self.has_asked_all || self.reported.is_empty() || attached.len() < state.quorum() {
            return Vec::new();
        }

        self.has_asked_all = true;
        let others = attached.keys().filter(|node| !self.reported.contains_key(node));
        others.map(|node| CollectorStep::Assign { batch, validator: *node }).collect()
    }

    /// A connected validator that has not reported may still complete a quorum, so it has time until the batch is stuck.
    fn disputed(&self, state: &State, attached: &Attached<'_>) -> Option<BTreeSet<u32>> {
        if attached.keys().any(|node| !self.reported.contains_key(node)) && !self.stuck {
            return None;
        }
        disputed_records(&self.reported, state.quorum())
    }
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
    /// The steps to take now. Call this whenever a batch is ordered or sealed, and several times per `turn_ms`.
    pub fn tick(&mut self, now_us: u64, state: &State, attached: &Attached<'_>) -> Vec<CollectorStep> {
        let settings = &state.settings.active;
        let window: BTreeSet<u64> = state.open_batches().map(|batch| batch.number).collect();
        let turn_us = settings.turn_ms.saturating_mul(1_000);
        let silence_us = turn_us.saturating_mul(SILENT_TIMEOUTS);

        self.silent
            .retain(|node, since_us| attached.contains_key(node) && now_us.saturating_sub(*since_us) < silence_us);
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
        for batch in state.open_batches() {
            let number = batch.number;
            let attempt = batch.attempt;
            let set_version = state.records.validators.version;
            let fresh = CollectorState {
                attempt,
                set_version,
                timeouts: 0,
                collector: None,
                since_us: now_us,
                renew_from_us: 0,
                stuck: false,
                reported: ReportedCodes::new(),
                has_asked_all: false,
            };
            let progress = self.open.entry(number).or_insert_with(|| fresh.clone());
            if (progress.attempt, progress.set_version) != (attempt, set_version) {
                *progress = fresh;
            }

            // A collector whose stream broke is replaced at once.
            if progress.collector.is_some_and(|collector| !attached.contains_key(&collector)) {
                progress.collector = None;
                progress.timeouts += 1;
            }
            let waited_us = now_us.saturating_sub(progress.since_us);
            if let Some(collector) = progress.collector.filter(|_| waited_us >= turn_us) {
                self.silent.insert(collector, now_us);
                progress.collector = None;
                progress.timeouts += 1;
            }

            let n = state.records.validators.set.len() as u64;
            if n > 0 && progress.timeouts / n >= settings.stuck_turns && !progress.stuck {
                progress.stuck = true;
                steps.push(CollectorStep::Stuck { batch: number, turns: progress.timeouts / n });
            }

            steps.extend(progress.ask_all(state, number, attached));
            if now_us >= progress.renew_from_us {
                let disputed = progress.disputed(state, attached);
                if disputed.is_some() || needs_renewal(state, batch, attached, progress.timeouts) {
                    progress.renew_from_us = now_us.saturating_add(turn_us);
                    steps.push(CollectorStep::Renew(RenewAttempt { batch: number, attempt, disputed }));
                }
            }

            let may_sign = |node: &NodeId| attached.get(node).is_some_and(|lost| !lost.contains(batch));
            if progress.collector.is_none()
                && let Some(validator) = select_collector(state, number, progress.timeouts, |node| {
                    may_sign(node) && !self.silent.contains_key(node)
                })
                .or_else(|| select_collector(state, number, progress.timeouts, |node| attached.contains_key(node)))
            {
                progress.collector = Some(validator);
                progress.since_us = now_us;
                steps.push(CollectorStep::Assign { batch: number, validator });
            }
        }
        steps
    }

    /// Notes the codes for which a collector got no quorum. Ignores those that do not fit an open attempt.
    pub fn report_codes(&mut self, state: &State, validator: NodeId, batch: u64, attempt: u32, mut codes: Vec<u16>) {
        if state.records.validators.get(&validator).is_none() {
            return;
        }
        let Some(progress) = self.open.get_mut(&batch).filter(|progress| progress.attempt == attempt) else { return };
        let Some(batch) = state.records.batches.get(&batch).filter(|batch| batch.count as usize == codes.len()) else {
            return;
        };

        // No record can be disputed twice, which limits the number of attempts.
        batch.refuse_disputed(&mut codes);
        progress.reported.insert(validator, codes);
    }

    /// The batches that are stuck.
    pub fn stuck(&self) -> impl Iterator<Item = u64> {
        self.open.iter().filter(|(_, progress)| progress.stuck).map(|(batch, _)| *batch)
    }
}

/// Whether a batch needs a validator that signs only from the next attempt on. If the others are a quorum, they get one
/// turn first. Otherwise one validator could end every attempt by reporting lost disks.
fn needs_renewal(state: &State, batch: &Batch, attached: &Attached<'_>, timeouts: u64) -> bool {
    let signing = attached.values().filter(|lost| !lost.contains(batch)).count();
    let waiting = attached.values().filter(|lost| lost.ends_with(batch)).count();
    let would_help = waiting > 0 && signing + waiting >= state.quorum();
    would_help && (signing < state.quorum() || timeouts > 0)
}

/// Returns the collector of a batch. Batch number and timeouts determine an index in the set, and the first available
/// validator from there on is the collector.
fn select_collector(
    state: &State,
    batch: u64,
    timeouts: u64,
    is_available: impl Fn(&NodeId) -> bool,
) -> Option<NodeId> {
    let set = &state.records.validators.set;
    let first = batch.wrapping_add(timeouts).checked_rem(set.len() as u64)? as usize;
    let rotation = set.iter().cycle().skip(first).take(set.len());
    rotation.map(|validator| validator.node).find(|node| is_available(node))
}
