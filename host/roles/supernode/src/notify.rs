//! The notifications of a super: changes of all members, and alerts.
//!
//! Every super tracks the members, and only the leader sends. So a new leader continues where the former one stopped,
//! and nothing is replicated for this. A leader that stops delivers the rest when it starts again. Each super resolves
//! the alerts that it has sent, see [`open_alerts`].

pub(crate) mod open_alerts;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::time::Duration;

use api::action::ActionKind::ListNodes;
use api::events::EventKind;
use api::status::{Alert, AlertCode};
use kernel::NodeId;
use local::json_file::JsonFile;
use local::tasks::Tasks;
use net::cluster_time::system_time_ms;
use notify::senders::supers::ReportedMembers;
use notify::{Notification, Sink};
use raft::Group;
use rest::Context;
use rest::bus::{Audience, Event, Start, Update};
use tokio::time::MissedTickBehavior;
use views::{Diagnosis, Evidence};

use crate::SuperPart;
use crate::alerts::{AlertTracker, Leader};
use crate::checks::Checker;
use open_alerts::{Change, OpenAlert, OpenAlerts};

const EVENT_KINDS: &[EventKind] = &[EventKind::Standing, EventKind::Warning, EventKind::Owner, EventKind::Round];

/// Time between two readings of the alerts.
const ALERT_INTERVAL: Duration = Duration::from_secs(1);
/// The file of [`ReportedMembers`], beside that of the alerts.
const MEMBERS_FILE: &str = "notified-members.json";

/// Starts to report for a super, until its events end. The open alerts are stored in `file`.
pub fn start(context: &Context, part: &SuperPart, file: Option<PathBuf>, sink: Sink, tasks: &Tasks) {
    let Some(mut events) = context.events.subscribe(Start::Now, EVENT_KINDS, Audience::Operators) else { return };

    let node = context.node;
    let leadership = part.group.leadership();
    let alerts = part.alerts.clone();
    let leader = move || match leadership.borrow().leader {
        None => Leader::Unknown,
        Some(leader) if leader == node => Leader::This,
        Some(_) => Leader::Other,
    };

    let members_path = file.as_ref().map(|file| file.with_file_name(MEMBERS_FILE));
    let (mut members_file, mut members) = JsonFile::open::<ReportedMembers>(members_path);
    let (mut alerts_file, open) = JsonFile::open(file);
    let mut reporter = Reporter { url: part.public_url.clone(), ..Reporter::new(context.name.clone(), open, sink) };

    let group = part.group.clone();
    let checker = part.checks.clone();
    tasks.spawn_connection("notifications", async move {
        let mut ticks = tokio::time::interval(ALERT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            tokio::select! {
                _ = ticks.tick() => {
                    if alerts.is_watching() {
                        // A new leader does not announce an outage that is over.
                        let tracker = alerts.tracker();
                        let mut firing = tracker.announced();
                        firing.retain(|alert| reporter.alerts.is_open(alert) || !alerts.is_ending(alert));

                        reporter.report_alerts(firing, &tracker);
                        reporter.sink.store().await;
                        alerts_file.store(&reporter.alerts.open()).await;
                    }
                }
                update = events.next() => match update {
                    Some(Update::Event(event)) if event.kind == EventKind::Round => {}
                    Some(Update::Event(event)) => {
                        reporter.send(about_event(&mut members, &event, &group, &checker), leader());
                        continue;
                    }
                    Some(Update::Gap(_)) => reporter.has_lost_events = true,
                    None => break,
                },
            }

            // A round that ends during an election waits for its winner.
            let leader = leader();
            if leader != Leader::Unknown {
                reporter.send(group.read(|state| members.after_round(state)), leader);
            }

            if std::mem::take(&mut members.is_unsaved) {
                reporter.sink.store().await;
                members_file.store(&members).await;
            }
        }

        reporter.sink.store().await;
        members_file.store(&members).await;
    });
}

fn about_event(members: &mut ReportedMembers, event: &Event, group: &Group, checker: &Checker) -> Option<Notification> {
    let checked = checker.latest();
    group.read(|state| {
        // Each settlement can move thousands of members, so this reads no history.
        members.after_event(event, state, |node: &NodeId| {
            let checks = views::latest_checks(node, checked.as_deref(), state);
            Diagnosis::of(node, state.members.get(node)?, Evidence::of_checks(checks.as_ref()), state).cause
        })
    })
}

/// Sends the notifications of one super.
pub(crate) struct Reporter {
    name: String,
    sink: Sink,
    /// The console to which notifications link.
    url: Option<String>,
    pub alerts: OpenAlerts,
    /// Whether events were lost since the last reading of the alerts.
    pub has_lost_events: bool,
}

impl Reporter {
    /// Creates the reporter of the super with this display name. `open` are the alerts of its previous run.
    pub fn new(name: String, open: Vec<OpenAlert>, sink: Sink) -> Self {
        let mut alerts = OpenAlerts::new(open);
        // After a crash, the file of a hook can have an alert that the file of the open alerts lacks.
        for key in sink.paused_alerts() {
            alerts.ensure_open(&key);
        }

        Self { name, sink, url: None, alerts, has_lost_events: false }
    }

    pub fn report_alerts(&mut self, mut firing: Vec<Alert>, tracker: &AlertTracker) {
        if std::mem::take(&mut self.has_lost_events) && tracker.is_sender(AlertCode::ChangesLost.name()) {
            let summary = "too many changes at once, so some were not reported";
            firing.push(AlertCode::ChangesLost.alert(summary, api::hint![ListNodes, " shows all standings"]));
        }

        for Change { kind, key, text } in self.alerts.update(&firing, tracker) {
            let text = format!("{} on {}: {text}", kind.name(), self.name);
            self.sink
                .send(Notification::new(kind, system_time_ms(), &text).of_alert(key).linked_to(self.url.as_deref()));
        }

        self.sink.review_paused_alerts(|key| self.alerts.status(key, &firing));
    }

    /// Sends notifications about members, if this super leads.
    fn send(&self, notifications: impl IntoIterator<Item = Notification>, leader: Leader) {
        if leader == Leader::This {
            notifications.into_iter().for_each(|one| self.sink.send(one.linked_to(self.url.as_deref())));
        }
    }
}
