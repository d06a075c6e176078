//! The notifications about members. They follow from the replicated state and its events, so all supers compute the same.

use std::collections::{BTreeMap, BTreeSet};

use api::events::{EventKind, WarningEvent};
use api::kinds::OwnerEventKind;
use api::members::{Cause, OwnerEvent};
use api::standing::MoveView;
use api::text::format_utc;
use api::typed::Typed;
use kernel::model::checks::Expiry;
use kernel::model::members::Member;
use kernel::model::rounds::Presence;
use kernel::{NodeId, RoundId, State};
use rest::bus::Event;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use views::{GroupTallies, name_of, successor};

use crate::outages::{ReportedOutages, Round};
use crate::reading::{Key, Reading};
use crate::{Kind, Notification, Subject};

/// What the leader has reported about members.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ReportedMembers {
    /// The incarnation of the cluster whose rounds `outages` counts.
    genesis: [u8; 16],
    outages: ReportedOutages,
    /// The members with an early warning that has not ended.
    warnings: BTreeSet<Key>,
    /// The members with a warning about a certificate, and its end in ms since 1970.
    #[serde(default)]
    expiries: BTreeMap<Key, u64>,
    /// Whether the file may be out of date. Comparing it in each round would be slow during a large outage.
    #[serde(skip)]
    pub is_unsaved: bool,
    /// The groups in one round. Counting them for each of thousands of notifications would be slow.
    #[serde(skip)]
    groups: Option<(RoundId, GroupTallies)>,
}

impl ReportedMembers {
    /// The notifications of the last settled round; empty if they were returned before.
    pub fn after_round(&mut self, state: &State) -> Vec<Notification> {
        let round = Round {
            number: state.rounds.settled.0,
            time_ms: state.rounds.settled_ms,
            interval_ms: state.settings.active.interval_ms,
        };
        // A super that starts applies old rounds again. After a restore, old numbers are new rounds.
        if self.genesis != state.group.cluster.genesis.0 {
            self.genesis = state.group.cluster.genesis.0;
            self.is_unsaved = true;
        } else if round.number <= self.outages.last_round().number {
            return Vec::new();
        }

        let mut all = self.follow_keys(state);
        all.extend(self.follow_certificates(state));
        all.extend(self.end_warnings(state));

        let mut readings = Vec::new();
        for (node, member) in state.members.iter() {
            let has_outage = member.lasting_outage().is_some();
            let is_confirmed = member.confirmed_outage().is_some() && !state.runs_again(member);
            if self.outages.needs_reading(*node, has_outage, is_confirmed) {
                readings.push(Reading::of_member(node, member, state));
            }
        }

        all.extend(self.outages.update(&readings, round));
        self.is_unsaved |= self.outages.has_changed() || !all.is_empty();
        all.into_iter().map(|notification| self.with_groups(notification, state)).collect()
    }

    /// The notification about an event. `cause_of` returns what a member is failing at.
    pub fn after_event(
        &mut self,
        event: &Event,
        state: &State,
        cause_of: impl Fn(&NodeId) -> Option<Cause>,
    ) -> Option<Notification> {
        let (node, notification) = match event.kind {
            EventKind::Standing => {
                let moved: MoveView = data(event)?;
                let subject = subject(&moved.node, moved.name.as_deref(), event.time_ms)?;
                let cause = moved.policy.and_then(|_| cause_of(&subject.node));
                let standing = moved.to.known()?;
                (subject.node, subject.standing(standing, moved.reason.as_deref(), moved.until_ms, cause.as_ref()))
            }
            EventKind::Warning => {
                let WarningEvent { node, name, warning, .. } = data(event)?;
                let subject = subject(&node, name.as_deref(), event.time_ms)?;
                self.warnings.insert(Key(subject.node));
                (subject.node, subject.failure_warning(&warning, cause_of(&subject.node).as_ref()))
            }
            EventKind::Owner => {
                let event: OwnerEvent = data(event)?;
                let subject = subject(&event.node, event.name.as_deref(), event.time_ms)?;
                (subject.node, about_owner(&event, subject)?)
            }
            _ => return None,
        };

        self.is_unsaved = true;
        let notification = self.annotated(notification, &node, state)?;
        Some(self.with_groups(notification, state))
    }

    fn with_groups(&mut self, notification: Notification, state: &State) -> Notification {
        let Some(label) = GroupTallies::label(state) else { return notification };
        let node = notification.node.as_deref().and_then(|key| NodeId::parse_unchecked(key).ok());
        let Some(member) = node.and_then(|node| state.members.get(&node)) else { return notification };

        let round = state.rounds.settled;
        self.groups.take_if(|(counted, _)| *counted != round);
        let (_, tallies) = self.groups.get_or_insert_with(|| (round, GroupTallies::of(state)));
        Notification { groups: tallies.counts_of(member, label), ..notification }
    }

    fn annotated(&mut self, notification: Notification, node: &NodeId, state: &State) -> Option<Notification> {
        match state.members.get(node) {
            Some(member) => self.outages.annotate(notification, &Reading::of_member(node, member, state)),
            None => Some(notification),
        }
    }

    /// Handles the keys that are no members any more, because they were replaced or forgotten.
    fn follow_keys(&mut self, state: &State) -> Vec<Notification> {
        let known = self.outages.nodes().chain(self.warnings.iter().chain(self.expiries.keys()).map(|key| key.0));
        let missing: BTreeSet<NodeId> = known.filter(|node| !state.members.contains_key(node)).collect();

        let mut all = Vec::new();
        for node in missing {
            if let Some(new) = successor(&node, state) {
                self.outages.replace_key(node, new);
                if self.warnings.remove(&Key(node)) {
                    self.warnings.insert(Key(new));
                }
                if let Some(until_ms) = self.expiries.remove(&Key(node)) {
                    self.expiries.insert(Key(new), until_ms);
                }
            } else if let Some(gone) = self.outages.forget(node, state.rounds.settled_ms) {
                self.warnings.remove(&Key(node));
                self.expiries.remove(&Key(node));
                all.push(gone);
            }
        }
        all
    }

    /// A warning ends when its member serves or has left. A ban is no all-clear.
    fn end_warnings(&mut self, state: &State) -> Vec<Notification> {
        let is_away = |node: &NodeId, member: &Member| {
            let serves = member.hot.queue_state.is_queued() && member.hot.presence == Presence::Up;
            !serves && state.may_return(node, member)
        };
        let lasts = |node: &NodeId| state.members.get(node).is_some_and(|member| is_away(node, member));
        let ended: Vec<NodeId> = self.warnings.iter().map(|key| key.0).filter(|node| !lasts(node)).collect();

        let mut all = Vec::new();
        for node in ended {
            self.warnings.remove(&Key(node));
            self.is_unsaved = true;

            let name = name_of(state, &node);
            let subject = Subject { node, name: name.as_deref(), time_ms: state.rounds.settled_ms };
            let has_certificate = self.expiries.contains_key(&Key(node));
            let cleared = if has_certificate { subject.cleared_except_certificate() } else { subject.cleared() };
            all.extend(self.annotated(cleared, &node, state));
        }
        all
    }

    /// Reports the warnings about certificates that began or ended. The all-clear waits for the end of an early warning.
    fn follow_certificates(&mut self, state: &State) -> Vec<Notification> {
        let expiring = state
            .members
            .iter()
            .filter_map(|(node, member)| Some((Key(*node), state.certificate_expiry(node, member)?)));
        let expiring: BTreeMap<Key, Expiry> = expiring.collect();
        let expiries = expiring.iter().map(|(key, expiry)| (*key, expiry.until_ms)).collect();
        let before = std::mem::replace(&mut self.expiries, expiries);
        let keys = before.keys().chain(self.expiries.keys()).copied();
        let changed: BTreeSet<Key> = keys.filter(|key| before.get(key) != self.expiries.get(key)).collect();
        self.is_unsaved |= !changed.is_empty();

        let mut all = Vec::new();
        for key in changed {
            let name = name_of(state, &key.0);
            let subject = Subject { node: key.0, name: name.as_deref(), time_ms: state.rounds.settled_ms };
            let notification = match expiring.get(&key) {
                Some(expiry) => subject.warning(&expiry.text(subject.time_ms), None),
                None if self.warnings.contains(&key) => continue,
                None => Notification { clears_certificate: true, ..subject.cleared() },
            };
            all.extend(self.annotated(notification, &key.0, state));
        }
        all
    }
}

fn data<T: DeserializeOwned>(event: &Event) -> Option<T> {
    serde_json::from_str(event.data()).ok()
}

fn subject<'a>(node: &Typed<NodeId>, name: Option<&'a str>, time_ms: u64) -> Option<Subject<'a>> {
    Some(Subject { node: node.known()?, name, time_ms })
}

fn about_owner(event: &OwnerEvent, subject: Subject<'_>) -> Option<Notification> {
    let reason = event.reason.as_deref();
    let maintenance = |verb: &str, plural| {
        let start = format_utc(event.start_ms?);
        let end = format_utc(event.end_ms?);
        let window = format!("from {start} to {end}");
        let notification = subject.notification(Kind::Maintenance, &format!("{verb} maintenance {window}"), reason);
        Some(notification.in_plural(plural, &window))
    };

    match event.what.known()? {
        // Only the maintenance of operators has a reason.
        OwnerEventKind::Maintenance if reason.is_some() => {
            maintenance("has an operator's", "have an operator's maintenance")
        }
        OwnerEventKind::MaintenanceEnded if reason.is_some() => {
            maintenance("no longer has an operator's", "no longer have an operator's maintenance")
        }
        OwnerEventKind::Maintenance => maintenance("has declared", "have declared maintenance"),
        OwnerEventKind::MaintenanceEnded => maintenance("has ended its", "have ended their maintenance"),
        OwnerEventKind::Retired => Some(subject.retired(reason)),
        OwnerEventKind::Objection => {
            Some(subject.notification(Kind::Objection, "has an objection from its owner", reason))
        }
        OwnerEventKind::Accepted | OwnerEventKind::Rejected => Some(subject.answer(&event.what, reason)),
        _ => None,
    }
}
