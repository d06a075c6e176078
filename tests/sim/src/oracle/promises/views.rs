//! A node with an open outage stays among those that are not up, and the health of the network counts it.

use api::members::{NodeState, StateFilter};
use api::status::{HealthState, MembersByActivity, NetworkHealth, PoolHealth};
use kernel::State;

use super::Promise;
use crate::world::World;

impl World {
    pub(super) fn check_views(&mut self) {
        let state = &self.oracle.state;
        let (mut outages, mut hidden) = (0, None);
        for (node, member) in state.members.iter().filter(|(_, member)| member.lasting_outage().is_some()) {
            // The health of the network leaves out planned work.
            if state.expects_maintenance(member, 1) {
                continue;
            }
            outages += 1;
            let shown = views::node_state(node, member, state);
            if shown == NodeState::Unknown || !views::is_selected(StateFilter::NotUp, node, member, state) {
                hidden = Some((self.oracle.members[node], shown));
            }
        }

        // The network is healthy from 90 % of its nodes on.
        let nodes = state.members.len();
        let health = (10 * outages > nodes).then(|| network_health(state));
        if let Some(health) = health.filter(|health| health.state == HealthState::Healthy) {
            let text = format!("{outages} of {nodes} nodes have an open outage, but the status says: {}", health.text);
            self.break_promise(Promise::HealthCountsOutages, &text);
        }

        if let Some((at, shown)) = hidden {
            let problem = if shown == NodeState::Unknown { "reads unknown" } else { "is not listed as not up" };
            let text = format!("{} has an open outage, but {problem}", self.name_of(at));
            self.break_promise(Promise::OutageIsShown, &text);
        }
    }
}

/// The health that a super with current data reports.
fn network_health(state: &State) -> NetworkHealth {
    let mut members = MembersByActivity::default();
    for (node, member) in state.members.iter() {
        views::count_activity(&mut members, node, member, state);
    }

    let old = views::old_pool_view(state).map(|old| old.reason);
    let pool = PoolHealth { size: state.pool().len() as u64, old, is_enforced: true };
    NetworkHealth::of(&members, Some(pool), None, state.rounds.suspect, &[])
}
