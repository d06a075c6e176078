//! The nodes on the first web page. Every visitor reads this, so the answer stays small in a network of any
//! size: a [`Tally`] counts all members but stores only the first few, which are then described in full.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use api::json::non_empty;
use api::members::{IdleNode, NodeGroup, NodeNotUp, PageNodes, StateFilter, UntroubledNode};
use api::problem::Problem;
use api::status::HealthState;
use axum::extract::State;
use kernel::model::members::Member;
use kernel::{NodeId, State as Cluster};
use rest::access::Caller;
use rest::input::{QueryParams, ReadQuery};
use views::{Diagnosis, Evidence, GroupTallies};

use super::observations::Observations;
use crate::App;
use crate::response::ReadResponse;

const MAX_NODES: usize = 20;
/// Enough for all countries.
const MAX_GROUPS: usize = 300;
const MAX_TROUBLED_GROUPS: usize = 5;

pub async fn page_nodes(
    State(app): State<App>,
    caller: Caller,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<PageNodes>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    let observations = Observations::read(&app, caller)?;
    app.fold_members(freshness, Tally::default(), Tally::add, move |tally, state| tally.into_view(&observations, state))
        .await
}

/// Sorts members by name.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ByName {
    name: String,
    node: NodeId,
}

/// Sorts members by the time when they last served, the latest first, and then by name.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ByLastServed {
    last_served_ms: Reverse<Option<u64>>,
    name: String,
    node: NodeId,
}

/// The members that were counted so far.
#[derive(Debug, Default)]
pub(super) struct Tally {
    total: usize,
    /// All members by name; empty once there are too many for the page.
    all: BTreeSet<ByName>,
    /// The first members that are not up.
    not_up: BTreeSet<ByLastServed>,
    not_up_total: u64,
    /// The first members that serve and get no traffic.
    idle: BTreeSet<ByName>,
    idle_total: u64,
    groups: GroupTallies,
}

impl Tally {
    /// The members that the page names, each once.
    pub(super) fn named_nodes(&self) -> BTreeSet<NodeId> {
        self.troubled_nodes().chain(self.all.iter().map(|entry| entry.node)).collect()
    }

    fn troubled_nodes(&self) -> impl Iterator<Item = NodeId> {
        let not_up = self.not_up.iter().map(|entry| entry.node);
        let idle = self.idle.iter().map(|entry| entry.node);
        not_up.chain(idle)
    }

    /// The members that are neither failing nor idle; `None` if the network is too large to name them.
    fn describe_others(&self, observations: &Observations, state: &Cluster) -> Option<Vec<UntroubledNode>> {
        if self.total > MAX_NODES {
            return None;
        }

        let troubled: BTreeSet<NodeId> = self.troubled_nodes().collect();
        let others = self.all.iter().filter(|entry| !troubled.contains(&entry.node));
        Some(others.filter_map(|entry| describe_untroubled(&entry.node, observations, state)).collect())
    }

    pub(super) fn add(&mut self, node: &NodeId, member: &Member, state: &Cluster) {
        if !state.may_return(node, member) {
            return;
        }

        self.total += 1;
        if self.total <= MAX_NODES {
            self.all.insert(ByName { name: member.profile.name.clone(), node: *node });
        } else {
            self.all.clear();
        }

        if views::is_selected(StateFilter::NotUp, node, member, state) {
            self.not_up_total += 1;
            self.not_up.insert(ByLastServed {
                last_served_ms: Reverse(state.last_served_ms(member)),
                name: member.profile.name.clone(),
                node: *node,
            });
            if self.not_up.len() > MAX_NODES {
                self.not_up.pop_last();
            }
        }

        if views::is_selected(StateFilter::Idle, node, member, state) {
            self.idle_total += 1;
            self.idle.insert(ByName { name: member.profile.name.clone(), node: *node });
            if self.idle.len() > MAX_NODES {
                self.idle.pop_last();
            }
        }

        self.groups.add(node, member, state);
    }

    fn into_view(self, observations: &Observations, state: &Cluster) -> PageNodes {
        let others = self.describe_others(observations, state);

        let mut groups: Vec<NodeGroup> = self.groups.groups.values().map(|group| group.view(state)).collect();
        let mut troubled_groups = troubled_groups(&groups);
        let troubled_groups_total = troubled_groups.len() as u64;
        troubled_groups.truncate(MAX_TROUBLED_GROUPS);

        // The members without the label come last.
        groups.sort_by_key(|group| group.value.is_none());
        let groups_total = groups.len() as u64;
        groups.truncate(MAX_GROUPS);

        PageNodes {
            not_up: self.not_up.iter().filter_map(|entry| describe_not_up(&entry.node, observations, state)).collect(),
            not_up_total: self.not_up_total,
            idle: self.idle.iter().filter_map(|entry| describe_idle(&entry.node, observations, state)).collect(),
            idle_total: self.idle_total,
            others,
            group_by: GroupTallies::label(state).map(str::to_owned),
            groups,
            groups_total,
            troubled_groups,
            troubled_groups_total,
        }
    }
}

fn diagnose(node: &NodeId, member: &Member, observations: &Observations, state: &Cluster) -> Diagnosis {
    Diagnosis::of(node, member, Evidence::from(&observations.with_service(node, state)), state)
}

fn describe_not_up(node: &NodeId, observations: &Observations, state: &Cluster) -> Option<NodeNotUp> {
    let member = state.members.get(node)?;
    let diagnosis = diagnose(node, member, observations, state);
    let cause = diagnosis.cause.as_ref().map(|cause| cause.text.clone());

    Some(NodeNotUp {
        node: node.to_string(),
        name: non_empty(&member.profile.name),
        state: diagnosis.into(),
        condition: state.facts_of(member).condition.name().into(),
        banned: member.is_banned(state.rounds.settled),
        cause,
        last_served_ms: state.last_served_ms(member),
        group: GroupTallies::label(state).and_then(|key| member.label(key)).map(str::to_owned),
    })
}

fn describe_idle(node: &NodeId, observations: &Observations, state: &Cluster) -> Option<IdleNode> {
    let member = state.members.get(node)?;

    // The member gets traffic again when both its penalty and its wait for the pool are over.
    let excluded_until = member.hot.standing.is_excluded().then_some(member.hot.until);
    let until = excluded_until.max(state.pool_return_round(member)).filter(|round| *round > state.rounds.settled);

    Some(IdleNode {
        node: node.to_string(),
        name: non_empty(&member.profile.name),
        state: diagnose(node, member, observations, state).into(),
        until_ms: until.map(|round| state.round_end_ms(round)),
    })
}

fn describe_untroubled(node: &NodeId, observations: &Observations, state: &Cluster) -> Option<UntroubledNode> {
    let member = state.members.get(node)?;

    Some(UntroubledNode {
        node: node.to_string(),
        name: non_empty(&member.profile.name),
        state: diagnose(node, member, observations, state).into(),
    })
}

/// The groups that explain the troubles of the network, the worst first.
fn troubled_groups(groups: &[NodeGroup]) -> Vec<NodeGroup> {
    let mut troubled: Vec<NodeGroup> = groups.iter().filter(|group| is_troubled(group)).cloned().collect();
    troubled.sort_by_key(|group| Reverse(group.troubled()));
    troubled
}

fn is_troubled(group: &NodeGroup) -> bool {
    let is_unhealthy = matches!(group.health, HealthState::Degraded | HealthState::Down);
    // Health alone is not enough: unless checks are enforced, a repaired group is healthy while its nodes are banned.
    let is_mostly_idle = 2 * group.idle > group.conditions.up;
    group.value.is_some() && group.troubled() > 1 && (is_unhealthy || is_mostly_idle)
}
