//! How policies read labels before [`Feature::SafeDefaults`](crate::Feature::SafeDefaults).

use std::collections::BTreeSet;

use crate::model::members::labels::items::items;

/// Only capitals and a space after a comma make no difference.
pub(crate) fn normal_items(value: &str) -> BTreeSet<String> {
    items(value).map(|item| item.to_lowercase().replace(", ", ",")).collect()
}

/// `1.0` is no number.
pub(crate) fn parse_number(value: &str) -> Option<i64> {
    value.parse().ok()
}
