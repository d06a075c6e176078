//! Counts the copies of the sealed records. Each validator reports its [`Holdings`] to every super. The reports are
//! not in the state, because they change with each batch.
//!
//! A quorum stores each record before it is sealed, but disks fail and validators leave. Counting shows the operator a
//! shortage before the last copy is gone. Followers' copies do not count. With four validators, three copies are
//! wanted:
//!
//! ```text
//! stored by   the other validators            the record is
//! a, b, c     lack it                         safe
//! a           lack it                         scarce
//! none        lack it                         lost
//! none        deleted it, by their limits     given up, on purpose
//! none        keep it for a withdrawn set     given up, on purpose
//! none        one has not reported yet        not counted as lost, because that one may have it
//! ```

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use super::retention::deleted_by_all;
use crate::model::records::validators::least_quorum;
use crate::model::records::{PastRecords, RecordFacts, RecordSet};
use crate::{LogIndex, NodeId, State};

/// Most seals after a report whose signers are looked up. Reports are about a second old.
const RECENT_SEALS: usize = 4_096;
/// A validator that has not reported a new batch this long after its order lacks it, ms.
const IN_FLIGHT_MS: u64 = 5_000;

/// What a node has of the sealed records of all incarnations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Holdings {
    #[n(0)]
    pub stored: RecordSet,
    /// The records that the node does not want, because they are beyond its limits.
    #[n(1)]
    pub deleted: RecordSet,
    /// The sets cover all seals of the current incarnation up to this log index, and may cover later ones.
    #[n(2)]
    pub as_of: LogIndex,
    /// The records of withdrawn sets, which the node keeps but does not send. They are not in `stored`. `None` if the
    /// node cannot tell them apart, because it is still looking for them.
    #[n(3)]
    pub withdrawn: Option<RecordSet>,
}

impl Holdings {
    /// The stored records that count as copies.
    pub fn copies(&self, claims: &WithdrawnClaims) -> RecordSet {
        self.stored.clone().without(self.withdrawn.as_ref().unwrap_or(&claims.confirmed))
    }
}

/// The records that nodes say they keep for withdrawn sets. Only certificates show which those are, because tenures can
/// overlap or be unknown.
#[derive(Clone, Debug, Default)]
pub struct WithdrawnClaims {
    /// Named by any node. That excuses a record which nobody stores.
    pub named: RecordSet,
    /// Named by enough nodes that one is honest. That outweighs the copies of a node which cannot tell them apart.
    pub confirmed: RecordSet,
}

impl WithdrawnClaims {
    /// Counts the reports from a set of this many validators. They count only within `tenures`, those of the withdrawn sets.
    pub fn of<'a>(reports: impl IntoIterator<Item = &'a Holdings>, validators: usize, tenures: &RecordSet) -> Self {
        let claims = reports.into_iter().filter_map(|holdings| holdings.withdrawn.clone());
        let claims: Vec<RecordSet> = claims.map(|claim| claim.intersection(tenures)).collect();
        Self { named: in_at_least(1, claims.clone()), confirmed: in_at_least(validators / 3 + 1, claims) }
    }
}

/// The records that at least `count` of the sets have; none if `count` is 0.
fn in_at_least(count: usize, sets: impl IntoIterator<Item = RecordSet>) -> RecordSet {
    // Entry i has the records that more than i sets have.
    let mut more_than = vec![RecordSet::default(); count];
    for mut carried in sets {
        for level in &mut more_than {
            let again = carried.clone().intersection(level);
            *level = carried.union(level);
            carried = again;
        }
    }
    more_than.pop().unwrap_or_default()
}

/// What a super has received on a validator's latest stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StorageReport {
    pub holdings: Holdings,
    /// The cluster's last seal when the stream began. The validator has had the same disk since.
    pub connected_at: LogIndex,
    pub is_connected: bool,
}

/// What one validator of the set has.
#[derive(Clone, Debug, Default)]
struct ValidatorCopy {
    /// The records that it is known to store.
    stored: RecordSet,
    deleted: RecordSet,
    /// The latest records, which it has had no time to report.
    in_flight: RecordSet,
    /// Whether it may store more than that.
    is_unknown: bool,
    /// Whether it has never connected, and so has never had a copy.
    is_new: bool,
    is_connected: bool,
}

/// The numbers of records that one validator stores and lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValidatorCounts {
    pub stored: u64,
    /// Records beyond its limits, and records that are given up and have no copy, do not count.
    pub missing: u64,
}

/// The copies of all sealed records at one moment.
#[derive(Clone, Debug, Default)]
pub struct Copies {
    sealed: RecordSet,
    given_up: RecordSet,
    withdrawn: RecordSet,
    validators: BTreeMap<NodeId, ValidatorCopy>,
}

impl Copies {
    /// `now_ms` is the cluster's time.
    pub fn count(state: &State, reports: &BTreeMap<NodeId, StorageReport>, now_ms: u64) -> Self {
        // A validator that is added after a restore may bring the records of earlier incarnations.
        let has_past = state.records.validators.past.as_ref().is_some_and(|past| !past.sealed.is_empty());
        let holdings = state.records.validators.set.iter().filter_map(|row| Some(&reports.get(&row.node)?.holdings));
        let withdrawn = WithdrawnClaims::of(holdings, state.records.validators.set.len(), &state.withdrawn_tenures());

        let mut validators = BTreeMap::new();
        for row in &state.records.validators.set {
            let is_unknown = row.has_connected || has_past;
            let copy = match reports.get(&row.node) {
                Some(report) => ValidatorCopy::of(state, row.node, report, &withdrawn, now_ms),
                None => ValidatorCopy { is_unknown, is_new: !is_unknown, ..ValidatorCopy::default() },
            };
            validators.insert(row.node, copy);
        }

        // After a restore, the validators can have records that the state does not know.
        let stored = validators.values().flat_map(|copy| copy.stored.ranges());
        let earlier: RecordSet = stored.filter(|(genesis, _)| *genesis != state.group.cluster.genesis).collect();
        let mut copies = Self {
            sealed: state.sealed_records().union(&earlier),
            given_up: state.given_up_records(),
            withdrawn: withdrawn.named,
            validators,
        };
        for copy in copies.validators.values_mut() {
            copy.stored = copies.sealed.clone().intersection(&copy.stored);
        }
        copies
    }

    /// The number of sealed records of all incarnations.
    pub fn sealed(&self) -> u64 {
        self.sealed.len()
    }

    /// The number of copies that each record should have: as many as a quorum stores before it signs.
    pub fn wanted(&self) -> usize {
        least_quorum(self.validators.len())
    }

    /// `None` while it is unknown what the validator has.
    pub fn counts_of(&self, node: &NodeId) -> Option<ValidatorCounts> {
        let copy = self.validators.get(node).filter(|copy| !copy.is_unknown)?;
        Some(ValidatorCounts { stored: copy.stored.len(), missing: self.missing_on(copy).len() })
    }

    /// The records that no validator stores, although one of them should. Nothing counts as lost while it is
    /// unknown what a validator has.
    pub fn lost(&self) -> RecordSet {
        if self.validators.values().any(|copy| copy.is_unknown) {
            return RecordSet::default();
        }
        self.without_known_copy()
    }

    /// The records that are lost, unless a validator with unknown holdings has them.
    pub fn without_known_copy(&self) -> RecordSet {
        self.sealed.clone().without(&self.stored()).without(&self.excused())
    }

    /// The records with at least one copy but fewer than [`Self::wanted`], which a validator lacks within its limits. A
    /// validator counts as a copy while it is unknown what it has.
    pub fn scarce(&self) -> RecordSet {
        let counted = self.validators.values().map(|copy| if copy.is_unknown { &self.sealed } else { &copy.stored });
        let safe = in_at_least(self.wanted(), counted.cloned());

        let known = self.validators.values().filter(|copy| !copy.is_unknown);
        let missing = known.fold(RecordSet::default(), |all, copy| all.union(&self.missing_on(copy)));
        self.stored().intersection(&missing).without(&safe)
    }

    /// The records that this validator has, or may have, and no other connected one stores.
    pub fn last_copies(&self, node: &NodeId) -> RecordSet {
        let Some(leaving) = self.validators.get(node) else { return RecordSet::default() };
        let mut own = leaving.stored.clone();
        if leaving.is_unknown {
            own = self.sealed.clone().without(&self.excused());
        }
        let others = self.validators.iter().filter(|(other, copy)| *other != node && copy.is_connected);
        others.fold(own, |own, (_, copy)| own.without(&copy.stored))
    }

    /// What the state must remember, so that the count stays right when the validators or their limits change.
    pub fn facts(&self) -> RecordFacts {
        let given_up = self.unwanted().intersection(&self.sealed).without(&self.stored());
        let past = PastRecords { sealed: self.sealed.clone(), given_up, ..PastRecords::default() };
        RecordFacts { sets: Vec::new(), past }
    }

    /// The given-up records that a validator stores again.
    pub fn returned(&self) -> RecordSet {
        let reporting = self.validators.values().filter(|copy| copy.is_connected && !copy.is_unknown);
        reporting.fold(RecordSet::default(), |all, copy| all.union(&copy.stored)).intersection(&self.given_up)
    }

    fn missing_on(&self, copy: &ValidatorCopy) -> RecordSet {
        let wanted = self.sealed.clone().without(&self.excused()).without(&copy.deleted);
        wanted.without(&copy.in_flight).without(&copy.stored)
    }

    fn stored(&self) -> RecordSet {
        self.validators.values().fold(RecordSet::default(), |all, copy| all.union(&copy.stored))
    }

    /// The records that no validator wants.
    fn unwanted(&self) -> RecordSet {
        let deleted = self.validators.values().filter(|copy| !copy.is_new).map(|copy| copy.deleted.clone());
        deleted_by_all(deleted).union(&self.withdrawn)
    }

    /// The records that have no copy on purpose.
    pub fn excused(&self) -> RecordSet {
        self.unwanted().union(&self.given_up).without(&self.stored())
    }
}

impl ValidatorCopy {
    fn of(state: &State, node: NodeId, report: &StorageReport, withdrawn: &WithdrawnClaims, now_ms: u64) -> Self {
        let genesis = state.group.cluster.genesis;
        let is_connected = report.is_connected;
        let mut holdings = report.holdings.clone();

        let mut in_flight = RecordSet::default();
        let covered = holdings.as_of.max(report.connected_at);
        let recent = state.records.index.seals.iter().rev().take_while(|(at, _)| **at > covered).take(RECENT_SEALS);
        for batch in recent.filter_map(|(_, number)| state.records.batches.get(number)) {
            // A validator stores a batch before it signs.
            if batch.sealed.iter().flat_map(|seal| &seal.signatures).any(|(signer, _)| *signer == node) {
                holdings.stored.insert(genesis, batch.sequences());
            } else if is_connected && now_ms < batch.ordered_ms.saturating_add(IN_FLIGHT_MS) {
                in_flight.insert(genesis, batch.sequences());
            }
        }

        // The last report of an absent validator may be older than a withdrawal.
        if !is_connected {
            holdings.withdrawn = None;
        }
        let stored = holdings.copies(withdrawn);
        Self { stored, deleted: holdings.deleted, in_flight, is_connected, ..Self::default() }
    }
}
