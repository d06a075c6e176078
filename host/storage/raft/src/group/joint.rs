//! Finishes a membership change that an earlier leader left unfinished.
//!
//! The replacement of a voter has two steps. Between them both the old and the new voters need a majority. Example: one
//! of three voters has lost its disk, and its replacement stops after the first step. The group then still needs both of
//! the other voters, although three voters could normally lose one.

use std::collections::BTreeSet;
use std::sync::Arc;

use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::sleep;

use super::Inner;

impl Inner {
    /// Runs until the group stops.
    pub(crate) async fn watch_joint(inner: Arc<Self>) {
        let run = async {
            let Some(core) = inner.running().await else { return };
            let mut metrics = core.raft.server_metrics();
            loop {
                let is_joint = {
                    let now = metrics.borrow_and_update();
                    let leads = now.state.is_leader() && now.vote.committed;
                    leads && now.membership_config.membership().get_joint_config().len() > 1
                };

                // If the lock is held, this replica is between the two steps of its own change.
                if is_joint && let Ok(_guard) = inner.change_lock.try_lock() {
                    tracing::info!("finishing a membership change that an earlier leader began");
                    // A change that adds no voter only makes the second step.
                    let second_step = ChangeMembers::AddVoterIds(BTreeSet::new());
                    if let Err(error) = core.raft.change_membership(second_step, false).await {
                        tracing::debug!(%error, "the membership change failed; retrying");
                    }
                }

                tokio::select! {
                    biased;
                    changed = metrics.changed() => if changed.is_err() {
                        return;
                    },
                    // A cancelled change releases the lock without a notification, so check again after a while.
                    () = sleep(inner.timing.election_max), if is_joint => {}
                }
            }
        };
        inner.until_stopping(run).await;
    }
}
