//! The timing of the supers' elections, and the distance between supers that it allows.

use core::time::Duration;

/// The longest election timeout is at least this. It lets supers on any two continents elect a leader, and a local group
/// replace its leader within two seconds.
const LEAST_ELECTION_MAX: Duration = Duration::from_secs(2);

/// The heartbeat interval and the election timeouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// Time between two heartbeats of the leader.
    pub heartbeat: Duration,
    /// The shortest election timeout.
    pub election_min: Duration,
    /// The longest election timeout. Each replica draws a new random timeout for each election.
    pub election_max: Duration,
}

impl Timing {
    /// The timing for a heartbeat interval. Short intervals do not shorten the timeouts. The default one stays short,
    /// because supers before release 0.10.0 wait only for ten of them.
    pub fn from_heartbeat(heartbeat: Duration) -> Self {
        let election_max = (heartbeat * 12).max(LEAST_ELECTION_MAX);
        Self { heartbeat, election_min: election_max * 3 / 4, election_max }
    }

    /// The heartbeat interval that supers need if they are this far apart; `None` if this timing suffices. A vote must
    /// return within half of the lease, and the voter needs a part of that to write to its disk.
    pub fn heartbeat_needed_for(self, round_trip: Duration) -> Option<Duration> {
        let needed_ms = u64::try_from(round_trip.as_millis().div_ceil(100) * 50).unwrap_or(u64::MAX);
        (round_trip > self.lease() * 9 / 20).then(|| Duration::from_millis(needed_ms))
    }

    /// How long a leader accepts commands after it has sent a heartbeat that a majority answered.
    pub fn lease(self) -> Duration {
        self.election_max / 2
    }
}

impl Default for Timing {
    fn default() -> Self {
        Self::from_heartbeat(Duration::from_millis(50))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advised_heartbeat_suffices_for_the_round_trip() {
        for round_trip in (451..9_000).step_by(37).map(Duration::from_millis) {
            let advised = Timing::default().heartbeat_needed_for(round_trip).unwrap();
            assert_eq!(Timing::from_heartbeat(advised).heartbeat_needed_for(round_trip), None, "{round_trip:?}");
        }
    }
}
