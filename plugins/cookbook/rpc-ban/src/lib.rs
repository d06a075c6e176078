//! Suspends RPC nodes that are far from the median height, which takes them out of the pool. The height of a member is
//! the value of its check. A member that is down gets a strike, and `ban` strikes in a row ban it.
//!
//! Config: `max_lag` (11) and `max_ahead` (6), both 0 to 10,000,000 blocks; `ban` (5); `ban_rounds` (60).
//!
//! - A suspension needs a majority against the member. If two halves disagree, nobody knows which one is right.
//! - Suspended members that lag do not count, so nodes that stall one after the other never become the majority.
//! - An unknown presence, a suspect round or a miss during declared maintenance changes nothing.

use std::ops::RangeInclusive;

use pingward_sdk::check::{Outcome, Results};
use pingward_sdk::{
    About, BanPolicy, Config, Judgement, Members, Memory, Policy, Presence, Round, Row, Standing, Verdict, fixed,
    reasons,
};

/// The policy with its config.
#[derive(Clone, Copy, Debug)]
pub struct RpcBan {
    max_lag: i64,
    max_ahead: i64,
    ban: u16,
    ban_rounds: u32,
}

reasons! {
    /// Reasons for a member's standing.
    enum Why of rule: &RpcBan {
        Behind: format!("more than {} blocks behind the median height; catching up ends the suspension", rule.max_lag),
        Ahead: format!("more than {} blocks above the median height: a fork, or a false height", rule.max_ahead),
        Down: "did not answer, or failed the check",
        Banned: format!("did not answer, or failed the check, in {} rounds in a row", rule.ban),
        Unchanged: "has no result that counts: nothing moves",
    }
}

fn height(checks: &Results<'_>, row: &Row) -> Option<i64> {
    (checks.outcome(row) == Outcome::Passed).then(|| checks.value(row))
}

impl RpcBan {
    /// The heights with which a member is not suspended; `None` if no member has a height above 0.
    fn accepted_heights(&self, members: &Members<'_>, checks: &Results<'_>) -> Option<RangeInclusive<i64>> {
        let heights_of = |counts: &dyn Fn(&Row, i64) -> bool| -> Vec<i64> {
            let counted = |row: Row| height(checks, &row).filter(|height| *height > 0 && counts(&row, *height));
            members.rows().filter_map(counted).collect()
        };

        // Suspended members above this height count, or the last active ones could stall and keep all others out.
        let active = fixed::median(&heights_of(&|row, _| row.standing.is_paid())).unwrap_or(0);
        let heights = heights_of(&|row, height| row.standing.is_paid() || height >= active);

        let lower = fixed::median(&heights)?;
        let upper = fixed::kth(&heights, heights.len() / 2)?;
        Some(lower - self.max_lag..=upper.saturating_add(self.max_ahead))
    }

    fn judge_down(&self, row: &Row) -> Verdict {
        let strikes = row.strikes.saturating_add(1);
        let verdict = match row.standing {
            _ if strikes >= self.ban => Verdict::new(Standing::Banned).until(self.ban_rounds).because(Why::Banned),
            Standing::Suspended => Verdict::stay(row).because(Why::Down),
            Standing::Good | Standing::Warned | Standing::Banned | Standing::Probation => {
                Verdict::new(Standing::Warned).because(Why::Down)
            }
        };

        verdict.strikes(strikes)
    }
}

impl Policy for RpcBan {
    fn configure(config: &mut Config) -> Result<Self, String> {
        Ok(Self {
            max_lag: config.integer("max_lag", 11, 0..=10_000_000)? as i64,
            max_ahead: config.integer("max_ahead", 6, 0..=10_000_000)? as i64,
            ban: config.integer("ban", 5, 1..=10_000)? as u16,
            ban_rounds: config.integer("ban_rounds", 60, 1..=100_000_000)? as u32,
        })
    }

    fn about(&self) -> About {
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(Why::texts(self)).checks()
    }
}

impl BanPolicy for RpcBan {
    fn judge(&self, round: &Round, members: &Members<'_>, _memory: &mut Memory) -> Result<Judgement, String> {
        let checks = members.checks()?;
        let accepted = self.accepted_heights(members, &checks);

        Ok(Judgement::each(members, |row| match (row.presence, height(&checks, &row).zip(accepted.as_ref())) {
            (Presence::Up, Some((height, accepted))) if !accepted.contains(&height) => {
                let reason = if height < *accepted.start() { Why::Behind } else { Why::Ahead };
                Verdict::new(Standing::Suspended).because(reason)
            }
            (Presence::Up, _) => Verdict::new(Standing::Good),
            (Presence::Down, _) if !round.suspect && !row.in_maintenance() => self.judge_down(&row),
            (Presence::Down | Presence::Unknown, _) => Verdict::stay(&row).because(Why::Unchanged),
        }))
    }
}

pingward_sdk::export_ban!(RpcBan);

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that fails may panic")]
mod tests {
    use pingward_sdk::testing::Cluster;

    use super::*;

    /// Runs a round in which all members passed with these heights. Returns a letter for each: `b` if it is suspended
    /// as behind, `a` as ahead, and `.` if it is good.
    fn round(cluster: &mut Cluster, heights: &[i64]) -> String {
        cluster.set_checks(&heights.iter().map(|height| (Outcome::Passed, *height)).collect::<Vec<_>>());
        cluster.judge::<RpcBan>("{}", &"+".repeat(heights.len())).unwrap();

        let letter = |at| match cluster.standing(at) {
            Standing::Suspended if cluster.reasons[at] == Why::Behind => 'b',
            Standing::Suspended if cluster.reasons[at] == Why::Ahead => 'a',
            Standing::Good => '.',
            other => panic!("{other:?}"),
        };
        (0..heights.len()).map(letter).collect()
    }

    #[test]
    fn a_member_is_suspended_while_it_is_far_from_the_median() {
        let mut cluster = Cluster::new(3);
        for (height, expected) in
            [(988, "..b"), (989, "..."), (0, "..b"), (1_006, "..."), (1_007, "..a"), (i64::MAX, "..a"), (1_000, "...")]
        {
            assert_eq!(round(&mut cluster, &[1_000, 1_000, height]), expected, "{height}");
        }
    }

    #[test]
    fn one_half_cannot_suspend_the_other() {
        assert_eq!(round(&mut Cluster::new(4), &[7, 7, 1_000, 1_000]), "....");
    }

    #[test]
    fn members_that_stall_one_after_the_other_do_not_become_the_majority() {
        let mut cluster = Cluster::new(5);
        assert_eq!(round(&mut cluster, &[100, 100, 200, 200, 200]), "bb...");
        assert_eq!(round(&mut cluster, &[100, 100, 200, 300, 300]), "bbb..");
        assert_eq!(round(&mut cluster, &[400, 400, 400, 300, 300]), "...bb");
    }

    #[test]
    fn only_misses_in_a_row_that_count_lead_to_a_ban() {
        let mut cluster = Cluster::new(1);
        cluster.set_checks(&[(Outcome::Unknown, 0)]);
        for seen in "----+---?m-".chars() {
            cluster.judge::<RpcBan>("{}", &seen.to_string()).unwrap();
        }
        assert_eq!((cluster.standing(0), cluster.members.strikes[0]), (Standing::Warned, 4));

        cluster.judge::<RpcBan>("{}", "-").unwrap();
        assert_eq!((cluster.standing(0), cluster.until[0]), (Standing::Banned, 60));
    }
}
