//! Amounts of a currency. They are whole numbers of its smallest unit, so no digit is lost to floating point.

/// The most decimals of a currency. A `u128` has 38 digits, and Ethereum's tokens have at most 18 decimals.
pub const MAX_DECIMALS: u8 = 30;

/// Why a text is no amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AmountError {
    #[error("write digits with an optional decimal point, such as 1000 or 0.25, and no separators of thousands")]
    Malformed,
    #[error("this amount needs --decimals {0} or more")]
    TooPrecise(usize),
    #[error("this amount is too large")]
    TooLarge,
}

/// The number of decimals of a currency: one token is 10 to that power units.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decimals(u8);

impl Decimals {
    pub fn new(decimals: u8) -> Self {
        Self(decimals.min(MAX_DECIMALS))
    }

    /// The units of one token.
    pub const fn token(self) -> u128 {
        10_u128.pow(self.0 as u32)
    }

    /// Converts decimal tokens to units.
    pub fn parse(self, text: &str) -> Result<u128, AmountError> {
        let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
        let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        if !is_number(whole) || !is_number(fraction) {
            return Err(AmountError::Malformed);
        }
        let width = usize::from(self.0);
        // Zeros count too: in many countries `1.000` means a thousand.
        let fraction = if text.contains('.') { fraction } else { "" };
        if fraction.len() > width {
            return Err(AmountError::TooPrecise(fraction.len()));
        }
        format!("{whole}{fraction:0<width$}").parse().map_err(|_| AmountError::TooLarge)
    }

    /// Converts units to decimal tokens, without zeros at the end.
    pub fn format(self, units: u128) -> String {
        let (whole, fraction, width) = (units / self.token(), units % self.token(), usize::from(self.0));
        if fraction == 0 {
            return whole.to_string();
        }
        format!("{whole}.{fraction:0width$}").trim_end_matches('0').into()
    }
}

/// `budget × points / total`, rounded down, for `points` of at most `total`. The product itself may exceed a `u128`.
pub fn share(budget: u128, points: u64, total: u64) -> u128 {
    let (points, total) = (u128::from(points), u128::from(total.max(1)));
    budget / total * points + budget % total * points / total
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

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
    fn fuzz_amounts() {
        let decimals = Decimals::new(18);
        fuzz::round_trip(
            [0, 1, decimals.token(), u128::MAX],
            |units| decimals.format(*units).into_bytes(),
            |bytes| decimals.parse(std::str::from_utf8(bytes).ok()?).ok(),
        );
    }

    #[test]
    fn a_share_is_rounded_down() {
        assert_eq!([640, 639, 1].map(|points| share(1_000, points, 1_280)), [500, 499, 0]);
        assert_eq!(share(u128::MAX, u64::MAX, u64::MAX), u128::MAX);
        assert_eq!(share(u128::MAX, 1, u64::MAX), (1 << 64) + 1);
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
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn a_division_leaves_less_than_one_unit_for_each_share(budget in budgets(), mut points in points()) {
            points.sort_unstable();
            let total = points.iter().sum();
            let shares: Vec<u128> = points.iter().map(|points| share(budget, *points, total)).collect();
            let rest = shares.iter().try_fold(budget, |rest, share| rest.checked_sub(*share));
            prop_assert!(rest.is_some_and(|rest| rest < points.len() as u128));
            prop_assert!(shares.is_sorted());
        }

        #[test]
        fn a_share_is_the_exact_quotient(budget in budgets(), points in points()) {
            let total = points.iter().sum();
            for points in points {
                let exact = budget.checked_mul(points.into()).map(|product| product / u128::from(total));
                prop_assert!(exact.is_none_or(|exact| exact == share(budget, points, total)));
            }
        }

        #[test]
        fn units_are_read_as_they_were_written(units in budgets(), decimals in 0..=MAX_DECIMALS) {
            let decimals = Decimals::new(decimals);
            prop_assert_eq!(decimals.parse(&decimals.format(units)), Ok(units));
        }
    }
}
