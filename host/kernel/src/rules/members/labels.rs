//! Labels: short pairs that describe a member, such as `country=DE`. They filter the pool and lists of nodes.
//!
//! Load balancers read `weight`. Policies can read any label, so a change is guarded and recorded as that of a class is.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::members::labels::{Labels, WEIGHT, parse_weight};
use crate::model::members::{LabelError, Member};
use crate::model::policies::{Extra, LabelColumn, PolicyRow, Slot};
use crate::{ChangeSubject, Decision, Effects, NodeId, Rejection, Reply, State};

pub mod numbers;
pub mod table;
pub mod wanted;

impl From<LabelError> for Rejection {
    fn from(error: LabelError) -> Self {
        Self::malformed(format!("the labels: {error}"))
    }
}

impl Member {
    /// Its labels. Those that an operator has set override those of its list.
    pub fn labels(&self) -> BTreeMap<&str, &str> {
        let of_list = self.list_entry().map(|entry| &entry.labels);
        of_list.into_iter().chain(&self.profile.labels).flat_map(Labels::iter).collect()
    }

    /// Its labels with these keys.
    pub(super) fn labels_among(&self, keys: &BTreeSet<String>) -> Labels {
        Labels(keys.iter().filter_map(|key| Some((key.clone(), self.label(key)?.into()))).collect())
    }

    /// The labels that operators have given it.
    fn own_labels(&self) -> Labels {
        self.profile.labels.clone().unwrap_or_default()
    }

    /// Whether it has the weight 0. It is then checked and paid as usual, but gets no traffic.
    pub fn is_drained(&self) -> bool {
        self.label(WEIGHT).and_then(parse_weight) == Some(0)
    }
}

fn label_columns_of(policy: &PolicyRow) -> impl Iterator<Item = LabelColumn> {
    policy.description.columns().filter_map(|column| if let Extra::Label(label) = column { Some(label) } else { None })
}

impl State {
    /// The columns with labels that an active, staged or previous policy reads.
    fn label_columns(&self) -> impl Iterator<Item = LabelColumn> {
        self.policies.values().flat_map(label_columns_of)
    }

    /// The keys of the labels that the active policies read.
    pub fn active_label_keys(&self) -> BTreeSet<String> {
        let active = Slot::ALL.into_iter().filter_map(|slot| self.active(slot));
        active.flat_map(|(_, row)| label_columns_of(row)).map(|column| column.key).collect()
    }

    pub(super) fn deciding_labels(&self) -> BTreeSet<String> {
        self.label_columns().map(|column| column.key).collect()
    }

    /// Sets labels of a member. An empty value removes the label, so that the one of the member's list applies again.
    pub(crate) fn set_labels(
        &mut self,
        node: NodeId,
        changes: &[(String, String)],
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let before = self.members.get(&node).ok_or_else(|| self.no_member(&node))?.own_labels();
        let after =
            before.with(changes.iter().map(|(key, value)| (key.as_str(), value.as_str())), self.settings.level)?;
        if after == before {
            return Ok(Reply::Changed { count: 0 });
        }
        decision.log_change(ChangeSubject::Labels(node), before.to_string(), after.to_string(), effects);
        self.store_labels(node, after);
        Ok(Reply::Changed { count: 1 })
    }

    fn store_labels(&mut self, node: NodeId, labels: Labels) {
        if let Some(member) = self.members.get_mut(&node) {
            member.profile.labels = Some(labels).filter(|labels| !labels.is_empty());
        }
    }
}
