//! A template for ban policies. It suspends members that miss `limit` rounds in a row until they answer. It never bans.
//!
//! Change `judge_one` and the tests below. `pingward policy build .` builds the component.

use pingward_sdk::{
    About, BanPolicy, Config, Judgement, Members, Memory, Policy, Presence, Round, Row, Standing, Verdict, reasons,
};

/// The policy with its config.
pub struct Rule {
    limit: u16,
}

reasons! {
    /// Reasons for a member's standing.
    enum Why of rule: &Rule {
        Missed: format!("missed {} rounds in a row", rule.limit),
    }
}

impl Rule {
    /// The decision on a member after a round.
    fn judge_one(&self, row: &Row) -> Verdict {
        match row.presence {
            // No observer had a fair chance to see the member, so nothing changes.
            Presence::Unknown => Verdict::stay(row),
            Presence::Down if row.in_maintenance() => Verdict::stay(row),
            Presence::Up => Verdict::new(Standing::Good),
            Presence::Down => {
                let strikes = row.strikes.saturating_add(1);
                if strikes < self.limit {
                    Verdict::stay(row).strikes(strikes)
                } else {
                    Verdict::new(Standing::Suspended).strikes(strikes).until(1).because(Why::Missed)
                }
            }
        }
    }
}

impl Policy for Rule {
    fn configure(config: &mut Config) -> Result<Self, String> {
        Ok(Self { limit: config.integer("limit", 3, 1..=1_000)? as u16 })
    }

    fn about(&self) -> About {
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(Why::texts(self))
    }
}

impl BanPolicy for Rule {
    fn judge(&self, _round: &Round, members: &Members<'_>, _memory: &mut Memory) -> Result<Judgement, String> {
        Ok(Judgement::each(members, |row| self.judge_one(&row)))
    }
}

pingward_sdk::export_ban!(Rule);

#[cfg(test)]
mod tests {
    use pingward_sdk::testing::Cluster;

    use super::*;

    #[test]
    fn three_misses_in_a_row_suspend_and_an_answer_forgives() {
        let mut cluster = Cluster::new(2);
        for seen in ["+-", "+-", "+-"] {
            cluster.judge::<Rule>("{}", seen).unwrap();
        }

        assert_eq!(cluster.standing(0), Standing::Good);
        assert_eq!(cluster.standing(1), Standing::Suspended);

        cluster.judge::<Rule>("{}", "++").unwrap();
        assert_eq!(cluster.standing(1), Standing::Good);
    }

    #[test]
    fn misses_from_before_a_ban_do_not_count_after_it() {
        let mut cluster = Cluster::new(1);
        for seen in ["-", "-"] {
            cluster.judge::<Rule>("{}", seen).unwrap();
        }

        // The host clears strikes and memory at the end of every ban, also of an operator's.
        cluster.end_ban(0);
        cluster.judge::<Rule>("{}", "-").unwrap();
        assert_eq!(cluster.standing(0), Standing::Probation);
    }
}
