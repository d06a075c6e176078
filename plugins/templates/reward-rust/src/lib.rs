//! A template for reward policies. It pays `points` for each round in which a member answers, and twice as many after
//! 100 rounds in the queue.
//!
//! Change `pay_one` and the tests below. `pingward policy build .` builds the component.

use pingward_sdk::{
    About, Config, Members, Memory, Pay, Policy, Presence, RewardPolicy, Round, Row, Settlement, Tariff, reasons,
};

/// The policy with its config.
pub struct Rule {
    points: i64,
}

/// Number of rounds after which a member gets twice the points.
const LOYAL: u32 = 100;

reasons! {
    /// Reasons for a member's points.
    enum Why of rule: &Rule {
        Answered: "answered",
        Loyal: format!("answered, and has been here for {LOYAL} rounds"),
    }
}

impl Rule {
    /// The payment for a member in a round. The host does not pay members that end the round suspended or banned.
    fn pay_one(&self, row: &Row) -> Pay {
        match row.presence {
            Presence::Up if row.age >= LOYAL => Pay::points(self.points * 2).because(Why::Loyal),
            Presence::Up => Pay::points(self.points).because(Why::Answered),
            // The member did not answer, or no observer had a fair chance to see it.
            Presence::Down | Presence::Unknown => Pay::NOTHING,
        }
    }
}

impl Policy for Rule {
    fn configure(config: &mut Config) -> Result<Self, String> {
        Ok(Self { points: config.integer("points", 10, 0..=1_000)? as i64 })
    }

    fn about(&self) -> About {
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(Why::texts(self))
    }
}

impl RewardPolicy for Rule {
    fn settle(&self, _round: &Round, members: &Members<'_>, _memory: &mut Memory) -> Result<Settlement, String> {
        Ok(Settlement::each(members, |row| self.pay_one(&row)).tariff(Tariff::USUAL))
    }
}

pingward_sdk::export_reward!(Rule);

#[cfg(test)]
mod tests {
    use pingward_sdk::testing::Cluster;

    use super::*;

    #[test]
    fn who_answers_is_paid_and_who_stays_is_paid_twice() {
        let mut cluster = Cluster::new(3);
        cluster.members.age = vec![0, 0, LOYAL];
        assert_eq!(cluster.settle::<Rule>("{}", "+-+").unwrap(), [10, 0, 20]);
    }
}
