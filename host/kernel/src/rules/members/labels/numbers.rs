//! The labels that policies read as numbers, such as the bytes that each member has served.
//!
//! A policy reads only digits. A super therefore converts the other forms of a number before it stores a label.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use crate::base::decimal::{BILLION, Decimal};
use crate::base::format::pluralize;
use crate::base::plain;
use crate::model::members::labels::{Labels, parse_number};
use crate::model::policies::columns::labels::NO_NUMBER;
use crate::model::policies::{Extra, PolicyRow, Slot};
use crate::{Digest, Rejection, State};

/// Rounding may move one of this many parts of a column's sum.
const ROUNDING_PARTS: u128 = 1_000;
const SHOWN_CHARS: usize = 40;

/// Why a text gives no number for a policy. The message follows a subject, such as "the value".
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NumberProblem {
    Malformed,
    TooLarge,
    AmbiguousMark,
    SignificantFraction,
}

impl fmt::Display for NumberProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Malformed => "is no number; write digits, without a unit",
            Self::TooLarge => "has more than 18 digits; use a larger unit for all nodes",
            Self::AmbiguousMark => "has a point or comma that can group digits or begin a fraction; write only digits",
            Self::SignificantFraction => {
                "has a fraction, and rounding would change the shares; use a smaller unit for all nodes"
            }
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoundedNumber {
    pub value: i64,
    /// The distance from the written number, in billionths.
    error: u32,
}

impl RoundedNumber {
    fn of(number: Decimal) -> Result<Self, NumberProblem> {
        let value = number.rounded().and_then(|value| i64::try_from(value).ok());
        let value = value.filter(|value| *value != NO_NUMBER).ok_or(NumberProblem::TooLarge)?;
        Ok(Self { value, error: number.billionths.min(BILLION - number.billionths) })
    }

    pub const fn is_exact(self) -> bool {
        self.error == 0
    }
}

/// Reads the values of one label together: `1,200,000` shows what the comma of `600,000` means, and the sum shows
/// whether the fractions matter.
pub fn read_column<'a>(cells: impl Iterator<Item = &'a str>) -> Vec<Result<RoundedNumber, NumberProblem>> {
    let readings = |cell| ['.', ','].map(|mark| Decimal::parse(cell, mark).map(RoundedNumber::of));
    let readings: Vec<_> = cells.map(readings).collect();
    let has_decimal_point = readings.iter().any(|pair| matches!(pair, [Some(_), None]));
    let has_decimal_comma = readings.iter().any(|pair| matches!(pair, [None, Some(_)]));

    let choose = |pair: [Option<Result<RoundedNumber, NumberProblem>>; 2]| match pair {
        [None, None] => Err(NumberProblem::Malformed),
        [Some(with_point), Some(with_comma)] if with_point == with_comma => with_point,
        [Some(with_point), _] if has_decimal_point && !has_decimal_comma => with_point,
        [_, Some(with_comma)] if has_decimal_comma && !has_decimal_point => with_comma,
        // In a column with both conventions, a fraction may be a mistyped group of digits.
        [Some(only), None] | [None, Some(only)] if only.ok().is_none_or(RoundedNumber::is_exact) => only,
        _ => Err(NumberProblem::AmbiguousMark),
    };
    let mut numbers: Vec<_> = readings.into_iter().map(choose).collect();

    let sum: u128 = numbers.iter().flatten().map(|number| u128::from(number.value.unsigned_abs())).sum();
    let error: u128 = numbers.iter().flatten().map(|number| u128::from(number.error)).sum();
    if error * ROUNDING_PARTS > sum.saturating_mul(BILLION.into()) {
        for number in numbers.iter_mut().filter(|number| number.is_ok_and(|number| !number.is_exact())) {
            *number = Err(NumberProblem::SignificantFraction);
        }
    }
    numbers
}

/// Whether a column is meant to have numbers.
pub(crate) fn is_mostly_numbers(column: &[Result<RoundedNumber, NumberProblem>]) -> bool {
    column.iter().filter(|cell| **cell != Err(NumberProblem::Malformed)).count() * 2 > column.len()
}

/// Something about numbers in labels that an operator should know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NumberNote {
    Rounded {
        key: String,
        count: usize,
    },
    /// A table has numbers under a key that no policy reads, and lacks the key that an active policy reads.
    OtherKey {
        given: String,
        read: String,
    },
    /// Stored labels in which a policy finds no number.
    Unreadable {
        key: String,
        count: usize,
        example: String,
    },
}

impl fmt::Display for NumberNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rounded { key, count } => {
                let numbers = pluralize(count, "number is", "numbers are");
                write!(f, "{numbers} rounded, because a policy reads `{key}` as a whole number")
            }
            Self::OtherKey { given, read } => {
                write!(f, "no policy reads the numbers in `{given}`; the active policy reads `{read}`")
            }
            Self::Unreadable { key, count, example } => write!(
                f,
                "{} no whole number of at most 18 digits in the label `{key}`, but a value such as `{}`. The policy \
                 treats that label as missing",
                pluralize(count, "node has", "nodes have"),
                plain::shortened(example, SHOWN_CHARS)
            ),
        }
    }
}

/// The result of [`State::convert_numbers`].
#[derive(Default)]
pub(super) struct Conversion {
    /// The first problem of a row with its label's key, by the position of the row.
    pub problems: BTreeMap<usize, (String, NumberProblem)>,
    pub notes: Vec<NumberNote>,
}

impl State {
    /// The labels that an active, staged or previous policy reads as numbers.
    pub(super) fn number_labels(&self) -> BTreeSet<String> {
        number_labels_of(self.policies.values())
    }

    pub fn active_number_labels(&self) -> BTreeSet<String> {
        number_labels_of(Slot::OF_ROUNDS.into_iter().filter_map(|slot| Some(self.active(slot)?.1)))
    }

    /// Rewrites as digits each value that a policy reads as a number.
    pub(super) fn convert_numbers(&self, rows: &mut [BTreeMap<String, String>]) -> Conversion {
        let mut conversion = Conversion::default();
        for key in self.number_labels() {
            let cells = rows.iter_mut().enumerate().filter_map(|(at, row)| Some((at, row.get_mut(&key)?)));
            let cells: Vec<_> = cells.filter(|(_, cell)| !cell.trim().is_empty()).collect();
            let numbers = read_column(cells.iter().map(|(_, cell)| cell.as_str()));

            let count = numbers.iter().flatten().filter(|number| !number.is_exact()).count();
            if count > 0 {
                conversion.notes.push(NumberNote::Rounded { key: key.clone(), count });
            }

            for ((at, cell), number) in cells.into_iter().zip(numbers) {
                match number {
                    Ok(number) => *cell = number.value.to_string(),
                    Err(problem) => _ = conversion.problems.entry(at).or_insert_with(|| (key.clone(), problem)),
                }
            }
        }
        conversion
    }

    /// Converts the new labels of one member like a table with one row.
    pub fn convert_row(&self, labels: &mut BTreeMap<String, String>) -> Result<Vec<NumberNote>, Rejection> {
        let mut conversion = self.convert_numbers(core::slice::from_mut(labels));
        match conversion.problems.pop_first() {
            Some((_, (key, problem))) => {
                let skip = super::table::LabelSkip::NoNumber(key, problem);
                Err(Rejection::malformed(format!("no label was set: {skip}")))
            }
            None => Ok(conversion.notes),
        }
    }

    /// The labels of members in which this policy would find no number.
    pub fn unreadable_numbers(&self, policy: &Digest) -> Vec<NumberNote> {
        let keys = number_labels_of(self.policies.get(policy).into_iter());
        keys.iter().filter_map(|key| unreadable(key, self.members.values().filter_map(|it| it.label(key)))).collect()
    }

    /// The labels of a list's rows in which a policy would find no number.
    pub fn unreadable_numbers_in(&self, rows: &[&Labels]) -> Vec<NumberNote> {
        let keys = self.number_labels();
        keys.iter().filter_map(|key| unreadable(key, rows.iter().filter_map(|labels| labels.get(key)))).collect()
    }
}

fn number_labels_of<'a>(policies: impl Iterator<Item = &'a PolicyRow>) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    for column in policies.flat_map(|row| row.description.columns()) {
        if let Extra::Label(label) = column
            && label.is_number()
        {
            keys.insert(label.key);
        }
    }
    keys
}

fn unreadable<'a>(key: &str, values: impl Iterator<Item = &'a str>) -> Option<NumberNote> {
    let mut values = values.filter(|value| parse_number(value).is_none());
    let example = values.next()?.into();
    Some(NumberNote::Unreadable { key: key.into(), count: 1 + values.count(), example })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(cells: &str) -> Result<Vec<i64>, NumberProblem> {
        read_column(cells.split('|')).into_iter().map(|number| Ok(number?.value)).collect()
    }

    #[test]
    fn numbers_are_read_as_awk_python_and_spreadsheets_write_them() {
        for cells in [
            "1.2e+06|6e+05|0",
            "1,200E+06|6,00E+05|0,00E+00",
            "1200000.4|599999.5|1e-300",
            "1_200_000|600000.0|-0.0",
            "1,200,000|600,000|0",
            "1.200.000|600.000|0,25",
            "1\u{202f}200\u{202f}000|600'000|.1",
            "1.200.000|600000.0|+0",
        ] {
            assert_eq!(read(cells), Ok(vec![1_200_000, 600_000, 0]), "{cells}");
        }
        assert_eq!(read("1.234e+06|123.456|-7.5"), Ok(vec![1_234_000, 123, -8]));
        assert_eq!(read("9.223372036854775807e18"), Ok(vec![i64::MAX]));
    }

    #[test]
    fn a_number_is_never_guessed() {
        use NumberProblem::{AmbiguousMark, Malformed, SignificantFraction, TooLarge};
        for (problem, columns) in [
            (Malformed, &["6 GB", "nan", "+Inf", "#N/A", "1.2e+", "e5", ".", "-", "1.2.3", "50%", "1e99999"][..]),
            (TooLarge, &["32000000000000000000", "3.2e19", "1e32767", "-9223372036854775808"]),
            (AmbiguousMark, &["600,000|200", "1,200,000|1.200.000|600.000", "1,200,000|600,25"]),
            (SignificantFraction, &["0.6|0.3|0.1", "12.5|6|2", "1e-300", "499.5|0.1"]),
        ] {
            for cells in columns {
                assert_eq!(read(cells), Err(problem), "{cells}");
            }
        }
    }
}
