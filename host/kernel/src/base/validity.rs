//! When the end of a certificate or a token is near enough for an alert or a warning.

/// How long before the end an alert begins, at most.
pub(crate) const NOTICE_MS: u64 = 14 * 24 * 3_600_000;
/// Programs renew a certificate after two thirds of its life. With a short life, an alert must not come before that.
const LIFE_DIVISOR: u64 = 5;

/// The period in which something is valid, ms since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    pub from_ms: u64,
    pub until_ms: u64,
}

impl Validity {
    pub const fn has_ended(self, now_ms: u64) -> bool {
        self.until_ms <= now_ms
    }

    /// Whether it ends soon, or has ended.
    pub fn needs_renewal(self, now_ms: u64) -> bool {
        let notice_ms = NOTICE_MS.min(self.until_ms.saturating_sub(self.from_ms) / LIFE_DIVISOR);
        self.has_ended(now_ms) || self.until_ms - now_ms < notice_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_is_due_in_the_last_two_weeks_or_the_last_fifth() {
        const DAY_MS: u64 = 24 * 3_600_000;
        for (days, due_from) in [(90, 76), (5, 4)] {
            let validity = Validity { from_ms: 0, until_ms: days * DAY_MS };
            let times = [due_from * DAY_MS, due_from * DAY_MS + 1, u64::MAX];
            assert_eq!(times.map(|now_ms| validity.needs_renewal(now_ms)), [false, true, true]);
        }
    }
}
