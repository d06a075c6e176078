//! The health of the network in one sentence.

use kernel::base::format::pluralize;
use kernel::members::Member;
use kernel::round::facts::ConditionCounts;
use kernel::{NodeId, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::OldReason;

/// The least share of serving nodes in a healthy network, per cent.
const HEALTHY_PERCENT: u64 = 90;
/// The least share in a network that is only degraded.
const DEGRADED_PERCENT: u64 = 50;

kernel::named_enum! {
    /// The verdict on a network.
    #[derive(Default, Serialize, Deserialize, ToSchema)]
    #[serde(rename_all = "snake_case")]
    pub enum HealthState {
        /// At least 90 % of the nodes serve.
        Healthy = "healthy",
        /// At least half of them serve, or the pool is old.
        Degraded = "degraded",
        /// Less than half of them serve, or no node has served for a day.
        Down = "down",
        /// This super has no current data, over a quarter of the nodes were not observed, or all are in maintenance.
        #[default]
        Unknown = "unknown",
        /// There are no nodes.
        Empty = "empty",
    }
}

impl HealthState {
    /// The verdict on a part of the network. `pool` is its part of the pool.
    pub fn of_group(members: &ConditionCounts, pool: Option<PoolHealth>) -> Self {
        judge_active(members, pool.filter(|pool| pool.is_enforced), false).0
    }
}

/// Numbers of members by their condition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Conditions {
    /// They served.
    pub up: u64,
    /// They did not serve, with or without a strike.
    pub down: u64,
    /// They did not serve as far as the supers saw, but the supers may be the cause.
    pub doubtful: u64,
    /// They did not serve during declared maintenance.
    pub maintenance: u64,
    /// No super could look.
    pub unobserved: u64,
    /// They were banned, or had left.
    pub out: u64,
}

impl From<ConditionCounts> for Conditions {
    fn from(ConditionCounts { up, down, doubtful, maintenance, unobserved, out }: ConditionCounts) -> Self {
        Self { up, down, doubtful, maintenance, unobserved, out }
    }
}

/// The conditions of the members that are not retired, expelled or dropped from a list, in the last settled round.
#[derive(Clone, Copy, Debug, Default)]
pub struct MembersByActivity {
    /// The members that have served within a day.
    pub active: ConditionCounts,
    /// The others.
    pub inactive: ConditionCounts,
}

impl MembersByActivity {
    /// Counts a member.
    pub fn add(&mut self, node: &NodeId, member: &Member, state: &State) {
        if !state.may_return(node, member) {
            return;
        }
        let condition = state.facts_of(member).condition;
        if state.is_active(node, member, condition, state.meta.settled_ms) {
            self.active.add(condition, 1);
        } else {
            self.inactive.add(condition, 1);
        }
    }
}

/// The pool of an active check.
#[derive(Clone, Copy, Debug)]
pub struct PoolHealth {
    /// Number of endpoints.
    pub size: u64,
    /// Why the pool is old; `None` if it is current.
    pub old: Option<OldReason>,
    /// Whether checks are enforced. Otherwise the pool does not change the verdict.
    pub is_enforced: bool,
}

/// The health of a network, from the nodes that have served within a day and are not in maintenance. A node serves if
/// it is up and, while checks are enforced, in the pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NetworkHealth {
    /// `healthy` from 90 % of the observed nodes serving, `degraded` from 50 % or with an old pool, else `down`; `unknown`
    /// without current data; `empty` without nodes.
    pub state: HealthState,
    /// One sentence for people.
    pub text: String,
    /// Why the numbers may be wrong; null if there is no reason.
    pub caveat: Option<String>,
    /// Number of members that are not retired, expelled or dropped from a list.
    pub nodes: u64,
    /// Number of endpoints in the pool; null unless a check is active.
    pub pool: Option<u64>,
    /// Of `nodes`, those that have served within a day, by their condition in the last settled round.
    #[serde(default)]
    #[schema(required = true)]
    pub active: Conditions,
    /// Number of the other `nodes`. They do not change the verdict.
    #[serde(default)]
    #[schema(required = true)]
    pub inactive: u64,
}

impl NetworkHealth {
    /// Judges the last settled round. `trouble` is the reason why the super's own data is old.
    pub fn of(
        members: &MembersByActivity,
        pool: Option<PoolHealth>,
        trouble: Option<OldReason>,
        is_suspect: bool,
    ) -> Self {
        let MembersByActivity { active, inactive } = *members;
        let enforced_pool = pool.filter(|pool| pool.is_enforced);
        let (state, text, caveat) = if let Some(trouble) = trouble {
            let were = if active.up == 1 { "was" } else { "were" };
            let caveat = format!("In its last round, {} {were} up.", of_expected(active.up, &active));
            (HealthState::Unknown, format!("The state of the network is unknown: {}.", trouble.text()), Some(caveat))
        } else if active.total() == 0 {
            let (state, text) = judge_inactive(&inactive);
            (state, text, None)
        } else {
            let (state, text) = judge_active(&active, enforced_pool, is_suspect);
            let old = enforced_pool.and_then(|pool| pool.old);
            let notes = [
                old.map(|old| format!("The pool is not renewed, because {}.", old.text())),
                doubt(&active, is_suspect),
                (inactive.total() > 0).then(|| {
                    let nodes = pluralize(&inactive.total(), "node that has", "nodes that have");
                    format!("This leaves out {nodes} not served in the last 24 hours.")
                }),
            ];
            let notes: Vec<String> = notes.into_iter().flatten().collect();
            (state, text, (!notes.is_empty()).then(|| notes.join(" ")))
        };
        Self {
            state,
            text,
            caveat,
            nodes: active.total() + inactive.total(),
            pool: pool.map(|pool| pool.size),
            active: active.into(),
            inactive: inactive.total(),
        }
    }
}

/// The number of active nodes that should serve.
const fn expected(active: &ConditionCounts) -> u64 {
    active.total() - active.maintenance
}

fn of_expected(count: u64, active: &ConditionCounts) -> String {
    format!("{count} of {}", pluralize(&expected(active), "node", "nodes"))
}

fn count_is(count: u64, what: &str) -> String {
    format!("{count} {} {what}", if count == 1 { "is" } else { "are" })
}

/// Why the verdict may be wrong.
fn doubt(active: &ConditionCounts, is_suspect: bool) -> Option<String> {
    if is_suspect {
        return Some(
            "The last round is suspect: the fault may lie with the supers, or with something that many nodes share."
                .into(),
        );
    }
    if active.doubtful > 0 {
        return Some(
            "For the doubtful nodes, the fault may lie with the supers, or with something that they share.".into(),
        );
    }
    let matters = 100 * active.unobserved > (100 - HEALTHY_PERCENT) * expected(active);
    matters.then(|| format!("The last round has no result for {}.", of_expected(active.unobserved, active)))
}

/// The verdict if no node has served within a day.
fn judge_inactive(inactive: &ConditionCounts) -> (HealthState, String) {
    if inactive.total() == 0 {
        return (HealthState::Empty, "The network has no nodes.".into());
    }
    let nodes = pluralize(&inactive.total(), "node", "nodes");
    if inactive.counted() == 0 {
        return (
            HealthState::Unknown,
            format!("The state of the network is unknown: it has {nodes}, but no result yet."),
        );
    }
    let is = if inactive.doubtful > 0 { "seems to be" } else { "is" };
    (HealthState::Down, format!("The network {is} down: it has {nodes}, but none has served in the last 24 hours."))
}

fn judge_active(active: &ConditionCounts, pool: Option<PoolHealth>, is_suspect: bool) -> (HealthState, String) {
    let (up, nodes) = (active.up, expected(active));
    if nodes == 0 {
        let text = format!(
            "The network is in maintenance: no node is up, and {}.",
            count_is(active.maintenance, "in maintenance")
        );
        return (HealthState::Unknown, text);
    }
    let is_surely_down = 100 * (up + active.unobserved) < DEGRADED_PERCENT * nodes;
    if 4 * active.unobserved > nodes && !is_surely_down {
        let unobserved = of_expected(active.unobserved, active);
        let text = format!("The state of the network is unknown: the last round has no result for {unobserved}.");
        return (HealthState::Unknown, text);
    }

    // An old pool has nodes that have not passed, so its size proves nothing.
    let is_old = pool.is_some_and(|pool| pool.old.is_some());
    let pool_size = pool.filter(|_| !is_old).map(|pool| pool.size);
    let serving = pool_size.map_or(up, |size| size.min(up));
    let (state, word) = match 100 * serving / (nodes - active.unobserved) {
        HEALTHY_PERCENT.. if !is_old => (HealthState::Healthy, "healthy"),
        DEGRADED_PERCENT.. => (HealthState::Degraded, "degraded"),
        _ if serving > 0 => (HealthState::Down, "mostly down"),
        _ => (HealthState::Down, "down"),
    };
    let others = [
        (active.doubtful > 0).then(|| count_is(active.doubtful, "doubtful")),
        pool_size.filter(|size| *size != up).map(|size| count_is(size, "offered to users")),
        is_old.then(|| "users may be sent to nodes that do not work".to_owned()),
        (active.maintenance > 0).then(|| {
            let others = pluralize(&active.maintenance, "other is", "others are");
            format!("{others} in maintenance")
        }),
    ];
    let mut others: Vec<String> = others.into_iter().flatten().collect();
    if let Some(last) = others.last_mut() {
        last.insert_str(0, "and ");
    }
    others.insert(0, format!("{} {} up", of_expected(up, active), if up == 1 { "is" } else { "are" }));
    let is = if doubt(active, is_suspect).is_some() { "seems to be" } else { "is" };
    (state, format!("The network {is} {word}: {}.", others.join(", ")))
}

#[cfg(test)]
mod tests {
    use kernel::round::facts::Condition::{self, Doubtful, Down, Maintenance, Out, Unobserved, Up};

    use super::*;

    fn counts(of: &[(Condition, u64)]) -> ConditionCounts {
        let mut counts = ConditionCounts::default();
        of.iter().for_each(|(condition, count)| counts.add(*condition, *count));
        counts
    }

    #[test]
    fn the_sentence_is_true_in_every_state() {
        let text = |active: &[(Condition, u64)], pool, trouble| {
            let members = MembersByActivity { active: counts(active), ..MembersByActivity::default() };
            NetworkHealth::of(&members, pool, trouble, false).text
        };
        let pool = |size, old, is_enforced| Some(PoolHealth { size, old, is_enforced });
        let (no_leader, unchecked) = (Some(OldReason::NoLeader), Some(OldReason::Unchecked));
        for (found, end) in [
            (text(&[(Up, 9), (Out, 1)], None, None), "is healthy: 9 of 10 nodes are up."),
            (text(&[(Up, 8), (Unobserved, 2)], None, None), "seems to be healthy: 8 of 10 nodes are up."),
            (text(&[(Up, 1)], pool(1, None, true), None), "is healthy: 1 of 1 node is up."),
            (
                text(&[(Up, 5), (Doubtful, 5)], None, None),
                "seems to be degraded: 5 of 10 nodes are up, and 5 are doubtful.",
            ),
            (
                text(&[(Up, 10)], pool(4, None, true), None),
                "is mostly down: 10 of 10 nodes are up, and 4 are offered to users.",
            ),
            (text(&[(Up, 10)], pool(0, None, false), None), "is healthy: 10 of 10 nodes are up."),
            (text(&[(Up, 10)], pool(10, unchecked, false), None), "is healthy: 10 of 10 nodes are up."),
            (text(&[(Down, 10)], None, None), "is down: 0 of 10 nodes are up."),
            (
                text(&[(Up, 10)], pool(10, unchecked, true), None),
                "is degraded: 10 of 10 nodes are up, and users may be sent to nodes that do not work.",
            ),
            (text(&[(Up, 10)], pool(10, None, true), no_leader), "is unknown: the super has no leader."),
            (text(&[(Up, 1), (Unobserved, 3), (Down, 6)], None, None), "seems to be mostly down: 1 of 10 nodes is up."),
            (
                text(&[(Up, 7), (Unobserved, 3)], None, None),
                "is unknown: the last round has no result for 3 of 10 nodes.",
            ),
            (
                text(&[(Up, 3), (Maintenance, 1)], None, None),
                "is healthy: 3 of 3 nodes are up, and 1 other is in maintenance.",
            ),
            (text(&[(Maintenance, 2)], None, None), "is in maintenance: no node is up, and 2 are in maintenance."),
            (text(&[], None, None), "has no nodes."),
        ] {
            assert!(found.ends_with(end), "{found}");
        }
    }

    #[test]
    fn nodes_that_have_not_served_for_a_day_are_named_apart() {
        let health = |active: &[(Condition, u64)], inactive: &[(Condition, u64)]| {
            let members = MembersByActivity { active: counts(active), inactive: counts(inactive) };
            NetworkHealth::of(&members, None, None, false)
        };
        let beside = health(&[(Up, 4)], &[(Out, 2)]);
        assert_eq!((beside.state, beside.nodes), (HealthState::Healthy, 6));
        assert_eq!(beside.caveat.unwrap(), "This leaves out 2 nodes that have not served in the last 24 hours.");
        assert_eq!(health(&[], &[(Out, 2)]).state, HealthState::Down);
        assert!(health(&[], &[(Doubtful, 2)]).text.starts_with("The network seems to be down: it has 2 nodes"));
        assert_eq!(health(&[], &[(Unobserved, 2)]).state, HealthState::Unknown);
    }
}
