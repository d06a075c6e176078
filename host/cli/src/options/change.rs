//! Steps that several changes by operators share.

use api::policies::Difference;
use commands::text::field;

/// The values that change, one in each line, to follow a message that has no line break yet.
pub fn diff_lines(diff: &[Difference]) -> String {
    diff_texts(diff).iter().map(|text| format!("\n  {text}")).collect()
}

/// A text for each value that changes.
pub fn diff_texts(diff: &[Difference]) -> Vec<String> {
    let shown = diff.iter().filter(|difference| !difference.obsolete);
    shown.map(|difference| field(difference.short_text.as_ref().unwrap_or(&difference.text))).collect()
}

/// Names the keys that go with the replaced component, which [`diff_texts`] leaves out. `None` if there are none.
pub fn removed_keys_text(diff: &[Difference]) -> Option<String> {
    let removed = diff.iter().filter(|difference| difference.obsolete);
    let keys: Vec<String> = removed.map(|difference| field(&difference.key)).collect();
    (!keys.is_empty()).then(|| format!("removes {}", keys.join(", ")))
}
