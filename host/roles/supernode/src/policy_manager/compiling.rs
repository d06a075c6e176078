//! Keeps the policies of the state compiled on this super.
//!
//! Compiled policies are cached by digest as long as the `State` contains them. The log only shows that a super has
//! acknowledged a policy at some time; this cache shows whether the policy can run now. A failed compilation is retried
//! after increasing waits. Until it succeeds, the slot may be neutral in the rounds that this super leads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use kernel::policies::SlotRow;
use kernel::policies::decide::WasiAnswers;
use kernel::policies::decide::{LimitSettings, Policy as _, Slot};
use kernel::policies::upload::is_large;
use kernel::{ClusterEvent, Command, Digest, State, Unready};
use net::retry::doubled;
use policy::{Engine, Findings, PreparedPolicy, admit, compiles_quickly, prepare};
use tokio::sync::broadcast::error::RecvError;
use tokio_util::sync::CancellationToken;

use super::config_file::LoadedFile;
use super::{PolicyError, PolicyManager, Preparation, ignore_retryable, lines};

/// Wait before the first retry of a failed compilation. It doubles with each retry.
const FIRST_WAIT: Duration = Duration::from_secs(1);
/// Longest wait between two retries.
const LONGEST_WAIT: Duration = Duration::from_secs(300);
/// How often a start looks whether the active policies are compiled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Why a policy of the state cannot run on this super. The message is reported to the group.
#[derive(Debug, thiserror::Error)]
enum CompileError {
    #[error("{}", lines(.0).join("; "))]
    Rejected(#[source] Findings),
    #[error("{}", PolicyError::Compiler)]
    Panicked,
}

/// Says whether a caller is responsible for a policy.
type Selection<'a> = &'a (dyn Fn(&State, Digest) -> bool + Sync);

impl PolicyManager {
    /// Compiles the policies that take no time. [`Self::run`] must follow, and compiles the others.
    pub async fn compile_for_start(&self) -> Result<(), PolicyError> {
        self.inner.compiles_missing.store(true, Ordering::Relaxed);
        self.compile_selected(&mut BTreeSet::new(), &is_quick).await
    }

    /// Waits until each active policy is compiled or has failed. Which ones are active can change meanwhile.
    pub(crate) async fn wait_for_active(&self) {
        while self.inner.group.read(|state| self.is_compiling_active(state)) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Whether the first round after a start may have to wait for the compiler.
    pub(crate) fn is_start_slow(&self) -> bool {
        let has_slow_file = self.file().as_ref().is_some_and(LoadedFile::has_slow_policy);
        self.inner.group.read(|state| {
            let is_slow = |policy: &Digest| is_active(state, *policy) && !is_quick(state, *policy);
            state.policies.keys().any(is_slow) || has_slow_file && state.meta.settled.0 == 0
        })
    }

    /// Compiles the selected policies that are missing here, and removes those that the state no longer contains. `known`
    /// has the state's policies at the last call, and is updated.
    async fn compile_selected(&self, known: &mut BTreeSet<Digest>, selects: Selection<'_>) -> Result<(), PolicyError> {
        // A compilation can take minutes, in which a rollback may make another policy the most urgent.
        let mut tried = BTreeSet::new();
        while let Some(policy) = self.compile_next(known, selects, &tried).await? {
            tried.insert(policy);
        }

        // Repeat acknowledgements that the group did not accept earlier.
        for policy in self.unacknowledged(selects) {
            ignore_retryable(self.acknowledge(policy).await)?;
        }
        Ok(())
    }

    /// Compiles the most urgent policy that is not among `tried`, and returns it.
    async fn compile_next(
        &self,
        known: &mut BTreeSet<Digest>,
        selects: Selection<'_>,
        tried: &BTreeSet<Digest>,
    ) -> Result<Option<Digest>, PolicyError> {
        let now = Instant::now();
        let seat = self.seat();
        let needs_no_work = |preparation: &Preparation| match preparation {
            Preparation::Ready(_) => true,
            Preparation::Failed { retry_at, .. } => *retry_at > now,
        };
        let up_to_date: BTreeSet<Digest> = self.read_prepared(|all| {
            all.iter().filter(|(_, preparation)| needs_no_work(preparation)).map(|(digest, _)| *digest).collect()
        });

        let (all, next, limits) = self.inner.group.read(|state| {
            let all: BTreeSet<Digest> = state.policies.keys().copied().collect();
            let missing = state
                .policies
                .iter()
                .filter(|(digest, _)| {
                    !up_to_date.contains(digest) && !tried.contains(digest) && selects(state, **digest)
                })
                .filter_map(|(digest, row)| {
                    let bytes = state.components.get(&row.component)?;
                    let was_admitted = seat.is_some_and(|seat| row.ready_seats.contains(&seat));
                    Some((*digest, row.slot, Arc::clone(bytes), row.config.clone(), was_admitted))
                });

            // Compile active policies first, then scheduled ones, then those of a rollback, then candidates. A leader
            // whose active policies are not compiled delays its rounds.
            let next = missing.min_by_key(|(digest, slot, ..)| {
                let row = &state.slot(*slot).row;
                [row.active, row.target(), row.previous].map(|urgent| urgent != Some(*digest))
            });
            (all, next, state.meta.settings.policy_limits())
        });

        for removed in known.difference(&all) {
            self.update_prepared(|prepared| prepared.remove(removed));
        }
        *known = all;
        self.follow_wasi_answers();

        // Remove failed policies that are not compiled again, because the state no longer contains them. Otherwise
        // their retry would stay due forever.
        self.update_prepared(|prepared| {
            prepared.retain(|digest, preparation| needs_no_work(preparation) || known.contains(digest))
        });

        let Some((digest, slot, bytes, config, was_admitted)) = next else { return Ok(None) };
        match self.compile(slot, bytes, config, limits, was_admitted).await {
            Ok(policy) => {
                let policy = policy.with_wasi_answers(self.inner.group.read(|state| state.wasi_answers(&digest)));
                self.update_prepared(|all| all.insert(digest, Preparation::Ready(policy)));
                tracing::debug!(slot = slot.name(), policy = %digest, "policy compiled");
                ignore_retryable(self.acknowledge(digest).await)?;
            }
            Err(error) => {
                let why = error.to_string();
                let wait = self.update_prepared(|all| record_failure(all, digest));
                tracing::error!(
                    slot = slot.name(), policy = %digest, why, again_ms = wait.as_millis() as u64,
                    "a policy of the cluster cannot run on this super; retrying later, or at once on SIGHUP"
                );
                // If there is no leader, the failure is reported after the next attempt.
                ignore_retryable(self.report_unready(digest, &why).await)?;
            }
        }
        Ok(Some(digest))
    }

    /// A super that lags may not notice that a policy was removed, and staged again at a higher feature level.
    pub(super) fn follow_wasi_answers(&self) {
        let stored: Vec<(Digest, WasiAnswers)> = self.inner.group.read(|state| {
            state.policies.iter().map(|(digest, row)| (*digest, row.description.wasi_answers())).collect()
        });

        for (digest, wasi_answers) in stored {
            if let Some(policy) = self.prepared(&digest)
                && policy.description().wasi_answers() != wasi_answers
            {
                self.update_prepared(|all| {
                    all.insert(digest, Preparation::Ready(policy.with_wasi_answers(wasi_answers)))
                });
            }
        }
    }

    /// Reports to the group that a policy cannot run on this super, unless the state already contains this report.
    async fn report_unready(&self, policy: Digest, why: &str) -> Result<(), PolicyError> {
        let Some(seat) = self.seat() else { return Ok(()) };
        let unready = Unready { seat, policy, reason: why.to_string() };
        let is_known = self.inner.group.read(|state| state.is_known_report(&unready));
        if !is_known {
            self.propose("reporting that a policy cannot run here", Command::Unready(unready)).await?;
        }
        Ok(())
    }

    /// Policies that can run on this super, although it has not acknowledged them to the group yet.
    fn unacknowledged(&self, selects: Selection<'_>) -> Vec<Digest> {
        let Some(seat) = self.seat() else { return Vec::new() };
        self.inner.group.read(|state| {
            let unacknowledged = state.policies.iter().filter(|(_, row)| !row.ready_seats.contains(&seat));
            unacknowledged
                .map(|(digest, _)| *digest)
                .filter(|digest| selects(state, *digest) && self.prepared(digest).is_some())
                .collect()
        })
    }

    /// Compiles a policy. If this super admitted it before, admission is skipped: a limit that was lowered since then
    /// must not stop an active policy.
    async fn compile(
        &self,
        slot: Slot,
        bytes: Arc<[u8]>,
        config: String,
        limits: LimitSettings,
        was_admitted: bool,
    ) -> Result<PreparedPolicy, CompileError> {
        let size = bytes.len();
        let run = move |engine: &Engine| match was_admitted {
            true => prepare(engine, slot, &bytes, &config, &limits),
            false => admit(engine, slot, &bytes, &config, &limits).map(|admitted| admitted.policy),
        };

        match self.with_engine(size, run).await {
            Ok(prepared) => prepared.map_err(CompileError::Rejected),
            Err(_) => Err(CompileError::Panicked),
        }
    }

    /// Retries all failed compilations at once, and waits for the quick ones.
    pub async fn retry_failed(&self) -> Result<(), PolicyError> {
        self.update_prepared(|all| all.retain(|_, preparation| matches!(preparation, Preparation::Ready(_))));
        let compiled = self.compile_selected(&mut BTreeSet::new(), &is_quick).await;
        self.inner.retry.send_replace(());
        compiled
    }

    /// When the next retry of a compilation or an acknowledgement is due; `None` = nothing must be retried.
    fn next_retry(&self, selects: Selection<'_>) -> Option<Instant> {
        let unacknowledged = (!self.unacknowledged(selects).is_empty()).then(|| Instant::now() + FIRST_WAIT);
        let mut failed: Vec<(Digest, Instant)> = self.read_prepared(|all| {
            let failed = all.iter().filter_map(|(digest, preparation)| match preparation {
                Preparation::Ready(_) => None,
                Preparation::Failed { retry_at, .. } => Some((*digest, *retry_at)),
            });
            failed.collect()
        });

        self.inner.group.read(|state| failed.retain(|(digest, _)| selects(state, *digest)));
        failed.into_iter().map(|(_, retry_at)| retry_at).chain(unacknowledged).min()
    }

    /// Keeps the compiled policies up to date with the state until the node drains.
    ///
    /// # Errors
    /// [`PolicyError`] when the group has ended.
    pub async fn run(self, draining: CancellationToken) -> Result<(), PolicyError> {
        let is_small = |state: &State, policy| !has_large_component(state, policy);
        let is_other_config =
            |state: &State, policy| has_large_component(state, policy) && self.has_compiled_component(state, policy);

        // A large component takes minutes, and must not hold up an urgent correction, which needs no such time.
        tokio::try_join!(
            self.keep_compiled(&is_small, &draining),
            self.keep_compiled(&is_other_config, &draining),
            self.keep_compiled(&has_large_component, &draining),
        )?;
        Ok(())
    }

    /// Whether the component of a policy runs here with another config.
    fn has_compiled_component(&self, state: &State, policy: Digest) -> bool {
        let Some(wanted) = state.policies.get(&policy) else { return false };
        let mut others = state.policies.iter().filter(|(digest, _)| **digest != policy);
        others.any(|(digest, row)| row.component == wanted.component && self.prepared(digest).is_some())
    }

    async fn keep_compiled(&self, selects: Selection<'_>, draining: &CancellationToken) -> Result<(), PolicyError> {
        let mut cluster_events = self.inner.group.events();
        let mut applied = self.inner.group.applied();
        let mut retry = self.inner.retry.subscribe();
        let mut known = BTreeSet::new();

        loop {
            // Compiling can take minutes, which is longer than a node may drain.
            tokio::select! {
                () = draining.cancelled() => return Ok(()),
                compiled = self.compile_selected(&mut known, selects) => compiled?,
            }

            loop {
                let next_retry = self.next_retry(selects);
                let retry_due = async {
                    match next_retry {
                        Some(at) => tokio::time::sleep_until(at.into()).await,
                        None => std::future::pending().await,
                    }
                };

                let event = tokio::select! {
                    () = draining.cancelled() => return Ok(()),
                    () = retry_due => break,
                    _ = retry.changed() => break,
                    changed = applied.changed() => {
                        // A starting super receives the state as a snapshot, for which there are no events.
                        if changed.is_err() {
                            return Ok(());
                        }
                        if self.inner.group.read(|state| state.policies.keys().ne(&known)) {
                            break;
                        }
                        continue;
                    }
                    event = cluster_events.recv() => event,
                };

                match event {
                    Ok(event) if may_concern_policies(&event) => break,
                    Ok(_) => {}
                    Err(RecvError::Lagged(_)) => break,
                    Err(RecvError::Closed) => return Ok(()),
                }
            }
        }
    }
}

fn may_concern_policies(event: &ClusterEvent) -> bool {
    if let ClusterEvent::Changed(change) = event {
        return !change.is_member_detail();
    }
    matches!(event, ClusterEvent::Policy { .. })
}

fn is_active(state: &State, policy: Digest) -> bool {
    state.policies.get(&policy).is_some_and(|row| state.slot(row.slot).row.active == Some(policy))
}

fn is_quick(state: &State, policy: Digest) -> bool {
    state.policies.get(&policy).is_some_and(|row| compiles_quickly(state.uploaded_bytes(&row.component)))
}

fn has_large_component(state: &State, policy: Digest) -> bool {
    state.policies.get(&policy).is_some_and(|row| is_large(state.uploaded_bytes(&row.component)))
}

/// The policies that can decide a round without a further request.
pub(super) fn essential_policies(slot: &SlotRow) -> Vec<Digest> {
    [slot.active, slot.target(), slot.previous].into_iter().flatten().collect()
}

/// Records a failed compilation, and returns the wait until the next retry.
fn record_failure(all: &mut BTreeMap<Digest, Preparation>, policy: Digest) -> Duration {
    let before = match all.get(&policy) {
        // The policy was staged on this super meanwhile, and is therefore already compiled.
        Some(Preparation::Ready(_)) => return Duration::ZERO,
        Some(Preparation::Failed { tries, .. }) => *tries,
        None => 0,
    };

    let wait = doubled(FIRST_WAIT, before, LONGEST_WAIT);
    all.insert(policy, Preparation::Failed { tries: before.saturating_add(1), retry_at: Instant::now() + wait });
    wait
}

#[cfg(test)]
mod tests;
