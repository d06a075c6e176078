//! The timing of a leader that lacks the compiled code of an active policy. See `protocol.md#policy-changes`.

/// How long it waits for another super to take leadership if its compilation has failed, in rounds.
const WAIT_INTERVALS: u64 = 2;
/// Time between its attempts to transfer leadership, µs. An attempt can take half as long.
const TRANSFER_INTERVAL_US: u64 = 10_000_000;

pub(super) struct UnpreparedLeader {
    since_us: u64,
    last_transfer_us: Option<u64>,
}

impl UnpreparedLeader {
    pub(super) const fn new(now_us: u64) -> Self {
        Self { since_us: now_us, last_transfer_us: None }
    }

    /// Whether to try a transfer now. Rounds wait for a compilation, so the attempts continue as long as that does.
    pub(super) fn begin_transfer(&mut self, now_us: u64, is_compiling: bool) -> bool {
        let may_repeat = |last_us| is_compiling && now_us.saturating_sub(last_us) >= TRANSFER_INTERVAL_US;
        let is_due = self.last_transfer_us.is_none_or(may_repeat);
        if is_due {
            self.last_transfer_us = Some(now_us);
        }
        is_due
    }

    pub(super) const fn has_waited(&self, now_us: u64, interval_us: u64) -> bool {
        now_us.saturating_sub(self.since_us) >= interval_us.saturating_mul(WAIT_INTERVALS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_transfer_is_repeated_only_while_rounds_wait_for_the_compiler() {
        let attempts = |compiles_until: u64| {
            let mut leader = UnpreparedLeader::new(0);
            Vec::from_iter((0..60).filter(|second| leader.begin_transfer(second * 1_000_000, *second < compiles_until)))
        };

        assert_eq!(attempts(25), [0, 10, 20]);
        assert_eq!(attempts(0), [0]);
    }
}
