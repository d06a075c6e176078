//! The results of a round's checks, in a partial report and in the merged one.

use std::sync::Arc;

use minicbor::{Decode, Encode};

use self::legacy::merge_outcomes;
use super::CheckMode;
use super::expiry::CertificateChange;
use super::ipv6::Ipv6Results;
use super::result::{CheckOutcome, CheckResult, HostReason, Verdict};
use crate::base::limits::REPORT_ADDRESSES;
use crate::model::policies::Fault;
use crate::model::rounds::partial::{rtt_code, rtt_us};
use crate::model::rounds::{Bits, Indexed, bit};
use crate::{Digest, Feature, FeatureLevel, Ip, NodeId, RoundId, Seat};

pub mod legacy;

/// The code in [`CheckColumns`] for a member that the super did not check, because it had no stream there.
const UNCHECKED: u8 = 3;

/// The results of one super, with one entry per member. Columns compress much better than rows.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct CheckColumns {
    #[cbor(n(0), with = "minicbor::bytes")]
    pub outcomes: Vec<u8>,
    #[n(1)]
    pub reasons: Vec<u16>,
    #[n(2)]
    pub values: Vec<i64>,
    /// As an [`rtt_code`]; 0 = none.
    #[n(3)]
    pub durations: Vec<u16>,
    /// The addresses that were tried, ascending by position, for at most [`REPORT_ADDRESSES`] checks: those that failed at
    /// an address, and those that passed at another than the published one. Always `None` below feature level 6.
    #[n(4)]
    pub addresses: Option<Vec<Indexed<Ip>>>,
    /// What the names did over IPv6. Always `None` below feature level 8.
    #[n(5)]
    pub ipv6: Option<Ipv6Results>,
    /// Ascending by position, and at most [`REPORT_ADDRESSES`]. Always `None` below feature level 13.
    #[n(6)]
    pub certificates: Option<Vec<Indexed<CertificateChange>>>,
}

impl CheckColumns {
    /// Columns for `len` members without results.
    pub fn unchecked(len: usize) -> Self {
        Self {
            outcomes: vec![UNCHECKED; len],
            reasons: vec![0; len],
            values: vec![0; len],
            durations: vec![0; len],
            addresses: None,
            ipv6: None,
            certificates: None,
        }
    }

    /// The result of the member at a position; `None` if it was not checked.
    pub fn get(&self, at: usize) -> Option<CheckResult> {
        let outcome = CheckOutcome::from_code(*self.outcomes.get(at)?)?;
        let verdict = Verdict { outcome, reason: *self.reasons.get(at)?, value: *self.values.get(at)? };
        Some(CheckResult { verdict, duration_us: rtt_us(*self.durations.get(at)?) })
    }

    /// The address that was tried for the member at a position, if it was reported.
    pub fn address(&self, at: usize) -> Option<Ip> {
        value_at(self.addresses.as_deref()?, at)
    }

    pub(super) fn certificate(&self, at: usize) -> Option<CertificateChange> {
        value_at(self.certificates.as_deref()?, at)
    }

    /// Sets the result of the member at a position; does nothing beyond the end.
    pub fn set(&mut self, at: usize, CheckResult { verdict, duration_us }: CheckResult) {
        fn set<T>(column: &mut [T], at: usize, value: T) {
            if let Some(entry) = column.get_mut(at) {
                *entry = value;
            }
        }

        set(&mut self.outcomes, at, verdict.outcome.code());
        set(&mut self.reasons, at, verdict.reason);
        set(&mut self.values, at, verdict.value);
        set(&mut self.durations, at, if duration_us == 0 { 0 } else { rtt_code(duration_us) });
    }

    /// The results of all members that were checked.
    pub fn results(&self) -> impl Iterator<Item = CheckResult> {
        (0..self.outcomes.len()).filter_map(|at| self.get(at))
    }

    fn is_well_formed(&self, len: usize) -> bool {
        [self.outcomes.len(), self.reasons.len(), self.values.len(), self.durations.len()] == [len; 4]
            && self.ipv6.as_ref().is_none_or(|ipv6| ipv6.is_well_formed(len))
            && is_sparse_column(self.addresses.as_deref().unwrap_or_default(), len)
            && is_sparse_column(self.certificates.as_deref().unwrap_or_default(), len)
    }

    /// The same columns for another queue of `len` members. `source` maps a position in that queue to one in these.
    pub(crate) fn select(&self, len: usize, source: impl Fn(usize) -> Option<usize>) -> Self {
        let mut columns = Self::unchecked(len);
        for at in 0..len {
            let Some(from) = source(at) else { continue };
            if let Some(result) = self.get(from) {
                columns.set(at, result);
            }
            if let Some(value) = self.address(from) {
                columns.addresses.get_or_insert_default().push(Indexed { index: at as u32, value });
            }
            if let Some(value) = self.certificate(from) {
                columns.certificates.get_or_insert_default().push(Indexed { index: at as u32, value });
            }
        }

        columns.ipv6 = self.ipv6.as_ref().map(|ipv6| ipv6.select(len, &source));
        columns
    }
}

fn value_at<T: Copy>(column: &[Indexed<T>], at: usize) -> Option<T> {
    let found = column.binary_search_by_key(&at, |entry| entry.index as usize).ok()?;
    Some(column.get(found)?.value)
}

fn is_sparse_column<T>(column: &[Indexed<T>], len: usize) -> bool {
    column.len() <= REPORT_ADDRESSES
        && column.is_sorted_by(|a, b| a.index < b.index)
        && column.last().is_none_or(|last| (last.index as usize) < len)
}

/// The checks in a partial report.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PartialChecks {
    /// The component and config that checked.
    #[n(0)]
    pub policy: Digest,
    #[n(1)]
    pub columns: CheckColumns,
    /// Positions of the members that were checked at another endpoint than the one that the pool would publish, ascending.
    #[n(2)]
    pub unpublished: Vec<u32>,
    /// The component's first fault.
    #[n(3)]
    pub fault: Option<Fault>,
    /// Positions of the members whose failure the super's [link](crate::observe::rounds::link) may have caused, ascending. Empty at
    /// feature level 7. Below that, the failures that may be part of an outage.
    #[n(4)]
    pub unconfirmed: Vec<u32>,
}

impl PartialChecks {
    pub(crate) fn is_well_formed(&self, len: usize) -> bool {
        let fits = |positions: &[u32]| {
            positions.is_sorted_by(|a, b| a < b) && positions.last().is_none_or(|last| (*last as usize) < len)
        };
        self.columns.is_well_formed(len) && fits(&self.unpublished) && fits(&self.unconfirmed)
    }
}

/// The checks in a merged report. Columns are in the order of that report.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct CheckReport {
    /// Never [`CheckMode::Off`].
    #[n(0)]
    pub mode: CheckMode,
    /// The active component and config, whose description has the texts of the reasons; `None` if the slot had none.
    #[n(1)]
    pub policy: Option<Digest>,
    /// The last settled round when the round opened. An endpoint that has changed since may not be the checked one.
    #[n(2)]
    pub base: RoundId,
    /// The results of each super that reported any, in order of seat.
    #[n(3)]
    pub seats: Vec<(Seat, CheckColumns)>,
    /// Members that passed at the endpoint that the pool publishes.
    #[n(4)]
    pub confirmed: Bits,
    /// A fault of the component, if most checks that reached it ended in one. So a few members cannot cause a rollback
    /// with crafted replies.
    #[n(5)]
    pub fault: Option<Fault>,
    /// Members whose failure has an excuse of its own. None unless checks are enforced.
    #[n(6)]
    pub excused: Bits,
    /// The feature level of the merge since [`Feature::FailureOutweighsUnknown`], and 0 before that.
    #[n(7)]
    pub level: FeatureLevel,
    /// Members whose failure the supers' links may have caused; `None` if there is none, and below feature level 8.
    #[n(8)]
    pub doubted: Option<Bits>,
}

impl CheckReport {
    /// Whether the member at a position has failed, and the supers' [links](crate::observe::rounds::link) may be the cause.
    pub fn is_doubted(&self, at: usize) -> bool {
        self.doubted.as_ref().is_some_and(|doubted| doubted.get(at))
    }

    pub(crate) fn is_mostly_faults(&self) -> bool {
        let mut faults = 0_usize;
        let mut graded = 0_usize;
        for result in self.seats.iter().flat_map(|(_, columns)| columns.results()) {
            match HostReason::from_code(result.verdict.reason) {
                Some(HostReason::Fault) => faults += 1,
                Some(_) => {}
                None => graded += 1,
            }
        }
        faults > graded
    }

    pub(crate) fn is_well_formed(&self, len: usize) -> bool {
        self.confirmed.is_well_formed(len)
            && self.doubted.as_ref().is_none_or(|doubted| doubted.is_well_formed(len))
            && self.excused.is_well_formed(len)
            && self.seats.iter().all(|(_, columns)| columns.is_well_formed(len))
    }

    /// The result of each super that checked the member at a position.
    pub fn by_seat(&self, at: usize) -> impl Iterator<Item = (Seat, CheckResult)> {
        self.seats.iter().filter_map(move |(seat, columns)| Some((*seat, columns.get(at)?)))
    }

    /// The results of the supers at which the member at a position failed.
    pub fn failures(&self, at: usize) -> impl Iterator<Item = (Seat, CheckResult)> {
        self.by_seat(at).filter(|(_, result)| result.verdict.outcome == CheckOutcome::Failed)
    }

    /// The result of the super on a seat for the member at a position.
    pub fn result_of(&self, seat: Seat, at: usize) -> Option<CheckResult> {
        self.seats.iter().find(|(other, _)| *other == seat)?.1.get(at)
    }

    /// The address that the super on a seat tried for the member at a position, if it reported one.
    pub fn address_of(&self, seat: Seat, at: usize) -> Option<Ip> {
        self.seats.iter().find(|(other, _)| *other == seat)?.1.address(at)
    }

    /// All reported addresses of the member at a position.
    pub fn addresses(&self, at: usize) -> impl Iterator<Item = (Seat, Ip)> {
        self.seats.iter().filter_map(move |(seat, columns)| Some((*seat, columns.address(at)?)))
    }

    /// One bit for each seat whose check of the member at a position has this outcome, and is not excused.
    pub(crate) fn seats_with(&self, outcome: CheckOutcome, at: usize) -> u8 {
        let seats = self.by_seat(at).filter(|(_, result)| result.verdict.outcome == outcome && !self.excused.get(at));
        seats.fold(0, |bits, (seat, _)| bits | bit(seat))
    }

    /// The merged outcome for the member at a position.
    pub fn outcome(&self, at: usize) -> CheckOutcome {
        let outcomes = self.by_seat(at).map(|(_, result)| result.verdict.outcome);
        if !self.level.has(Feature::FailureOutweighsUnknown) {
            return merge_outcomes(outcomes);
        }
        CheckOutcome::merge(outcomes)
    }

    pub fn counts(&self) -> CheckCounts {
        let mut counts = CheckCounts { mode: self.mode, ..CheckCounts::default() };
        for at in 0..self.confirmed.len() {
            match self.outcome(at) {
                CheckOutcome::Passed => counts.passed += 1,
                CheckOutcome::Failed => counts.failed += 1,
                CheckOutcome::Unknown => counts.unknown += 1,
            }
        }
        counts
    }

    /// The merged result: of the supers' results with the merged outcome, the one with the median value, or the lower of
    /// the two in the middle. `None` if no super checked the member.
    pub fn result(&self, at: usize) -> Option<CheckResult> {
        let outcome = self.outcome(at);
        let results = self.by_seat(at).map(|(_, result)| result);
        let mut agreeing: Vec<CheckResult> = results.filter(|result| result.verdict.outcome == outcome).collect();
        agreeing.sort_by_key(|result| result.verdict.value);
        agreeing.get(agreeing.len().checked_sub(1)? / 2).copied()
    }

    /// The same report for another queue of `len` members. `source` maps a position in that queue to one in this report.
    pub fn select(&self, len: usize, source: impl Fn(usize) -> Option<usize>) -> Self {
        let select_bits = |bits: &Bits| {
            let mut selected = Bits::zeros(len);
            for at in 0..len {
                if let Some(from) = source(at)
                    && bits.get(from)
                {
                    selected.set(at);
                }
            }
            selected
        };

        let confirmed = select_bits(&self.confirmed);
        let excused = select_bits(&self.excused);
        let seats = self.seats.iter().map(|(seat, columns)| (*seat, columns.select(len, &source))).collect();
        let doubted = self.doubted.as_ref().map(select_bits);
        Self { seats, confirmed, excused, doubted, fault: self.fault.clone(), ..*self }
    }
}

/// The numbers of members by their merged outcome in one round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct CheckCounts {
    #[n(0)]
    pub mode: CheckMode,
    #[n(1)]
    pub passed: u32,
    #[n(2)]
    pub failed: u32,
    /// Includes the members that no super checked.
    #[n(3)]
    pub unknown: u32,
}

/// The checks of a settled round, as an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedRound {
    pub round: RoundId,
    /// The members in the order of the columns, which is that of their keys.
    pub queue: Arc<[NodeId]>,
    pub is_suspect: bool,
    pub checks: CheckReport,
}
