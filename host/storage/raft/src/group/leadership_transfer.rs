//! Transfers leadership to another super on request.
//!
//! Once openraft's leader has asked another replica to lead, it accepts no commands and sends no heartbeats, even if
//! the transfer fails. After a failed transfer this leader therefore starts a new term.

use std::time::Duration;

use futures_util::future::BoxFuture;
use kernel::NodeId;
use openraft::RaftMetrics;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, timeout_at};
use wire::raft::RefusalCode;

use super::{Core, Group, GroupError, Inner};
use crate::members::{ChangeError, MAX_LAG, refuse};
use crate::status;
use crate::types::Types;

/// Time for another super to take over leadership, while this one keeps running.
pub(crate) const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

impl Group {
    /// Transfers leadership to the voter with this key, or to the reachable one with the longest log. Returns the new
    /// leader. If none takes over within five seconds this super remains the leader, in a new term if a voter was
    /// asked.
    ///
    /// # Errors
    /// [`ChangeError::Refused`] if no transfer is possible now;
    /// [`ChangeError::Group`]: no leader is known here.
    pub fn transfer_leadership(&self, to: Option<NodeId>) -> BoxFuture<'_, Result<NodeId, ChangeError>> {
        Box::pin(async move {
            let core = self.inner.core()?;
            let Ok(_guard) = self.inner.change_lock.try_lock() else {
                return refuse(RefusalCode::Busy, "a change of the group is under way; retry when it is done".into());
            };
            *self.inner.latest_change.lock() = None;
            self.inner.transfer_leadership(core, to, Instant::now() + TRANSFER_TIMEOUT).await
        })
    }
}

impl Inner {
    /// Transfers leadership before a deadline: see [`Group::transfer_leadership`].
    pub(crate) async fn transfer_leadership(
        &self,
        core: &Core,
        to: Option<NodeId>,
        deadline: Instant,
    ) -> Result<NodeId, ChangeError> {
        let mut metrics = core.raft.metrics();
        let own_vote = {
            let now = metrics.borrow_watched();
            if !now.state.is_leader() {
                let leader = now.current_leader.and_then(|id| core.replica(id));
                let leader = leader.map_or_else(|| "nobody".to_owned(), |leader| leader.key.to_string());
                return refuse(RefusalCode::NotLeader, format!("this super does not lead, {leader} does"));
            }
            now.vote
        };

        let mut target = None;
        // A new leader has no answers yet. If none arrives within this time, no other voter is reachable.
        let first_answer_by = (Instant::now() + self.timing.election_max).min(deadline);
        let transfer = async {
            loop {
                let now = metrics.borrow_and_update().clone();
                let has_reachable_voter = target.is_some() || has_reachable_voter(self, core, &now);
                if now.vote != own_vote || !now.state.is_leader() {
                    let leader = now.current_leader.filter(|id| now.vote.committed && *id != core.id);
                    if let Some(leader) = leader.and_then(|id| core.replica(id)) {
                        return Ok(leader.key);
                    }
                } else if target.is_none()
                    && let Some(id) = self.transfer_target(core, &now, to)?
                {
                    target = Some(id);
                    core.raft.trigger().transfer_leader(id).await.map_err(|_| GroupError::Stopped)?;
                }

                match timeout_at(if has_reachable_voter { deadline } else { first_answer_by }, metrics.changed()).await
                {
                    Ok(changed) => changed.map_err(|_| GroupError::Stopped)?,
                    Err(_) if has_reachable_voter => {}
                    Err(_) => {
                        let detail = "none of the other voters answers; bring one back first";
                        return refuse(RefusalCode::Unreachable, detail.into());
                    }
                }
            }
        };

        match timeout_at(deadline, transfer).await {
            Ok(result) => result,
            Err(_) => {
                let now = metrics.borrow_watched().clone();
                if now.vote != own_vote || !now.state.is_leader() {
                    return Err(GroupError::NoLeader.into());
                }
                let Some(target) = target else {
                    let others = now.membership_config.membership().voter_ids().filter(|id| *id != core.id).count();
                    let detail =
                        format!("none of {others} other voters answers with an up-to-date log; bring one back first");
                    return refuse(RefusalCode::Unreachable, detail);
                };

                // openraft accepts no commands after the request to `target`. A new term ends that state.
                core.raft.trigger().elect(false).await.map_err(|_| GroupError::Stopped)?;
                refuse(
                    RefusalCode::Unreachable,
                    format!("replica {target} did not take over; this super remains the leader"),
                )
            }
        }
    }

    /// Chooses the transfer target; `None` while no voter is able to take over.
    fn transfer_target(
        &self,
        core: &Core,
        metrics: &RaftMetrics<Types>,
        to: Option<NodeId>,
    ) -> Result<Option<u64>, ChangeError> {
        let members = status::members(self, core, metrics);
        let voters = members.iter().filter(|member| member.voter && member.replica != core.id);
        let voters: Vec<_> = voters.filter(|member| to.is_none_or(|to| member.key == to)).collect();
        if voters.is_empty() {
            return match to {
                Some(to) => refuse(RefusalCode::UnknownMember, format!("no other voter of the group has the key {to}")),
                None => refuse(
                    RefusalCode::OnlyVoter,
                    "this super is the only voter of its group: add another one first".into(),
                ),
            };
        }

        // A voter refuses to lead while it lacks entries. If it lacks only a few, it can still receive them before the
        // deadline.
        let candidates = voters.iter().filter(|member| member.reachable == Some(true));
        let able =
            candidates.filter_map(|member| member.lag.filter(|lag| *lag <= MAX_LAG).map(|lag| (lag, member.replica)));
        Ok(able.min().map(|(_, replica)| replica))
    }
}

/// Whether any other voter has answered recently.
fn has_reachable_voter(inner: &Inner, core: &Core, metrics: &RaftMetrics<Types>) -> bool {
    let members = status::members(inner, core, metrics);
    members.iter().any(|member| member.voter && member.replica != core.id && member.reachable == Some(true))
}
