//! The tenure of a set of validators: the numbers and times of all proofs that it has sealed.
//!
//! Validators are added one by one, so every cluster once had a set of one. Its key must still prove what it signed then,
//! but nothing else. An ended set therefore counts only within its tenure:
//!
//! ```text
//! set   keys      records   a certificate for record 7 is
//! 1     a         1 to 2    invalid
//! 2     a b       none      invalid
//! 3     a b c     3 to 9    valid with the signatures of a, b and c
//! ```
//!
//! A batch that is open while the set changes is sealed by the new set, so tenures can overlap.

use core::fmt;
use core::ops::RangeInclusive;

use minicbor::{Decode, Encode};

use super::certificate::Certificate;
use crate::ClusterId;
use crate::model::points::Statement;

/// The numbers from `first` to `last`, including both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Span {
    #[n(0)]
    pub first: u64,
    #[n(1)]
    pub last: u64,
}

impl Span {
    pub const ALL: Self = Self { first: 0, last: u64::MAX };

    pub const fn of(number: u64) -> Self {
        Self { first: number, last: number }
    }

    /// The numbers from 1 on; `None` if `last` is 0.
    const fn up_to(last: u64) -> Option<Self> {
        if last == 0 { None } else { Some(Self { first: 1, last }) }
    }

    pub const fn numbers(self) -> RangeInclusive<u64> {
        self.first..=self.last
    }

    const fn includes(self, other: Self) -> bool {
        self.first <= other.first && other.last <= self.last
    }

    fn join(self, other: Self) -> Self {
        Self { first: self.first.min(other.first), last: self.last.max(other.last) }
    }
}

/// What a set has sealed. A span is `None` if no proof had such a value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Tenure {
    /// Sequence numbers of records.
    #[n(0)]
    pub records: Option<Span>,
    #[n(1)]
    pub batches: Option<Span>,
    /// Rounds of statements.
    #[n(2)]
    pub rounds: Option<Span>,
    /// All signed times, ms since 1970. They include those of validators with wrong clocks.
    #[n(3)]
    pub times_ms: Option<Span>,
    /// If so, the cluster did not note what the set sealed, and the spans are only bounds that it cannot have passed.
    #[n(4)]
    pub is_unknown: bool,
}

/// The part of a proof that lies outside a tenure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Excess {
    Record,
    Batch,
    Round,
    Time,
}

impl fmt::Display for Excess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Record => "record number",
            Self::Batch => "batch number",
            Self::Round => "round",
            Self::Time => "time",
        })
    }
}

impl Tenure {
    /// For a set that may have sealed anything.
    pub const UNLIMITED: Self = Self {
        records: Some(Span::ALL),
        batches: Some(Span::ALL),
        rounds: Some(Span::ALL),
        times_ms: Some(Span::ALL),
        is_unknown: true,
    };

    /// For a set of which only the last possible numbers are known. If they are all 0, it has sealed nothing.
    pub fn unknown(last_record: u64, last_batch: u64, last_round: u64) -> Self {
        if last_record == 0 && last_round == 0 {
            return Self::default();
        }

        let records = Span::up_to(last_record);
        let batches = Span::up_to(last_batch);
        let rounds = Span::up_to(last_round);
        Self { records, batches, rounds, ..Self::UNLIMITED }
    }

    /// Whether the set is known to have sealed nothing.
    pub const fn is_empty(&self) -> bool {
        self.records.is_none() && self.rounds.is_none()
    }

    /// Widens the tenure, so that it covers a sealed proof.
    pub(crate) fn add(&mut self, proof: &ProofScope<'_>) {
        self.records = join(self.records, proof.extent.records);
        self.batches = join(self.batches, proof.extent.batches);
        self.rounds = join(self.rounds, proof.extent.rounds);
        self.times_ms = join(self.times_ms, proof.extent.times_ms);
    }

    /// Checks that the set can have sealed a proof.
    pub fn check(&self, proof: &ProofScope<'_>) -> Result<(), Excess> {
        check_span(self.records, proof.extent.records, Excess::Record)?;
        check_span(self.batches, proof.extent.batches, Excess::Batch)?;
        check_span(self.rounds, proof.extent.rounds, Excess::Round)?;
        check_span(self.times_ms, proof.extent.times_ms, Excess::Time)
    }
}

fn join(one: Option<Span>, other: Option<Span>) -> Option<Span> {
    one.into_iter().chain(other).reduce(Span::join)
}

/// A value that the proof lacks passes, such as the times of a certificate without any.
fn check_span(allowed: Option<Span>, claimed: Option<Span>, excess: Excess) -> Result<(), Excess> {
    match (allowed, claimed) {
        (_, None) => Ok(()),
        (Some(allowed), Some(claimed)) if allowed.includes(claimed) => Ok(()),
        (_, Some(_)) => Err(excess),
    }
}

/// The set that a certificate or a statement names, and its signed numbers and times.
#[derive(Clone, Copy, Debug)]
pub struct ProofScope<'a> {
    pub cluster: &'a ClusterId,
    pub set_version: u64,
    /// The signed `ordered_ms` or the statement's time, ms since 1970; `None` for a certificate without times.
    pub time_ms: Option<u64>,
    /// The tenure of a set that has sealed only this proof.
    extent: Tenure,
}

impl<'a> ProofScope<'a> {
    pub fn of_batch(certificate: &'a Certificate) -> Self {
        let signed = &certificate.attestation;
        let last = signed.first_sequence.saturating_add(u64::from(signed.count).saturating_sub(1));

        let time_ms = certificate.times.as_ref().map(|times| times.ordered_ms);
        let seen = certificate.times.iter().flat_map(|times| &times.signers).map(|time| time.seen_ms);
        let extent = Tenure {
            records: Some(Span { first: signed.first_sequence, last }),
            batches: Some(Span::of(signed.batch)),
            times_ms: time_ms.into_iter().chain(seen).map(Span::of).reduce(Span::join),
            ..Tenure::default()
        };
        Self { cluster: &signed.cluster, set_version: signed.set_version, time_ms, extent }
    }

    pub fn of_statement(statement: &'a Statement) -> Self {
        let rounds = Some(Span::of(statement.round.0));
        let times_ms = Some(Span::of(statement.time_ms));
        let extent = Tenure { rounds, times_ms, ..Tenure::default() };
        Self {
            cluster: &statement.cluster,
            set_version: statement.set_version,
            time_ms: Some(statement.time_ms),
            extent,
        }
    }
}
