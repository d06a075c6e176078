//! The sets of validators in a directory.

use std::fmt;
use std::str::FromStr;

use kernel::Genesis;
use kernel::model::records::{IncarnationEnd, Span, Tenure};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::parse_genesis;
use crate::action::ActionKind;

/// The validator sets of an earlier cluster incarnation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EarlierEntry {
    /// The incarnation, as `id#genesis`.
    pub cluster: String,
    /// Its validator sets.
    pub sets: Vec<SetEntry>,
    /// What its ended sets have sealed. The newest set has no tenure, because it may have signed after the backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tenures: Vec<TenureEntry>,
    /// The latest time that any of its sets can prove; absent if a release before 0.16.0 has restored it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<EndEntry>,
    /// The versions of the sets whose tenures an admin has lifted. `tenures` lists them without limits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reopened: Vec<u64>,
}

/// The end of an earlier incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EndEntry {
    /// A proof with a later signed `ordered_ms`, or a statement with a later time, is invalid. Ms since 1970.
    pub time_ms: u64,
    /// When a restore or an admin chose that time, ms since 1970. After a restore, this outweighs an older directory.
    pub decided_ms: u64,
}

impl From<IncarnationEnd> for EndEntry {
    fn from(end: IncarnationEnd) -> Self {
        Self { time_ms: end.time_ms, decided_ms: end.decided_ms }
    }
}

impl From<EndEntry> for IncarnationEnd {
    fn from(entry: EndEntry) -> Self {
        Self { time_ms: entry.time_ms, decided_ms: entry.decided_ms }
    }
}

/// The keys of one version of a validator set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SetEntry {
    /// The version of the set.
    pub version: u64,
    /// The public keys, 64 hex digits each. Empty if the set is withdrawn, or has ended without sealing anything.
    pub keys: Vec<String>,
    /// When an admin withdrew the set, ms since 1970; absent if it is not withdrawn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub withdrawn_ms: Option<u64>,
    /// When an admin undid its withdrawal, ms since 1970. After a restore, this outweighs an older directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reinstated_ms: Option<u64>,
}

/// The tenure of one ended set, or the common bounds of several whose tenures are unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TenureEntry {
    /// The versions of these sets.
    pub sets: SpanView,
    /// What they have sealed.
    pub tenure: TenureView,
}

/// The numbers and times of all proofs that a set has sealed. A span is absent if no proof had such a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TenureView {
    /// Sequence numbers of records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records: Option<SpanView>,
    /// Numbers of batches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batches: Option<SpanView>,
    /// Rounds of statements.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rounds: Option<SpanView>,
    /// The signed times of batches and statements, ms since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub times_ms: Option<SpanView>,
    /// Whether the cluster did not note what the set sealed. The spans are then only bounds that it cannot have passed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unknown: bool,
}

/// The numbers from `first` to `last`, including both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SpanView {
    /// The lowest number.
    pub first: u64,
    /// The highest number; 9007199254740991 (2^53 - 1) means that there is no upper limit.
    pub last: u64,
}

impl SpanView {
    /// The highest number that the JSON readers of all languages can represent.
    const NO_LIMIT: u64 = (1 << 53) - 1;
}

impl From<Span> for SpanView {
    fn from(span: Span) -> Self {
        Self { first: span.first.min(Self::NO_LIMIT), last: span.last.min(Self::NO_LIMIT) }
    }
}

impl From<SpanView> for Span {
    fn from(view: SpanView) -> Self {
        Self { first: view.first, last: if view.last >= SpanView::NO_LIMIT { u64::MAX } else { view.last } }
    }
}

impl From<Tenure> for TenureView {
    fn from(tenure: Tenure) -> Self {
        Self {
            records: tenure.records.map(Into::into),
            batches: tenure.batches.map(Into::into),
            rounds: tenure.rounds.map(Into::into),
            times_ms: tenure.times_ms.map(Into::into),
            unknown: tenure.is_unknown,
        }
    }
}

impl From<TenureView> for Tenure {
    fn from(view: TenureView) -> Self {
        Self {
            records: view.records.map(Into::into),
            batches: view.batches.map(Into::into),
            rounds: view.rounds.map(Into::into),
            times_ms: view.times_ms.map(Into::into),
            is_unknown: view.unknown,
        }
    }
}

/// How people name a set: `3` in the current incarnation, or `GENESIS:3` in any.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SetName {
    /// `None` for the current incarnation.
    pub genesis: Option<Genesis>,
    /// The version of the set.
    pub version: u64,
}

impl fmt::Display for SetName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.genesis {
            Some(genesis) => write!(f, "{genesis}:{}", self.version),
            None => self.version.fmt(f),
        }
    }
}

impl FromStr for SetName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let list = ActionKind::ListValidatorSets;
        let expected = || format!("expected a set as {list} names it: 3, or GENESIS:3 with all 32 digits");
        let (genesis, version) = match text.split_once(':') {
            Some((genesis, version)) => (Some(parse_genesis(genesis).ok_or_else(expected)?), version),
            None => (None, text),
        };
        Ok(Self { genesis, version: version.parse().map_err(|_| expected())? })
    }
}

/// Whether a set can still seal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum SetStatus {
    /// It is the set of the directory's validators.
    Present,
    /// It belongs to an earlier incarnation, and no committed change is known to have ended it.
    Open,
    /// A later set has followed it.
    Ended,
}

#[cfg(test)]
mod tests {
    use super::*;

    const GENESIS: Genesis = Genesis([7; 16]);

    #[test]
    fn a_set_is_named_by_its_version_and_an_optional_genesis() {
        for text in ["3".to_owned(), format!("{GENESIS}:3")] {
            assert_eq!(text.parse::<SetName>().unwrap().to_string(), text);
        }
        assert!(["", "-1", "one", "07:3", "3:"].iter().all(|text| text.parse::<SetName>().is_err()));
    }
}
