//! The extra columns for labels. A column has only numbers, so its name says what the policy wants to know.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use crate::members::labels::{LabelFilter, check_key, items, normal_item};

/// The bit operations of JavaScript reach this far.
const FILTERS: usize = 32;
const NAME_BYTES: usize = 4_096;

/// The column `label.KEY`, or `label.KEY=VALUES;VALUES;…`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelColumn {
    pub key: String,
    /// One for each bit. Without any, the column groups the members by their value.
    filters: Vec<LabelFilter>,
}

impl LabelColumn {
    pub fn parse(name: &str) -> Option<Self> {
        if name.len() > NAME_BYTES || name.chars().any(char::is_control) {
            return None;
        }
        let request = name.strip_prefix("label.")?;
        let (key, lists) = match request.split_once('=') {
            Some((key, lists)) => (key, lists.split(';').collect()),
            None => (request, Vec::new()),
        };
        if check_key(key).is_err() || lists.len() > FILTERS || lists.iter().any(|list| items(list).next().is_none()) {
            return None;
        }
        let filters = lists.into_iter().map(|list| LabelFilter { key: key.into(), value: list.into() }).collect();
        Some(Self { key: key.into(), filters })
    }

    /// The column for members that have these values of the label.
    pub fn values(&self, labels: &[Option<&str>]) -> Vec<i64> {
        // Many members share a value, so each one is compared only once.
        let mut known = BTreeMap::new();
        let mut groups = Groups::default();
        let mut number_of = |value: &str| {
            if self.filters.is_empty() {
                return groups.number_of(items(value).map(normal_item).collect::<BTreeSet<_>>());
            }
            self.filters.iter().enumerate().map(|(bit, filter)| i64::from(filter.matches_value(value)) << bit).sum()
        };
        let cell = |label: &Option<_>| label.map_or(0, |value| *known.entry(value).or_insert_with(|| number_of(value)));
        labels.iter().map(cell).collect()
    }
}

/// Numbers values from 1, in the order in which they first occur.
#[derive(Debug)]
pub struct Groups<T>(BTreeMap<T, i64>);

impl<T> Default for Groups<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: Ord> Groups<T> {
    pub fn number_of(&mut self, value: T) -> i64 {
        let next = self.0.len() as i64 + 1;
        *self.0.entry(value).or_insert(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_matches_as_a_filter_of_the_command_line_does() {
        let labels = [Some("NZ"), Some("AU, nz"), None, Some("DE"), Some("nz"), Some("NZ,AU")];
        let values = |name| LabelColumn::parse(name).unwrap().values(&labels);
        assert_eq!(values("label.country=NZ"), [1, 1, 0, 0, 1, 1]);
        assert_eq!(values("label.country=de,au;NZ"), [2, 3, 0, 1, 2, 3]);
        assert_eq!(values("label.country"), [1, 2, 0, 3, 1, 2]);
    }

    #[test]
    fn spellings_that_match_the_same_filter_share_a_group() {
        let labels = [Some("Korea, Republic of"), Some("korea,republic of"), Some("Moldova, Republic of")];
        assert_eq!(LabelColumn::parse("label.country").unwrap().values(&labels), [1, 1, 2]);
    }

    #[test]
    fn a_malformed_name_is_no_column() {
        let with_filters = |count| format!("label.a={}", vec!["x"; count].join(";"));
        let too_long = format!("label.a={}", "x".repeat(NAME_BYTES));
        for name in ["label.", "label.A", "label.a=", "label.a=x;,", "label.a=\n1", &with_filters(33), &too_long] {
            assert_eq!(LabelColumn::parse(name), None, "{name}");
        }
        assert_eq!(LabelColumn::parse(&with_filters(32)).unwrap().values(&[Some("x")]), [i64::from(u32::MAX)]);
    }
}
