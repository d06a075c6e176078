//! Watches leadership. When this replica becomes leader, proposes the first command of the term.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

use kernel::{
    Command, CreateCluster, FeatureLevel, LogIndex, NodeId, RaiseLevel, StartTerm, State, Super, Term, UpdateSupers,
};
use openraft::async_runtime::WatchReceiver as _;
use openraft::metrics::RaftServerMetrics;
use store::{EncodedCommand, Exclusion};

use super::clocks::Answers;
use super::{Core, GroupError, Inner, Leadership};
use crate::members::ChangeOrigin;
use crate::types::Types;

/// After this time without a message from the leader, in election timeouts, no leader is reported. A new one is usually
/// elected within two.
pub(super) const LEADERLESS_TIMEOUTS: u32 = 4;

impl Inner {
    /// Runs until the group stops.
    pub(crate) async fn watch_leadership(inner: Arc<Self>) {
        let run = async {
            let Some(core) = inner.running().await else { return };
            let mut metrics = core.raft.server_metrics();
            loop {
                let now = metrics.borrow_and_update().clone();
                let leads = now.state.is_leader() && now.vote.committed;
                let term = Term(now.vote.leader_id.term);
                let leader = inner.leader(core, &now);
                inner.set_leadership(Leadership {
                    term,
                    leader,
                    ready: leads && inner.leadership.borrow().is_ready_in(term),
                });

                if leads && !inner.leadership.borrow().ready {
                    let mut starting = pin!(inner.start_term(core, term));
                    let started = loop {
                        tokio::select! {
                            biased;
                            started = &mut starting => break Some(started),
                            changed = metrics.changed() => {
                                if changed.is_err() {
                                    return;
                                }
                                let now = metrics.borrow_and_update();
                                if !now.state.is_leader() || Term(now.vote.leader_id.term) != term {
                                    break None;
                                }
                            }
                        }
                    };

                    match started {
                        Some(Ok(())) => inner.set_leadership(Leadership { term, leader: Some(inner.key), ready: true }),
                        Some(Err(error)) => {
                            tracing::debug!(%error, term = term.0, "starting leadership failed; retrying");
                            tokio::time::sleep(inner.timing.heartbeat).await;
                        }
                        None => {}
                    }
                    // Leadership may have changed meanwhile.
                    continue;
                }

                if leads && let Err(error) = inner.update_supers(core, false).await {
                    tracing::debug!(%error, "the supers in the state are not updated yet");
                }
                if metrics.changed().await.is_err() {
                    return;
                }
            }
        };
        inner.until_stopping(run).await;

        let now = *inner.leadership.borrow();
        inner.set_leadership(Leadership { ready: false, leader: None, ..now });
    }

    /// The leader, if its last message is recent. After a restart openraft names the last known leader, even if that
    /// super is gone. A replica that only replicates names none, so that its super takes part in nothing else.
    ///
    /// This function may wait for the state. So `now` must be a copy: a borrow would make openraft wait too.
    fn leader(&self, core: &Core, now: &RaftServerMetrics<Types>) -> Option<NodeId> {
        let id = now.current_leader.filter(|_| now.vote.committed && core.introducer.fence.is_live())?;
        let last_contact = core.introducer.contact(id).last_message;
        let is_recent = id == core.id
            || last_contact.is_some_and(|at| at.elapsed() < self.timing.election_max * LEADERLESS_TIMEOUTS);
        now.membership_config.membership().get_node(&id).filter(|_| is_recent).map(|replica| replica.key)
    }

    /// Updates the reported leader, which may have stopped sending messages.
    pub(super) fn check_leader(&self, core: &Core) {
        let now = core.raft.server_metrics().borrow_watched().clone();
        let leader = self.leader(core, &now);
        self.leadership.send_if_modified(|now| {
            let changed = !now.ready && now.leader != leader && leader != Some(self.key);
            if changed {
                now.leader = leader;
            }
            changed
        });
    }

    /// Follows the membership: updates the addresses of the connections, and excludes this replica if it was removed.
    /// Runs until the group stops.
    pub(crate) async fn watch_members(inner: Arc<Self>) {
        let run = async {
            let Some(core) = inner.running().await else { return };
            let mut metrics = core.raft.server_metrics();
            loop {
                let (members, committed) = {
                    let now = metrics.borrow_and_update();
                    (Arc::clone(&now.membership_config), Arc::clone(&now.committed_membership_config))
                };

                // A replica's id is the index of an entry before the one that made it a member. An older membership
                // without this replica therefore does not mean that it was removed.
                if let Some(at) = committed.log_id().as_ref().map(|at| at.index).filter(|at| *at > core.id)
                    && committed.get_node(&core.id).is_none()
                {
                    core.introducer.progress.exclude(Exclusion::Removed { at, reason: String::new() });
                }

                core.network
                    .set_addresses(members.membership().nodes().map(|(id, replica)| (*id, replica.clone())).collect());
                let voters = members.get_joint_config().last().into_iter().flatten();
                let voters = voters.filter_map(|id| members.get_node(id)).map(|replica| replica.key);
                core.machine.state_check().set_voters(voters.collect());
                if let Some(at) = members.log_id() {
                    core.introducer.set_membership_index(at.index);
                    core.introducer.progress.retain(|id| members.get_node(&id).is_some());
                }

                if metrics.changed().await.is_err() {
                    return;
                }
            }
        };
        inner.until_stopping(run).await;
    }

    pub(super) fn set_leadership(&self, new: Leadership) {
        self.leadership.send_if_modified(|before| std::mem::replace(before, new) != new);
    }

    /// Creates the cluster if it does not exist and this super may create it. Then records this term's leader in the
    /// state, and raises a feature level at which this release does not run.
    async fn start_term(&self, core: &Core, term: Term) -> Result<(), GroupError> {
        if let Some(create_cluster) = &self.create_cluster
            && !self.read(State::is_created)
        {
            let create_cluster = CreateCluster { now_ms: self.time.stamp().now_ms, ..create_cluster.clone() };
            self.propose_as_leader(core, Command::CreateCluster(Box::new(create_cluster))).await?;
        }

        // Until the log is applied here, this super may know no time but that of its own clock.
        let now_ms = if self.read(State::is_created) { self.time.stamp().now_ms } else { 0 };
        self.propose_as_leader(core, Command::StartTerm(StartTerm { term, leader: self.key, now_ms })).await?;

        if !self.time.is_running() {
            self.compare_clocks(core, Answers::Majority).await;
        }

        // Each super has its own tail of entries to apply, so the rules can change only by an entry after them.
        if !core.introducer.fence.is_live() {
            if let Err(error) = core.introducer.fence.set().await {
                let _has_failed_before = self.disk_failure.set(format!("the log cannot be written: {error}"));
                return Err(GroupError::Stopped);
            }
            let raise = RaiseLevel { level: FeatureLevel::OLDEST_LIVE, now_ms: self.time.stamp().now_ms };
            self.propose_as_leader(core, Command::RaiseLevel(raise)).await?;
        }

        self.update_supers(core, true).await
    }

    /// Writes the committed voters into the state, if the state lacks the latest membership change. With `force`, which
    /// each leader uses once at the start of its term, it always does so.
    pub(crate) async fn update_supers(&self, core: &Core, force: bool) -> Result<(), GroupError> {
        let members = Arc::clone(&core.raft.server_metrics().borrow_watched().committed_membership_config);
        let (Some(at), [voters]) = (members.log_id(), members.get_joint_config().as_slice()) else { return Ok(()) };
        let changed = LogIndex(at.index);
        if !force && self.read(|state| state.group.membership_index) >= changed {
            return Ok(());
        }

        let names: BTreeMap<NodeId, String> =
            self.read(|state| state.group.seats.iter().map(|row| (row.holder.node, row.holder.name.clone())).collect());
        // In a stored group that an earlier release has changed, a super that lost its disk can have two voting replicas.
        let supers: BTreeMap<NodeId, Super> = voters
            .iter()
            .filter_map(|id| members.get_node(id))
            .map(|replica| {
                let name = if replica.name.is_empty() {
                    names.get(&replica.key).cloned().unwrap_or_default()
                } else {
                    replica.name.clone()
                };
                (replica.key, Super { node: replica.key, name, address: replica.address.clone() })
            })
            .collect();

        let now_ms = self.time.stamp().now_ms;
        let ChangeOrigin { reason, author } = self.change_origin.lock().clone();
        let reason = Some(reason).filter(|reason| !reason.is_empty());
        let supers =
            UpdateSupers { membership_index: changed, supers: supers.into_values().collect(), now_ms, reason, author };
        self.propose_as_leader(core, Command::UpdateSupers(supers)).await
    }

    fn read<T>(&self, f: impl FnOnce(&State) -> T) -> T {
        self.view.read(f)
    }

    /// Proposes a command that only the leader may propose, and retries while this replica leads.
    async fn propose_as_leader(&self, core: &Core, command: Command) -> Result<(), GroupError> {
        let command = EncodedCommand::from(command);
        loop {
            match self.propose_locally(core, &command).await {
                Some(Ok(Ok(_))) => return Ok(()),
                Some(Ok(Err(reject))) => {
                    tracing::warn!(?reject, command = command.kind(), "the leader's own command was rejected");
                    return Ok(());
                }
                Some(Err(error)) => return Err(error),
                // This replica left the group, or follows another leader.
                None if !core.raft.server_metrics().borrow_watched().state.is_leader() => {
                    return Err(GroupError::NoLeader);
                }
                // No majority has answered this leader yet.
                None => tokio::time::sleep(self.timing.heartbeat / 4).await,
            }
        }
    }
}

impl Leadership {
    fn is_ready_in(&self, term: Term) -> bool {
        self.ready && self.term == term
    }
}
