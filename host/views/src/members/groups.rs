//! Counts the members by the values of the label that the first page groups them by.

use std::collections::BTreeMap;

use api::members::{GroupCount, NodeGroup, OutageStart, StateFilter};
use api::status::{HealthState, PoolHealth};
use kernel::model::checks::CheckMode;
use kernel::model::members::labels::normal::spelled_items;
use kernel::model::members::{Member, OutageCause};
use kernel::model::rounds::{Condition, ConditionCounts, Observation};
use kernel::{NodeId, Standing, State};

use crate::is_selected;

/// A banned follower retries within two rounds, and a super then pings it within two more.
const RETURN_ROUNDS: u64 = 4;

/// The members of one group, or of the network, that were counted so far.
#[derive(Debug, Default)]
pub struct GroupTally {
    /// The first spelling that was seen.
    value: Option<String>,
    /// The members by their condition.
    pub counts: ConditionCounts,
    in_pool: u64,
    idle: u64,
    outages: Vec<OutageStart>,
    /// The same as `counts`, without the members that an operator has banned.
    pub unbanned: ConditionCounts,
    /// Number of those that have served within a day, and are not in maintenance.
    pub expected: u64,
    /// The confirmed outages of those members. A round without a result neither adds nor removes one.
    pub confirmed: Vec<OutageStart>,
    /// Number of the confirmed outages that a policy's ban has caused.
    pub banned: u64,
}

impl GroupTally {
    fn add(&mut self, node: &NodeId, member: &Member, state: &State) {
        let condition = state.facts_of(member).condition;
        self.counts.add(condition, 1);
        self.idle += u64::from(is_selected(StateFilter::Idle, node, member, state));
        self.in_pool += u64::from(state.is_in_pool(member));

        let is_banned_by_operator = is_banned_by_operator(member, condition, state);
        if !is_banned_by_operator {
            self.unbanned.add(condition, 1);
        }
        if condition == Condition::Maintenance {
            return;
        }

        let outage = member.lasting_outage().filter(|_| condition != Condition::Up);
        let start = outage.map(|outage| OutageStart { from_ms: outage.from_ms, round: outage.round.0 });
        self.outages.extend(start);
        if !is_banned_by_operator && state.is_active(node, member, condition, state.rounds.settled_ms) {
            self.expected += 1;
            self.confirmed.extend(start.filter(|_| member.confirmed_outage().is_some()));
            self.banned +=
                u64::from(outage.and(member.confirmed_outage()).is_some_and(|it| it.cause == OutageCause::Banned));
        }
    }

    /// `None` for the network, and for the members without the label.
    pub fn count(&self, label: &str) -> Option<GroupCount> {
        let value = self.value.clone()?;
        Some(GroupCount { label: label.into(), value, up: self.counts.up, total: self.counts.total() })
    }

    /// The group as the first page shows it.
    pub fn view(&self, state: &State) -> NodeGroup {
        let is_enforced = state.check_mode() == CheckMode::Enforce;
        // A member that keeps the pool old is not up, so it lowers only the verdict on its own group.
        let pool = state.running_check().map(|_| PoolHealth { size: self.in_pool, old: None, is_enforced });

        NodeGroup {
            value: self.value.clone(),
            conditions: self.counts.into(),
            idle: self.idle,
            health: HealthState::of_group(&self.counts, pool),
            since_ms: OutageStart::of_most(&self.outages).filter(|_| self.outages.len() as u64 > self.idle),
        }
    }
}

/// The members that belong to the network, as a whole and by group.
#[derive(Debug, Default)]
pub struct GroupTallies {
    /// Each member once.
    pub network: GroupTally,
    /// By the normal form of the value, which filters compare too. `None` has the members without the label.
    pub groups: BTreeMap<Option<String>, GroupTally>,
}

impl GroupTallies {
    /// The key of the label that defines the groups; `None` if the operator has chosen none.
    pub fn label(state: &State) -> Option<&str> {
        state.settings.page.as_ref().map(|page| page.group_by.as_str()).filter(|key| !key.is_empty())
    }

    /// Counts all members at once.
    pub fn of(state: &State) -> Self {
        let mut tallies = Self::default();
        for (node, member) in state.members.iter() {
            tallies.add(node, member, state);
        }
        tallies
    }

    /// Counts a member. If its label is a list, it counts for each item.
    pub fn add(&mut self, node: &NodeId, member: &Member, state: &State) {
        if !state.may_return(node, member) {
            return;
        }
        self.network.add(node, member, state);

        let Some(label) = Self::label(state) else { return };
        for (value, spelling) in values(member, label) {
            let new_group = || GroupTally { value: spelling, ..GroupTally::default() };
            self.groups.entry(value).or_insert_with(new_group).add(node, member, state);
        }
    }

    /// The groups of a member.
    pub fn counts_of(&self, member: &Member, label: &str) -> Vec<GroupCount> {
        values(member, label).keys().filter_map(|value| self.groups.get(value)?.count(label)).collect()
    }
}

/// Whether an operator's ban keeps the member from serving. That includes the rounds that it needs to return after the
/// ban, so that lifting many bans is no outage either. A policy's ban looks the same once an operator has lifted it, so
/// those rounds are limited.
fn is_banned_by_operator(member: &Member, condition: Condition, state: &State) -> bool {
    let return_ms = state.settings.active.interval_ms.saturating_mul(RETURN_ROUNDS);
    let is_recent = |changed_ms: u64| state.rounds.settled_ms.saturating_sub(changed_ms) <= return_ms;
    let is_unobserved = state.facts_of(member).observation == Observation::Unobserved;
    let is_returning = (condition == Condition::Out || is_unobserved)
        && member.profile.restriction_changed_ms.is_some_and(is_recent)
        && member.lasting_outage().is_some_and(|outage| outage.cause == OutageCause::Banned);
    member.profile.decided_by.is_none() && (member.hot.standing == Standing::Banned || is_returning)
}

/// The keys of a member's groups, each with the member's spelling.
fn values(member: &Member, label: &str) -> BTreeMap<Option<String>, Option<String>> {
    let items = spelled_items(member.label(label).unwrap_or_default());
    let mut values: BTreeMap<_, _> = items.into_iter().map(|(normal, item)| (Some(normal), Some(item))).collect();
    if values.is_empty() {
        values.insert(None, None);
    }
    values
}
