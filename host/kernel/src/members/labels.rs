//! Labels: short pairs that describe a member, such as `country=DE`. They filter the pool and lists of nodes.
//!
//! Load balancers read `weight`. Policies can read any label, so a change is guarded and recorded as that of a class is.

mod items;
mod normal;
pub mod numbers;
pub mod table;
pub mod wanted;

use core::fmt;
use core::str::FromStr;
use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};

pub(crate) use self::items::items;
pub use self::normal::{normal_items, spelled_items, visible_text};
use super::Member;
use crate::base::plain;
use crate::operator::operate::Decision;
use crate::policies::PolicyRow;
use crate::policies::columns::{Extra, LabelColumn, NO_NUMBER};
use crate::policies::interface::Slot;
use crate::{ChangeSubject, Effects, Feature, FeatureLevel, NodeId, Rejection, Reply, State};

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
pub struct Labels(#[n(0)] Vec<(String, String)>);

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

impl From<LabelError> for Rejection {
    fn from(error: LabelError) -> Self {
        Self::Malformed { what: format!("the labels: {error}") }
    }
}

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
    normal::without_zero_fraction(value).parse().ok().filter(|number| *number != NO_NUMBER)
}

/// A semicolon separates the filters of a query, so a list that is written with semicolons gets commas.
fn normal_value(text: &str) -> String {
    text.trim().replace(';', ",")
}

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
    pub(super) fn check_level(&self, level: FeatureLevel) -> Result<(), LabelError> {
        if !level.has(Feature::ZeroWeight) && self.has_zero_weight() { Err(LabelError::ZeroWeight) } else { Ok(()) }
    }

    /// These labels with some of them replaced, in a cluster at this level. An empty value removes a label.
    fn with<'a>(
        &'a self,
        changes: impl Iterator<Item = (&'a str, &'a str)>,
        level: FeatureLevel,
    ) -> Result<Self, LabelError> {
        let labels = Self::new(self.iter().chain(changes))?;
        labels.check_level(level).map(|()| labels)
    }

    /// These labels, and as many of the others as there is room for.
    pub(super) fn filled_from(&self, others: &Self) -> Self {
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
    /// Its labels. Those that an operator has set override those of its list.
    pub fn labels(&self) -> BTreeMap<&str, &str> {
        let of_list = self.list_entry().map(|entry| &entry.labels);
        of_list.into_iter().chain(&self.profile.labels).flat_map(Labels::iter).collect()
    }

    /// Its labels with these keys.
    pub(super) fn labels_among(&self, keys: &BTreeSet<String>) -> Labels {
        Labels(keys.iter().filter_map(|key| Some((key.clone(), self.label(key)?.into()))).collect())
    }

    pub fn label(&self, key: &str) -> Option<&str> {
        let own = self.profile.labels.as_ref().and_then(|labels| labels.get(key));
        own.or_else(|| self.list_entry()?.labels.get(key))
    }

    /// The labels that operators have given it.
    fn own_labels(&self) -> Labels {
        self.profile.labels.clone().unwrap_or_default()
    }

    /// Whether it has the weight 0. It is then checked and paid as usual, but gets no traffic.
    pub fn is_drained(&self) -> bool {
        self.label(WEIGHT).and_then(parse_weight) == Some(0)
    }
}

fn label_columns_of(policy: &PolicyRow) -> impl Iterator<Item = LabelColumn> {
    policy.description.columns().filter_map(|column| if let Extra::Label(label) = column { Some(label) } else { None })
}

impl State {
    /// The columns with labels that an active, staged or previous policy reads.
    fn label_columns(&self) -> impl Iterator<Item = LabelColumn> {
        self.policies.values().flat_map(label_columns_of)
    }

    /// The keys of the labels that the active policies read.
    pub fn active_label_keys(&self) -> BTreeSet<String> {
        let active = Slot::ALL.into_iter().filter_map(|slot| self.active(slot));
        active.flat_map(|(_, row)| label_columns_of(row)).map(|column| column.key).collect()
    }

    pub(super) fn deciding_labels(&self) -> BTreeSet<String> {
        self.label_columns().map(|column| column.key).collect()
    }

    /// Sets labels of a member. An empty value removes the label, so that the one of the member's list applies again.
    pub(crate) fn set_labels(
        &mut self,
        node: NodeId,
        changes: &[(String, String)],
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let before = self.members.get(&node).ok_or_else(|| self.no_member(&node))?.own_labels();
        let after = before.with(changes.iter().map(|(key, value)| (key.as_str(), value.as_str())), self.meta.level)?;
        if after == before {
            return Ok(Reply::Changed { count: 0 });
        }
        decision.log_change(ChangeSubject::Labels(node), before.to_string(), after.to_string(), effects);
        self.store_labels(node, after, effects);
        Ok(Reply::Changed { count: 1 })
    }

    fn store_labels(&mut self, node: NodeId, labels: Labels, effects: &mut Effects) {
        if let Some(member) = self.members.get_mut(&node) {
            member.profile.labels = Some(labels).filter(|labels| !labels.is_empty());
            effects.store_profile(node, member);
        }
    }
}
