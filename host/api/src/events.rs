//! The public event stream of `/v1/events`.
//!
//! Each event contains only data that the state or the history contains too, so losing one is harmless. The last
//! [`STORED_EVENTS`] are stored, and readers read them from there: see [`Subscription`]. A reader that misses events,
//! because it is too slow or returns after a restart, is notified and must read the state again.
//!
//! Invariant: a slow reader costs no extra memory, because it has only a position in the stored events.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, Mutex, PoisonError};

use config::text::capture_hint;
use kernel::base::id::{Digest, NodeId, RoundId};
use kernel::base::standing::Standing;
use kernel::machine::outcome::{ChangeLogEntry, ChangeSubject, ClusterEvent, Move, PolicyEventKind};
use kernel::machine::state::State;
use kernel::policies::decide::Slot;
use kernel::records::order::Batch;
use kernel::replay::shadow::RoundDifference;
use serde::Serialize;
use tokio::sync::watch;
use wire::message::FollowerStatus;

use crate::announced_policies::PolicyChange;
use crate::kinds::RecordEventKind;
use crate::view;

mod data;
mod subscription;

pub use data::{
    ClaimEvent, ClockEvent, LaggedEvent, LeaderEvent, OwnRoundEvent, PayoutEvent, PolicyEvent, RecordEvent,
    RecordsLaggedEvent, ShadowEvent, SuspectEvent, WarningEvent,
};
pub use subscription::{Gap, Start, Subscription, Update};

/// Events that are stored for slow readers and for readers that reconnect: some minutes of a busy cluster.
pub const STORED_EVENTS: usize = 4_096;

kernel::named_enum! {
    /// The subject of an event.
    #[derive(PartialOrd, Ord)]
    pub enum EventKind {
        /// A round was settled. On a follower, the event contains the follower's own standing.
        Round = "round",
        /// A member's standing changed.
        Standing = "standing",
        /// A member was banned. This event follows the `standing` event of the same change.
        Ban = "ban",
        /// A member that is missing will be suspended or banned if it stays away.
        Warning = "warning",
        /// A claim was paid or penalised.
        Claim = "claim",
        /// A payout was closed.
        Payout = "payout",
        /// A batch of records was sealed or is stuck, or the set of validators changed.
        Record = "record",
        /// A policy was staged, scheduled, activated or restored automatically, or it failed. On a follower: the policy
        /// changes that its supers sent, including cancelled ones.
        Policy = "policy",
        /// The decisions of a shadow policy differed in a round.
        Shadow = "shadow",
        /// The leader changed.
        Leader = "leader",
        /// Settings changed.
        Settings = "settings",
        /// An operator or the cluster itself changed something else.
        Change = "change",
        /// An owner declared or ended maintenance, retired a node, changed one of its keys or its payout address, or
        /// objected to a ban, or an operator answered.
        Owner = "owner",
        /// Several rounds in a row were suspect: an operator should check whether the missing nodes are really gone.
        Suspect = "suspect",
        /// The clock of this super is off. Only the leader publishes this event.
        Clock = "clock",
    }
}

/// The id of an event: the run of the node, and the number within it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventId {
    /// When the node started, ms since 1970. Numbers restart at each start.
    pub run: u64,
    /// The event's number, from 1.
    pub number: u64,
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.run, self.number)
    }
}

impl FromStr for EventId {
    type Err = ();
    fn from_str(text: &str) -> Result<Self, ()> {
        let (run, number) = text.split_once('-').ok_or(())?;
        Ok(Self { run: run.parse().map_err(|_| ())?, number: number.parse().map_err(|_| ())? })
    }
}

/// An event of the stream.
#[derive(Clone, Debug, PartialEq)]
pub struct Event {
    /// The event's id.
    pub id: EventId,
    /// The subject.
    pub kind: EventKind,
    /// When it happened, ms since 1970.
    pub time_ms: u64,
    /// A JSON object, which includes `time_ms`.
    pub data: String,
}

/// Publishes events to readers. Clones share them.
#[derive(Clone)]
pub struct Events {
    inner: Arc<Mutex<Inner>>,
    run: u64,
}

struct Inner {
    /// Number of the last event; 0 = none.
    number: u64,
    /// The last events, oldest first. Their numbers have no gaps.
    stored: VecDeque<Arc<Event>>,
    /// For each kind, the number of the last event that is no longer stored. It tells whether a reader of some kinds
    /// missed any of them.
    dropped: BTreeMap<EventKind, u64>,
    /// Sends `number` to waiting readers. `None` = closed.
    last: Option<watch::Sender<u64>>,
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Events").field("run", &self.run).finish_non_exhaustive()
    }
}

impl Events {
    /// Starts without events. `run` is when the node started, ms since 1970.
    #[must_use]
    pub fn new(run: u64) -> Self {
        let inner =
            Inner { number: 0, stored: VecDeque::new(), dropped: BTreeMap::new(), last: Some(watch::Sender::new(0)) };
        Self { inner: Arc::new(Mutex::new(inner)), run }
    }

    /// Stores an event and notifies all readers. `data` must be an object with the field `time_ms`.
    pub fn publish(&self, kind: EventKind, time_ms: u64, data: impl Serialize) {
        self.store(kind, time_ms, view::to_json(&data).to_string());
    }

    fn store(&self, kind: EventKind, time_ms: u64, data: String) {
        let mut inner = self.lock();
        inner.number += 1;
        let id = EventId { run: self.run, number: inner.number };
        let event = Arc::new(Event { id, kind, time_ms, data });
        if inner.stored.len() == STORED_EVENTS
            && let Some(oldest) = inner.stored.pop_front()
        {
            inner.dropped.insert(oldest.kind, oldest.id.number);
        }
        inner.stored.push_back(event);
        if let Some(last) = &inner.last {
            last.send_replace(inner.number);
        }
    }

    /// Ends all subscriptions after their last event, because the node stops.
    pub fn close(&self) {
        self.lock().last = None;
    }

    /// Returns a future that ends when [`Self::close`] is called. `None` if it was called already.
    #[must_use]
    pub fn closed(&self) -> Option<impl Future<Output = ()> + Send + use<>> {
        let mut last = self.lock().last.as_ref()?.subscribe();
        Some(async move { while last.changed().await.is_ok() {} })
    }

    /// The stored events, oldest first.
    #[must_use]
    pub fn stored(&self) -> Vec<Arc<Event>> {
        self.lock().stored.iter().cloned().collect()
    }

    /// Publishes an event of the cluster, unless the stream reports the same change in another event.
    pub fn publish_cluster_event(&self, event: &ClusterEvent, state: &State) {
        let now_ms = state.meta.stamp_ms;
        match event {
            ClusterEvent::Round(record) => {
                self.publish(EventKind::Round, record.now_ms, view::RoundSummary::of(record));
            }
            ClusterEvent::Moved(moved) => self.publish_move(moved, state),
            ClusterEvent::Claimed { node, answer } => {
                let name = view::name_of(state, node);
                let (result, paid, penalty, earned, wallet) = match answer {
                    Ok(paid) => ("paid", Some(paid.paid.0), None, paid.earned.0, Some(paid.wallet.0)),
                    Err((penalty, earned)) => ("overclaim", None, Some(penalty.0), earned.0, None),
                };
                let (node, result) = (node.to_string(), result.into());
                let data = ClaimEvent { time_ms: now_ms, node, name, result, paid, penalty, earned, wallet };
                self.publish(EventKind::Claim, now_ms, data);
            }
            ClusterEvent::Policy { slot, policy, kind, round, detail } => {
                let name =
                    policy.and_then(|digest| state.policies.get(&digest)).map(|row| row.description.name.clone());
                let hint =
                    (*kind == PolicyEventKind::Fault && *slot != Slot::Check).then(|| capture_hint(*slot, *round));
                let data = PolicyEvent {
                    time_ms: now_ms,
                    slot: slot.name().into(),
                    policy: policy.map(|digest| digest.to_string()),
                    name,
                    what: kind.name().into(),
                    round: Some(round.0),
                    detail: detail.clone(),
                    hint,
                    version: None,
                    notice_rounds: None,
                    notice_ms: None,
                };
                self.publish(EventKind::Policy, now_ms, data);
            }
            ClusterEvent::AskOperator { round, rounds } => {
                let hint =
                    "if these nodes are really gone, run `pingward rounds accept`; they get no strikes until then";
                let data = SuspectEvent { time_ms: now_ms, round: round.0, suspect_rounds: *rounds, hint: hint.into() };
                self.publish(EventKind::Suspect, now_ms, data);
            }
            ClusterEvent::Leader { term, leader } => {
                self.publish(
                    EventKind::Leader,
                    now_ms,
                    LeaderEvent { time_ms: now_ms, term: term.0, leader: leader.to_string() },
                );
            }
            ClusterEvent::Changed(change) => {
                let context = view::ChangeContext::read(std::slice::from_ref(change), state);
                self.publish(kind_of(change), change.now_ms, view::ChangeView::of(change, &context));
            }
            ClusterEvent::Owner { node, now_ms, change } => {
                let event = view::OwnerEvent::of(node, *now_ms, change, state);
                self.publish(EventKind::Owner, *now_ms, event);
            }
            ClusterEvent::Payout(payout) => self.publish(EventKind::Payout, payout.time_ms, PayoutEvent::of(payout)),
            ClusterEvent::Sealed(batch) => self.publish_sealed(now_ms, batch),
            ClusterEvent::Validators { version } => {
                let set = state.validators.set.len();
                let data = RecordEvent {
                    time_ms: now_ms,
                    what: RecordEventKind::Validators.name().into(),
                    version: Some(*version),
                    validators: Some(set as u64),
                    quorum: Some(state.quorum() as u64),
                    ..RecordEvent::default()
                };
                self.publish(EventKind::Record, now_ms, data);
            }
            // The `standing` event gives the reason for a closed stream. Records are reported when they are sealed, and
            // the `round` event counts the checks.
            ClusterEvent::Disconnect(_) | ClusterEvent::Ordered(_) | ClusterEvent::Checked(_) => {}
        }
    }

    /// Publishes one event for all records of a sealed batch.
    fn publish_sealed(&self, now_ms: u64, batch: &Batch) {
        let refused = batch.sealed.iter().flat_map(|sealed| &sealed.codes).filter(|code| **code != 0).count();
        self.publish_sealed_batch(now_ms, (batch.number, batch.first_sequence, batch.count), refused, batch.ordered_ms);
    }

    /// Publishes a sealed batch. The tuple contains the batch's number, its first sequence number and its number of
    /// records. `refused` is the number of records with a refusal as their verdict.
    pub fn publish_sealed_batch(
        &self,
        now_ms: u64,
        (batch, first, count): (u64, u64, u32),
        refused: usize,
        ordered_ms: u64,
    ) {
        let data = RecordEvent {
            time_ms: now_ms,
            what: RecordEventKind::Sealed.name().into(),
            batch: Some(batch),
            first_sequence: Some(first),
            count: Some(count),
            refused: Some(refused as u64),
            ordered_ms: Some(ordered_ms),
            ..RecordEvent::default()
        };
        self.publish(EventKind::Record, now_ms, data);
    }

    /// Publishes that a batch does not get enough signatures.
    pub fn publish_stuck_batch(&self, now_ms: u64, batch: u64, detail: &str) {
        self.publish(
            EventKind::Record,
            now_ms,
            RecordEvent {
                time_ms: now_ms,
                what: RecordEventKind::Stuck.name().into(),
                batch: Some(batch),
                detail: Some(detail.into()),
                ..RecordEvent::default()
            },
        );
    }

    /// Publishes how the decisions of a shadow policy differed in a round.
    pub fn publish_shadow_round(&self, slot: Slot, policy: Digest, round: &RoundDifference, now_ms: u64) {
        let data = ShadowEvent {
            time_ms: now_ms,
            slot: slot.name().into(),
            policy: policy.to_string(),
            round: round.round.0,
            paid_otherwise: round.differing_points,
            placed_otherwise: round.differing_standings,
            points: round.real_points.0,
            shadow_points: round.simulated_points.0,
            fault: round.fault.as_ref().map(ToString::to_string),
        };
        self.publish(EventKind::Shadow, now_ms, data);
    }

    /// Publishes an early warning for a member that was missing in a round.
    pub fn publish_warning(&self, now_ms: u64, round: RoundId, node: &NodeId, name: Option<&str>, warning: &str) {
        let data = WarningEvent {
            time_ms: now_ms,
            node: node.to_string(),
            name: name.map(Into::into),
            round: round.0,
            warning: warning.into(),
        };
        self.publish(EventKind::Warning, now_ms, data);
    }

    /// Publishes that this machine's clock is off by `off_ms`.
    pub fn publish_clock_offset(&self, now_ms: u64, off_ms: i64) {
        let hint = "timestamps do not follow this clock; the alert `clock_off` says which time is wrong";
        self.publish(EventKind::Clock, now_ms, ClockEvent { time_ms: now_ms, off_ms, hint: hint.into() });
    }

    /// Publishes a follower's own standing after a settlement.
    pub fn publish_status(&self, time_ms: u64, report: &FollowerStatus) {
        let status = &report.status;
        let data = OwnRoundEvent {
            time_ms,
            round: status.round.0,
            presence: status.presence.name().map(Into::into),
            standing: status.standing.name().into(),
            reason: view::non_empty(&status.reason),
            earned: status.earned.0,
            wallet: status.wallet.0,
            warning: report.warning.as_ref().map(|warning| warning.text.clone()),
            earliest_return: report.until_ms,
            checks: report.checks.as_ref().map(|checks| view::MemberChecks::own(status.round, checks)),
        };
        self.publish(EventKind::Round, time_ms, data);
    }

    /// Publishes a policy change on a follower, in the format of a super's event. `round` is null if no super sent the
    /// round from which the change applies.
    pub fn publish_policy_change(&self, time_ms: u64, change: &PolicyChange) {
        let (policy, notice) = (change.policy.as_ref(), change.notice());
        let data = PolicyEvent {
            time_ms,
            slot: change.slot.name().into(),
            policy: policy.map(|policy| policy.digest.to_string()),
            name: policy.and_then(|policy| view::non_empty(&policy.name)),
            what: change.name().into(),
            round: change.round.map(|round| round.0),
            detail: String::new(),
            hint: None,
            version: Some(policy.and_then(|policy| view::non_empty(&policy.version))),
            notice_rounds: Some(notice.map(|notice| notice.rounds)),
            notice_ms: Some(notice.map(|notice| notice.ms)),
        };
        self.publish(EventKind::Policy, time_ms, data);
    }

    fn publish_move(&self, moved: &Move, state: &State) {
        let data = view::MoveView::of(moved, state);
        if moved.to == Standing::Banned {
            self.publish(EventKind::Standing, moved.now_ms, &data);
            self.publish(EventKind::Ban, moved.now_ms, data);
        } else {
            self.publish(EventKind::Standing, moved.now_ms, data);
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Inner> {
        // The data is consistent even if a thread panicked while it held the lock.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn kind_of(change: &ChangeLogEntry) -> EventKind {
    if matches!(change.about(), Some(ChangeSubject::Setting(_))) { EventKind::Settings } else { EventKind::Change }
}
