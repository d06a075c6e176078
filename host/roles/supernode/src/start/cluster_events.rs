//! Passes the events of the cluster to a super's event stream, metrics and log.

use std::sync::Arc;

use api::standing::cause_names;
use api::text::capture_hint;
use kernel::model::policies::Slot;
use kernel::rules::records::fee::RecordFee;
use kernel::{AuthMethod, ChangeSubject, ClusterEvent, Digest, RoundRecord, State};
use rest::bus::Events;
use tokio::sync::broadcast::error::RecvError;
use tokio_util::sync::CancellationToken;
use views::name_of;

use crate::alerts::suspect_cause;
use crate::group::Group;
use crate::metrics::SuperMetrics;
use crate::rounds::link_watch::LinkWatch;

/// Publishes the cluster's events in the node's event stream, and counts them in the metrics.
pub(super) async fn publish_cluster_events(
    group: Group,
    events: Events,
    metrics: Arc<SuperMetrics>,
    link_watch: LinkWatch,
    draining: CancellationToken,
) {
    let mut cluster_events = group.events();
    let mut causes = 0;
    let mut fee = group.read(|state| RecordFee::of(&state.policies.tariff));

    loop {
        let event = tokio::select! {
            () = draining.cancelled() => return,
            event = cluster_events.recv() => event,
        };
        match event {
            Ok(event) => {
                if let ClusterEvent::Round(record) = &*event {
                    causes = record.guard_result.causes;
                    log_changed_fee(&group, &mut fee);
                }
                if let ClusterEvent::Changed(change) = &*event
                    && change.about() == Some(ChangeSubject::TrustedPresence)
                {
                    link_watch.accept(change.now_ms);
                }
                if let ClusterEvent::AskOperator { round, rounds } = &*event {
                    let causes_text = cause_names(causes).collect::<Vec<_>>().join(", ");
                    tracing::warn!(
                        round = round.0,
                        causes = causes_text,
                        "{rounds} suspect rounds in a row: {}",
                        group.read(|state| suspect_cause(state, causes)).hint()
                    );
                }

                if group.read(|state| is_first_setup(&event, state)) {
                    tracing::debug!(?event, "setting up a new cluster");
                } else {
                    count_cluster_event(&event, &group, &metrics);
                }
                group.read(|state| events.publish_cluster_event(&event, state));
            }
            Err(RecvError::Lagged(missed)) => {
                tracing::warn!(missed, "some events were not published; the history contains them");
                events.report_lost();
            }
            Err(RecvError::Closed) => return,
        }
    }
}

/// A config file swaps policies without a command that could warn.
fn log_changed_fee(group: &Group, known: &mut RecordFee) {
    let fee = group.read(|state| RecordFee::of(&state.policies.tariff));
    if fee != *known {
        tracing::info!("the fee for a record has changed from {known} to {fee}");
        *known = fee;
    }
}

/// Whether an event is one of the many steps with which every new cluster takes its first policies and its feature level.
/// The log of the start has their result, and the change log has the steps.
fn is_first_setup(event: &ClusterEvent, state: &State) -> bool {
    let is_setup = matches!(event, ClusterEvent::Policy { .. })
        || matches!(event, ClusterEvent::Changed(change)
            if change.by == Some(AuthMethod::File) || change.about() == Some(ChangeSubject::FeatureLevel));
    // The feature level rises after the first round.
    is_setup && state.rounds.settled.0 <= 1
}

fn count_cluster_event(event: &ClusterEvent, group: &Group, metrics: &SuperMetrics) {
    match event {
        ClusterEvent::Round(record) => count_round(record, metrics),
        ClusterEvent::Moved(moved) => {
            metrics.count_standing_change(moved.to);
            let name = group.read(|state| name_of(state, &moved.node));
            tracing::info!(
                node = %moved.node, name, round = moved.round.0, from = moved.from.name(), to = moved.to.name(),
                until = moved.until.map(|until| until.0), reason = moved.reason, "standing changed"
            );
        }
        ClusterEvent::Policy { slot, policy, kind, round, detail } => {
            let policy = policy.as_ref().map_or_else(|| "none".to_owned(), Digest::to_string);
            tracing::info!(slot = slot.name(), policy, what = kind.name(), round = round.0, detail, "policy event");
        }
        // Changes of single members would flood the log of every super. The change log has them.
        ClusterEvent::Changed(change) if change.is_member_detail() => tracing::debug!(?change, "member changed"),
        ClusterEvent::Changed(change) => {
            tracing::info!(
                what = change.subject,
                from = change.from,
                to = change.to,
                reason = change.reason,
                operator = change.operator,
                "cluster changed"
            );
        }
        ClusterEvent::Validators { version } => tracing::info!(version, "the set of validators changed"),
        ClusterEvent::AskOperator { .. }
        | ClusterEvent::Checked(_)
        | ClusterEvent::Owner { .. }
        | ClusterEvent::Claimed { .. }
        | ClusterEvent::Payout(_)
        | ClusterEvent::Leader { .. }
        | ClusterEvent::Disconnect(_)
        | ClusterEvent::Ordered(_)
        | ClusterEvent::Sealed(_) => {}
    }
}

fn count_round(record: &RoundRecord, metrics: &SuperMetrics) {
    metrics.count_round(record.guard_result.causes);
    for (kind, decisions) in [("held", record.held), ("deferred", record.deferred), ("clamped", record.clamped)] {
        metrics.count_limited_decisions(kind, decisions);
    }

    for slot in &record.slots {
        // The record of a round does not have the calls of checks.
        if slot.called && slot.slot != Slot::Check {
            metrics.count_policy_call(slot.slot, slot.fuel);
        }

        let Some(fault) = &slot.fault else { continue };
        metrics.count_policy_fault(slot.slot, fault.kind);
        // A super logs the faults of its own checks when it reports them.
        if slot.slot == Slot::Check {
            continue;
        }

        let policy = slot.policy.as_ref().map(Digest::to_string).unwrap_or_default();
        let hint = capture_hint(slot.slot, record.round).to_string();
        tracing::warn!(
            slot = slot.slot.name(),
            round = record.round.0,
            policy,
            kind = fault.kind.name(),
            fault.message,
            hint,
            "policy failed; using the neutral decision for this round"
        );
    }

    let (up, down, unknown) = record.counts;
    metrics.record_presence(up, down, unknown);
    let suspect = record.guard_result.is_suspect();
    tracing::debug!(round = record.round.0, up, down, unknown, suspect, issued = record.issued.0, "round settled");
}
