//! Lists, and what a sync or a table of labels changes.

use std::collections::{BTreeMap, BTreeSet};

use api::json::non_empty;
use api::members::{LabelChangeView, LabelsSet, ListChange, ListSynced, ListView, Lists, SkippedRows};
use api::sentences::Sentence;
use kernel::State;
use kernel::model::members::Labels;
use kernel::model::rounds::Condition;
use kernel::rules::members::labels::table::{LabelChange, LabelPlan};
use kernel::rules::members::list::rows::Skip;
use kernel::rules::members::list::sync::SyncPlan;

use super::list_labels::label_changes;

/// Describes a plan that was made with this state. The digest is left empty.
pub fn labels_set(plan: &LabelPlan, state: &State) -> LabelsSet {
    let map = |labels: &Labels| labels.iter().map(|(key, value)| (key.into(), value.into())).collect();
    let change = |LabelChange { node, before, after }: &LabelChange| LabelChangeView {
        node: node.into(),
        name: state.members.get(node).and_then(|member| non_empty(&member.profile.name)),
        from: map(before),
        to: map(after),
    };

    LabelsSet {
        changed: plan.changes.len() as u64,
        unchanged: plan.unchanged,
        others: plan.others,
        changes: plan.changes.iter().map(change).collect(),
        skipped: SkippedRows::all_of(&plan.skipped, |skip| skip.code()),
        refused: plan.is_refused,
        number_labels: plan.number_keys.iter().cloned().collect(),
        notes: plan
            .notes
            .iter()
            .map(Sentence::sentence)
            .chain(state.values_lost_by_changes(&plan.changes).map(|lost| lost.to_string()))
            .collect(),
        ..LabelsSet::default()
    }
}

/// Counts the members of each list.
pub fn lists_view(state: &State) -> Lists {
    let mut lists = BTreeMap::<&str, ListView>::new();
    for member in state.members.values() {
        let Some(entry) = member.list_entry() else { continue };
        let list = lists.entry(&entry.list).or_default();
        for (key, _) in entry.labels.iter() {
            if !list.label_keys.contains(key) {
                list.label_keys.insert(key.into());
            }
        }

        if entry.is_dropped {
            list.dropped += 1;
        } else {
            list.members += 1;
            list.up += u64::from(state.facts_of(member).condition == Condition::Up);
            list.claimed += u64::from(member.is_claimed());
        }
    }

    let lists = lists.into_iter().map(|(name, list)| ListView { name: name.into(), ..list }).collect();
    let labels = state.members.values().filter_map(|member| member.profile.labels.as_ref());
    let keys: BTreeSet<&str> = labels.flat_map(|labels| labels.iter().map(|(key, _)| key)).collect();
    let operator_label_keys = keys.into_iter().map(Into::into).collect();
    Lists { lists, policy_label_keys: state.active_label_keys(), operator_label_keys }
}

/// Describes a plan as a dry run without warnings.
pub fn list_synced(state: &State, plan: &SyncPlan) -> ListSynced {
    let changes = plan.changes.iter().map(|(effect, node, row)| ListChange {
        kind: effect.into(),
        node: node.into(),
        name: non_empty(&row.name()),
        url: row.endpoint.to_string(),
    });
    ListSynced {
        dry_run: true,
        changes: changes.collect(),
        label_changes: label_changes(state, plan),
        skipped: SkippedRows::all_of(&plan.skipped, |skip: &Skip| skip.code()),
        not_updated: plan.not_updated.clone(),
        ..ListSynced::of_summary(&plan.list, &plan.summary())
    }
}
