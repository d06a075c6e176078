//! Converts what happens on a node to the events that clients see.

use api::action::ActionKind;
use api::checks::MemberChecks;
use api::events::{
    ClaimEvent, ClockEvent, EventKind, LeaderEvent, OwnRoundEvent, PayoutEvent, PolicyEvent, RecordEvent, ShadowEvent,
    SuspectEvent, WarningEvent,
};
use api::kinds::RecordEventKind;
use api::members::StateView;
use api::rounds::RoundSummary;
use api::text::capture_hint;
use api::typed::Typed;
use api::{hint, json as view};
use kernel::model::policies::Slot;
use kernel::model::records::Batch;
use kernel::replay::shadow::RoundDifference;
use kernel::{
    ChangeLogEntry, ChangeSubject, ClusterEvent, Digest, Move, NodeId, PolicyEventKind, RoundId, Standing, State,
};
use views::{ChangeContext, name_of};
use wire::message::FollowerStatus;

use super::{Audience, Events};

impl Events {
    /// Publishes an event of the cluster, unless the stream reports the same change in another event.
    pub fn publish_cluster_event(&self, event: &ClusterEvent, state: &State) {
        let now_ms = state.clock.stamp_ms;
        match event {
            ClusterEvent::Round(record) => {
                self.publish(EventKind::Round, record.now_ms, RoundSummary::of(record));
            }
            ClusterEvent::Moved(moved) => self.publish_move(moved, state),
            ClusterEvent::Claimed { node, answer } => {
                let name = name_of(state, node);
                let (result, paid, penalty, earned, wallet) = match answer {
                    Ok(paid) => ("paid", Some(paid.paid.0), None, paid.earned.0, Some(paid.wallet.0)),
                    Err((penalty, earned)) => ("overclaim", None, Some(penalty.0), earned.0, None),
                };

                let node = node.into();
                let result = result.into();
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
                    slot: slot.into(),
                    policy: policy.map(Into::into),
                    name,
                    what: kind.into(),
                    round: Some(round.0),
                    detail: detail.clone(),
                    hint: hint.as_ref().map(ToString::to_string),
                    hint_parts: hint,
                    version: None,
                    notice_rounds: None,
                    notice_ms: None,
                };
                self.publish(EventKind::Policy, now_ms, data);
            }
            ClusterEvent::AskOperator { round, rounds } => {
                let hint = hint![
                    "if these nodes are really gone, run ",
                    ActionKind::AcceptRounds,
                    "; they get no strikes until then"
                ];
                let data = SuspectEvent {
                    time_ms: now_ms,
                    round: round.0,
                    suspect_rounds: *rounds,
                    hint: hint.to_string(),
                    hint_parts: Some(hint),
                };
                self.publish(EventKind::Suspect, now_ms, data);
            }
            ClusterEvent::Leader { term, leader } => {
                self.publish(
                    EventKind::Leader,
                    now_ms,
                    LeaderEvent { time_ms: now_ms, term: term.0, leader: leader.into() },
                );
            }
            ClusterEvent::Changed(change) => {
                let context = ChangeContext::read(std::slice::from_ref(change), state);
                let entry = change.clone();
                let write = move || view::to_json_text(&views::change_view(&entry, &context));
                let audience = if change.is_private() { Audience::Operators } else { Audience::Visitors };
                self.publish_lazily(kind_of(change), audience, change.now_ms, Box::new(write));
            }
            ClusterEvent::Owner { node, now_ms, change } => {
                let event = views::owner_event(node, *now_ms, change, state);
                self.publish(EventKind::Owner, *now_ms, event);
            }
            ClusterEvent::Payout(payout) => self.publish(EventKind::Payout, payout.time_ms, PayoutEvent::of(payout)),
            ClusterEvent::Sealed(batch) => self.publish_sealed(now_ms, batch),
            ClusterEvent::Validators { version } => {
                let set = state.records.validators.set.len();
                let data = RecordEvent {
                    time_ms: now_ms,
                    what: RecordEventKind::Validators.into(),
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
            what: RecordEventKind::Sealed.into(),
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
                what: RecordEventKind::Stuck.into(),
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
            slot: slot.into(),
            policy: policy.into(),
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
            node: node.into(),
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
            state: report.state.as_deref().map(StateView::from).unwrap_or_default(),
            presence: Typed::observed(status.presence),
            standing: status.standing.into(),
            reason: view::non_empty(&status.reason),
            earned: status.earned.0,
            wallet: status.wallet.0,
            warning: report.warning.as_ref().map(|warning| warning.text.clone()),
            earliest_return: report.until_ms,
            checks: report.checks.as_ref().map(|checks| MemberChecks::own(status.round, checks)),
        };
        self.publish(EventKind::Round, time_ms, data);
    }

    fn publish_move(&self, moved: &Move, state: &State) {
        let data = views::move_view(moved, state);
        if moved.to == Standing::Banned {
            self.publish(EventKind::Standing, moved.now_ms, &data);
            self.publish(EventKind::Ban, moved.now_ms, data);
        } else {
            self.publish(EventKind::Standing, moved.now_ms, data);
        }
    }
}

fn kind_of(change: &ChangeLogEntry) -> EventKind {
    if matches!(change.about(), Some(ChangeSubject::Setting(_))) { EventKind::Settings } else { EventKind::Change }
}
