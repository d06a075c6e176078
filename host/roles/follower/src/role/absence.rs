//! Limits the log lines about the time in which no super pings this follower. Each reason is logged once, then at
//! growing intervals. The end is logged with the duration.

use std::collections::BTreeMap;
use std::time::Duration;

use local::retry::RetryDelay;
use net::platform::Platform;
use tokio::time::Instant;

/// A reason is logged again after this time, then after twice as long, and so on.
const FIRST_REPEAT_DELAY: Duration = Duration::from_secs(60);
/// Longest time between two log lines for a reason.
const MAX_REPEAT_DELAY: Duration = Duration::from_secs(3_600);
/// Number of different reasons that are remembered.
const REASONS: usize = 32;
/// Smaller clock differences are not reported, ms. Messages take time, and nothing depends on seconds.
const CLOCK_TOLERANCE_MS: u64 = 10_000;

/// The current absence and the reasons that were logged.
#[derive(Debug, Default)]
pub struct Absence {
    since: Option<Instant>,
    /// Each logged reason, when it may be logged again, and the intervals after that.
    reasons: BTreeMap<String, (Instant, RetryDelay)>,
    clock_off_ms: Option<i64>,
}

impl Absence {
    /// Starts an absence: no super pings this node now.
    pub fn begin(&mut self) {
        self.since.get_or_insert_with(Instant::now);
    }

    /// Whether to log this reason now.
    pub fn is_due(&mut self, reason: &str) -> bool {
        let now = Instant::now();
        if let Some((due, interval)) = self.reasons.get_mut(reason) {
            if now < *due {
                return false;
            }
            *due = now + interval.after_failure();
            return true;
        }

        if self.reasons.len() >= REASONS {
            self.reasons.clear();
        }
        let mut interval = RetryDelay::new(FIRST_REPEAT_DELAY, MAX_REPEAT_DELAY);
        self.reasons.insert(reason.to_owned(), (now + interval.after_failure(), interval));
        true
    }

    /// How long the absence has lasted, if at least a second.
    pub fn duration(&self) -> Option<Duration> {
        self.since.map(|since| since.elapsed()).filter(|lasts| *lasts >= Duration::from_secs(1))
    }

    /// Ends an absence; returns how long it lasted.
    pub fn end(&mut self) -> Option<Duration> {
        self.reasons.clear();
        self.since.take().map(|since| since.elapsed())
    }

    /// Compares this machine's clock with a super's, both in ms since 1970. Returns the difference if it should be
    /// logged: when it begins, and when it changes. Negative: this clock is behind.
    pub fn compare_clocks(&mut self, ours_ms: u64, theirs_ms: u64) -> Option<i64> {
        let off_ms = i64::try_from(ours_ms).unwrap_or(i64::MAX).saturating_sub_unsigned(theirs_ms);
        let off_ms = Some(off_ms).filter(|off_ms| off_ms.unsigned_abs() > CLOCK_TOLERANCE_MS);
        let before = std::mem::replace(&mut self.clock_off_ms, off_ms);
        off_ms.filter(|off_ms| before.is_none_or(|before| before.abs_diff(*off_ms) > CLOCK_TOLERANCE_MS))
    }

    /// The difference at the last comparison, ms; `None` if it was at most `CLOCK_TOLERANCE_MS`.
    pub const fn clock_off_ms(&self) -> Option<i64> {
        self.clock_off_ms
    }
}

/// Detects that the process was paused: the machine slept, or somebody stopped it.
#[derive(Debug)]
pub struct PauseDetector<'a> {
    platform: &'a dyn Platform,
    expected_wake: Duration,
}

impl<'a> PauseDetector<'a> {
    /// Call this before a wait that takes at most `within`.
    pub fn before(platform: &'a dyn Platform, within: Duration) -> Self {
        Self { platform, expected_wake: platform.since_boot() + within }
    }

    /// How much later than expected the process woke up.
    pub fn delay(&self) -> Duration {
        self.platform.since_boot().saturating_sub(self.expected_wake)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_reason_is_logged_at_once_and_then_less_and_less_often() {
        let mut absence = Absence::default();
        absence.begin();
        let mut logged = Vec::new();
        for second in 0..=8 * 3_600_u64 {
            if absence.is_due("cannot be reached") {
                logged.push(second);
            }
            assert_eq!(absence.is_due("another reason"), logged.last() == Some(&second));
            tokio::time::advance(Duration::from_secs(1)).await;
        }

        assert_eq!(logged[..4], [0, 60, 180, 420], "{logged:?}");
        assert!(logged.len() < 16 && logged.windows(2).all(|two| two[1] - two[0] <= 3_600), "{logged:?}");

        assert_eq!(absence.end(), Some(Duration::from_secs(8 * 3_600 + 1)));
        assert!(absence.duration().is_none() && absence.end().is_none() && absence.is_due("cannot be reached"));
    }

    #[test]
    fn a_wrong_clock_is_reported_once_and_when_it_changes() {
        let mut absence = Absence::default();
        for (ours, reported) in [
            (1_000_000, None),
            (1_009_000, None),
            (1_020_000, Some(20_000)),
            (1_021_000, None),
            (900_000, Some(-100_000)),
            (1_000_000, None),
            (900_000, Some(-100_000)),
        ] {
            assert_eq!(absence.compare_clocks(ours, 1_000_000), reported, "{ours}");
        }
        assert_eq!(absence.clock_off_ms(), Some(-100_000));
    }

    #[test]
    fn a_process_that_wakes_in_time_has_not_slept() {
        let platform = &*net::platform::system();
        assert_eq!(PauseDetector::before(platform, Duration::from_secs(60)).delay(), Duration::ZERO);
        let expected_wake = platform.since_boot().saturating_sub(Duration::from_secs(7));
        let stopped = PauseDetector { platform, expected_wake };
        assert!(stopped.delay() >= Duration::from_secs(7));
    }
}
