//! The notifications of a super: changes of all members, and alerts.
//!
//! Every super has the same events, so only the leader reports them. Nothing is replicated for this: if the leader
//! dies, its undelivered notifications are lost. Each super resolves the alerts that it has sent, see [`open_alerts`].

mod open_alerts;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::events::{EventKind, WarningEvent};
use api::kinds::OwnerEventKind;
use api::notify::{Kind, Notification, Sink, Subject};
use api::text::format_utc;
use api::view::{Alert, AlertCode, Cause, MemberChecks, MoveView, OwnerEvent};
use kernel::{NodeId, Standing};
use net::cluster_time::system_time_ms;
use net::json_file::JsonFile;
use net::tasks::Tasks;
use open_alerts::{Leader, OpenAlert, OpenAlerts};
use rest::Context;
use rest::bus::{Event, Start, Subscription, Update};
use serde::de::DeserializeOwned;
use tokio::time::MissedTickBehavior;

use crate::SuperPart;

/// The kinds of events that [`Reporter::run`] needs.
const EVENT_KINDS: &[EventKind] = &[EventKind::Standing, EventKind::Warning, EventKind::Owner, EventKind::Round];

/// Time between two readings of the alerts.
const ALERT_INTERVAL: Duration = Duration::from_secs(1);

/// Starts to report for a super, until its events end. The open alerts are stored in `file`.
pub fn start(context: &Context, part: &SuperPart, file: Option<PathBuf>, sink: Sink, tasks: &Tasks) {
    let Some(events) = context.events.subscribe(Start::Now, EVENT_KINDS) else { return };
    let (node, leadership, alerts) = (context.node, part.group.leadership(), part.alerts.clone());
    let leader = move || match leadership.borrow().leader {
        None => Leader::Unknown,
        Some(leader) if leader == node => Leader::This,
        Some(_) => Leader::Other,
    };
    let (file, open) = JsonFile::open(file);
    let url = part.public_url.clone();
    let sink: Sink = Arc::new(move |notification| sink(notification.linked_to(url.as_deref())));
    let (group, checker) = (part.group.clone(), part.checks.clone());
    // Each settlement can move thousands of members, so this reads no history.
    let cause_of = Box::new(move |node: &NodeId| {
        let checked = checker.latest();
        group.read(|state| {
            let checks = checked.as_deref().and_then(|checked| MemberChecks::latest(node, checked, state));
            Cause::of_member(node, state.members.get(node)?, checks.as_ref(), state)
        })
    });
    let reporter = Reporter { cause_of, ..Reporter::new(context.name.clone(), open, sink) };
    tasks.spawn_connection("notifications", reporter.run(events, file, leader, move || alerts.firing()));
}

/// Returns what a member is failing at.
type CauseOf = dyn Fn(&NodeId) -> Option<Cause> + Send + Sync;

/// Turns the events and alerts of one super into notifications.
struct Reporter {
    name: String,
    sink: Sink,
    cause_of: Box<CauseOf>,
    alerts: OpenAlerts,
    /// Whether events were lost since the last reading of the alerts.
    has_lost_events: bool,
}

impl Reporter {
    /// Creates the reporter of the super with this display name. `open` are the alerts of its previous run.
    fn new(name: String, open: Vec<OpenAlert>, sink: Sink) -> Self {
        Self { name, sink, cause_of: Box::new(|_| None), alerts: OpenAlerts::new(open), has_lost_events: false }
    }

    /// Reports until the events end.
    async fn run(
        mut self,
        mut events: Subscription,
        mut file: JsonFile,
        leader: impl Fn() -> Leader,
        alerts: impl Fn() -> Vec<Alert>,
    ) {
        let mut ticks = tokio::time::interval(ALERT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => {
                    self.report_alerts(alerts(), leader(), Instant::now());
                    file.store(&self.alerts.open()).await;
                }
                update = events.next() => match update {
                    Some(Update::Event(event)) => self.report_event(&event, leader()),
                    Some(Update::Gap(_)) => self.has_lost_events = true,
                    None => return,
                },
            }
        }
    }

    fn report_alerts(&mut self, mut firing: Vec<Alert>, leader: Leader, now: Instant) {
        if std::mem::take(&mut self.has_lost_events) {
            let summary = "too many changes at once, so some were not reported";
            firing.push(AlertCode::ChangesLost.alert(summary, "`pingward nodes` shows all standings"));
        }
        for (kind, text) in self.alerts.update(&firing, leader, now) {
            let text = format!("{} on {}: {text}", kind.name(), self.name);
            (self.sink)(Notification::new(kind, system_time_ms(), &text));
        }
    }

    fn report_event(&mut self, event: &Event, leader: Leader) {
        if event.kind == EventKind::Round {
            self.alerts.note_round();
        } else if leader == Leader::This
            && let Some(notification) = about_member(event, &*self.cause_of)
        {
            (self.sink)(notification);
        }
    }
}

fn data<T: DeserializeOwned>(event: &Event) -> Option<T> {
    serde_json::from_str(&event.data).ok()
}

fn subject<'a>(node: &str, name: Option<&'a str>, time_ms: u64) -> Option<Subject<'a>> {
    Some(Subject { node: NodeId::parse(node).ok()?, name, time_ms })
}

fn about_member(event: &Event, cause_of: &CauseOf) -> Option<Notification> {
    if event.kind == EventKind::Standing {
        let moved: MoveView = data(event)?;
        let subject = subject(&moved.node, moved.name.as_deref(), event.time_ms)?;
        let cause = moved.policy.and_then(|_| cause_of(&subject.node));
        Some(subject.standing(Standing::parse(&moved.to)?, moved.reason.as_deref(), moved.until_ms, cause.as_ref()))
    } else if event.kind == EventKind::Warning {
        let WarningEvent { node, name, warning, .. } = data(event)?;
        let subject = subject(&node, name.as_deref(), event.time_ms)?;
        Some(subject.warning(&warning, cause_of(&subject.node).as_ref()))
    } else if event.kind == EventKind::Owner {
        about_owner(&data(event)?)
    } else {
        None
    }
}

fn about_owner(event: &OwnerEvent) -> Option<Notification> {
    let subject = subject(&event.node, event.name.as_deref(), event.time_ms)?;
    let maintenance = |verb: &str| {
        let (start, end) = (format_utc(event.start_ms?), format_utc(event.end_ms?));
        Some(subject.notification(Kind::Maintenance, &format!("{verb} maintenance from {start} to {end}"), None))
    };
    let reason = event.reason.as_deref();
    match OwnerEventKind::parse(&event.what)? {
        OwnerEventKind::Maintenance => maintenance("has declared"),
        OwnerEventKind::MaintenanceEnded => maintenance("has ended its"),
        OwnerEventKind::Retired => Some(subject.retired(reason)),
        OwnerEventKind::Objection => {
            Some(subject.notification(Kind::Objection, "has an objection from its owner", reason))
        }
        OwnerEventKind::Accepted | OwnerEventKind::Rejected => Some(subject.answer(&event.what, reason)),
        _ => None,
    }
}
