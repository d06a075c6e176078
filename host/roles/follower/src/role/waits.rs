//! The limits of a follower's waits. Each is shorter than the grace period in which its absence does not count.
//!
//! They follow from the timing of the last welcome, which the node stores. So they also apply right after a restart.

use std::time::Duration;

use kernel::base::limits::GOODBYE_WAIT_MS;
use local::retry::doubled;
use net::known_peers::RoundTiming;

/// The timing of a node that never got a welcome, and is therefore not judged yet: that of the default settings.
const DEFAULT_TIMING: RoundTiming = RoundTiming { interval_ms: 10_000, backoff_cap_ms: 15_000 };
/// No cluster has a shorter grace period, because it lasts at least twice the reconnect spread.
const MIN_GRACE: Duration = Duration::from_secs(2);
/// Bounds of the timeout for a step of a dial, which is half a round.
const MIN_DIAL_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_DIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for the answer to the hello. It is long, because the super may have to commit a join on slow disks.
const WELCOME_TIMEOUT: Duration = Duration::from_secs(15);
/// If the follower can dial another super instead, the timeout is shorter, but not shorter than this. It leaves time
/// for a change of leader.
const MIN_WELCOME_TIMEOUT: Duration = Duration::from_secs(2);

/// The waits for one timing.
#[derive(Clone, Copy, Debug)]
pub struct Waits {
    /// Length of a round.
    pub interval: Duration,
    grace: Duration,
}

impl Waits {
    pub fn of(timing: Option<RoundTiming>) -> Self {
        let RoundTiming { interval_ms, backoff_cap_ms } = timing.unwrap_or(DEFAULT_TIMING);
        // The limit prevents an overflow when a wait is added to an instant.
        let duration = |ms: u64| Duration::from_millis(ms.min(u32::MAX.into()));
        Self { interval: duration(interval_ms), grace: (duration(backoff_cap_ms) * 2).max(MIN_GRACE) }
    }

    /// Timeout for each step of a dial. It doubles for each of the `stalls`: the attempts in a row that the super
    /// accepted, but did not answer in time.
    pub fn dial(self, stalls: u32) -> Duration {
        let first = (self.interval / 2).clamp(MIN_DIAL_TIMEOUT, MAX_DIAL_TIMEOUT).min(self.grace / 2);
        doubled(first, stalls, self.max_silence().min(WELCOME_TIMEOUT))
    }

    /// Timeout for the answer to a hello. `has_others`: whether the follower can dial another super instead.
    pub fn welcome(self, has_others: bool, stalls: u32) -> Duration {
        let wanted = if has_others { self.dial(stalls).max(MIN_WELCOME_TIMEOUT) } else { WELCOME_TIMEOUT };
        wanted.min(self.max_silence())
    }

    /// Time for which a follower that stops retries its goodbye. After a longer outage of the supers it needs none.
    pub fn goodbye(self) -> Duration {
        self.grace.min(Duration::from_millis(GOODBYE_WAIT_MS))
    }

    /// Time without a message after which the follower asks whether the super is alive. It waits `until_ping`, the time
    /// within which the super has announced its next ping, but usually between a half and one and a half rounds.
    pub fn before_heartbeat(self, until_ping: Duration) -> Duration {
        until_ping.min(self.max_silence().saturating_sub(self.heartbeat())).max(self.half_round())
    }

    /// Time for the super to answer that question: usually three quarters of a round.
    pub fn heartbeat(self) -> Duration {
        self.half_round() * 3 / 2
    }

    /// Half a round, or less if the grace period is short.
    fn half_round(self) -> Duration {
        self.interval.min(self.grace / 2) / 2
    }

    /// Time without a message after which the follower gives up a connection even if it knows no other super. The
    /// super may have restarted or moved, and TCP takes longer to find that out.
    pub fn max_silence(self) -> Duration {
        self.grace * 3 / 4
    }

    /// Longest time between two searches for supers that have moved, while no super is attached.
    pub fn search(self) -> Duration {
        self.grace / 4
    }
}

#[cfg(test)]
mod tests {
    use kernel::Settings;
    use kernel::observe::rounds::grace::grace_rounds;

    use super::*;

    #[test]
    fn a_heartbeat_waits_for_the_announced_ping() {
        for (until_ping_s, wait_s) in [(0, 5), (8, 8), (15, 15), (18, 15)] {
            assert_eq!(Waits::of(None).before_heartbeat(Duration::from_secs(until_ping_s)).as_secs(), wait_s);
        }
    }

    #[test]
    fn every_wait_is_shorter_than_the_grace_for_all_settings() {
        for interval_ms in [500, 1_000, 2_000, 3_000, 10_000, 60_000, 3_600_000] {
            for rounds in [1, 2, 3, 60] {
                let settings = Settings { interval_ms, grace_rounds: rounds, ..Settings::default() };
                let grace_ms = grace_rounds(&settings, 1_000) * interval_ms;
                let waits = Waits::of(Some(RoundTiming { interval_ms, backoff_cap_ms: grace_ms / 2 }));
                for wait in [
                    waits.dial(u32::MAX),
                    waits.welcome(true, u32::MAX),
                    waits.welcome(false, u32::MAX),
                    waits.before_heartbeat(Duration::MAX) + waits.heartbeat(),
                    waits.max_silence(),
                    waits.search(),
                ] {
                    assert!(wait <= Duration::from_millis(grace_ms) * 3 / 4, "{wait:?} of {waits:?}");
                }
            }
        }
    }
}
