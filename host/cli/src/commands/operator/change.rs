//! Steps that several changes by operators share.

use api::view::{COMPONENT_KEY, Difference};
use commands::text::field;
use serde_json::Value;

/// The values that change, one in each line, to follow a message that has no line break yet.
pub fn diff_lines(diff: &[Difference]) -> String {
    diff_texts(diff).iter().map(|text| format!("\n  {text}")).collect()
}

/// A text for each value that changes.
pub fn diff_texts(diff: &[Difference]) -> Vec<String> {
    let shown = diff.iter().filter(|difference| !(has_other_component(diff) && is_obsolete_key(difference)));
    shown.map(|difference| field(&without_needless_hashes(difference))).collect()
}

/// Names the keys that go with the replaced component, which [`diff_texts`] leaves out. `None` if there are none.
pub fn removed_keys_text(diff: &[Difference]) -> Option<String> {
    let removed = diff.iter().filter(|difference| has_other_component(diff) && is_obsolete_key(difference));
    let keys: Vec<String> = removed.map(|difference| field(&difference.key)).collect();
    (!keys.is_empty()).then(|| format!("removes {}", keys.join(", ")))
}

fn has_other_component(diff: &[Difference]) -> bool {
    diff.iter().any(|difference| difference.key == COMPONENT_KEY)
}

/// Whether only the replaced kind of policy has this key. A key that returns to an unknown default reads `→ default`.
fn is_obsolete_key(difference: &Difference) -> bool {
    difference.key != COMPONENT_KEY && difference.new.is_null() && difference.text.contains(" → none")
}

/// The hashes of two components are needed only if their names and versions are equal.
fn without_needless_hashes(difference: &Difference) -> String {
    match (name_and_version(&difference.old), name_and_version(&difference.new)) {
        (Some(old), Some(new)) if difference.key == COMPONENT_KEY && old != new => {
            format!("{COMPONENT_KEY}: {old} → {new}")
        }
        _ => difference.text.clone(),
    }
}

/// The part before the hash, in a text such as `reward-flat 0.1.0 [ca978112]`.
fn name_and_version(component: &Value) -> Option<&str> {
    Some(component.as_str()?.rsplit_once(" [")?.0)
}
