//! How long a follower waits before it retries. Random waits prevent all followers from reconnecting at the same
//! moment.

use std::time::Duration;

use kernel::base::limits::{BACKOFF_MS, REFUSED_WAIT_MS};
use kernel::base::random::Random;
use kernel::model::members::{AdmissionError, HelloRejection};
use local::retry::doubled;
use net::known_peers::RoundTiming;
use wire::message::{RefusalMessage, Welcome};

/// Upper limit of the backoff before any welcome, ms: half the grace at default settings.
const CAP_MS: u64 = 15_000;
/// Upper limit of the backoff in long rounds, ms. The rounds may become short while the follower waits, and each one that
/// it misses costs points.
const MAX_CAP_MS: u64 = 60_000;
/// Upper limit of the wait after a loss that a super can request, ms.
pub const MAX_SPREAD_MS: u64 = 60_000;
/// First wait after a refusal that only an operator can resolve, if the super sends no wait, ms. It doubles.
const OPERATOR_WAIT_MS: u64 = 5_000;
/// Upper limit of that wait, ms: a ban may be lifted at any time, and a retry costs little.
const MAX_OPERATOR_WAIT_MS: u64 = 60_000;

/// The waits that a super requested, and the failures since its last welcome.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    spread_ms: u64,
    cap_ms: u64,
    failures: u32,
}

impl Default for Backoff {
    fn default() -> Self {
        Self { spread_ms: 1_000, cap_ms: CAP_MS, failures: 0 }
    }
}

impl Backoff {
    /// Starts with the limit of the last welcome before a restart, if there was one.
    pub fn new(timing: Option<RoundTiming>) -> Self {
        let cap_ms = timing.map_or(CAP_MS, |timing| timing.backoff_cap_ms.clamp(BACKOFF_MS, MAX_CAP_MS));
        Self { cap_ms, ..Self::default() }
    }

    /// Stores the limits from a super's welcome, and resets the failures.
    pub fn reset(&mut self, welcome: &Welcome) {
        self.spread_ms = welcome.reconnect_spread_ms.clamp(1, MAX_SPREAD_MS);
        self.cap_ms = welcome.backoff_cap_ms.clamp(BACKOFF_MS, MAX_CAP_MS);
        self.failures = 0;
    }

    /// The wait after a lost stream: random within the spread, because all other followers lost theirs too.
    pub fn after_loss(&self, rng: &mut Random) -> Duration {
        Duration::from_millis(rng.below(self.spread_ms))
    }

    /// The wait after an attempt without an answer. It doubles from 0.5 s up to the cap, and is random between half of
    /// that and all of it.
    pub fn after_failure(&mut self, rng: &mut Random) -> Duration {
        let whole = doubled_ms(BACKOFF_MS, self.failures, self.cap_ms);
        self.failures = self.failures.saturating_add(1);
        Duration::from_millis(whole - rng.below(whole / 2 + 1))
    }

    /// The wait after a refusal. If the super lacks capacity, it is at least the time that the super sent. After other
    /// refusals, it is random between half of the longest wait that the super allows and all of it. It does not depend
    /// on the end of a ban, because an operator may lift the ban earlier.
    pub fn after_refusal(&mut self, refused: &RefusalMessage, rng: &mut Random) -> Duration {
        let least = match (&refused.refusal, refused.retry_ms) {
            (
                HelloRejection::Busy { retry_ms }
                | HelloRejection::SlowDown { retry_ms }
                | HelloRejection::Full { retry_ms, .. },
                _,
            ) => *retry_ms,
            // These refusals are meant to last. The follower keeps running to show them on its page.
            (HelloRejection::NotAdmitted(AdmissionError::Expelled | AdmissionError::Replaced(_)), _) => REFUSED_WAIT_MS,
            (_, retry_ms) => {
                let most =
                    retry_ms.unwrap_or_else(|| doubled_ms(OPERATOR_WAIT_MS, self.failures, MAX_OPERATOR_WAIT_MS));
                self.failures = self.failures.saturating_add(1);
                let most = most.clamp(BACKOFF_MS, REFUSED_WAIT_MS);
                return Duration::from_millis(most - rng.below(most / 2));
            }
        };
        self.failures = self.failures.saturating_add(1);

        // The random part is added, so that the wait is not shorter than the super requested. Near the upper limit it
        // is subtracted from the limit instead.
        let wait = least.max(BACKOFF_MS).saturating_add(rng.below(least.min(REFUSED_WAIT_MS) / 10 + BACKOFF_MS));
        if wait <= REFUSED_WAIT_MS {
            return Duration::from_millis(wait);
        }
        Duration::from_millis(REFUSED_WAIT_MS - rng.below(REFUSED_WAIT_MS / 10))
    }
}

fn doubled_ms(first_ms: u64, times: u32, max_ms: u64) -> u64 {
    doubled(Duration::from_millis(first_ms), times, Duration::from_millis(max_ms)).as_millis() as u64
}

#[cfg(test)]
mod tests {
    use kernel::model::members::ReadingNames;
    use kernel::{ClusterId, RoundId};

    use super::*;

    fn welcome(reconnect_spread_ms: u64, backoff_cap_ms: u64) -> Welcome {
        Welcome {
            cluster: ClusterId::default(),
            leader: None,
            interval_ms: 1_000,
            timeout_ms: 250,
            settings_version: 1,
            reconnect_spread_ms,
            backoff_cap_ms,
            supers: Vec::new(),
            observers: 2,
            validator_set_version: 0,
            had_validators: false,
            keys_changed_at: kernel::LogIndex(0),
            ancestors: None,
            policies: None,
            time_ms: None,
            public_url: None,
            reading_names: ReadingNames::default(),
        }
    }

    #[test]
    fn the_backoff_doubles_up_to_half_the_grace_and_restarts_after_a_welcome() {
        let mut rng = Random::new(1);
        let mut backoff = Backoff::default();
        backoff.reset(&welcome(1_000, 1_500));
        for most in [500, 1_000, 1_500, 1_500, 1_500] {
            let wait = backoff.after_failure(&mut rng).as_millis() as u64;
            assert!((most / 2..=most).contains(&wait), "{wait} of {most}");
        }

        backoff.reset(&welcome(1_000, 1_500));
        assert!(backoff.after_failure(&mut rng).as_millis() <= 500);
    }

    #[test]
    fn in_rounds_of_an_hour_a_follower_still_dials_once_a_minute() {
        let mut rng = Random::new(1);
        let mut backoff = Backoff::default();
        backoff.reset(&welcome(1_000, 5_400_000));
        assert!((0..20).all(|_| backoff.after_failure(&mut rng) <= Duration::from_secs(60)));
    }

    #[test]
    fn followers_reconnect_at_random_times_within_the_spread() {
        let mut rng = Random::new(2);
        let mut backoff = Backoff::default();
        backoff.reset(&welcome(10_000, 1_500));
        let mut tenths = [0; 10];
        for _ in 0..1_000 {
            tenths[backoff.after_loss(&mut rng).as_millis() as usize / 1_000] += 1;
        }
        assert!(tenths.iter().all(|n| (50..200).contains(n)), "{tenths:?}");

        backoff.reset(&welcome(u64::MAX, u64::MAX));
        assert!(backoff.after_loss(&mut rng) <= Duration::from_secs(60));
    }

    #[test]
    fn a_refused_node_retries_within_the_time_that_the_super_allows() {
        let mut rng = Random::new(3);
        let banned = HelloRejection::Banned { until: RoundId(9), until_ms: u64::MAX, reason: String::new() };
        for why in [banned, HelloRejection::PortTaken, HelloRejection::Outdated { accept: String::new() }] {
            let mut backoff = Backoff::default();
            let refused = RefusalMessage { refusal: why, retry_ms: Some(20_000) };
            // This holds after any number of refusals, whatever the clocks show.
            for _ in 0..100 {
                let wait = backoff.after_refusal(&refused, &mut rng).as_millis();
                assert!((10_000..=20_000).contains(&wait), "{wait}");
            }
        }

        for retry_ms in [0, u64::MAX] {
            let refused = RefusalMessage { refusal: HelloRejection::PortTaken, retry_ms: Some(retry_ms) };
            let wait = Backoff::default().after_refusal(&refused, &mut rng);
            assert!(wait >= Duration::from_millis(250) && wait <= Duration::from_secs(600), "{wait:?}");
        }
    }

    #[test]
    fn without_a_requested_wait_retries_slow_down_to_one_a_minute() {
        let mut rng = Random::new(4);
        let mut backoff = Backoff::default();
        let banned = HelloRejection::Banned { until: RoundId(9), until_ms: u64::MAX, reason: String::new() };
        for most in [5, 10, 20, 40, 60, 60] {
            let wait = backoff.after_refusal(&banned.clone().into(), &mut rng);
            assert!(wait >= Duration::from_secs(most) / 2 && wait <= Duration::from_secs(most), "{wait:?} of {most}");
        }
    }

    #[test]
    fn an_expelled_or_replaced_key_waits_for_minutes() {
        for error in [AdmissionError::Expelled, AdmissionError::Replaced(kernel::NodeId([1; 32]))] {
            let refused = RefusalMessage { refusal: HelloRejection::NotAdmitted(error), retry_ms: Some(1_000) };
            assert!(Backoff::default().after_refusal(&refused, &mut Random::new(6)) >= Duration::from_secs(300));
        }
    }

    #[test]
    fn a_node_rejected_for_capacity_retries_when_the_super_says() {
        let mut rng = Random::new(5);
        let mut backoff = Backoff::default();
        // The wait does not grow with repeated refusals: they do not make free capacity less likely.
        for _ in 0..100 {
            let refusal = HelloRejection::Full { what: String::new(), retry_ms: 100_000 }.into();
            let wait = backoff.after_refusal(&refusal, &mut rng).as_millis() as u64;
            assert!((100_000..=111_000).contains(&wait), "{wait}");
        }
    }
}
