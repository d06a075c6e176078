//! The members by the values of the label that the first page groups them by, such as their providers.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::status::{Conditions, HealthState};
use crate::text::format_utc;

/// The members with one value of a label.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeGroup {
    /// The value; null for the members without the label.
    pub value: Option<String>,
    /// The members by their condition.
    pub conditions: Conditions,
    /// Number of those that are up and get no traffic.
    pub idle: u64,
    /// The verdict on these members, by the rule of the network's health.
    pub health: HealthState,
    /// Since when most of the failing members have not served, ms since 1970; null unless they outnumber the idle ones.
    pub since_ms: Option<u64>,
}

impl NodeGroup {
    /// Number of the members that fail or get no traffic.
    pub const fn troubled(&self) -> u64 {
        self.conditions.down + self.conditions.doubtful + self.conditions.out + self.idle
    }

    /// `None` for the members without the label.
    pub fn count(&self, label: &str) -> Option<GroupCount> {
        let Conditions { up, down, doubtful, maintenance, unobserved, out } = self.conditions;
        let total = up + down + doubtful + maintenance + unobserved + out;
        Some(GroupCount { label: label.into(), value: self.value.clone()?, up, total })
    }
}

/// How many members of a group are up. People read it as `provider host07: 0 of 500 up`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupCount {
    /// The key of the label.
    pub label: String,
    /// The value that the members share.
    pub value: String,
    /// Number of those that served in the last settled round.
    pub up: u64,
    /// Number of those that belong to the network.
    pub total: u64,
}

impl fmt::Display for GroupCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}: {} of {} up", self.label, self.value, self.up, self.total)
    }
}

/// The beginning of one member's outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OutageStart {
    /// Ms since 1970.
    pub from_ms: u64,
    /// Its first failed round.
    pub round: u64,
}

impl OutageStart {
    /// When most of these outages began, ms since 1970. In a large network, some nodes have always failed before.
    pub fn of_most(starts: &[Self]) -> Option<u64> {
        let mut starts = starts.to_vec();
        starts.sort_unstable();
        let median = *starts.get(starts.len().checked_sub(1)? / 2)?;

        // One fault shows in two rounds. The first tenth can be unrelated failures in the round before it.
        starts.retain(|start| start.round.abs_diff(median.round) <= 1);
        starts.get(starts.len() / 10).map(|start| start.from_ms)
    }
}

/// The time of an outage as it follows a count of nodes; empty if it is not known.
pub fn since_clause(since_ms: Option<u64>) -> String {
    since_ms.map(|ms| format!(" (since {})", format_utc(ms))).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The round in which most outages began. Each pair is a round, and the number of outages that began in it.
    fn round_of_most(rounds: &[(u64, usize)]) -> Option<u64> {
        let starts = rounds.iter().flat_map(|&(round, count)| vec![OutageStart { from_ms: round, round }; count]);
        OutageStart::of_most(&Vec::from_iter(starts))
    }

    #[test]
    fn earlier_failures_do_not_set_the_time_of_a_large_outage() {
        assert_eq!(round_of_most(&[(1, 15), (9, 3), (10, 400), (11, 100)]), Some(10));
        assert_eq!(round_of_most(&[(1, 15), (10, 100), (11, 400)]), Some(10));
        assert_eq!(round_of_most(&[(11, 3), (10, 1)]), Some(10));
        assert_eq!(round_of_most(&[(1, 1), (5, 1), (9, 1)]), Some(5));
        assert_eq!(round_of_most(&[]), None);
    }
}
