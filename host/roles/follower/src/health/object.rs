//! Splits the object that a health command prints into its keys and values.
//!
//! Scripts paste the output of other programs into it, such as `-.5` from `bc`, `NaN` from Python, or nothing at all. A
//! parser of JSON would refuse all readings for one such value. So only the keys and the punctuation must be JSON.

use std::collections::BTreeMap;

/// The text of each value, by its key; `None` if the text is not one object.
pub(super) fn fields(text: &str) -> Option<BTreeMap<String, &str>> {
    let inner = text.strip_prefix('{')?.strip_suffix('}')?;
    split(inner)?.into_iter().filter(|field| !field.trim().is_empty()).map(key_and_value).collect()
}

/// Splits at each comma that is outside of texts and brackets, and comes before a key. So `21,4` stays one value.
fn split(inner: &str) -> Option<Vec<&str>> {
    let mut fields = Vec::new();
    let mut start = 0;
    let mut depth = 0_usize;
    let mut is_in_text = false;

    let mut characters = inner.char_indices();
    while let Some((at, character)) = characters.next() {
        match character {
            '\\' if is_in_text => drop(characters.next()),
            '"' => is_in_text = !is_in_text,
            _ if is_in_text => {}
            '{' | '[' => depth += 1,
            '}' | ']' => depth = depth.checked_sub(1)?,
            ',' if depth == 0 && inner.get(at + 1..)?.trim_start().chars().next().is_none_or(|next| next == '"') => {
                fields.push(inner.get(start..at)?);
                start = at + 1;
            }
            _ => {}
        }
    }

    fields.push(inner.get(start..)?);
    (depth == 0 && !is_in_text).then_some(fields)
}

fn key_and_value(field: &str) -> Option<(String, &str)> {
    let mut texts = serde_json::Deserializer::from_str(field).into_iter::<String>();
    let key = texts.next()?.ok()?;
    let value = field.get(texts.byte_offset()..)?.trim_start().strip_prefix(':')?.trim();

    // A comma is missing, so the value has swallowed the next field.
    let has_next_key = value.contains("\":") && !value.starts_with(['{', '[']) && !is_text(value);
    (!has_next_key).then_some((key, value))
}

fn is_text(value: &str) -> bool {
    serde_json::from_str::<String>(value).is_ok()
}
