//! The price of records, and what a new reward policy would do to it.

use core::fmt;

use crate::base::format::pluralize;
use crate::model::policies::Tariff;
use crate::rules::policies::limits::tariff_fits;
use crate::{Points, Settings};

/// The part of a tariff that authors pay, in points.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecordFee {
    pub each: u32,
    /// For each started KiB of the body.
    pub per_kib: u32,
}

impl RecordFee {
    pub const fn of(tariff: &Tariff) -> Self {
        Self { each: tariff.record_fee, per_kib: tariff.record_fee_kib }
    }

    pub fn for_body(self, bytes: usize) -> Points {
        let kib = bytes.div_ceil(1_024) as u64;
        let fee = u64::from(self.each).saturating_add(u64::from(self.per_kib).saturating_mul(kib));
        Points(i64::try_from(fee).unwrap_or(i64::MAX))
    }
}

impl fmt::Display for RecordFee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let points = |count: u32| pluralize(&count, "point", "points");
        match (self.each, self.per_kib) {
            (each, 0) => f.write_str(&points(each)),
            (0, per_kib) => write!(f, "{} per KiB", points(per_kib)),
            (each, per_kib) => write!(f, "{} plus {per_kib} per KiB", points(each)),
        }
    }
}

/// A fee that differs from the active one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FeeChange {
    old: RecordFee,
    new: RecordFee,
    /// The guardrails ignore a tariff that is over a limit.
    is_allowed: bool,
}

impl FeeChange {
    /// `None` if both tariffs have the same fee.
    pub fn between(active: &Tariff, requested: &Tariff, settings: &Settings) -> Option<Self> {
        let old = RecordFee::of(active);
        let new = RecordFee::of(requested);
        if old == new {
            return None;
        }

        Some(Self { old, new, is_allowed: tariff_fits(requested, settings) })
    }
}

impl fmt::Display for FeeChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { old, new, is_allowed } = self;
        if !is_allowed {
            return write!(
                f,
                "the policy sets the fee for a record to {new}, but its tariff is over a limit, so the fee would stay \
                 at {old}. Compare the tariff with the setting guardrails.tariff_max"
            );
        }

        write!(f, "the policy would change the fee for a record from {old} to {new}")?;
        if *new == RecordFee::default() {
            f.write_str(", so records would be free")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_names_both_fees_and_says_if_it_would_be_ignored() {
        let tariff = |(record_fee, record_fee_kib)| Tariff { record_fee, record_fee_kib, ..Tariff::default() };
        let settings = Settings { tariff_max: 10, ..Settings::default() };
        let change = |old, new| FeeChange::between(&tariff(old), &tariff(new), &settings);
        assert_eq!(change((5, 2), (5, 2)), None);

        for (old, new, expected) in [
            ((0, 0), (5, 2), "from 0 points to 5 points plus 2 per KiB"),
            ((0, 1), (0, 0), "from 1 point per KiB to 0 points, so records would be free"),
            ((5, 0), (11, 0), "the fee would stay at 5 points"),
        ] {
            let text = change(old, new).unwrap().to_string();
            assert!(text.contains(expected), "{text}");
        }
    }
}
