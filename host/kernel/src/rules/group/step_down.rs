//! When a leader that cannot do its work steps down, by a *handover* of the leadership to another super. See
//! `protocol.md#handover`.
//!
//! Raft keeps a leader as long as it can call a majority. But reports and validators need connections *to* the leader, so
//! a closed port stops all work, and no election ends that.
//!
//! A new leader makes a round suspect, and may have the same trouble. So each handover doubles the wait for the next.

use crate::NodeId;

/// The first handover waits for at least this many rounds, and this time in ms.
const WAIT_ROUNDS: u64 = 3;
const WAIT_MS: u64 = 15_000;
/// A handover doubles the waits of this time, ms.
pub const WINDOW_MS: u64 = 3_600_000;

/// What a leader knows at one moment.
#[derive(Clone, Debug)]
pub struct Situation {
    pub interval_ms: u64,
    /// The size of the group.
    pub voters: usize,
    /// The other voters that answer, and that could lead.
    pub others: Vec<OtherVoter>,
    /// Whether there are validators, and too few of them are connected to this leader.
    pub lacks_quorum: bool,
    /// The handovers of all supers within [`WINDOW_MS`].
    pub handovers: usize,
}

#[derive(Clone, Copy, Debug)]
pub struct OtherVoter {
    pub node: NodeId,
    /// Whether its report of the last settled round has arrived.
    pub has_reported: bool,
    /// For how long it has had a quorum of validators, ms.
    pub quorum_for_ms: Option<u64>,
}

/// Why a leader cannot do its work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    MissingReports,
    MissingValidators,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepDown {
    pub to: NodeId,
    pub obstacle: Obstacle,
}

/// Since when each obstacle has lasted. A new leader begins with the default.
#[derive(Clone, Copy, Debug, Default)]
pub struct StepDownWatch {
    lacks_reports_since: Option<u64>,
    lacks_quorum_since: Option<u64>,
}

impl StepDownWatch {
    /// Returns a handover once it is due; the wait then begins again. `now_ms` is from any steady clock.
    pub fn update(&mut self, now_ms: u64, situation: &Situation) -> Option<StepDown> {
        let lacks_reports = situation.others.iter().filter(|other| !other.has_reported).count() > situation.voters / 2;
        self.lacks_reports_since = lacks_reports.then(|| self.lacks_reports_since.unwrap_or(now_ms));
        self.lacks_quorum_since = situation.lacks_quorum.then(|| self.lacks_quorum_since.unwrap_or(now_ms));

        let wait_ms = situation.wait_ms();
        let began_by = now_ms.checked_sub(wait_ms)?;
        // Equal voters take turns, because a transfer to one of them may keep failing.
        let (first, rest) = situation.others.split_at(situation.handovers.checked_rem(situation.others.len())?);
        let best =
            rest.iter().chain(first).max_by_key(|other| (other.quorum_for_ms >= Some(wait_ms), other.has_reported))?;

        let obstacle = if self.lacks_reports_since.is_some_and(|since| since <= began_by) {
            Obstacle::MissingReports
        } else if self.lacks_quorum_since.is_some_and(|since| since <= began_by) && best.quorum_for_ms >= Some(wait_ms)
        {
            Obstacle::MissingValidators
        } else {
            return None;
        };

        *self = Self::default();
        Some(StepDown { to: best.node, obstacle })
    }
}

impl Situation {
    fn wait_ms(&self) -> u64 {
        let factor = 2_u64.saturating_pow(u32::try_from(self.handovers).unwrap_or(u32::MAX));
        self.interval_ms.saturating_mul(WAIT_ROUNDS).max(WAIT_MS).saturating_mul(factor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG_MS: Option<u64> = Some(u64::MAX);

    /// A leader of three supers, with rounds of two seconds. Each other voter has reported or not, and has had a quorum.
    fn situation(lacks_quorum: bool, others: &[(bool, Option<u64>)]) -> Situation {
        let others = others.iter().zip(2..).map(|(&(has_reported, quorum_for_ms), number)| OtherVoter {
            node: NodeId([number; 32]),
            has_reported,
            quorum_for_ms,
        });
        Situation { interval_ms: 2_000, voters: 3, others: others.collect(), lacks_quorum, handovers: 0 }
    }

    /// The seconds at which the leaders hand over, if each finds itself in the situation of that second.
    fn handovers(seconds: u64, situation_at: impl Fn(u64) -> Situation) -> Vec<u64> {
        let mut watch = StepDownWatch::default();
        let mut all: Vec<u64> = Vec::new();
        for second in 0..seconds {
            let handovers = all.iter().filter(|at| (second - **at) * 1_000 < WINDOW_MS).count();
            all.extend(watch.update(second * 1_000, &Situation { handovers, ..situation_at(second) }).map(|_| second));
        }
        all
    }

    #[test]
    fn a_leader_without_reports_hands_over_after_three_rounds_and_15_seconds() {
        let closed = situation(false, &[(false, None); 2]);
        assert_eq!(handovers(20, |_| closed.clone()), [15]);
        assert_eq!(handovers(200, |_| Situation { interval_ms: 60_000, ..closed.clone() }), [180]);
    }

    #[test]
    fn a_leader_stays_if_another_would_do_no_better() {
        let cases = [
            situation(false, &[(true, LONG_MS), (false, LONG_MS)]),
            // One super is down or compiles.
            situation(false, &[(false, LONG_MS)]),
            situation(true, &[(true, None); 2]),
            // The validators come and go at the others.
            situation(true, &[(true, Some(14_000)); 2]),
            Situation { voters: 1, ..situation(true, &[]) },
        ];
        for case in cases {
            assert_eq!(handovers(7_200, |_| case.clone()), [0; 0], "{case:?}");
        }
        assert_eq!(handovers(7_200, |second| situation(second % 15 > 0, &[(second % 15 == 0, LONG_MS); 2])), [0; 0]);
    }

    #[test]
    fn the_super_with_the_validators_takes_over() {
        let mut watch = StepDownWatch::default();
        let cut_off = situation(true, &[(true, LONG_MS), (true, None)]);
        assert_eq!(watch.update(0, &cut_off), None);
        let expected = StepDown { to: NodeId([2; 32]), obstacle: Obstacle::MissingValidators };
        assert_eq!(watch.update(15_000, &cut_off), Some(expected));

        let targets = [0, 1].map(|handovers| {
            let equal = Situation { handovers, ..situation(true, &[(true, LONG_MS); 2]) };
            watch.update(0, &equal);
            watch.update(30_000, &equal).unwrap().to
        });
        assert_ne!(targets[0], targets[1]);
    }

    #[test]
    fn a_validator_that_avoids_each_leader_and_overloaded_supers_cause_few_handovers() {
        for endless in [situation(true, &[(true, LONG_MS); 2]), situation(false, &[(false, LONG_MS); 2])] {
            let all = handovers(24 * 3_600, |_| endless.clone());
            assert_eq!(all[..4], [15, 46, 107, 228]);
            assert!(all.windows(9).all(|nine| nine[8] - nine[0] > 3_600), "at most 8 in any hour: {all:?}");
        }
    }
}
