//! Suspends RPC nodes that are far from the median height, which takes them out of the pool. The height of a member is
//! the value of its check. A member that is down gets a strike, and `ban` strikes in a row ban it.
//!
//! Config: `max_lag` (11) and `max_ahead` (6), both 0 to 10,000,000 blocks; `ban` (5); `ban_rounds` (60).
//!
//! - Members are checked at different moments, so the heights of one round differ by the blocks of a round. But every
//!   check of a round comes after all checks of the previous round. So a member is behind only if it has not reached the
//!   previous median, and ahead only if the median has not reached its previous height. The memory has that height.
//! - A suspension needs a majority against the member. If two halves disagree, nobody knows which one is right.
//! - Suspended members that lag do not count, so nodes that stall one after the other never become the majority.
//! - An unknown presence, a suspect round or a miss during declared maintenance changes nothing.

use pingward_sdk::check::{Outcome, Results};
use pingward_sdk::{
    About, BanPolicy, Config, Judgement, Members, Memory, Policy, Presence, Round, Row, Standing, Verdict, fixed,
    reasons,
};

/// The shortest time between two blocks of any chain, ms.
const FASTEST_BLOCK_MS: u64 = 10;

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

/// The heights with which a member is not suspended.
struct Limits {
    /// The lowest height that a member may report in this round.
    lowest: i64,
    /// The highest height that a member may have had at the start of this round.
    highest_at_start: i64,
}

impl RpcBan {
    /// The limits of this round; `None` if no member has a height above 0.
    fn limits(&self, round: &Round, members: &Members<'_>, checks: &Results<'_>, previous: &[i64]) -> Option<Limits> {
        let heights_of = |counts: &dyn Fn(&Row, i64) -> bool| -> (Vec<i64>, Vec<i64>) {
            let counted = |row: Row| height(checks, &row).filter(|height| *height > 0 && counts(&row, *height));
            members.rows().zip(previous).filter_map(|(row, previous)| Some((counted(row)?, *previous))).unzip()
        };

        // Suspended members above this height count, or the last active ones could stall and keep all others out.
        let active = fixed::median(&heights_of(&|row, _| row.standing.is_paid()).0).unwrap_or(0);
        let (present, earlier) = heights_of(&|row, height| row.standing.is_paid() || height >= active);

        let lower = at_round_start(fixed::median(&present)?, fixed::median(&earlier)?, round);
        let upper = fixed::kth(&present, present.len() / 2)?;
        Some(Limits { lowest: lower - self.max_lag, highest_at_start: upper.saturating_add(self.max_ahead) })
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
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION"))
            .memory(8, "rpc-ban/1")
            .reasons(Why::texts(self))
            .checks()
    }
}

impl BanPolicy for RpcBan {
    fn judge(&self, round: &Round, members: &Members<'_>, memory: &mut Memory) -> Result<Judgement, String> {
        let checks = members.checks()?;
        let previous = replace_heights(members, &checks, memory);
        let limits = self.limits(round, members, &checks, &previous);
        let start_height =
            |row: &Row, height| at_round_start(height, previous.get(row.index).copied().unwrap_or(0), round);

        Ok(Judgement::each(members, |row| match (row.presence, height(&checks, &row).zip(limits.as_ref())) {
            (Presence::Up, Some((height, limits))) if height < limits.lowest => {
                Verdict::new(Standing::Suspended).because(Why::Behind)
            }
            (Presence::Up, Some((height, limits))) if start_height(&row, height) > limits.highest_at_start => {
                Verdict::new(Standing::Suspended).because(Why::Ahead)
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

    /// Like [`round`], for members that report the same heights as in the round before.
    fn second_round(cluster: &mut Cluster, heights: &[i64]) -> String {
        round(cluster, heights);
        round(cluster, heights)
    }

    #[test]
    fn a_member_is_suspended_while_it_is_far_from_the_median() {
        let mut cluster = Cluster::new(3);
        for (height, expected) in
            [(988, "..b"), (989, "..."), (0, "..b"), (1_006, "..."), (1_007, "..a"), (i64::MAX, "..a"), (1_000, "...")]
        {
            assert_eq!(second_round(&mut cluster, &[1_000, 1_000, height]), expected, "{height}");
        }
    }

    #[test]
    fn equal_members_are_not_suspended_at_any_speed_of_the_chain() {
        let mut cluster = Cluster::new(5);
        let mut moments_percent = [0, 99, 10, 50, 20];
        let mut start = 1_000_000;
        for blocks in [1_000, 25, 25, 0, 0, 1_000, 1, 150, 150, 150] {
            let heights = moments_percent.map(|moment| start + blocks * moment / 100);
            assert_eq!(round(&mut cluster, &heights), ".....", "{heights:?}");
            moments_percent.rotate_left(1);
            start += blocks;
        }
    }

    #[test]
    fn on_a_fast_chain_a_stalled_member_and_a_fork_are_suspended_a_round_later() {
        let mut cluster = Cluster::new(5);
        assert_eq!(round(&mut cluster, &[1_000, 1_010, 1_020, 1_015, 1_005]), ".....");
        assert_eq!(round(&mut cluster, &[1_045, 1_035, 1_025, 1_015, 1_230]), ".....");
        assert_eq!(round(&mut cluster, &[1_050, 1_060, 1_070, 1_015, 1_255]), "...ba");
        assert_eq!(round(&mut cluster, &[1_075, 1_085, 1_095, 1_015, 1_280]), "...ba");
        assert_eq!(round(&mut cluster, &[1_100, 1_110, 1_120, 1_105, 1_115]), ".....");
    }

    #[test]
    fn a_height_that_no_chain_explains_is_suspended_in_the_first_round() {
        let heights = [5_000, 5_000, 5_000, 6_006, 6_007, 3_989, 3_988];
        assert_eq!(round(&mut Cluster::new(7), &heights), "....a.b");
    }

    #[test]
    fn one_half_cannot_suspend_the_other() {
        assert_eq!(second_round(&mut Cluster::new(4), &[7, 7, 1_000, 1_000]), "....");
    }

    #[test]
    fn members_that_stall_one_after_the_other_do_not_become_the_majority() {
        let mut cluster = Cluster::new(5);
        assert_eq!(second_round(&mut cluster, &[100, 100, 200, 200, 200]), "bb...");
        assert_eq!(second_round(&mut cluster, &[100, 100, 200, 300, 300]), "bbb..");
        assert_eq!(second_round(&mut cluster, &[400, 400, 400, 300, 300]), "...bb");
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
