//! Finds the values of labels that a policy asks for, and that no member has.
//!
//! After a typo in a rule or in a label, the rule would match nobody without a sign.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use super::table::LabelChange;
use crate::base::format::abridged_list;
use crate::model::members::Member;
use crate::model::members::labels::Labels;
use crate::model::members::labels::normal::{normal_items, spelled_items};
use crate::model::policies::{Extra, PolicyRow, Slot};
use crate::rules::members::list::sync::{RowEffect, SyncPlan};
use crate::{NodeId, State};

/// Values that a policy asks for and no member has, each as `key=value`, or as `key` if any value would do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MissingValues {
    /// No member has them when the policy is staged.
    AtStaging(Vec<String>),
    /// A change takes them from the last member.
    Lost(Vec<String>),
}

impl fmt::Display for MissingValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::AtStaging(values) | Self::Lost(values)) = self;
        let values = abridged_list(&values.iter().map(|value| format!("`{value}`")).collect::<Vec<_>>());
        match self {
            Self::AtStaging(_) => write!(f, "the policy asks for {values}, but no node has such a label"),
            Self::Lost(_) => {
                write!(f, "a policy asks for {values}, but after this change no node has such a label")
            }
        }
    }
}

/// The two sources of a member's labels.
#[derive(Clone, Copy, Default)]
struct Sources<'a> {
    own: Option<&'a Labels>,
    of_list: Option<&'a Labels>,
}

impl<'a> Sources<'a> {
    /// No policy sees a member that is dropped from its list.
    fn of(member: &'a Member) -> Self {
        if member.is_dropped() {
            return Self::default();
        }
        Self { own: member.profile.labels.as_ref(), of_list: member.list_entry().map(|entry| &entry.labels) }
    }

    fn get(self, key: &str) -> Option<&'a str> {
        self.own.and_then(|labels| labels.get(key)).or_else(|| self.of_list?.get(key))
    }
}

/// By the key of a label and the normal form of a value: the value as the policy writes it. A key without values
/// stands for any value.
type Wanted = BTreeMap<String, BTreeMap<String, String>>;

impl State {
    pub fn missing_label_values(&self, policy: &PolicyRow) -> Option<MissingValues> {
        let missing = self.missing(&wanted_by([policy]), &BTreeMap::new());
        (!missing.is_empty()).then_some(MissingValues::AtStaging(missing))
    }

    /// The values that a change of one member's own labels takes from the last member. An empty value removes a label.
    pub fn values_lost_by_row(&self, node: NodeId, changes: &BTreeMap<String, String>) -> Option<MissingValues> {
        let before = self.members.get(&node)?.own_labels();
        // The operation rejects invalid labels, so they lose nothing.
        let after =
            before.with(changes.iter().map(|(key, value)| (key.as_str(), value.as_str())), self.settings.level).ok()?;
        self.values_lost_by_changes(&[LabelChange { node, before, after }])
    }

    pub fn values_lost_by_changes(&self, changes: &[LabelChange]) -> Option<MissingValues> {
        let mut changed = BTreeMap::new();
        for LabelChange { node, after, .. } in changes {
            if let Some(member) = self.members.get(node).filter(|member| !member.is_dropped()) {
                changed.insert(*node, Sources { own: Some(after), ..Sources::of(member) });
            }
        }
        self.lost(&changed)
    }

    pub fn values_lost_by_sync(&self, plan: &SyncPlan) -> Option<MissingValues> {
        let mut changed = BTreeMap::new();
        for (effect, node, row) in &plan.changes {
            let own = self.members.get(node).and_then(|member| member.profile.labels.as_ref());
            let is_kept = *effect != RowEffect::Dropped;
            changed
                .insert(*node, if is_kept { Sources { own, of_list: Some(&row.labels) } } else { Sources::default() });
        }
        self.lost(&changed)
    }

    fn lost(&self, changed: &BTreeMap<NodeId, Sources<'_>>) -> Option<MissingValues> {
        let rows = Slot::OF_ROUNDS.map(|slot| &self.slot(slot).row);
        let deciding = rows.iter().flat_map(|row| [row.active, row.scheduled.and_then(|next| next.policy)]).flatten();
        let wanted = wanted_by(deciding.filter_map(|policy| self.policies.get(&policy)));

        let before = BTreeSet::from_iter(self.missing(&wanted, &BTreeMap::new()));
        let mut lost = self.missing(&wanted, changed);
        lost.retain(|value| !before.contains(value));
        (!lost.is_empty()).then_some(MissingValues::Lost(lost))
    }

    /// The wanted values that no member has, if the members in `changed` get these labels.
    fn missing(&self, wanted: &Wanted, changed: &BTreeMap<NodeId, Sources<'_>>) -> Vec<String> {
        let mut missing = Vec::new();
        for (key, values) in wanted {
            let unchanged = self.members.iter().filter(|(node, _)| !changed.contains_key(node));
            let members = unchanged.map(|(_, member)| Sources::of(member)).chain(changed.values().copied());
            let labels: BTreeSet<&str> = members.filter_map(|sources| sources.get(key)).collect();
            if values.is_empty() && labels.is_empty() {
                missing.push(key.clone());
            }

            let present: BTreeSet<String> = labels.into_iter().flat_map(normal_items).collect();
            let absent = values.iter().filter(|(normal, _)| !present.contains(*normal));
            missing.extend(absent.map(|(_, value)| format!("{key}={value}")));
        }
        missing
    }
}

fn wanted_by<'a>(policies: impl IntoIterator<Item = &'a PolicyRow>) -> Wanted {
    let mut wanted = Wanted::new();
    for column in policies.into_iter().flat_map(|row| row.description.columns()) {
        let Extra::Label(label) = column else { continue };
        if label.is_group() {
            wanted.entry(label.key.clone()).or_default();
        }
        for filter in label.filters() {
            wanted.entry(label.key.clone()).or_default().extend(spelled_items(&filter.value));
        }
    }
    wanted
}
