//! Limits the points that all members of one owner earn in a round.
//!
//! Config: `points_per_round` (100), `owner_limit` (1,000) and `needs_owner` (false).

use std::collections::BTreeMap;

use pingward_sdk::{
    About, Config, Members, Memory, Pay, Policy, Presence, RewardPolicy, Round, Row, Settlement, extra, reasons,
};

/// The policy with its config.
#[derive(Clone, Copy, Debug)]
pub struct OwnerCap {
    points_per_round: i64,
    owner_limit: i64,
    needs_owner: bool,
}

reasons! {
    /// Reasons for a member's points.
    enum Why of rule: &OwnerCap {
        Full: "served: full pay",
        Limited: format!("served, and shares the limit of {} points with its owner's other nodes", rule.owner_limit),
        NoOwner: "has no owner key; set one with `pingward owner set`",
        Idle: "was not up, or is suspended",
    }
}

impl Policy for OwnerCap {
    fn configure(config: &mut Config) -> Result<Self, String> {
        let points_per_round = config.integer("points_per_round", 100, 1..=1_000_000_000)? as i64;
        let owner_limit = config.integer("owner_limit", 1_000, 1..=1_000_000_000)? as i64;
        if owner_limit < points_per_round {
            return Err(format!("`owner_limit` is {owner_limit}; raise it to `points_per_round` ({points_per_round})"));
        }

        Ok(Self { points_per_round, owner_limit, needs_owner: config.boolean("needs_owner", false)? })
    }

    fn about(&self) -> About {
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(Why::texts(self)).extra(extra::OWNER)
    }
}

impl RewardPolicy for OwnerCap {
    fn settle(&self, _round: &Round, members: &Members<'_>, _memory: &mut Memory) -> Result<Settlement, String> {
        let owners = members.column(extra::OWNER)?;
        let earns = |row: &Row| row.presence == Presence::Up && row.standing.is_paid();

        let mut earners: BTreeMap<i64, i64> = BTreeMap::new();
        for owner in members.rows().filter(earns).map(|row| owners.of(&row)).filter(|owner| *owner != 0) {
            *earners.entry(owner).or_default() += 1;
        }

        Ok(Settlement::each(members, |row| match earners.get(&owners.of(&row)) {
            _ if !earns(&row) => Pay::NOTHING.because(Why::Idle),
            None if self.needs_owner => Pay::NOTHING.because(Why::NoOwner),
            Some(count) if count * self.points_per_round > self.owner_limit => {
                Pay::points(self.owner_limit / count).because(Why::Limited)
            }
            Some(_) | None => Pay::points(self.points_per_round).because(Why::Full),
        }))
    }
}

pingward_sdk::export_reward!(OwnerCap);
