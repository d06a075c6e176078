//! The extra columns for labels. A column has only numbers, so its name says what the policy wants to know.

use std::collections::BTreeMap;

use super::extra::Extra;
use crate::model::members::LabelFilter;
use crate::model::members::labels::items::items;
use crate::model::members::labels::normal::normal_items;
use crate::model::members::labels::{check_key, parse_number};
use crate::{Feature, FeatureLevel};

/// The bit operations of JavaScript reach this far.
const FILTERS: usize = 32;

/// The value in the column `number.KEY` if the label is missing, or is no whole number.
pub const NO_NUMBER: i64 = i64::MIN;

/// The column `number.KEY`, `label.KEY`, or `label.KEY=VALUES;VALUES;…`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelColumn {
    pub key: String,
    content: Content,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Content {
    Number,
    /// The same number for members with the same value.
    Group,
    /// One bit for each filter.
    Matches(Vec<LabelFilter>),
}

impl LabelColumn {
    pub fn parse(name: &str) -> Option<Self> {
        if let Extra::Label(column) = Extra::parse(name)? { Some(column) } else { None }
    }

    /// Whether the policy compares the members that have the same value.
    pub(crate) const fn is_group(&self) -> bool {
        matches!(self.content, Content::Group)
    }

    pub(super) fn number(key: &str) -> Option<Self> {
        Self::new(key, Content::Number)
    }

    pub(super) fn group(key: &str) -> Option<Self> {
        Self::new(key, Content::Group)
    }

    /// `request` is `KEY=VALUES;VALUES;…`.
    pub(super) fn matches(request: &str) -> Option<Self> {
        let (key, lists) = request.split_once('=')?;
        Self::new(key, Content::Matches(filters(key, lists)?))
    }

    fn new(key: &str, content: Content) -> Option<Self> {
        check_key(key).ok()?;
        Some(Self { key: key.into(), content })
    }

    pub const fn is_number(&self) -> bool {
        matches!(self.content, Content::Number)
    }

    /// The questions of a column `label.KEY=VALUES`; empty for other columns.
    pub fn filters(&self) -> &[LabelFilter] {
        if let Content::Matches(filters) = &self.content { filters } else { &[] }
    }

    /// The column for members that have these values of the label, in a cluster at this level.
    pub fn values(&self, labels: &[Option<&str>], level: FeatureLevel) -> Vec<i64> {
        let is_current = level.has(Feature::SafeDefaults);
        let number_of = if is_current { parse_number } else { super::legacy::parse_number };
        let items_of = if is_current { normal_items } else { super::legacy::normal_items };

        match &self.content {
            Content::Number => labels.iter().map(|label| label.and_then(number_of).unwrap_or(NO_NUMBER)).collect(),
            Content::Group => {
                let mut groups = Groups::default();
                by_value(labels, |value| groups.number_of(items_of(value)))
            }
            Content::Matches(filters) => {
                let lists: Vec<_> = filters.iter().map(|filter| items_of(&filter.value)).collect();
                by_value(labels, |value| {
                    let present = items_of(value);
                    lists.iter().enumerate().map(|(bit, wanted)| i64::from(!wanted.is_disjoint(&present)) << bit).sum()
                })
            }
        }
    }
}

fn filters(key: &str, lists: &str) -> Option<Vec<LabelFilter>> {
    let filter = |list: &str| items(list).next().map(|_| LabelFilter { key: key.into(), value: list.into() });
    lists.split(';').map(filter).collect::<Option<Vec<_>>>().filter(|filters| filters.len() <= FILTERS)
}

/// Many members share a value, so each one is examined only once. A missing label gives 0.
fn by_value(labels: &[Option<&str>], mut number_of: impl FnMut(&str) -> i64) -> Vec<i64> {
    let mut known = BTreeMap::new();
    let cell = |label: &Option<_>| label.map_or(0, |value| *known.entry(value).or_insert_with(|| number_of(value)));
    labels.iter().map(cell).collect()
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
        let values = |name| LabelColumn::parse(name).unwrap().values(&labels, FeatureLevel::NEWEST);
        assert_eq!(values("label.country=NZ"), [1, 1, 0, 0, 1, 1]);
        assert_eq!(values("label.country=de,au;NZ"), [2, 3, 0, 1, 2, 3]);
        assert_eq!(values("label.country"), [1, 2, 0, 3, 1, 2]);
    }

    #[test]
    fn a_number_has_64_bits_and_a_missing_one_is_not_0() {
        let column = LabelColumn::parse("number.bytes").unwrap();
        let numbers = ["0", "-7", "6000000000", "9223372036854775807"].map(Some);
        assert_eq!(column.values(&numbers, FeatureLevel::NEWEST), [0, -7, 6_000_000_000, i64::MAX]);
        let others = [None, Some("1.5"), Some("1,000"), Some("6 GB"), Some("9223372036854775808")];
        assert_eq!(column.values(&others, FeatureLevel::NEWEST), [NO_NUMBER; 5]);
        assert_eq!(["number.", "number.a=1"].map(LabelColumn::parse), [None, None]);
    }

    #[test]
    fn spellings_that_match_the_same_filter_share_a_group() {
        let labels = [Some("Korea, Republic of"), Some("korea,republic of"), Some("Moldova, Republic of")];
        assert_eq!(LabelColumn::parse("label.country").unwrap().values(&labels, FeatureLevel::NEWEST), [1, 1, 2]);
    }

    #[test]
    fn a_policy_gets_equal_values_for_equal_labels_and_earlier_levels_replay_as_they_were() {
        let cities = ["São Paulo", "Sa\u{303}o Paulo", "são\u{a0}paulo", "são paulo"];
        let tiers = ["1", "1.0", "1.1", "1.10"];
        for (name, labels, earlier, newest) in [
            ("label.city=São Paulo", cities, [1, 0, 0, 1], [1, 1, 1, 1]),
            ("label.city=Sa\u{303}o  Paulo", cities, [0, 0, 0, 0], [1, 1, 1, 1]),
            ("label.city", cities, [1, 2, 3, 1], [1, 1, 1, 1]),
            ("label.tier=1;1.1", tiers, [1, 0, 2, 0], [1, 1, 2, 0]),
            ("label.tier", tiers, [1, 2, 3, 4], [1, 1, 2, 3]),
            ("number.tier", tiers, [1, NO_NUMBER, NO_NUMBER, NO_NUMBER], [1, 1, NO_NUMBER, NO_NUMBER]),
        ] {
            let column = LabelColumn::parse(name).unwrap();
            assert_eq!(column.values(&labels.map(Some), FeatureLevel(14)), earlier, "{name}");
            assert_eq!(column.values(&labels.map(Some), FeatureLevel::NEWEST), newest, "{name}");
        }
    }

    #[test]
    fn a_malformed_name_is_no_column() {
        let with_filters = |count| format!("label.a={}", vec!["x"; count].join(";"));
        let too_long = format!("label.a={}", "x".repeat(4_096));
        for name in ["label.", "label.A", "label.a=", "label.a=x;,", "label.a=\n1", &with_filters(33), &too_long] {
            assert_eq!(LabelColumn::parse(name), None, "{name}");
        }
        assert_eq!(
            LabelColumn::parse(&with_filters(32)).unwrap().values(&[Some("x")], FeatureLevel::NEWEST),
            [i64::from(u32::MAX)]
        );
    }
}
