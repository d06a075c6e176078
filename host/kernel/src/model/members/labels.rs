//! Labels, their limits, and the filters that select members by them.

use core::fmt;
use core::str::FromStr;
use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use self::normal::{normal_items, without_zero_fraction};
use super::Member;
use crate::base::plain;
use crate::model::points::receipts::content_digest;
use crate::model::policies::columns::labels::NO_NUMBER;
use crate::{Digest, Feature, FeatureLevel, NodeId};

pub(crate) mod items;
pub mod normal;

/// Most labels that a member gets from its list, and most that operators give it.
pub const LABELS: usize = 8;
pub const KEY_CHARS: usize = 32;
/// Enough for an anycast server in some forty countries.
pub const VALUE_CHARS: usize = 128;
/// The key of the label that load balancers read.
pub const WEIGHT: &str = "weight";
pub const MAX_WEIGHT: u32 = 1_000_000;

/// Pairs of key and value, in ascending order of key. No value is empty.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
#[cbor(transparent)]
pub struct Labels(#[n(0)] pub(crate) Vec<(String, String)>);

impl Labels {
    /// Trims the values, and leaves out the empty ones. Of two pairs with one key, the later one applies.
    pub fn new<K: Into<String>, V: AsRef<str>>(pairs: impl IntoIterator<Item = (K, V)>) -> Result<Self, LabelError> {
        let all: BTreeMap<String, String> =
            pairs.into_iter().map(|(key, value)| (key.into(), normal_value(value.as_ref()))).collect();
        all.keys().try_for_each(|key| check_key(key))?;

        let labels = Self(all.into_iter().filter(|(_, value)| !value.is_empty()).collect());
        if labels.0.len() > LABELS {
            return Err(LabelError::TooMany);
        }

        for (key, value) in labels.iter() {
            plain::check_chars(value, VALUE_CHARS).map_err(|_| LabelError::Value)?;
            if key == WEIGHT && parse_weight(value).is_none() {
                return Err(LabelError::Weight);
            }
        }
        Ok(labels)
    }

    /// Whether [`Labels::new`] could have made these. Another node may have sent them.
    pub(crate) fn is_valid(&self) -> bool {
        Self::new(self.iter()).as_ref() == Ok(self)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn get(&self, wanted: &str) -> Option<&str> {
        self.iter().find(|(key, _)| *key == wanted).map(|(_, value)| value)
    }

    pub fn has_zero_weight(&self) -> bool {
        self.get(WEIGHT).and_then(parse_weight) == Some(0)
    }

    /// Tests that all supers of a cluster at this level accept these labels.
    pub(crate) fn check_level(&self, level: FeatureLevel) -> Result<(), LabelError> {
        if !level.has(Feature::ZeroWeight) && self.has_zero_weight() { Err(LabelError::ZeroWeight) } else { Ok(()) }
    }

    /// These labels with some of them replaced, in a cluster at this level. An empty value removes a label.
    pub(crate) fn with<'a>(
        &'a self,
        changes: impl Iterator<Item = (&'a str, &'a str)>,
        level: FeatureLevel,
    ) -> Result<Self, LabelError> {
        let labels = Self::new(self.iter().chain(changes))?;
        labels.check_level(level).map(|()| labels)
    }

    /// These labels, and as many of the others as there is room for.
    pub(crate) fn filled_from(&self, others: &Self) -> Self {
        let further = others.0.iter().filter(|(key, _)| self.get(key).is_none());
        let mut pairs: Vec<_> = self.0.iter().chain(further).take(LABELS).cloned().collect();
        pairs.sort();
        Self(pairs)
    }
}

/// Such as `country=DE, weight=5`.
impl fmt::Display for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(", "))
    }
}

/// Why labels are invalid. The texts say how to write them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LabelError {
    TooMany,
    Key,
    Value,
    Weight,
    /// Supers below feature level 8 refuse the weight 0.
    ZeroWeight,
    /// A filter lacks its `=`.
    Pair,
}

impl fmt::Display for LabelError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooMany => write!(f, "a node has at most {LABELS} labels"),
            Self::Key => write!(f, "a label's key begins with a letter, and has at most {KEY_CHARS} of a-z, 0-9 and _"),
            Self::Value => write!(f, "a label's value is one line of at most {VALUE_CHARS} characters"),
            Self::Weight => write!(f, "the label `{WEIGHT}` is a whole number from 0 to {MAX_WEIGHT}"),
            Self::ZeroWeight => f.write_str("the weight 0 needs feature level 8; upgrade all supers first"),
            Self::Pair => f.write_str("write a label as KEY=VALUE, such as country=DE"),
        }
    }
}

impl core::error::Error for LabelError {}

/// Checks the key of a label.
pub fn check_key(key: &str) -> Result<(), LabelError> {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    let is_valid =
        key.len() <= KEY_CHARS && key.starts_with(|c: char| c.is_ascii_lowercase()) && key.bytes().all(is_allowed);
    if is_valid { Ok(()) } else { Err(LabelError::Key) }
}

/// Reads the value of the label [`WEIGHT`].
pub fn parse_weight(value: &str) -> Option<u32> {
    value.parse().ok().filter(|weight| *weight <= MAX_WEIGHT)
}

/// Reads a label as policies do: digits, with an optional sign. `1.0` equals `1`.
pub fn parse_number(value: &str) -> Option<i64> {
    without_zero_fraction(value).parse().ok().filter(|number| *number != NO_NUMBER)
}

/// A semicolon separates the filters of a query, so a list that is written with semicolons gets commas.
fn normal_value(text: &str) -> String {
    text.trim().replace(';', ",")
}

/// Selects the members with a label. A value with commas is a list, of which any item can match.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LabelFilter {
    pub key: String,
    pub value: String,
}

impl FromStr for LabelFilter {
    type Err = LabelError;

    fn from_str(text: &str) -> Result<Self, LabelError> {
        let (key, value) = text.split_once('=').ok_or(LabelError::Pair)?;
        let key = key.trim().to_ascii_lowercase();
        let value = value.trim();

        check_key(&key)?;
        if value.is_empty() {
            return Err(LabelError::Pair);
        }
        plain::check_chars(value, VALUE_CHARS).map_err(|_| LabelError::Value)?;
        Ok(Self { key, value: normal_value(value) })
    }
}

impl fmt::Display for LabelFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.key, self.value)
    }
}

impl LabelFilter {
    /// The value of the parameter `label` of a query; `None` without filters.
    pub fn parameter(all: &[Self]) -> Option<String> {
        (!all.is_empty()).then(|| all.iter().map(ToString::to_string).collect::<Vec<_>>().join(";"))
    }

    pub fn matches(&self, member: &Member) -> bool {
        member.label(&self.key).is_some_and(|value| self.matches_value(value))
    }

    /// Whether the filter selects a label with its key and this value.
    pub fn matches_value(&self, value: &str) -> bool {
        !normal_items(&self.value).is_disjoint(&normal_items(value))
    }
}

impl Member {
    pub fn label(&self, key: &str) -> Option<&str> {
        let own = self.profile.labels.as_ref().and_then(|labels| labels.get(key));
        own.or_else(|| self.list_entry()?.labels.get(key))
    }
}

/// See [`Operation::SetLabelTable`](crate::Operation::SetLabelTable).
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LabelTable {
    #[n(0)]
    pub keys: Vec<String>,
    /// In ascending order of member, each with a cell for every key. `None` keeps a label, and an empty text removes it.
    #[n(1)]
    pub rows: Vec<(NodeId, Vec<Option<String>>)>,
}

impl LabelTable {
    /// The labels that change for a member, with their new values. An empty value removes its label.
    pub fn changes_of(&self, node: &NodeId) -> Option<Vec<(&str, &str)>> {
        let (_, cells) = self.rows.iter().find(|(key, _)| key == node)?;
        Some(self.keys.iter().zip(cells).filter_map(|(key, cell)| Some((key.as_str(), cell.as_deref()?))).collect())
    }

    /// Is the same for two tables with the same changes.
    pub fn digest(&self) -> Digest {
        content_digest(self)
    }
}
