//! Keeps the connections open that this replica would need after the leader's death.
//!
//! A new connection takes two round trips. Between continents, that exceeds the time limit of a vote, and most of a
//! new leader's first lease.

use std::sync::Arc;

use futures_util::future::join_all;
use store::Replica;
use tokio::time::{Instant, sleep, timeout_at};

use super::Inner;
use crate::network::Lane;

/// Time between two calls on each connection, in election timeouts.
const CALL_TIMEOUTS: u32 = 2;

impl Inner {
    /// Runs until the group stops.
    pub(crate) async fn keep_connections(inner: Arc<Self>) {
        let run = async {
            let Some(core) = inner.running().await else { return };
            let interval = inner.timing.election_max * CALL_TIMEOUTS;
            while core.introducer.progress.exclusion().is_none() {
                let members = core.members();
                let deadline = Instant::now() + interval;
                let leader = inner.leadership.borrow().leader;

                // A leader's connections are in use, and an election needs none to the dead leader.
                let others = members.voter_ids().filter(|id| *id != core.id && leader != Some(inner.key));
                let others = others.filter_map(|id| Some((id, members.get_node(&id)?)));
                let calls = others.filter(|(_, replica)| leader != Some(replica.key)).map(|(id, replica)| {
                    let other_calls = inner.calls.read_clock(core.introducer.route(id), replica, deadline);
                    async move { tokio::join!(core.network.keep_open(id, replica, deadline), other_calls) }
                });
                let measurements = members.nodes().map(|(_, replica)| inner.measure_if_distant(replica, deadline));

                tokio::join!(join_all(calls), join_all(measurements));
                sleep(interval).await;
            }
        };
        inner.until_stopping(run).await;
    }

    /// Only a new connection measures the round trip, and connections last for months. One slow handshake would
    /// otherwise keep a super [distant](crate::Group::distant_member) for that long.
    async fn measure_if_distant(&self, replica: &Replica, deadline: Instant) {
        let dialer = self.calls.dialer();
        let Some(round_trip) = dialer.round_trip(&replica.key) else { return };
        if self.timing.heartbeat_needed_for(round_trip).is_some() {
            let _may_be_down = timeout_at(deadline, dialer.dial(replica, Lane::Calls)).await;
        }
    }
}
