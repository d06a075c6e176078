//! What a watcher has reported so far. Each change of it gives the notifications to send.

use std::collections::BTreeMap;
use std::time::Duration;

use api::members::NodeDetail;
use kernel::NodeId;
use serde::{Deserialize, Serialize};

use crate::condition::Condition;
use crate::outages::{LONG_ROUND_MS, ReportedOutages, Round};
use crate::reading::Reading;
use crate::{Kind, Notification, Subject};

/// The contents of the file that `--state` names. Keys are hex digits.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Reported {
    /// The key of each node, by the text that names it on the command line.
    keys: BTreeMap<String, String>,
    nodes: BTreeMap<String, WatchedNode>,
    /// Whether an alert says that no super answers.
    has_outage_alert: bool,
    #[serde(default)]
    outages: ReportedOutages,
    /// When this process last ended a round, ms since 1970.
    #[serde(skip)]
    round_ms: Option<u64>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct WatchedNode {
    /// `None` before the first reading.
    condition: Option<Condition>,
    /// Whether an alert says that the node is not a member.
    has_removal_alert: bool,
    /// Its last reading since the end of a round.
    #[serde(skip)]
    reading: Option<Reading>,
}

impl Reported {
    /// The key that a name had in an earlier run.
    pub fn key_of(&self, name: &str) -> Option<NodeId> {
        NodeId::parse(self.keys.get(name)?).ok()
    }

    /// Sets the nodes to watch, and forgets all others.
    pub fn watch(&mut self, nodes: Vec<(String, NodeId)>) {
        self.keys = nodes.into_iter().map(|(name, node)| (name, node.to_string())).collect();
        let mut before = std::mem::take(&mut self.nodes);
        for key in self.keys.values() {
            self.nodes.entry(key.clone()).or_insert_with(|| before.remove(key).unwrap_or_default());
        }
        for node in before.keys().filter_map(|key| NodeId::parse(key).ok()) {
            self.outages.forget(node, 0);
        }
    }

    pub fn nodes(&self) -> Vec<NodeId> {
        self.nodes.keys().filter_map(|key| NodeId::parse(key).ok()).collect()
    }

    pub fn watches(&self, node: &NodeId) -> bool {
        self.nodes.contains_key(&node.to_string())
    }

    /// Notes a reading of a node. `detail` is `None` if the cluster does not know the node.
    pub fn update(
        &mut self,
        node: NodeId,
        detail: Option<&NodeDetail>,
        offline_after: Duration,
        time_ms: u64,
    ) -> Vec<Notification> {
        let Some(watched) = self.nodes.get_mut(&node.to_string()) else { return Vec::new() };
        let subject = Subject { node, name: detail.and_then(|detail| detail.node.name.as_deref()), time_ms };
        let last = watched.condition.clone().unwrap_or_default();
        let condition = detail.and_then(|detail| last.updated(detail, offline_after));

        let (Some(detail), Some(condition)) = (detail, condition) else {
            watched.reading = None;
            let mut all = Vec::from_iter(self.outages.forget(node, time_ms));
            if !last.is_retired && !std::mem::replace(&mut watched.has_removal_alert, true) {
                let mut alert = subject.notification(Kind::Alert, "is not in the network", None);
                alert.is_symptom = !all.is_empty();
                all.push(alert);
            }
            return all;
        };

        let mut all = Vec::new();
        if std::mem::take(&mut watched.has_removal_alert) {
            all.push(subject.notification(Kind::Resolved, "is in the network again", None));
        }

        let before = watched.condition.take().unwrap_or_else(|| condition.without_problems());
        all.extend(condition.changes_since(&before, subject));
        watched.condition = Some(condition);

        let reading = watched.reading.insert(Reading::of_detail(node, detail));
        all.into_iter().filter_map(|notification| self.outages.annotate(notification, reading)).collect()
    }

    /// Notes that all nodes were read after a new round.
    pub fn end_round(&mut self, time_ms: u64) -> Vec<Notification> {
        let readings: Vec<Reading> = self.nodes.values_mut().filter_map(|watched| watched.reading.take()).collect();
        // The next round may be an hour away, so the outages that exist at the start do not wait for it.
        let interval_ms =
            self.round_ms.replace(time_ms).map_or(LONG_ROUND_MS, |last_ms| time_ms.saturating_sub(last_ms));
        let number = self.outages.last_round().number.saturating_add(1);
        self.outages.update(&readings, Round { number, time_ms, interval_ms })
    }

    /// Watches a node by its new key from now on.
    pub fn replace_key(&mut self, old: NodeId, new: NodeId, time_ms: u64) -> Notification {
        let old_text = old.to_string();
        let new_text = new.to_string();

        self.keys.values_mut().filter(|key| **key == old_text).for_each(|key| key.clone_from(&new_text));
        let watched = self.nodes.remove(&old_text).unwrap_or_default();
        self.nodes.entry(new_text).or_insert(WatchedNode { reading: None, ..watched });
        self.outages.replace_key(old, new);

        let subject = Subject { node: old, name: None, time_ms };
        subject.notification(Kind::Alert, &format!("has the new key {new}, at the request of its owner"), None)
    }

    /// Notes that no super answers.
    pub fn begin_outage(&mut self, error: &str, time_ms: u64) -> Option<Notification> {
        let is_new = !std::mem::replace(&mut self.has_outage_alert, true);
        is_new.then(|| Notification::new(Kind::Alert, time_ms, &format!("cannot watch your nodes: {error}")))
    }

    /// Notes that a super answers.
    pub fn end_outage(&mut self, time_ms: u64) -> Option<Notification> {
        let was_reported = std::mem::take(&mut self.has_outage_alert);
        was_reported.then(|| Notification::new(Kind::Resolved, time_ms, "your nodes are watched again"))
    }
}

#[cfg(test)]
mod tests {
    use api::members::{Cause, CauseKind, ListMembership, NodeState, NodeView, OutageView};
    use api::typed::Typed;
    use kernel::Standing;

    use super::*;

    const KEY: &str = "8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c";

    /// Starts a watcher with the state file of another one.
    fn restarted(before: &Reported) -> Reported {
        let mut reported: Reported = serde_json::from_str(&serde_json::to_string(before).unwrap()).unwrap();
        reported.watch(vec![("attic".into(), NodeId::parse(KEY).unwrap())]);
        reported
    }

    /// Reads the node after a restart. `standing` is `None` if the cluster does not know it.
    fn read(reported: &mut Reported, standing: Option<&'static str>, presence: &'static str) -> Vec<Kind> {
        *reported = restarted(reported);
        let detail = standing.map(|standing| {
            let standing = Some(Typed::read(standing.into()));
            let presence = Some(Typed::read(presence.into()));
            let node = NodeView { standing, presence, last_answer_ago_ms: Some(60_000), ..NodeView::default() };
            NodeDetail { node, ..NodeDetail::default() }
        });

        let node = reported.key_of("attic").unwrap();
        let all = [reported.update(node, detail.as_ref(), Duration::from_secs(60), 1), reported.end_round(1)].concat();
        assert!(all.iter().all(|sent| !sent.is_symptom), "an older super records no outages, so each kind has a text");
        all.iter().map(|sent| sent.kind).collect()
    }

    #[test]
    fn an_owner_reads_one_text_about_an_outage_and_one_about_its_end_across_restarts() {
        let of_older_release = r#"{"keys":{},"nodes":{},"has_outage_alert":false}"#;
        let mut reported: Reported = serde_json::from_str(of_older_release).unwrap();

        let mut texts = |state: Option<NodeState>| -> Vec<Kind> {
            reported = restarted(&reported);
            let mut detail = NodeDetail::default();
            detail.node.state.state = state;
            let dropped = state == Some(NodeState::Dropped);
            detail.node.list = Some(ListMembership { name: "mirrors".into(), id: "a".into(), dropped });
            detail.node.standing = Some(Standing::Good.into());

            if state == Some(NodeState::Down) {
                let cause = Cause::new(CauseKind::NoConnection, None);
                detail.outage = Some(OutageView {
                    round: 1,
                    from_ms: 0,
                    until_ms: None,
                    duration_ms: 1,
                    cause,
                    present_cause: None,
                    doubtful: false,
                    maintenance: false,
                    never_served: false,
                    count: 1,
                });
                detail.outage_confirmed = true;
                detail.node.standing = Some(Standing::Suspended.into());
            }

            let changes = reported.update(NodeId::parse(KEY).unwrap(), state.and(Some(&detail)), Duration::MAX, 1);
            let all = [changes, reported.end_round(1)].concat();
            all.iter().filter(|sent| !sent.is_symptom).map(|sent| sent.kind).collect()
        };

        assert_eq!(texts(Some(NodeState::Down)), [Kind::Down]);
        assert_eq!(texts(Some(NodeState::Down)), []);
        assert_eq!(texts(Some(NodeState::Up)), [Kind::Up]);
        assert_eq!(texts(Some(NodeState::Down)), [Kind::Down]);
        assert_eq!(texts(Some(NodeState::Dropped)), [Kind::Gone]);
        assert_eq!(texts(Some(NodeState::Down)), [Kind::Resolved, Kind::Down]);
        assert_eq!(texts(None), [Kind::Gone]);
    }

    #[test]
    fn each_problem_of_a_node_and_its_end_are_reported_once_across_restarts() {
        let reported = &mut Reported::default();
        assert_eq!(read(reported, Some("warned"), "down"), [Kind::Offline, Kind::Warned]);
        assert_eq!(read(reported, Some("warned"), "down"), []);
        assert_eq!(read(reported, None, ""), [Kind::Alert]);
        assert_eq!(read(reported, None, ""), []);
        assert_eq!(read(reported, Some("good"), "up"), [Kind::Resolved, Kind::Online, Kind::Recovered]);
        assert_eq!(read(reported, Some("good"), "up"), []);
    }

    #[test]
    fn a_node_is_watched_by_its_new_key_with_its_open_problems() {
        let reported = &mut Reported::default();
        assert_eq!(read(reported, Some("warned"), "up"), [Kind::Warned]);

        let old = NodeId::parse(KEY).unwrap();
        let new = net::keys::NodeKey::from_seed(&[9; 32]).id();
        assert!(reported.replace_key(old, new, 1).text.contains(&new.to_string()));
        assert_eq!((reported.nodes(), reported.key_of("attic")), (vec![new], Some(new)));
        assert!(reported.nodes[&new.to_string()].condition.is_some());
    }

    #[test]
    fn an_outage_of_the_supers_is_one_alert_with_its_end_across_restarts() {
        let mut reported = restarted(&Reported::default());
        assert_eq!(reported.end_outage(1), None);
        assert_eq!(reported.begin_outage("refused", 2).unwrap().kind, Kind::Alert);
        let mut reported = restarted(&reported);
        assert_eq!(reported.begin_outage("refused", 3), None);
        assert_eq!(reported.end_outage(4).unwrap().kind, Kind::Resolved);
    }
}
