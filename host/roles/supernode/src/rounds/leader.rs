//! The leader's extra work: it opens rounds, merges the supers' reports, runs the policies, and proposes the
//! settlement.
//!
//! A *settlement* is the command that ends a round. It contains the merged report and the policies' answers, so the
//! other supers apply it without running a policy. Each policy is called once for all members:
//!
//! ```text
//! handle_partial        collects the supers' signed reports
//! prepare_to_settle     checks that those reports confirm this leader's state
//! build_settlement      merges them, calls the ban policy, then the reward policy
//! propose_settlement    runs the two steps above, and proposes the result to the Raft log
//! handle_settle_reply   schedules a retry if the proposal failed
//! ```
//!
//! The leader waits for the reports of all supers, but at most one interval plus the ping timeout from the opening.
//! After that, the leader merges the reports that have arrived.
//!
//! [`kernel::observe::rounds::leader`] decides when each step is due. Policies run on their own thread, because a call may take
//! up to its time limit. Meanwhile, the loop continues with the next round.
//!
//! Invariant: no round is skipped. A settlement that was rejected, or could not be proposed, is retried with the
//! reports of the same round. A new leader lacks those reports and opens the round again, so the supers ping again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use compiler::policy_log::log;
use kernel::model::policies::{Call, Description, Evaluation, Judgement, Policy, Reward, Slot};
use kernel::model::rounds::SignedPartialReport;
use kernel::observe::rounds::leader::{LeaderRounds, LeaderStep, MergeInput};
use kernel::observe::rounds::merge::PartialError;
use kernel::observe::rounds::opening::needed_policies;
use kernel::rules::group::divergence::Comparison;
use kernel::rules::rounds::calls::DecisionInputs;
use kernel::rules::time::clock::Stamp;
use kernel::{Command, Digest, NodeId, RaiseLevel, Rejection, Reply, RoundId, Settle, State};
use policy::{PreparedPolicy, Purpose};
use rest::bus::Events;
use tokio::sync::oneshot;

use crate::group::{Group, GroupError, Leadership};
use crate::metrics::SuperMetrics;
use crate::policy_manager::{PolicyManager, STACK_BYTES};
use crate::rounds::main_loop::{Supernode, TaskResult};
use crate::rounds::unprepared::UnpreparedLeader;

/// Wait before a rejected settlement is retried, µs.
const RETRY_US: u64 = 50_000;

pub(crate) const DISPUTE_SUMMARY: &str =
    "the supers have different states, and none has a majority: no round is settled, and no points are spent";
pub(crate) const DISPUTE_HINT: &str = "start the supers that are down. If that does not end it, compare `pingward rewards \
                                       --read local` on each super, and `pingward cluster remove` the wrong ones";

/// What a super needs while it leads.
#[derive(Default)]
pub(super) struct Leading {
    /// `None` unless this super leads.
    pub(super) rounds: Option<LeaderRounds>,
    /// When the leader must act next if no message arrives, µs.
    pub(super) due_us: Option<u64>,
    /// Set while a policy of the next round is not compiled here.
    unprepared: Option<UnpreparedLeader>,
    pub(super) settling: Option<PendingSettlement>,
    /// Whether this machine's clock was off at the last settlement. A clock that stays off is logged only once.
    clock_was_off: Arc<AtomicBool>,
}

/// A settlement in progress.
pub(super) struct PendingSettlement {
    round: RoundId,
    since: Instant,
}

impl Leading {
    /// Makes the leader's steps due at once, if this super leads.
    pub(super) fn wake(&mut self, now_us: u64) {
        self.due_us = self.rounds.as_ref().map(|_| now_us);
    }

    pub(super) fn is_due(&self, now_us: u64) -> bool {
        self.due_us.is_some_and(|due_us| due_us <= now_us)
    }
}

impl Supernode {
    pub(super) fn handle_leadership(&mut self, leadership: Leadership) {
        let leads = leadership.leader == Some(self.node) && leadership.ready;
        self.metrics.leading.set(i64::from(leads));
        match &self.leading.rounds {
            Some(leader_rounds) if leads && leader_rounds.term() == leadership.term => {}
            _ if leads => {
                let now_us = self.now_us();
                self.leading.rounds = Some(LeaderRounds::new(leadership.term, now_us));
                self.leading.due_us = Some(now_us);
            }
            _ => {
                self.leading.rounds = None;
                self.metrics.diverged.set(0);
                self.leading.unprepared = None;
                self.leading.due_us = None;
            }
        }
    }

    /// Handles a partial report from a super.
    pub(super) fn handle_partial(&mut self, signed: SignedPartialReport) {
        let Some(leader_rounds) = &mut self.leading.rounds else { return };
        if let Err(error) = self.group.read(|state| leader_rounds.add_partial(signed, state)) {
            // Late reports, duplicates, and reports from a seat that is too new are expected.
            if matches!(error, PartialError::NotOpen { .. } | PartialError::Duplicate | PartialError::TooNew { .. }) {
                tracing::debug!(%error, "ignoring late or repeated partial report");
            } else {
                tracing::warn!(%error, "ignoring invalid partial report");
            }
        }

        self.run_leader_steps();
    }

    /// Runs the steps that are due for the leader.
    pub(super) fn run_leader_steps(&mut self) {
        loop {
            let now_us = self.now_us();
            let prepare_to_open = self.prepare_to_open(now_us);
            let Some(leader_rounds) = &mut self.leading.rounds else { return };
            leader_rounds.set_prepared(prepare_to_open);

            let step = self.group.read(|state| {
                self.observer.store_queue(state);
                let step = leader_rounds.step(now_us, state);
                self.leading.due_us = leader_rounds.next_due_us(state.rounds.settled);
                step
            });

            // No event reports the end of a compilation, so a leader that waits for one looks again regularly.
            if self.leading.unprepared.is_some() {
                let again_us = now_us.saturating_add(self.observer.timing().timeout_us / 2);
                self.leading.due_us = Some(self.leading.due_us.map_or(again_us, |due_us| due_us.min(again_us)));
            }

            match step {
                Some(LeaderStep::Open { open, queue, waited_us }) => {
                    tracing::debug!(round = open.round.0, term = open.term.0, members = queue.len(), "round open");
                    self.announce_round(open);
                    let leader = self.node;
                    self.observe(|observer, machine| observer.receive_open(machine, leader, open, waited_us));
                }
                Some(LeaderStep::Settle(gathered)) => self.propose_settlement(*gathered),
                None => return,
            }
        }
    }

    /// Whether this leader may open a round. If a policy of the next round is not compiled here, it first tries to
    /// transfer leadership. If it still leads after a wait and the compilation has failed, rounds continue,
    /// and the policy's slot is neutral. See `protocol.md#policy-changes`.
    fn prepare_to_open(&mut self, now_us: u64) -> bool {
        let needed = self.group.read(needed_policies);
        let is_prepared = needed.iter().all(|policy| self.policies.is_prepared(policy));
        // A late round is better than one without pay.
        let is_compiling = needed.iter().any(|policy| self.policies.is_compiling(policy));
        if is_prepared || self.peers.others(self.node).is_empty() {
            self.leading.unprepared = None;
            return !is_compiling;
        }

        let unprepared = self.leading.unprepared.get_or_insert_with(|| UnpreparedLeader::new(now_us));
        let has_waited = unprepared.has_waited(now_us, self.observer.timing().interval_us);
        if unprepared.begin_transfer(now_us, is_compiling) {
            tracing::warn!("an active policy is not compiled here; transferring leadership to another super");
            self.transfer_leadership(None);
        }

        !is_compiling && has_waited
    }

    /// Transfers leadership to a given super or to any other, in a separate task.
    fn transfer_leadership(&self, to: Option<NodeId>) {
        let group = self.group.clone();
        self.tasks.spawn_connection("transferring leadership", async move {
            match group.transfer_leadership(to).await {
                Ok(leader) => tracing::info!(%leader, "leadership transferred"),
                Err(error) => tracing::warn!(%error, "leadership transfer failed"),
            }
        });
    }

    /// Transfers leadership if a policy has repeatedly reached its wall-clock limit. Either the policy is slow, or this
    /// machine is: another leader's measurements show which.
    fn transfer_if_policy_is_slow(&self) {
        let is_slow = |slot: &Slot| self.group.read(|state| state.slot(*slot).row.wants_other_leader(&self.node));
        if let Some(slot) = Slot::OF_ROUNDS.iter().find(|slot| is_slow(slot))
            && !self.peers.others(self.node).is_empty()
        {
            tracing::warn!(
                slot = slot.name(),
                "the policy reached its wall-clock limit several times in a row; transferring leadership to check \
                 whether it is slow elsewhere"
            );
            self.transfer_leadership(None);
        }
    }

    /// Whether this leader may settle a round, because the reports confirm its state. An outvoted leader is
    /// excluded, and the others elect a new one. In a dispute, the leader retries after an interval.
    fn prepare_to_settle(&mut self, gathered: &MergeInput) -> bool {
        let (differing, missing) = match self.group.compare_states(&gathered.signed) {
            Ok(Comparison::Confirmed { differing }) => {
                if self.count_diverged(differing.len()) {
                    tracing::error!(
                        supers = self.super_names(&differing),
                        "the state of a super differs from that of the majority; replace it: {}",
                        store::REPLACE_SUPER
                    );
                }
                return true;
            }
            Ok(Comparison::Disputed { differing, missing }) => (differing, missing),
            Ok(Comparison::Outvoted { .. }) | Err(_) => return false,
        };

        // The state of this leader is in doubt too.
        if self.count_diverged(differing.len() + 1) {
            tracing::error!(supers = self.super_names(&differing), hint = DISPUTE_HINT, "{DISPUTE_SUMMARY}");
        }

        let retry_us = self.now_us().saturating_add(self.observer.timing().interval_us);
        if let Some(leader_rounds) = &mut self.leading.rounds {
            leader_rounds.retry_settlement(gathered.open.round, retry_us);
            self.leading.due_us = Some(retry_us);
        }

        // A super that has returned never reports a round that it has missed. As the leader, it opens the round again,
        // and all supers report.
        let members = self.group.members().unwrap_or_default();
        let returned = members.iter().find(|member| {
            member.key != self.node && member.voter && member.reachable == Some(true) && missing.contains(&member.key)
        });
        if let Some(member) = returned {
            self.transfer_leadership(Some(member.key));
        }
        false
    }

    /// Sets the number of supers whose state is wrong or in doubt. Returns whether they are the first ones.
    fn count_diverged(&self, count: usize) -> bool {
        self.metrics.diverged.set(i64::try_from(count).unwrap_or(i64::MAX)) == 0 && count > 0
    }

    fn super_names(&self, keys: &[NodeId]) -> String {
        self.group.read(|state| {
            let rows = state.group.seats.iter().filter(|row| keys.contains(&row.holder.node));
            rows.map(|row| row.holder.display_name()).collect::<Vec<_>>().join(", ")
        })
    }

    /// Runs the policies and proposes the settlement, in a separate task.
    fn propose_settlement(&mut self, gathered: MergeInput) {
        let round = gathered.open.round;
        if !self.prepare_to_settle(&gathered) {
            return;
        }

        self.leading.settling = Some(PendingSettlement { round, since: Instant::now() });
        let group = self.group.clone();
        let policies = self.policies.clone();
        let metrics = Arc::clone(&self.metrics);
        let results = self.results_tx.clone();
        let clock_was_off = Arc::clone(&self.leading.clock_was_off);
        let events = self.events.clone();
        let new_level = self.group.read(|state| gathered.supported_level(state));

        let name = "settle";
        self.tasks.spawn(name, async move {
            group.follow_own_clock().await;

            let (settlement_tx, settlement_rx) = oneshot::channel();
            let policy_group = group.clone();
            let decide = move || {
                // The receiver is gone when the node is killed.
                let _gone = settlement_tx.send(build_settlement(
                    &policy_group,
                    &policies,
                    &metrics,
                    &clock_was_off,
                    &events,
                    &gathered,
                ));
            };

            std::thread::Builder::new().name(name.into()).stack_size(STACK_BYTES).spawn(decide)?;
            let Ok(settle) = settlement_rx.await else {
                anyhow::bail!("the thread that decides round {round} panicked");
            };

            let reply = group.propose(Command::Settle(Box::new(settle))).await;
            if reply.is_ok()
                && let Some(level) = new_level
            {
                // If this command fails, the leader proposes it again in the next round.
                let _reply = group.propose(Command::RaiseLevel(RaiseLevel { level, now_ms: group.now_ms() })).await;
            }

            let _gone = results.send(TaskResult::Settled { round, reply }).await;
            anyhow::Ok(())
        });
    }

    pub(super) fn handle_settle_reply(&mut self, round: RoundId, reply: Result<Result<Reply, Rejection>, GroupError>) {
        let since = self.leading.settling.take_if(|settling| settling.round == round).map(|settling| settling.since);
        match reply {
            Ok(Ok(_)) => {
                if let Some(since) = since {
                    self.metrics.settle_seconds.observe(since.elapsed().as_secs_f64());
                }
                self.transfer_if_policy_is_slow();
            }
            Ok(Err(reject)) => {
                tracing::warn!(round = round.0, ?reject, "settlement rejected; retrying");
                self.retry_settlement(round);
            }
            // If the first proposal is committed after all, the retry is rejected.
            Err(GroupError::Unknown | GroupError::NoLeader) => {
                let cause = self.group.problem().unwrap_or_else(|| "unknown".into());
                tracing::warn!(round = round.0, cause, "settlement got no answer; retrying");
                self.retry_settlement(round);
            }
            Err(error @ (GroupError::TooLong | GroupError::NotInGroup | GroupError::Excluded)) => {
                tracing::error!(round = round.0, %error, "cannot propose the settlement; retrying");
                self.retry_settlement(round);
            }
            Err(GroupError::Stopped) => {}
        }
    }

    fn retry_settlement(&mut self, round: RoundId) {
        let retry_us = self.now_us().saturating_add(RETRY_US);
        if let Some(leader_rounds) = &mut self.leading.rounds {
            leader_rounds.retry_settlement(round, retry_us);
            let settled = self.group.read(|state| state.rounds.settled);
            self.leading.due_us = leader_rounds.next_due_us(settled);
        }
    }
}

/// Merges the reports, runs the policies, and builds the settlement.
fn build_settlement(
    group: &Group,
    policies: &PolicyManager,
    metrics: &SuperMetrics,
    clock_was_off: &AtomicBool,
    events: &Events,
    gathered: &MergeInput,
) -> Settle {
    // Copy the inputs, so that the state is not locked while the policies run. If another policy or other settings
    // become active meanwhile, the kernel rejects the settlement.
    let (stamp, inputs, ban, reward) = group.read(|state| {
        let stamp = group.stamp_in(state);
        let report = gathered.merge(state);
        let inputs =
            DecisionInputs::gather(state, report, gathered.signed.clone(), stamp.now_ms).without_points_limit();
        let (ban, reward) = inputs.policies();
        let ban = prepared(policies, state, Slot::Ban, ban);
        let reward = prepared(policies, state, Slot::Reward, reward);
        (stamp, inputs, ban, reward)
    });
    check_clock(stamp, clock_was_off, events);

    let ban = ban.map(|policy| TimedPolicy { policy, metrics });
    let reward = reward.map(|policy| TimedPolicy { policy, metrics });
    let ban = ban.as_ref().map(|policy| policy as &dyn Policy);
    let reward = reward.as_ref().map(|policy| policy as &dyn Policy);

    let (settle, logs) = inputs.run(ban, reward, policy::engine_name());
    for (slot, line) in &logs {
        log(*slot, line);
    }
    settle
}

/// Reports once, in the log and as an event, that this machine's clock is off. See `protocol.md#time`.
fn check_clock(stamp: Stamp, was_off: &AtomicBool, events: &Events) {
    let was = was_off.swap(stamp.off_ms.is_some(), Ordering::Relaxed);
    let Some(off_ms) = stamp.off_ms.filter(|_| !was) else { return };
    tracing::warn!(
        off_ms,
        "this machine's clock differs from the cluster's time; `pingward status` shows which is wrong"
    );
    events.publish_clock_offset(stamp.now_ms, off_ms);
}

/// The policy of a slot, if it is compiled here. It may be missing although this super once reported it as ready.
fn prepared(policies: &PolicyManager, state: &State, slot: Slot, policy: Option<Digest>) -> Option<PreparedPolicy> {
    let policy = policy?;
    let prepared = policies.prepared(state, &policy, Purpose::Live);
    if prepared.is_none() {
        tracing::error!(
            slot = slot.name(), policy = %policy,
            "the active policy is not compiled here; the slot is neutral"
        );
    }
    prepared
}

/// Measures how long a policy's calls take.
struct TimedPolicy<'a> {
    policy: PreparedPolicy,
    metrics: &'a SuperMetrics,
}

impl TimedPolicy<'_> {
    fn measure<T>(&self, slot: Slot, call: impl FnOnce(&PreparedPolicy) -> T) -> T {
        let began = Instant::now();
        let run = call(&self.policy);
        self.metrics.observe_policy_call(slot, began.elapsed().as_secs_f64());
        run
    }
}

impl Policy for TimedPolicy<'_> {
    fn description(&self) -> &Description {
        self.policy.description()
    }

    fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
        self.measure(Slot::Reward, |policy| policy.reward(call))
    }

    fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
        self.measure(Slot::Ban, |policy| policy.judge(call))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_clock_is_reported_once_and_again_after_it_was_right() {
        let events = Events::new(1);
        let was_off = AtomicBool::new(false);
        for off_ms in [None, Some(-40_000), Some(-40_001), None, Some(31_000)] {
            check_clock(Stamp { now_ms: 9, off_ms }, &was_off, &events);
        }

        let reported: Vec<_> = events.stored().iter().map(|e| (e.kind.name(), e.data().to_owned())).collect();
        assert_eq!(reported.len(), 2, "{reported:?}");
        for ((kind, data), off_ms) in reported.iter().zip([-40_000, 31_000]) {
            let data: serde_json::Value = serde_json::from_str(data).unwrap();
            assert_eq!((*kind, data["off_ms"].as_i64(), data["time_ms"].as_u64()), ("clock", Some(off_ms), Some(9)));
        }
    }
}
