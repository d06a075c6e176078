//! Watches which supers answer. The leader reports its view of the members to the others; each super logs which ones do
//! not answer.

use std::collections::BTreeSet;
use std::sync::Arc;

use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, sleep};
use wire::pb::MemberHealth;

use super::leadership::LEADERLESS_TIMEOUTS;
use super::{Core, Inner};
use crate::status::{self, Member};

impl Inner {
    /// Runs until the group stops.
    pub(crate) async fn watch_health(inner: Arc<Self>) {
        let run = async {
            let Some(core) = inner.running().await else { return };
            let timeout = inner.timing.election_max;
            let mut missing = BTreeSet::new();
            // Since when no leader is known, and whether that was logged.
            let mut leaderless = None::<Instant>;
            let mut logged = false;

            loop {
                sleep(timeout).await;
                if core.introducer.progress.exclusion().is_some() {
                    return;
                }

                inner.check_leader(core);
                let leader = inner.leadership.borrow().leader;
                let metrics = core.raft.metrics().borrow_watched().clone();
                let mut members = status::members(&inner, core, &metrics);
                // A new super learns the members only from its snapshot, which can take long.
                if members.is_empty() {
                    continue;
                }

                if metrics.state.is_leader() {
                    core.introducer.set_health(members.iter().map(health).collect());
                } else {
                    core.introducer.set_health(Vec::new());
                    inner.fill_in_health(core, metrics.current_leader.filter(|_| leader.is_some()), &mut members);
                }

                if leader.is_some() {
                    if std::mem::take(&mut logged) {
                        tracing::info!("the group has a leader again");
                    }
                    leaderless = None;
                } else {
                    let since = *leaderless.get_or_insert_with(Instant::now);
                    if since.elapsed() < timeout * LEADERLESS_TIMEOUTS {
                        continue;
                    }
                }

                log_reachability(core, &members, &mut missing);
                if leaderless.is_some() && !std::mem::replace(&mut logged, true) {
                    log_leaderless(&members);
                }
            }
        };
        inner.until_stopping(run).await;
    }
}

fn health(member: &Member) -> MemberHealth {
    MemberHealth {
        replica: member.replica,
        reachable: member.reachable == Some(true),
        lag: member.lag.unwrap_or(u64::MAX),
        silent_ms: member.since_answer.map(|elapsed| u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)),
        diverged: member.diverged,
        copying: member.copying,
        snapshot_failure: member.snapshot_failure.clone().unwrap_or_default(),
    }
}

/// Logs each super once when it stops answering, and once when it answers again.
fn log_reachability(core: &Core, members: &[Member], missing: &mut BTreeSet<u64>) {
    missing.retain(|id| members.iter().any(|member| member.replica == *id));
    for member in members.iter().filter(|member| member.replica != core.id) {
        let name = member.display_name();
        let address = &member.address;
        match member.reachable {
            Some(false) if !member.copying && missing.insert(member.replica) => {
                tracing::warn!(name, address, voter = member.voter, "a super does not answer");
            }
            Some(true) if missing.remove(&member.replica) => {
                tracing::info!(name, address, "a super answers again");
            }
            Some(_) | None => {}
        }
    }
}

fn log_leaderless(members: &[Member]) {
    let voters: Vec<&Member> = members.iter().filter(|member| member.voter).collect();
    let missing: Vec<String> =
        voters.iter().filter(|member| member.reachable != Some(true)).map(|member| member.display_name()).collect();
    let answer = voters.len() - missing.len();
    let all = voters.len();
    tracing::error!(
        missing = missing.join(", "),
        "the group has no leader: {answer} of {all} voters answer, {} are needed",
        all / 2 + 1
    );
}
