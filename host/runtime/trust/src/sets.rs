//! Says which keys must have signed a proof, from the sets of validators in a directory.

use std::collections::BTreeSet;

use api::directory::{Directory, EndEntry, SetEntry, SetName, SetStatus, TenureEntry, parse_genesis};
use api::records::RecordRange;
use kernel::base::format::format_utc;
use kernel::model::records::validators::least_quorum;
use kernel::model::records::{
    EarlierSets, Excess, PastRecords, ProofScope, RecordFacts, RecordSet, SetLimits, Span, Tenure, Withdrawal,
};
use kernel::{ClusterId, NodeId};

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

/// The keys that must have signed a certificate or a statement. All checks of proofs begin here.
///
/// # Errors
/// The set is unknown or withdrawn, or it cannot have sealed this proof.
pub fn signers_of(directory: &Directory, proof: &ProofScope<'_>) -> Result<Signers, SetError> {
    let set = set_of(directory, proof.cluster, proof.set_version).ok_or(SetError::Unknown(proof.set_version))?;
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

/// One set of the directory's incarnation or an earlier one.
pub fn set_of<'a>(directory: &'a Directory, cluster: &ClusterId, version: u64) -> Option<KnownSet<'a>> {
    let cluster = cluster.to_string();
    let incarnation = incarnations(directory).find(|incarnation| incarnation.cluster == cluster)?;
    let entry = incarnation.sets.iter().rev().find(|entry| entry.version == version)?;
    Some(incarnation.describe(entry))
}

/// All sets, the oldest first.
pub fn known_sets(directory: &Directory) -> impl Iterator<Item = KnownSet<'_>> {
    incarnations(directory).flat_map(Incarnation::known_sets)
}

/// The number of sets of `directory` that `other` lacks.
pub fn sets_missing_in(directory: &Directory, other: &Directory) -> usize {
    versions(directory).difference(&versions(other)).count()
}

fn versions(directory: &Directory) -> BTreeSet<(&str, u64)> {
    incarnations(directory).flat_map(|it| it.sets.iter().map(move |entry| (it.cluster, entry.version))).collect()
}

fn incarnations(directory: &Directory) -> impl Iterator<Item = Incarnation<'_>> {
    let validators = &directory.validators;
    let tenures = validators.tenures.as_deref().unwrap_or_default();
    let current = Incarnation {
        cluster: &directory.cluster,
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

/// What a directory tells a later incarnation about past records.
pub fn record_facts(directory: &Directory) -> RecordFacts {
    let given_up = RecordRange::to_set(&directory.validators.given_up);
    let sealed = RecordRange::to_set(&directory.validators.sealed).union(&given_up);
    let sets = incarnations(directory).filter_map(|incarnation| facts_of(incarnation, &sealed)).collect();
    RecordFacts { sets, past: PastRecords { supers: directory.super_keys(), sealed, given_up } }
}

/// The sets of earlier incarnations, as far as the directory publishes them.
pub fn earlier_sets(directory: &Directory) -> Vec<EarlierSets> {
    let earlier = incarnations(directory).filter(|incarnation| !incarnation.is_current);
    earlier.filter_map(|incarnation| facts_of(incarnation, &RecordSet::default())).collect()
}

fn facts_of(incarnation: Incarnation<'_>, sealed: &RecordSet) -> Option<EarlierSets> {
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

    let reopened = Some(incarnation.reopened.iter().copied().collect::<BTreeSet<u64>>()).filter(|it| !it.is_empty());
    Some(EarlierSets { genesis, sets, limits: Some(limits), end: incarnation.end.map(Into::into), reopened })
}

#[cfg(test)]
mod tests;
