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
//! - The policy has no memory, so unknown presences and suspect rounds need no special handling.

use pingward_sdk::check::{Outcome, Results};
use pingward_sdk::{
    About, Config, Members, Memory, Pay, Policy, Presence, RewardPolicy, Round, Row, Settlement, fact, fixed, reasons,
};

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
        InSync: format!("at most {} blocks behind the median height: full pay", rule.grace),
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

impl RpcLag {
    /// The payment for a member that is `lag` blocks behind the median.
    fn pay_by_lag(&self, lag: i64) -> Pay {
        if lag < -self.max_ahead {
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

    fn pay_one(&self, row: &Row, height: Result<i64, Why>, median: i64) -> Pay {
        let reason = match (row.presence, height) {
            (Presence::Down, _) if row.facts & fact::FAILED_CHECK != 0 => Why::Failed,
            (Presence::Down, _) => Why::Down,
            (Presence::Unknown, _) => Why::Unknown,
            (Presence::Up, _) if !row.standing.is_paid() => Why::NotPaid,
            (Presence::Up, Err(reason)) => reason,
            (Presence::Up, Ok(height)) => return self.pay_by_lag(median - height),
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
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(Why::texts(self)).checks()
    }
}

impl RewardPolicy for RpcLag {
    fn settle(&self, _round: &Round, members: &Members<'_>, _memory: &mut Memory) -> Result<Settlement, String> {
        let checks = members.checks()?;

        let mut heights = Vec::with_capacity(members.len());
        heights
            .extend(members.rows().filter(|row| row.standing.is_paid()).filter_map(|row| height(&checks, &row).ok()));
        // Without heights, nobody is compared with the median.
        let median = fixed::median(&heights).unwrap_or(0);

        Ok(Settlement::each(members, |row| self.pay_one(&row, height(&checks, &row), median)))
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
    use proptest::test_runner::RngSeed;

    use super::*;

    /// The points of members that are up and passed with these heights.
    fn pay(config: &str, heights: &[i64]) -> Vec<i64> {
        let mut cluster = Cluster::new(heights.len() as u32);
        cluster.set_checks(&heights.iter().map(|height| (Passed, *height)).collect::<Vec<_>>());
        cluster.settle::<RpcLag>(config, &"+".repeat(heights.len())).unwrap()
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
        cluster.set_checks(&[(Passed, 7), (Passed, 7), (Passed, 1_000)]);
        cluster.members.standing[..2].fill(Standing::Suspended.code());
        assert_eq!(cluster.settle::<RpcLag>("{}", "+++").unwrap(), [0, 0, 100]);
    }

    #[test]
    fn the_pay_cannot_end_within_the_grace() {
        let error = describe::<RpcLag>(r#"{"grace":5,"max_lag":4}"#).unwrap_err();
        assert_eq!(error, "`max_lag` is 4; it may be 5 to 10000000");
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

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
