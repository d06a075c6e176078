//! The values of labels that a sync removes or replaces.

use std::collections::BTreeMap;

use api::kinds::LabelEffect;
use api::members::ListLabelChange;
use kernel::State;
use kernel::base::format::pluralize;
use kernel::model::members::Member;
use kernel::rules::members::list::sync::{RowEffect, SyncPlan};

/// Most members that a text names. The answer to a long list has no room for the labels of every member.
const NAMED_MEMBERS: usize = 5;

/// Compares each changed row of a plan with the last row of its member. The removals come first.
///
/// A returning member counts as new, because the list may have given up a label while that member was dropped.
pub(super) fn label_changes(state: &State, plan: &SyncPlan) -> Vec<ListLabelChange> {
    let mut groups = BTreeMap::<(LabelEffect, &str), Vec<String>>::new();
    for (_, node, row) in plan.changes.iter().filter(|(effect, ..)| *effect == RowEffect::Changed) {
        let Some(entry) = state.members.get(node).and_then(Member::list_entry) else { continue };
        for (key, old) in entry.labels.iter() {
            let (effect, values) = match row.labels.get(key) {
                Some(new) if new == old => continue,
                Some(new) => (LabelEffect::Replaced, format!("{old} to {new}")),
                None => (LabelEffect::Removed, old.to_owned()),
            };
            groups.entry((effect, key)).or_default().push(format!("{} ({values})", row.id));
        }
    }

    groups.into_iter().map(|((effect, key), members)| label_change(key, effect, &members)).collect()
}

fn label_change(key: &str, effect: LabelEffect, members: &[String]) -> ListLabelChange {
    let nodes = match effect {
        LabelEffect::Removed => pluralize(&members.len(), "node loses", "nodes lose"),
        LabelEffect::Replaced => pluralize(&members.len(), "node changes", "nodes change"),
    };

    let named = members.iter().take(NAMED_MEMBERS).map(String::as_str);
    let more = (members.len() > NAMED_MEMBERS).then_some("…");
    let text = format!("{nodes} the label `{key}`: {}", named.chain(more).collect::<Vec<_>>().join(", "));
    ListLabelChange { key: key.into(), kind: effect.into(), count: members.len() as u64, text }
}
