//! The notifications of a super: changes of all members, and alerts.
//!
//! Every super has the same events, so only the leader reports them. Nothing is replicated for this: if the leader
//! dies, its undelivered notifications are lost.

use std::time::Duration;

use api::events::{Event, EventKind, Start, Subscription, Update, WarningEvent};
use api::notify::{Kind, Notification, Sink, Subject, parse_standing};
use api::view::{Alert, MoveView, OwnerEvent, RoundSummary};
use config::text::format_utc;
use kernel::base::id::NodeId;
use net::cluster_time::system_time_ms;
use net::tasks::Tasks;
use rest::Context;
use serde::de::DeserializeOwned;
use tokio::time::MissedTickBehavior;

use crate::SuperPart;

/// The kinds of events that [`Reporter::run`] needs.
const EVENT_KINDS: &[EventKind] =
    &[EventKind::Standing, EventKind::Warning, EventKind::Owner, EventKind::Suspect, EventKind::Round];

/// Time between two readings of the alerts.
const ALERT_INTERVAL: Duration = Duration::from_secs(1);

/// Alerts that each super reports, because there is no leader or the leader cannot know of them.
const OWN_ALERTS: [&str; 3] = ["no_majority", "no_rounds", "clock_off"];

/// Starts to report for a super, until its events end.
pub fn start(context: &Context, part: &SuperPart, sink: Sink, tasks: &Tasks) {
    let Some(events) = context.events.subscribe(Start::Now, EVENT_KINDS) else { return };
    let (node, leadership, alerts) = (context.node, part.group.leadership(), part.alerts.clone());
    let leads = move || leadership.borrow().leader == Some(node);
    let reporting = Reporter::new(context.name.clone(), sink).run(events, leads, move || alerts.firing());
    tasks.spawn_connection("notifications", reporting);
}

/// Turns the events and alerts of one super into notifications.
pub struct Reporter {
    name: String,
    sink: Sink,
    /// The open alerts that this super has reported.
    alerts: Vec<Alert>,
    /// Whether this super has reported the current series of suspect rounds.
    has_reported_suspect: bool,
}

impl Reporter {
    /// Creates the reporter of the super with this display name.
    pub const fn new(name: String, sink: Sink) -> Self {
        Self { name, sink, alerts: Vec::new(), has_reported_suspect: false }
    }

    /// Reports until the events end.
    async fn run(mut self, mut events: Subscription, leads: impl Fn() -> bool, alerts: impl Fn() -> Vec<Alert>) {
        let mut ticks = tokio::time::interval(ALERT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => self.report_alerts(alerts(), leads()),
                update = events.next() => match update {
                    Some(Update::Event(event)) => self.report_event(&event, leads()),
                    Some(Update::Gap(_)) if leads() => self.report(
                        Kind::Alert,
                        "too many changes at once, so some were not reported; `pingward nodes` shows all standings",
                    ),
                    Some(Update::Gap(_)) => {}
                    None => return,
                },
            }
        }
    }

    fn report(&self, kind: Kind, text: &str) {
        let text = format!("{} on {}: {text}", kind.name(), self.name);
        (self.sink)(Notification::new(kind, system_time_ms(), &text));
    }

    pub fn report_alerts(&mut self, mut firing: Vec<Alert>, leads: bool) {
        let contains = |alerts: &[Alert], alert: &Alert| alerts.iter().any(|other| other.is_same_problem(alert));
        for ended in self.alerts.iter().filter(|alert| !contains(&firing, alert)) {
            // Only the leader measures some problems, so a former leader cannot tell whether they have ended.
            if leads || OWN_ALERTS.contains(&ended.code.as_ref()) {
                self.report(Kind::Resolved, &ended.summary);
            }
        }
        firing.retain(|alert| leads || OWN_ALERTS.contains(&alert.code.as_ref()) || contains(&self.alerts, alert));
        for begun in firing.iter().filter(|alert| !contains(&self.alerts, alert)) {
            self.report(Kind::Alert, &format!("{}; {}", begun.summary, begun.hint));
        }
        self.alerts = firing;
    }

    pub fn report_event(&mut self, event: &Event, leads: bool) {
        let is_trusted_round =
            event.kind == EventKind::Round && data::<RoundSummary>(event).is_some_and(|round| !round.suspect);
        if is_trusted_round && std::mem::take(&mut self.has_reported_suspect) {
            self.report(Kind::Resolved, "rounds are trusted again");
        }
        if !leads {
            return;
        }
        if event.kind == EventKind::Suspect && !std::mem::replace(&mut self.has_reported_suspect, true) {
            self.report(
                Kind::Alert,
                "several rounds in a row were suspect, so nobody is judged; see `pingward rounds`",
            );
        }
        if let Some(notification) = about_member(event) {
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

fn about_member(event: &Event) -> Option<Notification> {
    if event.kind == EventKind::Standing {
        let moved: MoveView = data(event)?;
        let subject = subject(&moved.node, moved.name.as_deref(), event.time_ms)?;
        Some(subject.standing(parse_standing(&moved.to)?, moved.reason.as_deref(), moved.until_ms))
    } else if event.kind == EventKind::Warning {
        let WarningEvent { node, name, warning, .. } = data(event)?;
        Some(subject(&node, name.as_deref(), event.time_ms)?.warning(&warning))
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
    match event.what.as_ref() {
        "maintenance" => maintenance("has declared"),
        "maintenance_ended" => maintenance("has ended its"),
        "retired" => Some(subject.retired(reason)),
        "objection" => Some(subject.notification(Kind::Objection, "has an objection from its owner", reason)),
        status @ ("accepted" | "rejected") => Some(subject.answer(status, reason)),
        _ => None,
    }
}
