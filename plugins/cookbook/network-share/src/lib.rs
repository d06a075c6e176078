//! Divides a reward among the members of a network, so that more keys in one place earn no more.
//!
//! A network is a /24 in IPv4 and a /64 in IPv6. Only members that answered and are paid share the reward. Shares are
//! rounded down.
//!
//! Config: `points_per_round` (1,000; 1 to 1,000,000,000), `full_shares` (1; 1 to 1,000,000): this number of members of a
//! network each earn `points_per_round`; more members divide what these would earn.

use pingward_sdk::{
    About, Config, Members, Memory, Pay, Policy, Presence, RewardPolicy, Round, Row, Settlement, reasons,
};

/// The policy with its config.
#[derive(Clone, Copy, Debug)]
pub struct NetworkShare {
    points_per_round: i64,
    full_shares: i64,
}

reasons! {
    /// Reasons for a member's points.
    enum Why of rule: &NetworkShare {
        Full: "answered: full pay",
        Shared: format!("answered, and shares {} points with the others in its network", rule.network_points()),
        Down: "did not answer",
        Unknown: "was not observed",
        NotPaid: "is suspended",
    }
}

/// Why a member has no share; `None` if it has one.
fn exclusion(row: &Row) -> Option<Why> {
    match row.presence {
        Presence::Down => Some(Why::Down),
        Presence::Unknown => Some(Why::Unknown),
        Presence::Up if !row.standing.is_paid() => Some(Why::NotPaid),
        Presence::Up => None,
    }
}

impl NetworkShare {
    /// The most that a network earns in a round.
    const fn network_points(&self) -> i64 {
        self.points_per_round * self.full_shares
    }

    fn share(&self, sharers: i64) -> Pay {
        if sharers <= self.full_shares {
            Pay::points(self.points_per_round).because(Why::Full)
        } else {
            Pay::points(self.network_points() / sharers).because(Why::Shared)
        }
    }
}

impl Policy for NetworkShare {
    fn configure(config: &mut Config) -> Result<Self, String> {
        Ok(Self {
            points_per_round: config.integer("points_per_round", 1_000, 1..=1_000_000_000)? as i64,
            full_shares: config.integer("full_shares", 1, 1..=1_000_000)? as i64,
        })
    }

    fn about(&self) -> About {
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(Why::texts(self))
    }
}

impl RewardPolicy for NetworkShare {
    fn settle(&self, _round: &Round, members: &Members<'_>, _memory: &mut Memory) -> Result<Settlement, String> {
        // The numbers of networks have gaps, so they cannot index a table.
        let mut groups: Vec<u32> = members.rows().filter(|row| exclusion(row).is_none()).map(|row| row.group).collect();
        groups.sort_unstable();
        let sharers = |group| groups.partition_point(|g| *g <= group) - groups.partition_point(|g| *g < group);
        Ok(Settlement::each(members, |row| match exclusion(&row) {
            Some(why) => Pay::NOTHING.because(why),
            None => self.share(sharers(row.group) as i64),
        }))
    }
}

pingward_sdk::export_reward!(NetworkShare);

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that fails may panic")]
mod tests {
    use pingward_sdk::Standing;
    use pingward_sdk::testing::{Cluster, describe};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_members_that_answer_and_are_paid_share() {
        let mut cluster = Cluster::new(6);
        cluster.members.group = vec![7, u32::MAX, 7, 7, 7, 7];
        cluster.members.standing[5] = Standing::Suspended.code();
        assert_eq!(cluster.settle::<NetworkShare>("{}", "+++-?+").unwrap(), [500, 1_000, 500, 0, 0, 0]);
        assert_eq!(cluster.reasons, [Why::Shared, Why::Full, Why::Shared, Why::Down, Why::Unknown, Why::NotPaid]);
    }

    #[test]
    fn a_bad_config_is_refused_with_the_reason() {
        let refused = describe::<NetworkShare>(r#"{"full_shares":0}"#).unwrap_err();
        assert_eq!(refused, "`full_shares` is 0; it may be 1 to 1000000");
    }

    proptest! {
        #[test]
        fn a_network_earns_its_full_shares_except_for_rounding(
            groups in prop::collection::vec(0..4_u32, 1..40),
            (points, full) in (1..2_000_i64, 1..6_i64),
        ) {
            let mut cluster = Cluster::new(groups.len() as u32);
            cluster.members.group = groups.clone();
            let config = format!(r#"{{"full_shares":{full},"points_per_round":{points}}}"#);
            let paid = cluster.settle::<NetworkShare>(&config, &"+".repeat(groups.len())).unwrap();
            for group in &groups {
                let shares: Vec<i64> = paid.iter().zip(&groups).filter(|(_, g)| *g == group).map(|(p, _)| *p).collect();
                let count = shares.len() as i64;
                prop_assert!(shares.iter().all(|share| *share == shares[0]));
                prop_assert!((0..count).contains(&(points * full.min(count) - shares[0] * count)));
            }
        }
    }
}
