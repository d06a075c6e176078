//! What a cluster stores about the records and validators of its past.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use super::record_set::RecordSet;
use super::set_limits::SetLimits;
use super::tenure::Tenure;
use crate::base::limits::TENURE_KEYS;
use crate::{Feature, FeatureLevel, Genesis, NodeId};

/// How long an incarnation can sign after its restore, ms. Its clocks may have been ahead, or its supers may still run.
const GRACE_MS: u64 = 24 * 3_600_000;

/// Stored from [`Feature::IncarnationEnds`] on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct IncarnationEnd {
    /// The latest `ordered_ms` or time of a statement that the incarnation's sets can prove, ms since 1970.
    #[n(0)]
    pub time_ms: u64,
    /// When a restore or an admin chose that time, ms since 1970. Of two ends, the later decision applies.
    #[n(1)]
    pub decided_ms: u64,
}

impl IncarnationEnd {
    /// The end that a restore gives at this time.
    pub const fn of_restore(now_ms: u64) -> Self {
        Self { time_ms: now_ms.saturating_add(GRACE_MS), decided_ms: now_ms }
    }

    pub(crate) fn replaces(self, known: Option<Self>) -> bool {
        known.is_none_or(|known| known.decided_ms < self.decided_ms)
    }
}

impl EarlierSets {
    pub(crate) fn reopen(&mut self, version: u64) {
        self.reopened.get_or_insert_default().insert(version);
        self.limits.get_or_insert_default().tenures.insert(version, Tenure::UNLIMITED);
    }

    /// Sets without limits.
    pub const fn new(genesis: Genesis, sets: Vec<(u64, Vec<NodeId>)>) -> Self {
        Self { genesis, sets, limits: None, end: None, reopened: None }
    }

    /// The keys of a set; `None` if its version is unknown.
    pub fn keys_of(&self, version: u64) -> Option<&[NodeId]> {
        let position = self.sets.binary_search_by_key(&version, |(version, _)| *version).ok()?;
        self.sets.get(position).map(|(_, keys)| keys.as_slice())
    }

    pub(crate) const fn has_limits(&self) -> bool {
        self.limits.is_some() || self.end.is_some() || self.reopened.is_some()
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.sets.is_empty() && !self.has_limits()
    }

    /// Adds the result of [`Self::retain_new`].
    pub(crate) fn extend(&mut self, mut new: Self) {
        // The sort is stable, so new keys replace a set that lacked its own.
        new.sets.append(&mut self.sets);
        self.sets = new.sets;
        self.sets.sort_by_key(|(version, _)| *version);
        self.sets.dedup_by_key(|(version, _)| *version);

        if let Some(limits) = new.limits {
            self.limits.get_or_insert_default().extend(limits);
        }
        self.end = new.end.or(self.end);
        new.reopened.into_iter().flatten().for_each(|version| self.reopen(version));
    }
}

/// The sets of validators of an earlier incarnation of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EarlierSets {
    /// Genesis of that incarnation.
    #[n(0)]
    pub genesis: Genesis,
    /// The keys of each set, by version, the newest last.
    #[n(1)]
    pub sets: Vec<(u64, Vec<NodeId>)>,
    /// `None` if there are none, as always in a state before [`Feature::Tenures`].
    #[n(2)]
    pub limits: Option<SetLimits>,
    /// `None` if the incarnation was restored before [`Feature::IncarnationEnds`], and no admin has given it an end.
    #[n(3)]
    pub end: Option<IncarnationEnd>,
    /// The versions whose tenures an admin has lifted; `None` if there are none.
    #[n(4)]
    pub reopened: Option<BTreeSet<u64>>,
}

/// Stored from [`Feature::KeptRecords`] on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PastRecords {
    /// The supers of earlier incarnations. A directory that one of them has signed proves the sets of its incarnation.
    #[n(0)]
    pub supers: BTreeSet<NodeId>,
    /// The records that earlier incarnations have sealed.
    #[n(1)]
    pub sealed: RecordSet,
    /// The records that need no copy: validators have deleted them by their limits, or an admin has accepted their loss
    /// or withdrawn their set.
    #[n(2)]
    pub given_up: RecordSet,
}

/// Facts to add: [`Command::AddRecordFacts`](crate::Command::AddRecordFacts). They replace no known keys, and only an
/// admin's reopening among them replaces a known tenure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RecordFacts {
    #[n(0)]
    pub sets: Vec<EarlierSets>,
    #[n(1)]
    pub past: PastRecords,
}

impl RecordFacts {
    /// Drops what a super of this level would not decode.
    #[must_use]
    pub fn for_level(mut self, level: FeatureLevel) -> Self {
        if !level.has(Feature::Tenures) {
            self.sets.iter_mut().for_each(|incarnation| incarnation.limits = None);
        }
        if !level.has(Feature::IncarnationEnds) {
            for incarnation in &mut self.sets {
                incarnation.end = None;
                incarnation.reopened = None;
            }
        }
        self
    }

    /// Gives an end to the incarnation with this genesis.
    #[must_use]
    pub(crate) fn with_end(mut self, genesis: Genesis, end: Option<IncarnationEnd>) -> Self {
        self.sets.iter_mut().filter(|it| it.genesis == genesis).for_each(|incarnation| incarnation.end = end);
        self
    }

    pub(crate) fn count_keys(&self) -> usize {
        self.sets.iter().map(|it| count_keys(&it.sets, it.limits.as_ref())).sum()
    }
}

/// The space of sets in a directory, in keys. A set without keys counts as one, because it takes space too.
pub(crate) fn count_keys(sets: &[(u64, Vec<NodeId>)], limits: Option<&SetLimits>) -> usize {
    let keys: usize = sets.iter().map(|(_, keys)| keys.len().max(1)).sum();
    keys + TENURE_KEYS * limits.map_or(0, |limits| limits.published_tenures().len())
}
