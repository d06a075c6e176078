//! How long a follower waits before it asks for its next turn at a validator's streams.

use std::time::Duration;

use local::retry::RetryDelay;

const FIRST_DELAY: Duration = Duration::from_secs(1);
const MAX_DELAY: Duration = Duration::from_secs(60);

/// Each wait is cut by up to half, by the caller's random number. Otherwise followers that were refused together would
/// come back together, and find no place again.
#[derive(Clone, Copy, Debug)]
pub(super) struct TurnDelay {
    delay: RetryDelay,
    /// Whether the follower was refused since its last turn.
    was_refused: bool,
}

impl TurnDelay {
    pub(super) const fn new() -> Self {
        Self { delay: RetryDelay::new(FIRST_DELAY, MAX_DELAY), was_refused: false }
    }

    /// The wait after no validator had a place in its queue.
    pub(super) fn after_refusal(&mut self, random: usize) -> Duration {
        self.was_refused = true;
        self.next(random)
    }

    /// The wait after a turn. It stays long while places are scarce: a follower that came back at once would take the
    /// place of those that have waited longest.
    pub(super) fn after_turn(&mut self, random: usize) -> Duration {
        if !std::mem::take(&mut self.was_refused) {
            self.delay.reset();
        }
        self.next(random)
    }

    fn next(&mut self, random: usize) -> Duration {
        let permille = u32::try_from(random % 500).unwrap_or(0);
        self.delay.after_failure() * (1_000 - permille) / 1_000
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_turn_after_a_refusal_does_not_shorten_the_wait_and_a_turn_at_once_does() {
        let mut delay = TurnDelay::new();
        let waits = [delay.after_refusal(0), delay.after_refusal(0), delay.after_turn(0), delay.after_turn(0)];
        assert_eq!(waits.map(|wait| wait.as_secs()), [1, 2, 4, 1]);
    }

    #[test]
    fn followers_that_were_refused_together_come_back_at_different_times() {
        let waits = [0, 250, 499, 500].map(|random| TurnDelay::new().after_refusal(random).as_millis());
        assert_eq!(waits, [1_000, 750, 501, 1_000]);
    }
}
