//! Reads numbers as people and programs write them: `1 000`, `1.000.000`, `1,250.75`, `1.2e+10`.
//!
//! A point or a comma begins the fraction in some regions, and groups digits in others. So a text has two readings.

/// The fraction of a [`Decimal`] has this many steps.
pub const BILLION: u32 = 1_000_000_000;
const FRACTION_DIGITS: i64 = 9;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decimal {
    /// The number without its fraction; `None` if it is too large.
    pub whole: Option<i128>,
    /// 0 only if the number has no fraction at all.
    pub billionths: u32,
    pub has_exponent: bool,
    is_negative: bool,
}

impl Decimal {
    /// Reads a text in which `decimal_mark` begins the fraction.
    pub fn parse(text: &str, decimal_mark: char) -> Option<Self> {
        let compact = text.trim().replace('_', "");
        let is_negative = compact.starts_with(['-', '\u{2212}']);
        let unsigned = compact.strip_prefix(['+', '-', '\u{2212}']).unwrap_or(&compact);
        let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
            Some((mantissa, exponent)) => (mantissa, Some(exponent.parse::<i16>().ok()?)),
            None => (unsigned, None),
        };

        let (grouped, fraction) = mantissa.split_once(decimal_mark).unwrap_or((mantissa, ""));
        // No program groups digits before an exponent, so `1.234e+10` has only one reading.
        if exponent.is_some() && !is_digits(grouped) {
            return None;
        }

        let mut digits = ungroup(grouped)?;
        let point = digits.len() as i64 + i64::from(exponent.unwrap_or(0));
        digits.push_str(fraction);
        if digits.is_empty() || !is_digits(&digits) {
            return None;
        }

        let mut number = Self { whole: Some(0), billionths: 0, has_exponent: exponent.is_some(), is_negative };
        for (position, digit) in (1..).zip(digits.bytes()).filter(|(_, digit)| *digit != b'0') {
            number.add_digit(digit - b'0', point - position);
        }
        Some(number)
    }

    /// Adds `digit` times ten to the `power`.
    fn add_digit(&mut self, digit: u8, power: i64) {
        if let Ok(power) = u32::try_from(power) {
            let value = 10_i128.checked_pow(power).and_then(|unit| unit.checked_mul(self.sign() * i128::from(digit)));
            self.whole = self.whole.zip(value).and_then(|(whole, value)| whole.checked_add(value));
        } else if let Ok(power) = u32::try_from(power + FRACTION_DIGITS) {
            self.billionths += u32::from(digit) * 10_u32.pow(power);
        } else {
            self.billionths = self.billionths.max(1);
        }
    }

    const fn sign(self) -> i128 {
        if self.is_negative { -1 } else { 1 }
    }

    /// The nearest whole number; `None` if it is too large.
    pub fn rounded(self) -> Option<i128> {
        if self.billionths < BILLION / 2 { self.whole } else { self.whole?.checked_add(self.sign()) }
    }
}

/// Whether programs write this character between groups of digits, or before a fraction.
fn is_mark(c: char) -> bool {
    c.is_whitespace() || ".,'\u{2019}".contains(c)
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Removes the marks between groups of three digits. `None` if the text has different marks, or groups of another length.
fn ungroup(text: &str) -> Option<String> {
    let Some(mark) = text.chars().find(|c| is_mark(*c)) else { return Some(text.into()) };
    let groups: Vec<&str> = text.split(mark).collect();
    let (first, others) = groups.split_first()?;

    let has_valid_lengths = (1..=3).contains(&first.len()) && others.iter().all(|group| group.len() == 3);
    (has_valid_lengths && *first != "0" && groups.iter().all(|group| is_digits(group))).then(|| groups.concat())
}
