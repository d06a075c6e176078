//! Pays RPC nodes by their lag behind the median height. The height of a member is the value of its check.
//!
//! A member earns `points` if it is at most `grace` blocks behind. Beyond that the pay falls in equal steps, and ends
//! after `max_lag` blocks. A member that is more than `max_ahead` blocks above the median earns nothing.
//!
//! Config: `points` (100; 1 to 1,000,000), `grace` (2; 0 to 1,000,000), `max_lag` (`grace` + 9; `grace` to 10,000,000),
//! `max_ahead` (3 × `grace`, at least 1; 0 to 10,000,000).
//!
//! - The median is that of all members that passed with a height above 0, and are not suspended. A liar moves it by one
//!   place at most, however large its number is.
//! - Members are checked at different moments, so the heights of one round differ by the blocks of a round. But every
//!   check of a round comes after all checks of the previous round. So a member is behind only if it has not reached the
//!   previous median, and ahead only if the median has not reached its previous height.
//! - The memory has each member's latest height. A round without a height leaves it unchanged.

use pingward_sdk::check::{Outcome, Results};
use pingward_sdk::{
    About, Config, Members, Memory, Pay, Policy, Presence, RewardPolicy, Round, Row, Settlement, fact, fixed, reasons,
};

/// The shortest time between two blocks of any chain, ms.
const FASTEST_BLOCK_MS: u64 = 10;

/// The policy with its config.
#[derive(Clone, Copy, Debug)]
pub struct RpcLag {
    points: i64,
    grace: i64,
    max_lag: i64,
    max_ahead: i64,
}

reasons! {
    /// Reasons for a member's points.
    enum Why of rule: &RpcLag {
        InSync: format!("at most {} blocks behind the median height of the previous round: full pay", rule.grace),
        Behind: format!("more than {} blocks behind the median height: less pay for each block", rule.grace),
        FarBehind: format!("more than {} blocks behind the median height", rule.max_lag),
        Ahead: format!("more than {} blocks above the median height: another chain, or a false height", rule.max_ahead),
        NoHeight: "passed the check, but reported no height",
        Failed: "failed the check",
        Unchecked: "has no result of a check",
        Down: "did not answer",
        Unknown: "was not observed",
        NotPaid: "is suspended",
    }
}

/// The height of a member, or why it has none.
fn height(checks: &Results<'_>, row: &Row) -> Result<i64, Why> {
    match checks.outcome(row) {
        Outcome::Passed => Some(checks.value(row)).filter(|height| *height > 0).ok_or(Why::NoHeight),
        Outcome::Failed => Err(Why::Failed),
        Outcome::Unknown => Err(Why::Unchecked),
    }
}

/// The height at the start of this round, as far as it is certain. It is the height of the previous round, unless that is
/// unknown (0), or no chain could get from there to the present height within a round.
fn at_round_start(present: i64, previous: i64, round: &Round) -> i64 {
    let most_blocks = (round.interval_ms / FASTEST_BLOCK_MS) as i64;
    previous.max(present.saturating_sub(most_blocks)).min(present)
}

/// Stores the heights of this round. Returns the height that each member reported before; 0 = none.
fn replace_heights(members: &Members<'_>, checks: &Results<'_>, memory: &mut Memory) -> Vec<i64> {
    let replace = |(row, block): (Row, &mut [u8; 8])| {
        let previous = i64::from_le_bytes(*block);
        *block = height(checks, &row).unwrap_or(previous).to_le_bytes();
        previous
    };
    members.rows().zip(memory.bytes().as_chunks_mut().0).map(replace).collect()
}

/// A member's distance from the median in blocks, as far as the moments of the checks cannot explain it.
struct Distance {
    lag: i64,
    lead: i64,
}

impl RpcLag {
    fn pay_by_distance(&self, Distance { lag, lead }: Distance) -> Pay {
        if lead > self.max_ahead {
            Pay::NOTHING.because(Why::Ahead)
        } else if lag <= self.grace {
            Pay::points(self.points).because(Why::InSync)
        } else if lag <= self.max_lag {
            let end = self.max_lag + 1;
            Pay::points(self.points * (end - lag) / (end - self.grace)).because(Why::Behind)
        } else {
            Pay::NOTHING.because(Why::FarBehind)
        }
    }

    fn pay_one(&self, row: &Row, distance: Result<Distance, Why>) -> Pay {
        let reason = match (row.presence, distance) {
            (Presence::Down, _) if row.facts & fact::FAILED_CHECK != 0 => Why::Failed,
            (Presence::Down, _) => Why::Down,
            (Presence::Unknown, _) => Why::Unknown,
            (Presence::Up, _) if !row.standing.is_paid() => Why::NotPaid,
            (Presence::Up, Err(reason)) => reason,
            (Presence::Up, Ok(distance)) => return self.pay_by_distance(distance),
        };
        Pay::NOTHING.because(reason)
    }
}

impl Policy for RpcLag {
    fn configure(config: &mut Config) -> Result<Self, String> {
        let points = config.integer("points", 100, 1..=1_000_000)? as i64;
        let grace = config.integer("grace", 2, 0..=1_000_000)?;
        let max_lag = config.integer("max_lag", grace + 9, grace..=10_000_000)? as i64;
        let max_ahead = config.integer("max_ahead", (3 * grace).max(1), 0..=10_000_000)? as i64;
        Ok(Self { points, grace: grace as i64, max_lag, max_ahead })
    }

    fn about(&self) -> About {
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION"))
            .memory(8, "rpc-lag/1")
            .reasons(Why::texts(self))
            .checks()
    }
}

impl RewardPolicy for RpcLag {
    fn settle(&self, round: &Round, members: &Members<'_>, memory: &mut Memory) -> Result<Settlement, String> {
        let checks = members.checks()?;
        let previous_heights = replace_heights(members, &checks, memory);
        let previous = |row: &Row| previous_heights.get(row.index).copied().unwrap_or(0);

        let paid = members.rows().filter(|row| row.standing.is_paid());
        let (present, earlier): (Vec<i64>, Vec<i64>) =
            paid.filter_map(|row| Some((height(&checks, &row).ok()?, previous(&row)))).unzip();
        // Without heights, nobody is compared with the median.
        let median = fixed::median(&present).unwrap_or(0);
        let start_median = at_round_start(median, fixed::median(&earlier).unwrap_or(0), round);

        Ok(Settlement::each(members, |row| {
            let distance = height(&checks, &row).map(|height| Distance {
                lag: start_median.saturating_sub(height),
                lead: at_round_start(height, previous(&row), round).saturating_sub(median),
            });
            self.pay_one(&row, distance)
        }))
    }
}

pingward_sdk::export_reward!(RpcLag);

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that fails may panic")]
mod tests {
    use pingward_sdk::Standing;
    use pingward_sdk::check::Outcome::{Failed, Passed, Unknown};
    use pingward_sdk::testing::{Cluster, describe};
    use proptest::prelude::*;

    use super::*;

    /// Runs a round in which all members are up and passed with these heights. Returns their points.
    fn round(cluster: &mut Cluster, config: &str, heights: &[i64]) -> Vec<i64> {
        cluster.set_checks(&heights.iter().map(|height| (Passed, *height)).collect::<Vec<_>>());
        cluster.settle::<RpcLag>(config, &"+".repeat(heights.len())).unwrap()
    }

    /// The points of members that report the same heights as in the round before.
    fn pay(config: &str, heights: &[i64]) -> Vec<i64> {
        let mut cluster = Cluster::new(heights.len() as u32);
        round(&mut cluster, config, heights);
        round(&mut cluster, config, heights)
    }

    #[test]
    fn the_pay_falls_with_the_lag() {
        for (lag, points) in [(-7, 0), (-6, 100), (0, 100), (2, 100), (3, 90), (7, 50), (11, 10), (12, 0)] {
            assert_eq!(pay("{}", &[1_000, 1_000, 1_000 - lag]), [100, 100, points], "{lag}");
        }
        assert_eq!(pay(r#"{"grace":5,"max_lag":5,"points":7}"#, &[20, 20, 20, 15, 14]), [7, 7, 7, 7, 0]);
    }

    #[test]
    fn a_huge_height_earns_nothing_even_against_one_honest_member() {
        assert_eq!(pay("{}", &[1_000, i64::MAX]), [100, 0]);
    }

    #[test]
    fn on_a_fast_chain_a_stalled_member_and_a_fork_lose_their_pay_a_round_later() {
        let mut cluster = Cluster::new(5);
        for (heights, points) in [
            ([1_000, 1_010, 1_020, 1_015, 1_005], [100, 100, 100, 100, 100]),
            ([1_045, 1_035, 1_025, 1_015, 1_230], [100, 100, 100, 100, 100]),
            ([1_050, 1_060, 1_070, 1_015, 1_255], [100, 100, 100, 0, 0]),
            ([1_075, 1_085, 1_095, 1_080, 1_090], [100, 100, 100, 100, 100]),
        ] {
            assert_eq!(round(&mut cluster, "{}", &heights), points, "{heights:?}");
        }
    }

    #[test]
    fn a_height_that_no_chain_explains_earns_nothing_from_the_first_round() {
        let heights = [5_000, 5_000, 5_000, 6_006, 6_007, 3_998, 3_988];
        assert_eq!(round(&mut Cluster::new(7), "{}", &heights), [100, 100, 100, 100, 0, 100, 0]);
    }

    #[test]
    fn a_chain_that_starts_again_harms_nobody() {
        let mut cluster = Cluster::new(3);
        round(&mut cluster, "{}", &[9_000; 3]);
        assert_eq!(round(&mut cluster, "{}", &[1; 3]), [100; 3]);
    }

    #[test]
    fn only_members_that_passed_have_a_height() {
        let mut cluster = Cluster::new(9);
        let good = (Passed, 1_000);
        let gone = (Failed, 404);
        cluster.set_checks(&[good, gone, gone, gone, (Unknown, 7), (Passed, 0), (Unknown, 0), (Unknown, 0), good]);
        cluster.members.facts[2] = fact::FAILED_CHECK;
        cluster.members.standing[8] = Standing::Suspended.code();

        assert_eq!(cluster.settle::<RpcLag>("{}", "++-+++-?+").unwrap(), [100, 0, 0, 0, 0, 0, 0, 0, 0]);
        use Why::{Down, InSync, NoHeight, NotPaid, Unchecked};
        let failed = Why::Failed;
        assert_eq!(cluster.reasons, [InSync, failed, failed, failed, Unchecked, NoHeight, Down, Why::Unknown, NotPaid]);
    }

    #[test]
    fn suspended_members_do_not_move_the_median() {
        let mut cluster = Cluster::new(3);
        cluster.set_checks(&[(Passed, 7), (Passed, 7), (Passed, 9_000)]);
        cluster.members.standing[..2].fill(Standing::Suspended.code());
        assert_eq!(cluster.settle::<RpcLag>("{}", "+++").unwrap(), [0, 0, 100]);
    }

    #[test]
    fn the_pay_cannot_end_within_the_grace() {
        let error = describe::<RpcLag>(r#"{"grace":5,"max_lag":4}"#).unwrap_err();
        assert_eq!(error, "`max_lag` is 4; it may be 5 to 10000000");
    }

    proptest! {
        #[test]
        fn equal_members_earn_the_same_at_any_speed_of_the_chain(
            rounds in prop::collection::vec((0..=1_000_i64, prop::collection::vec(0..100_i64, 5)), 1..9),
        ) {
            let mut cluster = Cluster::new(5);
            let mut start = 1_000_000;
            for (blocks, moments_percent) in rounds {
                let heights: Vec<i64> = moments_percent.iter().map(|moment| start + blocks * moment / 100).collect();
                prop_assert_eq!(round(&mut cluster, r#"{"grace":0,"max_ahead":0}"#, &heights), [100; 5]);
                start += blocks;
            }
        }

        #[test]
        fn a_minority_of_liars_gains_nothing_and_harms_nobody(
            honest in prop::collection::vec(1_000..=1_002_i64, 5..9),
            lies in prop::collection::vec(prop_oneof![1_009..=i64::MAX, i64::MIN..988, 1..988_i64], 0..5),
        ) {
            let points = pay("{}", &[honest.as_slice(), &lies].concat());
            prop_assert_eq!(points, [vec![100; honest.len()], vec![0; lies.len()]].concat());
        }
    }
}
