//! Waits between retries.

use std::time::Duration;

/// A wait that doubles with each failure, up to a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryDelay {
    first: Duration,
    max: Duration,
    failures: u32,
}

impl RetryDelay {
    /// The first wait is `first`, and none is longer than `max`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, failures: 0 }
    }

    /// The wait after one more failure.
    pub fn after_failure(&mut self) -> Duration {
        let wait = doubled(self.first, self.failures, self.max);
        self.failures = self.failures.saturating_add(1);
        wait
    }

    /// Starts again with the first wait, after a success.
    pub const fn reset(&mut self) {
        self.failures = 0;
    }
}

/// Doubles a wait `times` times, up to `max`.
pub fn doubled(first: Duration, times: u32, max: Duration) -> Duration {
    first.saturating_mul(1 << times.min(20)).min(max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_up_to_the_limit_and_start_again_after_a_success() {
        let mut delay = RetryDelay::new(Duration::from_secs(1), Duration::from_secs(5));
        let mut next = || delay.after_failure().as_secs();
        assert_eq!([next(), next(), next(), next(), next()], [1, 2, 4, 5, 5]);
        delay.reset();
        assert_eq!(delay.after_failure().as_secs(), 1);
        delay.failures = u32::MAX;
        assert_eq!(delay.after_failure().as_secs(), 5);
    }
}
