//! The normal form in which labels are compared, so that values that look equal are equal. They are stored as written.
//!
//! Policies get columns that follow from this form, so a change needs a feature. The console has a twin, `normalItems`.

use std::collections::{BTreeMap, BTreeSet};

use unicode_normalization::UnicodeNormalization as _;

use super::items::items;

/// The soft hyphen and the spaces without width, which come with text that is copied from a web page.
const INVISIBLE: [char; 4] = ['\u{ad}', '\u{200b}', '\u{2060}', '\u{feff}'];

/// The normal forms of the items of a value.
pub fn normal_items(value: &str) -> BTreeSet<String> {
    items(&visible_text(value)).map(normal_item).collect()
}

/// The text with composed accents, and one plain space between words. This comes before the split into items, which
/// looks for words.
pub fn visible_text(value: &str) -> String {
    let composed: String = value.chars().filter(|c| !INVISIBLE.contains(c)).nfc().collect();
    composed.split_whitespace().collect::<Vec<_>>().join(" ")
}

pub(crate) fn normal_item(item: &str) -> String {
    // Some accents compose only with the small letter.
    let lower: String = without_zero_fraction(item).to_lowercase().nfc().collect();
    lower.replace(", ", ",")
}

/// Turns `1.0` into `1`. Other fractions stay, because `1.10` can be a version, and `1.000` a thousand.
pub(super) fn without_zero_fraction(text: &str) -> &str {
    let Some((whole, fraction)) = text.split_once('.') else { return text };
    let digits = whole.strip_prefix(['-', '+']).unwrap_or(whole);

    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    let is_zero = !fraction.is_empty() && fraction.bytes().all(|byte| byte == b'0');
    if is_number && is_zero && fraction != "000" { whole } else { text }
}

/// The items of a value by their normal forms, each with a spelling for people.
pub fn spelled_items(value: &str) -> BTreeMap<String, String> {
    items(&visible_text(value)).map(|item| (normal_item(item), item.into())).collect()
}

#[cfg(test)]
mod tests {
    use crate::model::members::LabelFilter;

    fn matches(wanted: &str, value: &str) -> bool {
        LabelFilter { key: "key".into(), value: wanted.into() }.matches_value(value)
    }

    #[test]
    fn labels_that_look_equal_are_equal() {
        for (plain, other) in [
            ("São Paulo", "Sa\u{303}o Paulo"),
            ("São Paulo", "SA\u{303}O\u{a0}PAULO"),
            ("São Paulo", "São \u{202f} Paulo"),
            ("São Paulo", "\u{feff}São\u{200b} Pau\u{ad}lo"),
            ("Việt Nam", "Vie\u{302}\u{323}t Nam"),
            ("서울", "\u{1109}\u{1165}\u{110b}\u{116e}\u{11af}"),
            ("Korea, Republic of", "Korea,\u{a0}Republic\u{a0}of"),
            ("1", "1.0"),
            ("-20", "-20.00"),
            ("2", "1.0, 2.0"),
        ] {
            assert!(matches(plain, other) && matches(other, plain), "{other:?}");
        }
    }

    #[test]
    fn labels_that_look_different_stay_different() {
        for (one, other) in [
            ("São Paulo", "Sao Paulo"),
            ("São Paulo", "SãoPaulo"),
            ("Korea,\u{a0}Republic\u{a0}of", "Moldova,\u{a0}Republic\u{a0}of"),
            ("1.1", "1.10"),
            ("1", "1.000"),
            ("1", "01"),
            ("1.2", "1.2.0"),
            ("v1", "v1.0"),
            ("102", "10²"),
        ] {
            assert!(!matches(one, other) && !matches(other, one), "{other:?}");
        }
    }
}
