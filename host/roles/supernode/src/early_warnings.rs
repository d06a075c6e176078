//! Computes the early warnings after each settlement, beside the rounds. Every super does so from its own state. See
//! `protocol.md#early-warning`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kernel::model::members::{Member, Warning};
use kernel::replay::outlook::{AnnouncedWarnings, Outlook, Projection};
use kernel::rules::members::unpaid::UnpaidMembers;
use kernel::{NodeId, RoundId, State};
use policy::Purpose;
use rest::bus::Events;
use store::{Store, StoreError};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use views::name_of;

use crate::group::Group;
use crate::policy_manager::PolicyManager;
use crate::round_keys::RoundKeys;

/// The warnings of a round may take its interval divided by this. A slow policy is then run over fewer rounds.
const TIME_DIVISOR: u64 = 10;
/// The same limit for long rounds, ms. Missing followers get their status only afterwards.
const MAX_TIME_MS: u64 = 1_000;

/// The outlooks of the members that were missing in a round, and the members that earn nothing.
#[derive(Debug, Default)]
pub struct EarlyWarnings {
    /// The settled round.
    pub round: RoundId,
    outlooks: BTreeMap<NodeId, Outlook>,
    unpaid: UnpaidMembers,
}

/// The latest early warnings of this super.
pub type LatestWarnings = watch::Receiver<Arc<EarlyWarnings>>;

impl EarlyWarnings {
    /// The warnings after a round.
    pub fn new(round: RoundId, outlooks: BTreeMap<NodeId, Outlook>) -> Self {
        Self { round, outlooks, unpaid: UnpaidMembers::default() }
    }

    /// All warnings for a member in one; `None` if there are none.
    pub fn of(&self, state: &State, node: &NodeId) -> Option<Warning> {
        Warning::join(self.all_of(state, node).into_iter().map(Some))
    }

    /// The parts of [`Self::of`].
    pub fn all_of(&self, state: &State, node: &NodeId) -> Vec<Warning> {
        // The state may be a round ahead, in which the member has answered.
        let is_missing = state.members.get(node).is_some_and(|member| state.is_missing(member));
        let early = self.outlooks.get(node).filter(|_| is_missing).and_then(Outlook::warning);
        early.into_iter().chain(state.cluster_warnings(node)).chain(self.unpaid.warning(state, node)).collect()
    }
}

/// Runs the active ban policy forward, for about `time_ms`, for the members that `stays_away` selects. The result is
/// empty if the policy is not compiled here, or needs readings that history lacks. Blocks the thread.
fn look_ahead(
    group: &Group,
    store: &Store,
    policies: &PolicyManager,
    time_ms: u64,
    stays_away: impl Fn(&State, &NodeId, &Member) -> bool,
) -> EarlyWarnings {
    let (round, projection, policy) = group.read(|state| {
        let projection = Projection::gather(state, |node, member| stays_away(state, node, member));
        let purpose = Purpose::Outlook { time_ms };
        let policy = projection.as_ref().and_then(|projection| policies.prepared(state, &projection.policy, purpose));
        (state.rounds.settled, projection, policy)
    });

    let projection = projection.and_then(|projection| {
        with_readings(projection, group, store, round).unwrap_or_else(|error| {
            tracing::warn!(round = round.0, %error, "cannot read the readings of a round for the early warnings");
            None
        })
    });

    let end = Instant::now() + Duration::from_millis(time_ms);
    let outlooks = projection.zip(policy).map(|(projection, policy)| projection.run(&policy, || Instant::now() < end));
    EarlyWarnings::new(round, outlooks.unwrap_or_default())
}

/// Adds the readings of a round, if the policy needs them; `None` if history lacks them. Without them, the policy could
/// exclude all members, and a guardrail would seem to protect those that are really missing.
fn with_readings(
    mut projection: Projection,
    group: &Group,
    store: &Store,
    round: RoundId,
) -> Result<Option<Projection>, StoreError> {
    if projection.needs_readings() {
        let Some((record, settle)) = store.round(round)?.zip(store.settlement(round)?) else { return Ok(None) };
        let Some(keys) = RoundKeys::read(group, store, &record)? else { return Ok(None) };
        projection.repeat_readings(settle.report.readings, keys.sorted);
    }
    Ok(Some(projection))
}

/// What happens to one member if it stays away from now on. Blocks the thread for about `time_ms`.
pub fn outlook_of(
    group: &Group,
    store: &Store,
    policies: &PolicyManager,
    time_ms: u64,
    node: &NodeId,
) -> Option<Outlook> {
    look_ahead(group, store, policies, time_ms, |_, other, _| other == node).outlooks.remove(node)
}

/// Publishes the warnings of each round until the node drains.
///
/// # Errors
/// When the group has ended, or the computation has panicked.
pub async fn run(
    group: Group,
    store: Arc<Store>,
    policies: PolicyManager,
    events: Events,
    latest: watch::Sender<Arc<EarlyWarnings>>,
    draining: CancellationToken,
) -> anyhow::Result<()> {
    let mut applied = group.applied();
    let mut announced = AnnouncedWarnings::default();
    let mut done = RoundId(0);
    loop {
        tokio::select! {
            biased;
            () = draining.cancelled() => return Ok(()),
            settled = applied.wait_for(|applied| applied.settled > done) => drop(settled?),
        }

        let group = group.clone();
        let policies = policies.clone();
        let events = events.clone();
        let latest = latest.clone();
        let store = Arc::clone(&store);
        let step = move || {
            let time_ms = (group.read(|state| state.settings.active.interval_ms) / TIME_DIVISOR).min(MAX_TIME_MS);
            let warnings = look_ahead(&group, &store, &policies, time_ms, |state, _, member| state.is_missing(member));

            let record = store.round(warnings.round).unwrap_or_else(|error| {
                tracing::warn!(round = warnings.round.0, %error, "cannot read a round for the warnings about pay");
                None
            });
            let before = Arc::clone(&latest.borrow());
            let unpaid = match record {
                Some(record) => before.unpaid.after(&record),
                None => before.unpaid.clone(),
            };
            let warnings = Arc::new(EarlyWarnings { unpaid, ..warnings });
            latest.send_replace(Arc::clone(&warnings));

            let (now_ms, news) = group.read(|state| {
                announced.end_outages(state);
                let news = warnings.outlooks.iter().filter(|(node, outlook)| announced.announce(**node, outlook));
                let news = news.map(|(node, outlook)| (node, name_of(state, node), outlook));
                (state.rounds.settled_ms, news.collect::<Vec<_>>())
            });
            for (node, name, outlook) in news {
                let text = outlook.warning().map(|warning| warning.text).unwrap_or_default();
                events.publish_warning(now_ms, warnings.round, node, name.as_deref(), &text);
            }
            (warnings.round, announced)
        };

        (done, announced) = tokio::task::spawn_blocking(step).await?;
    }
}
