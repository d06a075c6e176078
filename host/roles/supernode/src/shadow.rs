//! Shadow policies: they run beside the active ones, without effect. See `protocol.md#policy-changes`.
//!
//! The state names the shadow policy of each slot. Each super computes the shadow's decisions from the stored history:
//! [`kernel::replay::shadow`] applies the commands since the shadow's start a second time. This happens after the
//! settlement, so it does not delay the round and cannot influence its decisions.
//!
//! Every super computes the same results, so each one can serve them, and a change of leader loses nothing. If the
//! history of a super does not reach back to the shadow's start, its shadow starts later, and the API shows that.
//!
//! [`dry_run()`] does the same for past rounds.

mod dry_run;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::policies::ShadowStatus;
use kernel::model::policies::{Policy, ShadowRun, Slot};
use kernel::replay::shadow::{RoundDifference, Shadow};
use kernel::rules::rounds::calls::DecisionInputs;
use kernel::{Command, Digest, Settle, State};
use parking_lot::Mutex;
use policy::{PreparedPolicy, Purpose};
use rest::bus::Events;
use store::{Store, StoreError};
use tokio_util::sync::CancellationToken;

use crate::group::{Applied, Group, GroupError};
use crate::metrics::SuperMetrics;
use crate::policy_manager::PolicyManager;

pub use dry_run::{dry_run, unstaged_row};

/// Number of rounds whose differences are stored individually.
pub const RECENT: usize = 100;
/// Time limit of one step, so that a stopping node does not wait for a shadow that is far behind.
const STEP_TIMEOUT: Duration = Duration::from_millis(200);
/// A shadow publishes a round as an event only if the round is at most this many rounds old.
const LIVE_ROUNDS: u64 = 2;

/// The shadows of this super, as its API shows them. Clones share them.
#[derive(Clone, Default)]
pub struct Shadows {
    statuses: Arc<Mutex<BTreeMap<Slot, ShadowStatus>>>,
}

impl Shadows {
    /// The shadow of a slot; `None` if there is none here.
    pub fn status(&self, slot: Slot) -> Option<ShadowStatus> {
        self.lock().get(&slot).cloned()
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, BTreeMap<Slot, ShadowStatus>> {
        self.statuses.lock()
    }
}

/// Runs the shadow policies of a super.
#[derive(Clone)]
pub struct ShadowRunner {
    /// The cluster's replicated state.
    pub group: Group,
    /// The stored history.
    pub store: Arc<Store>,
    /// The compiled policies.
    pub policies: PolicyManager,
    /// Publishes the differences.
    pub events: Events,
    /// Counts the differences.
    pub metrics: Arc<SuperMetrics>,
    /// Receives the results for the API.
    pub shadows: Shadows,
}

struct RunningShadow {
    /// The policy and the start that the state asks for.
    target: ShadowRun,
    shadow: Box<Shadow>,
    /// Whether it started later than that, for lack of history.
    is_partial: bool,
    /// Whether it waits for a policy to be compiled.
    is_waiting: bool,
    recent: VecDeque<RoundDifference>,
}

/// Runs the shadow policies of all slots until the node drains.
///
/// # Errors
/// [`GroupError`] when the group has ended.
pub async fn run(runner: Box<ShadowRunner>, draining: CancellationToken) -> Result<(), GroupError> {
    let mut applied = runner.group.applied();
    let mut running: BTreeMap<Slot, RunningShadow> = BTreeMap::new();
    let mut last_checked = None;
    let mut behind = false;

    loop {
        let now = *applied.borrow_and_update();
        let settled = now.settled;
        let targets = runner.group.read(|state| Slot::OF_ROUNDS.map(|slot| (slot, state.slot(slot).row.shadow)));
        // Commands between two settlements are processed together with the second settlement.
        let is_due = last_checked.replace((settled, targets)) != Some((settled, targets)) || behind;
        behind = false;

        for (slot, target) in targets.into_iter().filter(|_| is_due) {
            if running.get(&slot).map(|shadow| shadow.target) != target && running.remove(&slot).is_some() {
                runner.shadows.lock().remove(&slot);
            }
            let Some(target) = target else { continue };

            let shadow_runner = runner.clone();
            let current = running.remove(&slot);
            match tokio::task::spawn_blocking(move || shadow_runner.step(slot, target, current, now)).await {
                Ok(Ok(Some((shadow, is_behind)))) => {
                    running.insert(slot, shadow);
                    behind |= is_behind;
                }
                Ok(Ok(None)) => {}
                Ok(Err(error)) => {
                    tracing::error!(
                        slot = slot.name(), %error,
                        "cannot read the history; restarting the shadow policy"
                    );
                }
                Err(_) => tracing::error!(slot = slot.name(), "the shadow policy panicked; restarting it"),
            }
        }

        if behind {
            applied.mark_changed();
        }
        tokio::select! {
            () = draining.cancelled() => return Ok(()),
            changed = applied.changed() => changed.map_err(|_| GroupError::Stopped)?,
        }
    }
}

impl ShadowRunner {
    /// Continues or starts a slot's shadow, and returns it with whether it is still behind the log. `None` if the state no
    /// longer contains the policy.
    fn step(
        &self,
        slot: Slot,
        target: ShadowRun,
        current: Option<RunningShadow>,
        last: Applied,
    ) -> Result<Option<(RunningShadow, bool)>, StoreError> {
        let shadow = match current {
            Some(shadow) => Some(shadow),
            None => self.start(slot, target)?,
        };
        let Some(mut shadow) = shadow else { return Ok(None) };

        let is_behind = self.process_log(&mut shadow, last)?;
        self.update_status(slot, &shadow);
        Ok(Some((shadow, is_behind)))
    }

    /// Starts a shadow from the state at the requested time, or from the present state if the history does not reach
    /// back that far. `None` if the state no longer contains the policy.
    fn start(&self, slot: Slot, target: ShadowRun) -> Result<Option<RunningShadow>, StoreError> {
        // If no round was settled since then, the present state is equivalent, and no history is needed.
        let present = self.group.read(|state| (state.rounds.settled == target.round).then(|| state.clone()));
        let (state, is_partial) = match present {
            Some(state) => (state, false),
            None => match self.store.state_at(target.since)? {
                Some(state) => (state, false),
                None => (self.group.read(State::clone), true),
            },
        };

        let Some(row) = state.policies.get(&target.policy).cloned() else { return Ok(None) };
        let shadow = Box::new(Shadow::begin(state, slot, target.policy, &row));
        let policy = target.policy;
        let since = shadow.settled();

        if is_partial {
            tracing::warn!(
                slot = slot.name(), %policy, since = since.0,
                "shadow policy started later than requested: the history does not reach back far enough"
            );
        } else {
            tracing::info!(slot = slot.name(), %policy, since = since.0, "shadow policy started");
        }
        Ok(Some(RunningShadow { target, shadow, is_partial, is_waiting: false, recent: VecDeque::new() }))
    }

    /// Processes new log entries for a limited time. Returns whether some are left.
    fn process_log(&self, running: &mut RunningShadow, last: Applied) -> Result<bool, StoreError> {
        if running.shadow.tally().stop.is_some() {
            return Ok(false);
        }

        let until = Instant::now() + STEP_TIMEOUT;
        let slot = running.shadow.slot();
        let find = |policy: Digest| self.group.read(|state| self.policies.prepared(state, &policy, Purpose::Live));
        let RunningShadow { shadow, recent, is_waiting, .. } = running;
        let mut is_out_of_time = false;

        let is_complete = self.store.for_each_command(shadow.applied(), last.index, |index, command| {
            *is_waiting = matches!(command, Command::Settle(_))
                && !shadow.policies().all(|policy| self.policies.is_prepared(&policy));
            if *is_waiting {
                return false;
            }

            if let Some(round) = shadow.apply_entry(index, &command, &mut |inputs| decide(inputs, &find)) {
                self.publish_round(slot, shadow.policy(), &round);
                recent.push_back(round);
                recent.drain(..recent.len().saturating_sub(RECENT));
            }

            is_out_of_time = Instant::now() >= until;
            !is_out_of_time && shadow.tally().stop.is_none()
        })?;
        if shadow.applied() >= last.index {
            shadow.require_round(last.settled);
        }

        // The history no longer contains the last processed entry. Commands may be missing, so start the shadow again.
        if !is_complete && let Some(restarted) = self.start(slot, running.target)? {
            *running = RunningShadow { is_partial: true, ..restarted };
        }
        Ok(is_out_of_time)
    }

    fn publish_round(&self, slot: Slot, policy: Digest, round: &RoundDifference) {
        self.metrics.count_shadow_round(slot, round.differing_points, round.differing_standings, round.fault.is_some());
        // Do not publish old rounds that the shadow only processes to catch up.
        if round.round.plus(LIVE_ROUNDS) >= self.group.read(|state| state.rounds.settled) {
            self.events.publish_shadow_round(slot, policy, round, self.group.now_ms());
        }
    }

    fn update_status(&self, slot: Slot, running: &RunningShadow) {
        let tally = running.shadow.tally();
        let named = tally.members.keys().map(|node| (*node, running.shadow.name(node).to_string()));
        let status = ShadowStatus {
            policy: running.target.policy,
            settled: running.shadow.settled(),
            is_partial: running.is_partial,
            is_waiting: running.is_waiting,
            names: Arc::new(named.filter(|(_, name)| !name.is_empty()).collect()),
            tally: Arc::new(tally.clone()),
            recent: running.recent.clone(),
        };
        self.shadows.lock().insert(slot, status);
    }
}

/// Runs the policies of a shadow round.
fn decide(inputs: DecisionInputs, find: &dyn Fn(Digest) -> Option<PreparedPolicy>) -> Settle {
    let (ban, reward) = inputs.policies();
    let ban = ban.and_then(find);
    let reward = reward.and_then(find);
    let ban = ban.as_ref().map(|policy| policy as &dyn Policy);
    let reward = reward.as_ref().map(|policy| policy as &dyn Policy);

    // Ignore the policies' log lines. Those of active policies were already logged in the real round.
    inputs.run(ban, reward, policy::engine_name()).0
}
