//! The health of the network in one sentence.

use kernel::base::format::pluralize;
use kernel::model::rounds::ConditionCounts;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::checks::OldReason;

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
        /// At least half of them serve, the pool is old, pay or records have stopped, or a group of supers tolerates no
        /// failure.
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
        assess_active(members, 0, pool.filter(|pool| pool.is_enforced), false, &[]).0
    }
}

/// Numbers of members, or the weights of rounds, by their condition.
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
    /// Those of `active` that work in a window of maintenance.
    pub up_in_window: u64,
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

/// How many more supers may fail before the group loses its majority. If `answering` is unknown, all voters count.
pub fn tolerated_failures(voters: usize, answering: Option<usize>) -> usize {
    answering.unwrap_or(voters).saturating_sub(voters / 2 + 1)
}

/// Work that the network does not do, however many of its nodes are up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stoppage {
    /// The reward policy fails, or no node earns any more.
    Pay,
    /// Nobody is paid, which the operator may intend. This does not lower the verdict.
    IdlePay,
    /// Records get too few signatures.
    Sealing,
    /// The signing policy fails, and has accepted none of the latest records.
    Signing,
    /// No super stands in for the next one that fails, although the cluster has several.
    Failover,
}

impl Stoppage {
    const fn text(self) -> &'static str {
        match self {
            Self::Pay | Self::IdlePay => "nobody is paid",
            Self::Sealing => "records cannot be sealed",
            Self::Signing => "a failing policy refuses records",
            Self::Failover => "the supers tolerate no failure",
        }
    }

    fn join(all: &[Self]) -> String {
        all.iter().map(|stoppage| stoppage.text()).collect::<Vec<_>>().join(" and ")
    }
}

/// The health of a network, from the nodes that have served within a day and are not in maintenance. A node serves if
/// it is up and, while checks are enforced, in the pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NetworkHealth {
    /// `healthy` from 90 % of the observed nodes serving, `degraded` from 50 %, with an old pool, if pay or records
    /// have stopped, or if a group of supers tolerates no failure; else `down`; `unknown` without current data;
    /// `empty` without nodes.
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
    pub active: Conditions,
    /// Number of the other `nodes`. They do not change the verdict.
    pub inactive: u64,
}

impl NetworkHealth {
    /// Assesses the last settled round. `trouble` is the reason why the super's own data is old.
    pub fn of(
        members: &MembersByActivity,
        pool: Option<PoolHealth>,
        trouble: Option<OldReason>,
        is_suspect: bool,
        stoppages: &[Stoppage],
    ) -> Self {
        let MembersByActivity { mut active, inactive, up_in_window } = *members;
        let enforced_pool = pool.filter(|pool| pool.is_enforced);
        // The pool lacks a member with a window even while it works, so a verdict on the pool leaves it out too.
        if enforced_pool.is_some() {
            active.up -= up_in_window;
            active.maintenance += up_in_window;
        }

        let (state, text, caveat) = if let Some(trouble) = trouble {
            let were = if active.up == 1 { "was" } else { "were" };
            let caveat = format!("In its last round, {} {were} up.", of_expected(active.up, &active));
            (HealthState::Unknown, format!("The state of the network is unknown: {}.", trouble.text()), Some(caveat))
        } else if active.total() == 0 {
            let (state, text) = assess_inactive(&inactive);
            (state, with_stoppages(text, stoppages), None)
        } else {
            let (state, text) = assess_active(&active, inactive.total(), enforced_pool, is_suspect, stoppages);
            (state, text, caveat_of_active(&active, enforced_pool, is_suspect))
        };

        Self {
            state,
            text,
            caveat,
            nodes: active.total() + inactive.total(),
            pool: pool.map(|pool| pool.size),
            active: members.active.into(),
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

/// Says why the verdict on the active members may be wrong.
fn caveat_of_active(active: &ConditionCounts, pool: Option<PoolHealth>, is_suspect: bool) -> Option<String> {
    let mut notes = Vec::new();
    if let Some(old) = pool.and_then(|pool| pool.old) {
        notes.push(format!("The pool is not renewed, because {}.", old.text()));
    }
    notes.extend(doubt(active, is_suspect));

    if notes.is_empty() { None } else { Some(notes.join(" ")) }
}

/// The verdict if no node has served within a day.
fn assess_inactive(inactive: &ConditionCounts) -> (HealthState, String) {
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

/// Adds the stoppages to a verdict that does not depend on them.
fn with_stoppages(verdict: String, stoppages: &[Stoppage]) -> String {
    if stoppages.iter().all(|stoppage| *stoppage == Stoppage::IdlePay) {
        return verdict;
    }
    format!("{verdict} Also, {}.", Stoppage::join(stoppages))
}

fn assess_active(
    active: &ConditionCounts,
    inactive: u64,
    pool: Option<PoolHealth>,
    is_suspect: bool,
    stoppages: &[Stoppage],
) -> (HealthState, String) {
    let up = active.up;
    let nodes = expected(active);
    if nodes == 0 {
        let text = format!(
            "The network is in maintenance: no node serves outside a window, and {}.",
            count_is(active.maintenance, "in maintenance")
        );
        return (HealthState::Unknown, with_stoppages(text, stoppages));
    }

    let is_surely_down = 100 * (up + active.unobserved) < DEGRADED_PERCENT * nodes;
    if 4 * active.unobserved > nodes && !is_surely_down {
        let unobserved = of_expected(active.unobserved, active);
        let text = format!("The state of the network is unknown: the last round has no result for {unobserved}.");
        return (HealthState::Unknown, with_stoppages(text, stoppages));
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

    let numbers = numbers_text(active, inactive, serving, pool);
    let is = if doubt(active, is_suspect).is_some() { "seems to be" } else { "is" };
    if state != HealthState::Healthy || stoppages.is_empty() {
        return (state, with_stoppages(format!("The network {is} {word}: {numbers}."), stoppages));
    }

    let stopped = Stoppage::join(stoppages);
    if stoppages == [Stoppage::IdlePay] {
        return (state, format!("The network {is} {word}, but {stopped}: {numbers}."));
    }
    (HealthState::Degraded, format!("The network is degraded: {stopped}, although {numbers}."))
}

/// The share from which the verdict follows, and then the nodes that it does not count as serving.
fn numbers_text(active: &ConditionCounts, inactive: u64, serving: u64, pool: Option<PoolHealth>) -> String {
    let observed = expected(active) - active.unobserved;
    let idle = active.up - serving;
    let are = if serving == 1 || observed == 1 { "is" } else { "are" };
    let offered = if idle > 0 { " and offered to users" } else { "" };
    let share = format!("{serving} of {} {are} up{offered}", pluralize(&observed, "node", "nodes"));

    let others =
        |count: u64, what: &str| (count > 0).then(|| format!("{} {what}", pluralize(&count, "other is", "others are")));
    let about_pool = match pool {
        Some(pool) if pool.old.is_some() => Some("users may be sent to nodes that do not work".to_owned()),
        // The pool keeps nodes without a result, so it can exceed the number of observed nodes.
        Some(pool) if pool.size > active.up => {
            let are = if pool.size == 1 { "is" } else { "are" };
            Some(format!("{} of all {} {are} offered to users", pool.size, active.total().max(pool.size)))
        }
        _ => None,
    };
    let parts = [
        (idle > 0).then(|| count_is(idle, "up without traffic")),
        (active.doubtful > 0).then(|| count_is(active.doubtful, "doubtful")),
        others(active.unobserved, "without a result"),
        about_pool,
        others(active.maintenance, "in maintenance"),
        (inactive > 0)
            .then(|| format!("{} not served in the last 24 hours", pluralize(&inactive, "other has", "others have"))),
    ];

    let mut parts: Vec<String> = parts.into_iter().flatten().collect();
    if let Some(last) = parts.last_mut() {
        last.insert_str(0, "and ");
    }
    parts.insert(0, share);
    parts.join(", ")
}

#[cfg(test)]
mod tests {
    use kernel::model::rounds::Condition;
    use kernel::model::rounds::Condition::{Doubtful, Down, Maintenance, Out, Unobserved, Up};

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
            NetworkHealth::of(&members, pool, trouble, false, &[]).text
        };
        let pool = |size, old, is_enforced| Some(PoolHealth { size, old, is_enforced });
        let no_leader = Some(OldReason::NoLeader);
        let unchecked = Some(OldReason::Unchecked);

        for (found, end) in [
            (text(&[(Up, 9), (Out, 1)], None, None), "is healthy: 9 of 10 nodes are up."),
            (
                text(&[(Up, 8), (Unobserved, 2)], None, None),
                "seems to be healthy: 8 of 8 nodes are up, and 2 others are without a result.",
            ),
            (
                text(&[(Up, 18), (Down, 1), (Unobserved, 2)], pool(20, None, true), None),
                "18 of 19 nodes are up, 2 others are without a result, and 20 of all 21 are offered to users.",
            ),
            (text(&[(Up, 1)], pool(1, None, true), None), "is healthy: 1 of 1 node is up."),
            (
                text(&[(Up, 5), (Doubtful, 5)], None, None),
                "seems to be degraded: 5 of 10 nodes are up, and 5 are doubtful.",
            ),
            (
                text(&[(Up, 10)], pool(4, None, true), None),
                "is mostly down: 4 of 10 nodes are up and offered to users, and 6 are up without traffic.",
            ),
            (text(&[(Up, 10)], pool(0, None, false), None), "is healthy: 10 of 10 nodes are up."),
            (text(&[(Up, 10)], pool(10, unchecked, false), None), "is healthy: 10 of 10 nodes are up."),
            (text(&[(Down, 1)], None, None), "is down: 0 of 1 node is up."),
            (text(&[(Down, 10)], None, None), "is down: 0 of 10 nodes are up."),
            (
                text(&[(Up, 10)], pool(10, unchecked, true), None),
                "is degraded: 10 of 10 nodes are up, and users may be sent to nodes that do not work.",
            ),
            (text(&[(Up, 10)], pool(10, None, true), no_leader), "is unknown: the super has no leader."),
            (
                text(&[(Up, 1), (Unobserved, 3), (Down, 6)], None, None),
                "seems to be mostly down: 1 of 7 nodes is up, and 3 others are without a result.",
            ),
            (
                text(&[(Up, 7), (Unobserved, 3)], None, None),
                "is unknown: the last round has no result for 3 of 10 nodes.",
            ),
            (
                text(&[(Up, 3), (Maintenance, 1)], None, None),
                "is healthy: 3 of 3 nodes are up, and 1 other is in maintenance.",
            ),
            (
                text(&[(Maintenance, 2)], None, None),
                "is in maintenance: no node serves outside a window, and 2 are in maintenance.",
            ),
            (text(&[], None, None), "has no nodes."),
        ] {
            assert!(found.ends_with(end), "{found}");
        }
    }

    #[test]
    fn the_sentence_names_the_work_that_has_stopped() {
        use HealthState::{Degraded, Empty, Healthy};
        use Stoppage::{Failover, IdlePay, Pay, Sealing, Signing};

        let check = |active: &[(Condition, u64)], stoppages: &[Stoppage], state: HealthState, part: &str| {
            let members = MembersByActivity { active: counts(active), ..MembersByActivity::default() };
            let health = NetworkHealth::of(&members, None, None, false, stoppages);
            assert!(health.state == state && health.text.contains(part), "{health:?}");
        };

        check(&[(Up, 2)], &[Pay], Degraded, "is degraded: nobody is paid, although 2 of 2 nodes are up.");
        check(&[(Up, 2)], &[IdlePay], Healthy, "is healthy, but nobody is paid: 2 of 2 nodes are up.");
        check(&[(Up, 2)], &[IdlePay, Signing], Degraded, "nobody is paid and a failing policy refuses records");
        check(&[(Up, 2), (Down, 1)], &[Sealing], Degraded, "2 of 3 nodes are up. Also, records cannot be sealed.");
        check(&[(Up, 2)], &[Failover], Degraded, "is degraded: the supers tolerate no failure, although 2 of 2");
        check(&[], &[Sealing], Empty, "has no nodes. Also, records cannot be sealed.");
    }

    #[test]
    fn nodes_that_have_not_served_for_a_day_are_named_apart() {
        let health = |active: &[(Condition, u64)], inactive: &[(Condition, u64)]| {
            let members = MembersByActivity { active: counts(active), inactive: counts(inactive), up_in_window: 0 };
            NetworkHealth::of(&members, None, None, false, &[])
        };

        let beside = health(&[(Up, 4)], &[(Out, 2)]);
        assert_eq!((beside.state, beside.nodes), (HealthState::Healthy, 6));
        assert_eq!(
            beside.text,
            "The network is healthy: 4 of 4 nodes are up, and 2 others have not served in the last 24 hours."
        );

        assert_eq!(health(&[], &[(Out, 2)]).state, HealthState::Down);
        assert!(health(&[], &[(Doubtful, 2)]).text.starts_with("The network seems to be down: it has 2 nodes"));
        assert_eq!(health(&[], &[(Unobserved, 2)]).state, HealthState::Unknown);
    }

    #[test]
    fn nodes_that_work_in_a_window_do_not_lower_the_verdict() {
        let active = counts(&[(Up, 15)]);
        let pool = PoolHealth { size: 6, old: None, is_enforced: true };
        let members = MembersByActivity { active, up_in_window: 9, ..MembersByActivity::default() };

        let health = NetworkHealth::of(&members, Some(pool), None, false, &[]);
        assert_eq!((health.state, health.active.up), (HealthState::Healthy, 15), "{}", health.text);

        let active = counts(&[(Up, 2), (Down, 2)]);
        let members = MembersByActivity { active, up_in_window: 1, ..MembersByActivity::default() };
        let without_pool = NetworkHealth::of(&members, None, None, false, &[]);
        assert_eq!(without_pool.text, "The network is degraded: 2 of 4 nodes are up.");
    }
}
