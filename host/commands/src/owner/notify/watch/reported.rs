//! What a watcher has reported so far. Each change of it gives the notifications to send.

use std::collections::BTreeMap;
use std::time::Duration;

use api::notify::condition::Condition;
use api::notify::{Kind, Notification, Subject};
use api::view::NodeDetail;
use kernel::NodeId;
use serde::{Deserialize, Serialize};

/// The contents of the file that `--state` names. Keys are hex digits.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Reported {
    /// The key of each node, by the text that names it on the command line.
    keys: BTreeMap<String, String>,
    nodes: BTreeMap<String, WatchedNode>,
    /// Whether an alert says that no super answers.
    has_outage_alert: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct WatchedNode {
    /// `None` before the first reading.
    condition: Option<Condition>,
    /// Whether an alert says that the node is not a member.
    has_removal_alert: bool,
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
        let Some(condition) = detail.and_then(|detail| last.updated(detail, offline_after)) else {
            let is_new = !last.is_retired && !std::mem::replace(&mut watched.has_removal_alert, true);
            return Vec::from_iter(is_new.then(|| subject.notification(Kind::Alert, "is not in the network", None)));
        };
        let is_back = std::mem::take(&mut watched.has_removal_alert);
        let mut all =
            Vec::from_iter(is_back.then(|| subject.notification(Kind::Resolved, "is in the network again", None)));
        let before = watched.condition.take().unwrap_or_else(|| condition.without_problems());
        all.extend(condition.changes_since(&before, subject));
        watched.condition = Some(condition);
        all
    }

    /// Watches a node by its new key from now on.
    pub fn replace_key(&mut self, old: NodeId, new: NodeId, time_ms: u64) -> Notification {
        let (old_text, new_text) = (old.to_string(), new.to_string());
        self.keys.values_mut().filter(|key| **key == old_text).for_each(|key| key.clone_from(&new_text));
        let watched = self.nodes.remove(&old_text).unwrap_or_default();
        self.nodes.entry(new_text).or_insert(watched);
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
    use api::view::NodeView;

    use super::*;
    use crate::text::testing::KEY;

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
            let (standing, presence) = (Some(standing.into()), Some(presence.into()));
            let node = NodeView { standing, presence, last_answer_ago_ms: Some(60_000), ..NodeView::default() };
            NodeDetail { node, ..NodeDetail::default() }
        });
        let node = reported.key_of("attic").unwrap();
        reported.update(node, detail.as_ref(), Duration::from_secs(60), 1).iter().map(|sent| sent.kind).collect()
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
        let (old, new) = (NodeId::parse(KEY).unwrap(), net::keys::NodeKey::from_seed(&[9; 32]).id());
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
