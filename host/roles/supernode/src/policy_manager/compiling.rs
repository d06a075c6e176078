//! Keeps the policies of the state compiled on this super.
//!
//! The loader keeps a compiled policy as long as the `State` contains it. The log only shows that a super has
//! acknowledged a policy at some time; the loader shows whether the policy can run now. A failed compilation is retried
//! after increasing waits. Until it succeeds, the slot may be neutral in the rounds that this super leads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use kernel::model::policies::{Slot, SlotRow};
use kernel::rules::policies::upload::is_large;
use kernel::{ClusterEvent, Command, Digest, Seat, State, Unready};
use local::retry::doubled;
use policy::{Environment, LoadError, Loader, admit_for_cluster, compiles_quickly};
use tokio::sync::broadcast::error::RecvError;
use tokio_util::sync::CancellationToken;

use super::config_file::LoadedFile;
use super::{PolicyError, PolicyManager, ignore_retryable, lines};

/// Wait before the first retry of a failed compilation. It doubles with each retry.
const FIRST_WAIT: Duration = Duration::from_secs(1);
/// Longest wait between two retries.
const LONGEST_WAIT: Duration = Duration::from_secs(300);
/// How often a start looks whether the active policies are compiled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The next attempt after a failed compilation. The cause may be temporary, such as too little memory.
pub(super) struct Retry {
    tries: u32,
    due: Instant,
}

/// A policy of the state that this super must compile.
struct MissingPolicy {
    digest: Digest,
    slot: Slot,
    bytes: Arc<[u8]>,
    config: String,
    environment: Environment,
    /// Whether this super has acknowledged the policy before.
    was_admitted: bool,
}

impl MissingPolicy {
    /// `None` if the state lacks the policy or its component.
    fn of(state: &State, digest: Digest, seat: Option<Seat>) -> Option<Self> {
        let row = state.policies.get(&digest)?;
        Some(Self {
            digest,
            slot: row.slot,
            bytes: Arc::clone(state.policies.components.get(&row.component)?),
            config: row.config.clone(),
            environment: Environment::of_candidate(state, &digest),
            was_admitted: seat.is_some_and(|seat| row.ready_seats.contains(&seat)),
        })
    }

    /// Sorts active policies first, then scheduled ones, then those of a rollback, then candidates. A leader whose
    /// active policies are not compiled delays its rounds.
    fn rank(&self, state: &State) -> [bool; 3] {
        let row = &state.slot(self.slot).row;
        [row.active, row.target(), row.previous].map(|urgent| urgent != Some(self.digest))
    }

    /// Compiles the policy into the loader. If this super admitted it before, admission is skipped: a limit that was
    /// lowered since then must not stop an active policy.
    fn load_into(self, loader: &Loader) -> Result<(), LoadError> {
        let Self { digest, slot, bytes, config, environment, was_admitted } = self;
        if was_admitted {
            return loader.load(digest, slot, &bytes, &config);
        }

        let Environment { wasi_answers, limits } = environment;
        let admitted = admit_for_cluster(loader.engine(), slot, &bytes, &config, &limits, wasi_answers)?;
        loader.insert(&admitted);
        Ok(())
    }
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
            let has_slow_active =
                state.policies.keys().any(|policy| is_active(state, *policy) && !is_quick(state, *policy));
            has_slow_active || has_slow_file && state.rounds.settled.0 == 0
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

        let (all, next) = self.inner.group.read(|state| {
            let all: BTreeSet<Digest> = state.policies.keys().copied().collect();
            // The retry of a policy that the state no longer contains would stay due forever.
            self.inner.failures.lock().retain(|digest, _| all.contains(digest));

            let due = all.iter().copied().filter(|digest| self.needs_compiling(digest, now) && !tried.contains(digest));
            let selected = due.filter(|digest| selects(state, *digest));
            let missing = selected.filter_map(|digest| MissingPolicy::of(state, digest, seat));
            let next = missing.min_by_key(|policy| policy.rank(state));
            (all, next)
        });

        // A policy that is being staged is in the loader before it is in the state, and must stay there.
        self.inner.loader.retain(|digest| all.contains(digest) || !known.contains(digest));
        *known = all;

        let Some(next) = next else { return Ok(None) };
        let digest = next.digest;
        self.compile_and_report(next).await?;
        Ok(Some(digest))
    }

    /// Whether a policy is not compiled, and does not wait for a later retry.
    fn needs_compiling(&self, policy: &Digest, now: Instant) -> bool {
        if self.is_prepared(policy) {
            return false;
        }
        self.inner.failures.lock().get(policy).is_none_or(|retry| retry.due <= now)
    }

    /// Compiles a policy, and reports to the group whether it can run on this super.
    async fn compile_and_report(&self, policy: MissingPolicy) -> Result<(), PolicyError> {
        let digest = policy.digest;
        let slot = policy.slot;
        match self.compile(policy).await {
            Ok(()) => {
                tracing::debug!(slot = slot.name(), policy = %digest, "policy compiled");
                ignore_retryable(self.acknowledge(digest).await)?;
            }
            Err(error) => {
                let why = match &error {
                    LoadError::Rejected(findings) => lines(findings).join("; "),
                    LoadError::DigestMismatch { .. } | LoadError::Panicked => error.to_string(),
                };
                let wait = record_failure(&mut self.inner.failures.lock(), digest);
                tracing::error!(
                    slot = slot.name(), policy = %digest, why, again_ms = wait.as_millis() as u64,
                    "a policy of the cluster cannot run on this super; retrying later, or at once on SIGHUP"
                );
                // If there is no leader, the failure is reported after the next attempt.
                ignore_retryable(self.report_unready(digest, &why).await)?;
            }
        }
        Ok(())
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
                .filter(|digest| selects(state, *digest) && self.is_prepared(digest))
                .collect()
        })
    }

    async fn compile(&self, policy: MissingPolicy) -> Result<(), LoadError> {
        let size = policy.bytes.len();
        self.with_loader(size, move |loader: &Loader| policy.load_into(loader))
            .await
            .map_err(|_| LoadError::Panicked)?
    }

    /// Retries all failed compilations at once, and waits for the quick ones.
    pub async fn retry_failed(&self) -> Result<(), PolicyError> {
        self.inner.failures.lock().clear();
        let compiled = self.compile_selected(&mut BTreeSet::new(), &is_quick).await;
        self.inner.retry.send_replace(());
        compiled
    }

    /// When the next retry of a compilation or an acknowledgement is due; `None` = nothing must be retried.
    fn next_retry(&self, selects: Selection<'_>) -> Option<Instant> {
        let unacknowledged = (!self.unacknowledged(selects).is_empty()).then(|| Instant::now() + FIRST_WAIT);
        let mut failed: Vec<(Digest, Instant)> =
            self.inner.failures.lock().iter().map(|(digest, retry)| (*digest, retry.due)).collect();

        self.inner
            .group
            .read(|state| failed.retain(|(digest, _)| selects(state, *digest) && !self.is_prepared(digest)));
        failed.into_iter().map(|(_, due)| due).chain(unacknowledged).min()
    }

    /// Keeps the compiled policies up to date with the state until the node drains.
    ///
    /// # Errors
    /// [`PolicyError`] when the group has ended.
    pub async fn run(self, draining: CancellationToken) -> Result<(), PolicyError> {
        let is_other_config =
            |state: &State, policy| has_large_component(state, policy) && self.has_compiled_component(state, policy);

        // A large component takes minutes, and must not hold up an urgent correction, which needs no such time.
        tokio::try_join!(
            self.keep_compiled(&has_small_component, &draining),
            self.keep_compiled(&is_other_config, &draining),
            self.keep_compiled(&has_large_component, &draining),
        )?;
        Ok(())
    }

    /// Whether the component of a policy runs here with another config.
    fn has_compiled_component(&self, state: &State, policy: Digest) -> bool {
        let Some(wanted) = state.policies.get(&policy) else { return false };
        let mut others = state.policies.iter().filter(|(digest, _)| **digest != policy);
        others.any(|(digest, row)| row.component == wanted.component && self.is_prepared(digest))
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
    state.policies.get(&policy).is_some_and(|row| compiles_quickly(state.policies.uploaded_bytes(&row.component)))
}

fn has_large_component(state: &State, policy: Digest) -> bool {
    state.policies.get(&policy).is_some_and(|row| is_large(state.policies.uploaded_bytes(&row.component)))
}

fn has_small_component(state: &State, policy: Digest) -> bool {
    !has_large_component(state, policy)
}

/// The policies that can decide a round without a further request.
pub(super) fn essential_policies(slot: &SlotRow) -> Vec<Digest> {
    [slot.active, slot.target(), slot.previous].into_iter().flatten().collect()
}

/// Records a failed compilation, and returns the wait until the next retry.
fn record_failure(failures: &mut BTreeMap<Digest, Retry>, policy: Digest) -> Duration {
    let before = failures.get(&policy).map_or(0, |retry| retry.tries);
    let wait = doubled(FIRST_WAIT, before, LONGEST_WAIT);
    failures.insert(policy, Retry { tries: before.saturating_add(1), due: Instant::now() + wait });
    wait
}

#[cfg(test)]
mod tests;
