//! When a super has moved, the leader writes its new address into the group's membership. The state, the directory and
//! the followers get the address from there.

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver as _;
use store::Replica;
use tokio::time::sleep;
use wire::raft::MembershipChange;

use super::{Core, Inner};
use crate::messages::calls::{ChangeResult, LeaderAnswer};
use crate::network::Lane;
use crate::status::{self, Member};

/// Time between two checks, in election timeouts.
const CHECK_TIMEOUTS: u32 = 2;

impl Inner {
    /// Runs until the group stops.
    pub(crate) async fn watch_addresses(inner: Arc<Self>) {
        let run = async {
            let Some(core) = inner.running().await else { return };
            loop {
                sleep(inner.timing.election_max * CHECK_TIMEOUTS).await;
                let metrics = core.raft.metrics().borrow_watched().clone();
                if !metrics.state.is_leader() || !inner.leadership.borrow().ready {
                    continue;
                }

                for member in status::members(&inner, core, &metrics) {
                    let Some(address) = inner.confirmed_new_address(core, &member).await else { continue };
                    let change = MembershipChange::Add { key: member.key, address: address.clone() };
                    match Self::change_as_leader(&inner, inner.key, change.into()).await {
                        LeaderAnswer::Answer(ChangeResult::Done(replica)) => {
                            tracing::info!(replica, from = member.address, to = address, "a super has a new address");
                        }
                        other @ (LeaderAnswer::Answer(_) | LeaderAnswer::NotLeader(_)) => {
                            tracing::debug!(?other, address, "the new address of a super is not committed yet")
                        }
                    }
                }
            }
        };
        inner.until_stopping(run).await;
    }

    /// Returns a member's new address, if the member answers there and not at the address in the log. A member that
    /// answers at both has not moved.
    async fn confirmed_new_address(&self, core: &Core, member: &Member) -> Option<String> {
        let address = if member.replica != core.id {
            self.calls.dialer().new_address(&member.key, &member.address)?
        } else if self.address != member.address {
            self.address.clone()
        } else {
            return None;
        };

        let replica_at = |address: &str| Replica { key: member.key, address: address.to_owned(), name: String::new() };
        let dialer = self.calls.dialer();
        let answers = |to: Replica| async move {
            let connected = tokio::time::timeout(self.timing.election_max, dialer.dial_exact(&to, Lane::Calls)).await;
            matches!(connected, Ok(Ok(_)))
        };
        if answers(replica_at(&member.address)).await || !answers(replica_at(&address)).await {
            return None;
        }
        Some(address)
    }
}
