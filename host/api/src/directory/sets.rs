//! The sets of validators in a directory, and the rule that says which keys must have signed a proof.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use kernel::base::format::format_utc;
use kernel::model::records::validators::least_quorum;
use kernel::model::records::{
    EarlierSets, Excess, IncarnationEnd, PastRecords, ProofScope, RecordFacts, RecordSet, SetLimits, Span, Tenure,
    Withdrawal,
};
use kernel::{ClusterId, Genesis, NodeId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Directory, parse_genesis};
use crate::action::ActionKind;
use crate::records::RecordRange;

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

/// What a directory says about one set.
#[derive(Clone, Copy, Debug)]
pub struct KnownSet<'a> {
    /// Its name for people.
    pub name: SetName,
    /// Its keys, and whether it is withdrawn.
    pub entry: &'a SetEntry,
    /// Whether it has ended.
    pub status: SetStatus,
    /// `None` if only the end of its incarnation limits what it can have sealed.
    pub tenure: Option<Tenure>,
    /// The end of its incarnation, ms since 1970; `None` if that has none.
    pub end_ms: Option<u64>,
    /// Whether an admin has lifted its tenure.
    pub is_reopened: bool,
}

impl KnownSet<'_> {
    /// Whether an admin has withdrawn it.
    pub const fn is_withdrawn(&self) -> bool {
        self.entry.withdrawn_ms.is_some()
    }

    /// Whether the directory says exactly what it has sealed.
    pub fn has_known_tenure(&self) -> bool {
        self.tenure.is_some_and(|tenure| !tenure.is_unknown)
    }

    fn keys(&self) -> impl Iterator<Item = NodeId> {
        self.entry.keys.iter().filter_map(|key| NodeId::parse(key).ok())
    }
}

/// The keys that must have signed a proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signers {
    /// The keys of the proof's set.
    pub keys: BTreeSet<NodeId>,
    /// The smallest quorum that any setting allows, so each sealed proof has at least this many signatures.
    pub quorum: usize,
}

/// Why no signatures can make a proof valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SetError {
    /// The directory lacks the set. A newer one may have it.
    #[error("the set {0} of validators is unknown")]
    Unknown(u64),
    /// An admin has withdrawn the set.
    #[error("an admin has withdrawn the set {0} of validators, which signed it")]
    Withdrawn(SetName),
    /// The set has ended, and never sealed such a proof.
    #[error("the set {0} of validators has ended, and it never sealed this {1}")]
    OutsideTenure(SetName, Excess),
    /// The proof is dated after the end of its incarnation.
    #[error("the set {set} of validators is from before a restore, and proves no time after {}", format_utc(*.end_ms))]
    AfterEnd {
        /// The set that the proof names.
        set: SetName,
        /// The end of its incarnation, ms since 1970.
        end_ms: u64,
    },
}

/// The sets of one incarnation.
#[derive(Clone, Copy)]
struct Incarnation<'a> {
    cluster: &'a str,
    is_current: bool,
    sets: &'a [SetEntry],
    tenures: &'a [TenureEntry],
    end: Option<EndEntry>,
    reopened: &'a [u64],
}

impl<'a> Incarnation<'a> {
    fn known_sets(self) -> impl Iterator<Item = KnownSet<'a>> {
        self.sets.iter().map(move |entry| self.describe(entry))
    }

    fn describe(self, entry: &'a SetEntry) -> KnownSet<'a> {
        let version = entry.version;
        let genesis = if self.is_current { None } else { parse_genesis(self.cluster) };
        let listed = self.tenures.iter().find(|it| Span::from(it.sets).numbers().contains(&version));

        // A restore leaves a set open if the change that added its successor may never have been committed.
        let is_left_open = self.end.is_some() && listed.is_none() && !entry.keys.is_empty();
        let status = if !is_left_open && self.sets.iter().rev().any(|other| other.version > version) {
            SetStatus::Ended
        } else if self.is_current {
            SetStatus::Present
        } else {
            SetStatus::Open
        };

        // A set that has sealed nothing needs no entry: its missing keys say so.
        let is_unused = status == SetStatus::Ended && entry.keys.is_empty() && entry.withdrawn_ms.is_none();
        let tenure = listed.map(|it| it.tenure.into()).or_else(|| is_unused.then(Tenure::default));
        let end_ms = self.end.map(|end| end.time_ms);
        let is_reopened = self.reopened.contains(&version);
        KnownSet { name: SetName { genesis, version }, entry, status, tenure, end_ms, is_reopened }
    }
}

impl Directory {
    /// The keys that must have signed a certificate or a statement. All checks of proofs begin here.
    ///
    /// # Errors
    /// The set is unknown or withdrawn, or it cannot have sealed this proof.
    pub fn signers_of(&self, proof: &ProofScope<'_>) -> Result<Signers, SetError> {
        let set = self.set_of(proof.cluster, proof.set_version).ok_or(SetError::Unknown(proof.set_version))?;
        if set.is_withdrawn() {
            return Err(SetError::Withdrawn(set.name));
        }
        if let Some(end_ms) = set.end_ms.filter(|end_ms| proof.time_ms.is_some_and(|time_ms| time_ms > *end_ms)) {
            return Err(SetError::AfterEnd { set: set.name, end_ms });
        }
        if let Some(tenure) = set.tenure {
            tenure.check(proof).map_err(|excess| SetError::OutsideTenure(set.name, excess))?;
        }
        Ok(Signers { keys: set.keys().collect(), quorum: least_quorum(set.entry.keys.len()) })
    }

    /// One set of this incarnation or an earlier one.
    pub fn set_of(&self, cluster: &ClusterId, version: u64) -> Option<KnownSet<'_>> {
        let cluster = cluster.to_string();
        let incarnation = self.incarnations().find(|incarnation| incarnation.cluster == cluster)?;
        let entry = incarnation.sets.iter().rev().find(|entry| entry.version == version)?;
        Some(incarnation.describe(entry))
    }

    /// All sets, the oldest first.
    pub fn known_sets(&self) -> impl Iterator<Item = KnownSet<'_>> {
        self.incarnations().flat_map(Incarnation::known_sets)
    }

    /// The number of its sets that another directory lacks.
    pub fn sets_missing_in(&self, other: &Self) -> usize {
        self.versions().difference(&other.versions()).count()
    }

    fn versions(&self) -> BTreeSet<(&str, u64)> {
        self.incarnations().flat_map(|it| it.sets.iter().map(move |entry| (it.cluster, entry.version))).collect()
    }

    fn incarnations(&self) -> impl Iterator<Item = Incarnation<'_>> {
        let validators = &self.validators;
        let tenures = validators.tenures.as_deref().unwrap_or_default();
        let current = Incarnation {
            cluster: &self.cluster,
            is_current: true,
            sets: &validators.sets,
            tenures,
            end: None,
            reopened: &[],
        };

        let earlier = validators.earlier.iter().map(|entry| Incarnation {
            cluster: &entry.cluster,
            is_current: false,
            sets: &entry.sets,
            tenures: &entry.tenures,
            end: entry.end,
            reopened: &entry.reopened,
        });
        earlier.chain([current])
    }

    /// What this directory tells a later incarnation about past records.
    pub fn record_facts(&self) -> RecordFacts {
        let given_up = RecordRange::to_set(&self.validators.given_up);
        let sealed = RecordRange::to_set(&self.validators.sealed).union(&given_up);
        let sets = self.incarnations().filter_map(|incarnation| self.facts_of(incarnation, &sealed)).collect();
        RecordFacts { sets, past: PastRecords { supers: self.super_keys(), sealed, given_up } }
    }

    /// The sets of its earlier incarnations, as far as it publishes them.
    pub fn earlier_sets(&self) -> Vec<EarlierSets> {
        let earlier = self.incarnations().filter(|incarnation| !incarnation.is_current);
        earlier.filter_map(|incarnation| self.facts_of(incarnation, &RecordSet::default())).collect()
    }

    fn facts_of(&self, incarnation: Incarnation<'_>, sealed: &RecordSet) -> Option<EarlierSets> {
        let genesis = parse_genesis(incarnation.cluster)?;

        // A directory without tenures still lists all records of its own incarnation. It lists no rounds.
        let last_record = sealed.within(genesis).ranges().next_back().map(|(_, range)| *range.end());
        let bound = last_record.filter(|_| incarnation.is_current).map(|last| Tenure::unknown(last, last, u64::MAX));

        let mut sets = Vec::new();
        let mut limits = SetLimits::default();
        for set in incarnation.known_sets() {
            let version = set.entry.version;
            sets.push((version, set.keys().collect()));
            if let Some(tenure) = set.tenure.or(bound).filter(|_| set.status == SetStatus::Ended) {
                limits.tenures.insert(version, tenure);
            }
            if let Some(decided_ms) = set.entry.withdrawn_ms.or(set.entry.reinstated_ms) {
                limits.withdrawals.insert(version, Withdrawal { is_withdrawn: set.is_withdrawn(), decided_ms });
            }
        }

        let reopened =
            Some(incarnation.reopened.iter().copied().collect::<BTreeSet<u64>>()).filter(|it| !it.is_empty());
        Some(EarlierSets { genesis, sets, limits: Some(limits), end: incarnation.end.map(Into::into), reopened })
    }
}
