//! Results of ban and reward policies.

use crate::types;
use crate::{Members, Memory, Reason, Row, Standing, Tariff};

/// The decision on one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// New standing. `Probation` has the same effect as `Good`, because the host ends probation.
    pub standing: Standing,
    /// New number of strikes.
    pub strikes: u16,
    /// Rounds until the earliest return; 0 = none. For a ban this is its length, otherwise it is only displayed.
    pub until: u32,
    /// One of the policy's [`reasons!`](crate::reasons), or none.
    pub reason: Reason,
}

impl Verdict {
    /// A standing without strikes.
    #[must_use]
    #[inline]
    pub const fn new(standing: Standing) -> Self {
        Self { standing, strikes: 0, until: 0, reason: Reason::NONE }
    }

    /// Keeps standing and strikes.
    #[must_use]
    #[inline]
    pub const fn stay(row: &Row) -> Self {
        Self { standing: row.standing, strikes: row.strikes, until: 0, reason: Reason::NONE }
    }

    /// Sets the strikes.
    #[must_use]
    #[inline]
    pub const fn strikes(mut self, strikes: u16) -> Self {
        self.strikes = strikes;
        self
    }

    /// Sets the number of rounds until the earliest return.
    #[must_use]
    #[inline]
    pub const fn until(mut self, rounds: u32) -> Self {
        self.until = rounds;
        self
    }

    /// Sets the reason: a variant of the policy's enum, or an `Option` of it.
    #[must_use]
    #[inline]
    pub fn because(mut self, reason: impl Into<Reason>) -> Self {
        self.reason = reason.into();
        self
    }

    const fn standing_code(self) -> u8 {
        match self.standing {
            Standing::Probation => Standing::Good.code(),
            Standing::Good | Standing::Warned | Standing::Suspended | Standing::Banned => self.standing.code(),
        }
    }
}

/// The result of a ban policy.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Judgement {
    standing: Vec<u8>,
    strikes: Vec<u16>,
    until: Vec<u32>,
    reasons: Vec<u16>,
}

impl Judgement {
    /// Judges each row.
    #[inline]
    pub fn each(members: &Members<'_>, mut rule: impl FnMut(Row) -> Verdict) -> Self {
        let mut all = Self::of(members.len());
        for (row, out) in members.rows().zip(all.outputs()) {
            put(rule(row), out);
        }
        all
    }

    /// Judges each row, with the member's memory.
    #[inline]
    pub fn each_with(
        members: &Members<'_>,
        memory: &mut Memory,
        mut rule: impl FnMut(Row, &mut [u8]) -> Verdict,
    ) -> Self {
        let mut all = Self::of(members.len());
        for ((row, out), block) in members.rows().zip(all.outputs()).zip(memory.blocks()) {
            put(rule(row, block), out);
        }
        all
    }

    fn of(len: usize) -> Self {
        Self { standing: vec![0; len], strikes: vec![0; len], until: vec![0; len], reasons: vec![0; len] }
    }

    fn outputs(&mut self) -> impl Iterator<Item = Place<'_>> {
        let places = self.standing.iter_mut().zip(&mut self.strikes).zip(&mut self.until).zip(&mut self.reasons);
        places.map(|(((standing, strikes), until), reason)| (standing, strikes, until, reason))
    }

    pub(crate) fn into_wit(self, memory: Vec<u8>) -> types::Judgement {
        types::Judgement {
            strikes: self.strikes,
            standing: self.standing,
            until: self.until,
            reasons: self.reasons,
            memory,
        }
    }
}

type Place<'a> = (&'a mut u8, &'a mut u16, &'a mut u32, &'a mut u16);

#[inline]
fn put(verdict: Verdict, (standing, strikes, until, reason): Place<'_>) {
    *standing = verdict.standing_code();
    *strikes = verdict.strikes;
    *until = verdict.until;
    *reason = verdict.reason.code();
}

/// The payment for one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Pay {
    /// Points. Negative points are subtracted from the earned ones.
    pub points: i64,
    /// One of the policy's [`reasons!`](crate::reasons), or none.
    pub reason: Reason,
}

impl Pay {
    /// No points.
    pub const NOTHING: Self = Self::points(0);

    /// A payment without a reason.
    #[must_use]
    #[inline]
    pub const fn points(points: i64) -> Self {
        Self { points, reason: Reason::NONE }
    }

    /// Sets the reason: a variant of the policy's enum, or an `Option` of it.
    #[must_use]
    #[inline]
    pub fn because(mut self, reason: impl Into<Reason>) -> Self {
        self.reason = reason.into();
        self
    }
}

/// The result of a reward policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settlement {
    points: Vec<i64>,
    reasons: Vec<u16>,
    tariff: Tariff,
}

impl Settlement {
    /// Pays each row. The tariff is [`Tariff::USUAL`] unless it is set with [`Settlement::tariff`].
    #[inline]
    pub fn each(members: &Members<'_>, mut rule: impl FnMut(Row) -> Pay) -> Self {
        let mut all = Self::of(members.len());
        for (row, (points, reason)) in members.rows().zip(all.points.iter_mut().zip(&mut all.reasons)) {
            let pay = rule(row);
            *points = pay.points;
            *reason = pay.reason.code();
        }

        all
    }

    /// Pays each row, with the member's memory.
    #[inline]
    pub fn each_with(members: &Members<'_>, memory: &mut Memory, mut rule: impl FnMut(Row, &mut [u8]) -> Pay) -> Self {
        let mut all = Self::of(members.len());
        let outputs = all.points.iter_mut().zip(&mut all.reasons);
        for ((row, (points, reason)), block) in members.rows().zip(outputs).zip(memory.blocks()) {
            let pay = rule(row, block);
            *points = pay.points;
            *reason = pay.reason.code();
        }

        all
    }

    /// Sets the penalty for over-claims and the fees for records.
    #[must_use]
    pub const fn tariff(mut self, tariff: Tariff) -> Self {
        self.tariff = tariff;
        self
    }

    fn of(len: usize) -> Self {
        Self { points: vec![0; len], reasons: vec![0; len], tariff: Tariff::USUAL }
    }

    pub(crate) fn into_wit(self, memory: Vec<u8>) -> types::Settlement {
        types::Settlement { points: self.points, reasons: self.reasons, memory, tariff: self.tariff }
    }
}

impl Tariff {
    /// The default: over-claims cost 1,000 basis points of the excess, but at least 1 point, and records are free.
    pub const USUAL: Self = Self { overclaim_bp: 1_000, overclaim_min: 1, record_fee: 0, record_fee_kib: 0 };

    /// Sets the penalty for claiming too much: a share of the excess in basis points (up to 10,000), and its minimum in
    /// points (up to 1,000).
    #[must_use]
    pub const fn overclaim(mut self, share_bp: u32, at_least: u32) -> Self {
        self.overclaim_bp = share_bp;
        self.overclaim_min = at_least;
        self
    }

    /// Sets the fee of a record in points: a fixed part, and one for each KiB of its body (up to 1,000 each).
    #[must_use]
    pub const fn records(mut self, each: u32, per_kib: u32) -> Self {
        self.record_fee = each;
        self.record_fee_kib = per_kib;
        self
    }
}
