//! What the points of a payout are worth. Amounts are whole numbers of a currency's smallest unit, so no digit is lost to
//! floating point. Each address gets one amount, which is rounded down.

use core::fmt;
use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use super::address::PayoutAddress;
use super::payout::PayoutRow;
use crate::base::format::decimal;

/// The most decimals of a currency. A `u128` has 38 digits, and Ethereum's tokens have at most 18 decimals.
pub const MAX_DECIMALS: u8 = 30;
/// A point can be worth less than a unit, so a rate may have this many more decimals than its currency.
const RATE_DECIMALS: usize = 18;
/// The significant digits of a rate that is suggested in place of a budget.
const SUGGESTED_DIGITS: u32 = 6;

/// Why a text is no amount, or an amount cannot be computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AmountError {
    #[n(0)]
    Malformed,
    /// The currency would need this number of decimals.
    #[n(1)]
    TooPrecise(#[n(0)] usize),
    #[n(2)]
    TooLarge,
    #[n(3)]
    Zero,
}

impl fmt::Display for AmountError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Malformed => f.write_str(
                "write digits with an optional decimal point, such as 1000 or 0.25, and no separators of thousands",
            ),
            Self::TooPrecise(decimals) => write!(f, "this amount needs {decimals} decimals or more"),
            Self::TooLarge => f.write_str("this amount is too large"),
            Self::Zero => f.write_str("this amount must be above zero"),
        }
    }
}

impl core::error::Error for AmountError {}

/// The number of decimals of a currency: one token is 10 to that power units.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct Decimals(#[n(0)] u8);

impl Decimals {
    pub fn new(decimals: u8) -> Self {
        Self(decimals.min(MAX_DECIMALS))
    }

    pub const fn get(self) -> u8 {
        self.0
    }

    /// The units of one token.
    pub const fn token(self) -> u128 {
        10_u128.saturating_pow(self.0 as u32)
    }

    /// Converts decimal tokens to units.
    pub fn parse(self, text: &str) -> Result<u128, AmountError> {
        self.parse_fraction(text, 0).map(|(units, _)| units)
    }

    /// Converts decimal tokens with up to `extra` further decimals to units, as a numerator and a denominator.
    fn parse_fraction(self, text: &str, extra: usize) -> Result<(u128, u64), AmountError> {
        let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
        let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        if !is_number(whole) || !is_number(fraction) {
            return Err(AmountError::Malformed);
        }

        let width = usize::from(self.0);
        // Zeros count too: in many countries `1.000` means a thousand.
        let fraction = if text.contains('.') { fraction } else { "" };
        if fraction.len() > width + extra {
            return Err(AmountError::TooPrecise(fraction.len() - extra));
        }

        let numerator = format!("{whole}{fraction:0<width$}").parse().map_err(|_| AmountError::TooLarge)?;
        Ok((numerator, 10_u64.pow(fraction.len().saturating_sub(width) as u32)))
    }

    /// Converts units to decimal tokens, without zeros at the end.
    pub fn format(self, units: u128) -> String {
        decimal(units, self.0.into())
    }
}

/// What the value of a [`Price`] pays for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Basis {
    /// One point.
    #[n(0)]
    Rate,
    /// All points of the payout.
    #[n(1)]
    Budget,
}

/// The price of a payout.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Price {
    #[n(0)]
    pub basis: Basis,
    /// Decimal tokens, without needless zeros.
    #[n(1)]
    pub value: String,
    #[n(2)]
    pub decimals: Decimals,
}

impl Price {
    /// Reads a price in decimal tokens.
    pub fn new(basis: Basis, text: &str, decimals: Decimals) -> Result<Self, AmountError> {
        if (Self { basis, value: text.into(), decimals }).fraction(1)?.0 == 0 {
            return Err(AmountError::Zero);
        }
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        let value = format!("{:0>1}.{}", whole.trim_start_matches('0'), fraction.trim_end_matches('0'));
        Ok(Self { basis, value: value.trim_end_matches('.').into(), decimals })
    }

    /// Checks a price from a command, for a payout of `total` points.
    pub(crate) fn check(&self, total: u64) -> Result<(), AmountError> {
        if Self::new(self.basis, &self.value, Decimals::new(self.decimals.0))? != *self {
            return Err(AmountError::Malformed);
        }
        self.amount(total, total).map(drop)
    }

    /// The budget in units; `None` for a rate.
    pub fn budget(&self) -> Option<u128> {
        self.decimals.parse(&self.value).ok().filter(|_| self.basis == Basis::Budget)
    }

    /// The rate at which `total` points cost this budget, rounded down; `None` if this price is a rate.
    pub fn covering_rate(&self, total: u64) -> Option<String> {
        let budget = self.budget()?;
        let total = u128::from(total.max(1));
        let mut rate = budget / total;
        let mut rest = budget % total;

        let mut extra = 0;
        while rate < 10_u128.pow(SUGGESTED_DIGITS - 1) && extra < RATE_DECIMALS {
            (rate, rest) = (rate * 10 + rest * 10 / total, rest * 10 % total);
            extra += 1;
        }
        let digits = rate.checked_ilog10().map_or(0, |power| power + 1);
        rate -= rate % 10_u128.pow(digits.saturating_sub(SUGGESTED_DIGITS));
        Some(decimal(rate, u32::from(self.decimals.0) + extra as u32))
    }

    /// The fewest points whose amount is not 0 in a payout of `total` points; `None` if [`Price::check`] refuses the price.
    pub(crate) fn points_of_one_unit(&self, total: u64) -> Option<i64> {
        let (units, points) = self.fraction(total).ok().filter(|(units, _)| *units > 0)?;
        i64::try_from(u128::from(points).div_ceil(units)).ok()
    }

    /// The units for some points of a payout of `total` points, rounded down.
    pub fn amount(&self, points: u64, total: u64) -> Result<u128, AmountError> {
        multiply(self.fraction(total)?, points)
    }

    /// The units for one point, as a numerator and a denominator.
    fn fraction(&self, total: u64) -> Result<(u128, u64), AmountError> {
        match self.basis {
            Basis::Rate => self.decimals.parse_fraction(&self.value, RATE_DECIMALS),
            Basis::Budget => Ok((self.decimals.parse(&self.value)?, total)),
        }
    }
}

/// `numerator × points / denominator`, rounded down. The product itself may exceed a `u128`.
fn multiply((numerator, denominator): (u128, u64), points: u64) -> Result<u128, AmountError> {
    let points = u128::from(points);
    let denominator = u128::from(denominator.max(1));
    let whole = (numerator / denominator).checked_mul(points);
    whole
        .and_then(|whole| whole.checked_add(numerator % denominator * points / denominator))
        .ok_or(AmountError::TooLarge)
}

/// Points, and the amount for them in units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Due {
    pub points: u64,
    pub amount: u128,
}

impl Due {
    fn plus(self, other: Self) -> Result<Self, AmountError> {
        let sums = self.points.checked_add(other.points).zip(self.amount.checked_add(other.amount));
        sums.map(|(points, amount)| Self { points, amount }).ok_or(AmountError::TooLarge)
    }
}

/// What one address gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Line {
    /// Number of its rows in the last payout.
    pub nodes: u64,
    /// From the last payout.
    pub last: Due,
    /// From all payouts of the sheet.
    pub cumulative: Due,
}

/// One line for each address of one or more payouts.
#[derive(Debug)]
pub struct Sheet {
    pub decimals: Decimals,
    pub lines: BTreeMap<PayoutAddress, Line>,
    /// The sum of the last payout's lines.
    pub last: Due,
    /// The sum of all payouts.
    pub cumulative: Due,
}

impl Sheet {
    pub fn new(decimals: Decimals) -> Self {
        Self { decimals, lines: BTreeMap::new(), last: Due::default(), cumulative: Due::default() }
    }

    /// Adds all rows of the next payout. Without a price, only its points count. Each payout is rounded with its own
    /// decimals, as owners see it, and then converted. So a later one never lowers a cumulative amount.
    /// A returned row gets nothing, and nobody else gets its part of a budget.
    pub fn add(
        &mut self,
        rows: &[PayoutRow],
        price: Option<&Price>,
        is_returned: impl Fn(usize) -> bool,
    ) -> Result<(), AmountError> {
        self.lines.values_mut().for_each(|line| (line.nodes, line.last) = (0, Due::default()));
        let mut total = 0_u64;
        for (position, row) in rows.iter().enumerate() {
            let points = row.points.0.unsigned_abs();
            total = total.checked_add(points).ok_or(AmountError::TooLarge)?;
            if !is_returned(position) {
                let line = self.lines.entry(row.address.clone()).or_default();
                line.nodes += 1;
                line.last.points += points;
            }
        }

        let fraction = match price {
            Some(price) => price.fraction(total)?,
            None => (0, 1),
        };
        let from = price.map_or(self.decimals, |price| price.decimals).token();
        let to = self.decimals.token();
        self.last = Due::default();
        for line in self.lines.values_mut() {
            let amount = multiply(fraction, line.last.points)?;
            let converted = if to > from { amount.checked_mul(to / from) } else { Some(amount / (from / to)) };
            line.last.amount = converted.ok_or(AmountError::TooLarge)?;
            line.cumulative = line.cumulative.plus(line.last)?;
            self.last = self.last.plus(line.last)?;
        }

        self.cumulative = self.cumulative.plus(self.last)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{NodeId, Points};

    fn price(basis: Basis, text: &str, decimals: u8) -> Price {
        Price::new(basis, text, Decimals::new(decimals)).unwrap()
    }

    #[test]
    fn the_covering_rate_spends_almost_all_of_the_budget_and_never_more() {
        for (budget, decimals, total, expected) in [
            ("900", 2, 450, "2"),
            ("900", 2, 7, "128.571"),
            ("1", 0, 3_000_000, "0.000000333333"),
            ("5000", 18, 1_234_567, "0.00405"),
            ("0.000000000000000000000000000001", 30, 3, "0.000000000000000000000000000000333333"),
        ] {
            let budget = price(Basis::Budget, budget, decimals);
            let rate = budget.covering_rate(total).unwrap();
            assert_eq!(rate, expected);
            assert!(price(Basis::Rate, &rate, decimals).amount(total, total).unwrap() <= budget.budget().unwrap());
        }
        assert_eq!(price(Basis::Rate, "1", 2).covering_rate(5), None);
    }

    fn rows(rows: &[(&str, i64)]) -> Vec<PayoutRow> {
        let row = |&(address, points): &(&str, i64)| PayoutRow {
            node: NodeId([1; 32]),
            name: String::new(),
            owner: None,
            address: PayoutAddress::parse(address).unwrap(),
            points: Points(points),
            points_before: None,
        };
        rows.iter().map(row).collect()
    }

    #[test]
    fn tokens_become_units_exactly() {
        let parse = |text, decimals| Decimals::new(decimals).parse(text);
        assert_eq!(parse("2.5", 18), Ok(2_500_000_000_000_000_000));
        assert_eq!((parse("1000", 0), parse("0.000001", 6), parse("007.50", 2)), (Ok(1_000), Ok(1), Ok(750)));
        assert_eq!(parse("0.0000001", 6), Err(AmountError::TooPrecise(7)));
        assert_eq!(parse("1.000", 0), Err(AmountError::TooPrecise(3)));
        assert_eq!(parse("1000000000", 30), Err(AmountError::TooLarge));
        for text in ["", ".", "1.", ".5", "1,000", "1 000", "-1", "+1", "1e6", "1.2.3", "١"] {
            assert_eq!(parse(text, 6), Err(AmountError::Malformed), "{text}");
        }

        let six = Decimals::new(6);
        assert_eq!([0, 1, 10_000_000, 10_500_000].map(|units| six.format(units)), ["0", "0.000001", "10", "10.5"]);
    }

    #[test]
    fn a_rate_can_be_finer_than_its_currency() {
        let rate = price(Basis::Rate, "00.001250", 2);
        assert_eq!((rate.value.as_str(), rate.budget()), ("0.00125", None));
        assert_eq!([7, 8, 8_000].map(|points| rate.amount(points, 0)), [Ok(0), Ok(1), Ok(1_000)]);
        assert_eq!(
            (rate.points_of_one_unit(9), price(Basis::Budget, "2", 0).points_of_one_unit(9)),
            (Some(8), Some(5))
        );
        assert_eq!(price(Basis::Budget, "100.00", 2).value, "100");
        assert_eq!(Price::new(Basis::Rate, "0.0", Decimals::new(2)), Err(AmountError::Zero));
        assert_eq!(price(Basis::Rate, "1", 30).check(u64::MAX), Err(AmountError::TooLarge));
    }

    #[test]
    fn a_sheet_adds_payouts_and_gives_nobody_the_share_of_a_returned_row() {
        let mut sheet = Sheet::new(Decimals::new(0));
        sheet.add(&rows(&[("a", 1), ("b", 1), ("a", 1)]), Some(&price(Basis::Budget, "100", 0)), |_| false).unwrap();
        sheet.add(&rows(&[("b", 5), ("c", 5)]), Some(&price(Basis::Budget, "10", 0)), |at| at == 1).unwrap();
        let amounts: Vec<_> = sheet.lines.values().map(|line| (line.last.amount, line.cumulative.amount)).collect();
        assert_eq!((amounts, sheet.cumulative), (vec![(0, 66), (5, 38)], Due { points: 8, amount: 104 }));
        let rate = price(Basis::Rate, "1", 30);
        let added = Sheet::new(rate.decimals).add(&rows(&[("a", i64::MAX)]), Some(&rate), |_| false);
        assert_eq!(added, Err(AmountError::TooLarge));
    }

    /// Numbers of every magnitude.
    fn budgets() -> impl Strategy<Value = u128> {
        (any::<u128>(), 0..128_u32).prop_map(|(bits, shift)| bits >> shift)
    }

    /// At most 31 numbers, whose sum fits a `u64`.
    fn points() -> impl Strategy<Value = Vec<u64>> {
        prop::collection::vec((any::<u64>(), 5..64_u32).prop_map(|(bits, shift)| (bits >> shift).max(1)), 1..32)
    }

    proptest! {
        #[test]
        fn shares_are_exact_and_leave_less_than_a_unit_each(budget in budgets(), points in points()) {
            let total = points.iter().sum();
            let mut rest = budget;
            for points in &points {
                let share = multiply((budget, total), *points).unwrap();
                let exact = budget.checked_mul((*points).into()).map(|product| product / u128::from(total));
                prop_assert!(exact.is_none_or(|exact| exact == share));
                rest = rest.checked_sub(share).unwrap();
            }
            prop_assert!(rest < points.len() as u128);
        }

        #[test]
        fn units_are_read_as_they_were_written(units in budgets(), decimals in 0..=MAX_DECIMALS) {
            let decimals = Decimals::new(decimals);
            prop_assert_eq!(decimals.parse(&decimals.format(units)), Ok(units));
        }
    }
}
