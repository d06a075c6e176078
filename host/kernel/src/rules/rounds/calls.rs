//! Calls the policies of a round, and builds the settlement from their answers.
//!
//! The leader calls them, once each for all members. [`DecisionInputs::gather`] copies the
//! [columns](crate::rules::policies::columns) and all other inputs while the state is locked. [`DecisionInputs::run`] needs only the
//! policies, and may run on another thread. The ban policy is called before the reward policy, and neither sees the
//! other's result. See `protocol.md#policy-inputs`.
//!
//! Invariant: if a policy fails or is not compiled on this super, its slot decides nothing in that round. The other
//! slot is not affected.

use crate::model::policies::interface::presence;
use crate::model::policies::{
    Call, Column, Description, Evaluation, Fault, FaultKind, Judgement, LogLine, Members, Policy, Reward, RoundInput,
    Slot,
};
use crate::model::rounds::{Report, SignedPartialReport};
use crate::rules::policies::columns::{common_columns, extra_column};
use crate::{Answer, BanColumns, Digest, LogIndex, Mode, RewardColumns, Settings, Settle, SlotDecision, State};

mod inputs;

pub use inputs::Inputs;

/// The inputs that only the policy of one slot gets: copies of its config, description, memory and extra columns.
#[derive(Clone, Debug)]
struct PolicySnapshot {
    config: String,
    description: Description,
    memory: Vec<u8>,
    extra: Vec<Column>,
}

/// The inputs of both policies for one round.
#[derive(Clone, Debug)]
pub struct DecisionInputs {
    mode: Mode,
    round: RoundInput,
    settings_version: u64,
    state_index: LogIndex,
    settings: Settings,
    report: Report,
    partials: Vec<SignedPartialReport>,
    members: Members,
    /// The positions of the listed members without an owner.
    unclaimed: Vec<usize>,
    ban_policy: Option<Digest>,
    /// `None` if the ban policy is not called.
    ban: Option<PolicySnapshot>,
    reward_policy: Option<Digest>,
    reward: Option<PolicySnapshot>,
}

impl DecisionInputs {
    /// Copies the policies' inputs for the round after the last settled one. `now_ms`: the time stamp of the
    /// settlement.
    pub fn gather(state: &State, report: Report, partials: Vec<SignedPartialReport>, now_ms: u64) -> Self {
        let round = RoundInput {
            number: report.round.0,
            now_ms,
            elapsed_ms: now_ms.saturating_sub(state.rounds.settled_ms),
            interval_ms: state.settings.active.interval_ms,
            population: report.len() as u32,
            suspect: report.guard_result.is_suspect(),
            seed: state.rounds.settled_digest,
        };

        // The settlement names both active policies, also one that is not called, so that `apply` can check them.
        let ban_policy = state.active(Slot::Ban).map(|(digest, _)| digest);
        let reward_policy = state.active(Slot::Reward).map(|(digest, _)| digest);

        // Members that are up are paid in any round, but a suspect round rarely needs the ban policy.
        let reward = PolicySnapshot::of(state, Slot::Reward, &report);
        let ban = if state.calls_ban_policy(&report) { PolicySnapshot::of(state, Slot::Ban, &report) } else { None };

        let members = state.queued().map(|(_, member)| member).enumerate();
        let unclaimed = members.filter(|(_, member)| member.is_unclaimed()).map(|(at, _)| at).collect();

        Self {
            mode: Mode::Stored,
            round,
            settings_version: state.settings.version,
            state_index: state.group.applied,
            settings: state.call_settings(),
            members: common_columns(state, &report, now_ms),
            unclaimed,
            ban_policy,
            ban,
            reward_policy,
            reward,
            report,
            partials,
        }
    }

    /// Turns off the limit of points in this check. An answer above the limit then gets into the settlement. `apply`
    /// still rejects it, and stores how many points the policy requested.
    pub const fn without_points_limit(mut self) -> Self {
        self.settings.points_member = u64::MAX;
        self
    }

    /// Makes the settlement one for [`Mode::Simulated`]. The policies get `seed`.
    pub(crate) const fn simulated(mut self, seed: Digest) -> Self {
        self.mode = Mode::Simulated;
        self.round.seed = seed;
        self
    }

    /// The merged report of the round.
    pub const fn report(&self) -> &Report {
        &self.report
    }

    /// The policy to call for a slot; `None` if the slot has none, or if it is not called because the round is suspect.
    pub fn policy(&self, slot: Slot) -> Option<Digest> {
        match slot {
            Slot::Ban => self.ban_policy.filter(|_| self.ban.is_some()),
            Slot::Reward => self.reward_policy.filter(|_| self.reward.is_some()),
            Slot::Signing | Slot::Check => None,
        }
    }

    /// The policies of the ban and the reward slot that [`DecisionInputs::run`] needs.
    pub fn policies(&self) -> (Option<Digest>, Option<Digest>) {
        (self.policy(Slot::Ban), self.policy(Slot::Reward))
    }

    /// The inputs for the policy of a slot; `None` if it is not called.
    pub fn inputs(&self, slot: Slot) -> Option<Inputs> {
        let snapshot = match slot {
            Slot::Ban => self.ban.as_ref(),
            Slot::Reward => self.reward.as_ref(),
            Slot::Signing | Slot::Check => None,
        }?;
        let mut members = Members { extra: snapshot.extra.clone(), ..self.members.clone() };
        if slot == Slot::Reward {
            hide_unclaimed(&mut members, &self.unclaimed);
        }

        Some(Inputs {
            slot,
            config: snapshot.config.clone(),
            round: self.round_for(slot),
            members,
            memory: snapshot.memory.clone(),
            settings: self.settings.clone(),
        })
    }

    /// The round as the policy of a slot sees it. A ban policy never gets `suspect`: in such a round, the settlement
    /// applies only its recoveries, and discards its penalties.
    fn round_for(&self, slot: Slot) -> RoundInput {
        RoundInput { suspect: self.round.suspect && slot != Slot::Ban, ..self.round.clone() }
    }

    /// Calls the policies, ban first, and builds the settlement. `ban` and `reward` are the compiled policies of
    /// [`DecisionInputs::policies`]; `None` if this super has not compiled them. `engine`: name and version of the
    /// engine that runs them.
    pub fn run(
        mut self,
        ban: Option<&dyn Policy>,
        reward: Option<&dyn Policy>,
        engine: &str,
    ) -> (Settle, Vec<(Slot, LogLine)>) {
        let mut log = Vec::new();
        let ban = SlotDecision { policy: self.ban_policy, ..self.call_ban_policy(ban, &mut log) };
        let reward = SlotDecision { policy: self.reward_policy, ..self.call_reward_policy(reward, &mut log) };

        let settle = Settle {
            round: self.report.round,
            term: self.report.term,
            now_ms: self.round.now_ms,
            settings_version: self.settings_version,
            report: self.report,
            partials: self.partials,
            ban,
            reward,
            engine: engine.into(),
            state_index: self.state_index,
        };
        (settle, log)
    }

    fn call_ban_policy(
        &mut self,
        policy: Option<&dyn Policy>,
        log: &mut Vec<(Slot, LogLine)>,
    ) -> SlotDecision<BanColumns> {
        let Some(snapshot) = self.ban.take() else { return not_called() };
        self.call(Slot::Ban, snapshot, policy, log, |policy, call| policy.judge(call), Self::ban_columns)
    }

    fn call_reward_policy(
        &mut self,
        policy: Option<&dyn Policy>,
        log: &mut Vec<(Slot, LogLine)>,
    ) -> SlotDecision<RewardColumns> {
        let Some(snapshot) = self.reward.take() else { return not_called() };
        hide_unclaimed(&mut self.members, &self.unclaimed);
        self.call(Slot::Reward, snapshot, policy, log, |policy, call| policy.reward(call), Self::reward_columns)
    }

    /// Checks the ban policy's answer. The settlement carries only the change of its memory, which is far smaller.
    fn ban_columns(&self, snapshot: &PolicySnapshot, judgement: Judgement) -> Result<BanColumns, Fault> {
        let PolicySnapshot { memory, description, .. } = snapshot;
        let delta = inputs::judgement_delta(&judgement, &self.members, memory, description, &self.settings, self.mode)?;

        let Judgement { strikes, standing, until, reasons, memory: _ } = judgement;
        Ok(BanColumns { strikes, standing, until, reasons, delta })
    }

    /// Like [`Self::ban_columns`], for the reward policy.
    fn reward_columns(&self, snapshot: &PolicySnapshot, mut reward: Reward) -> Result<RewardColumns, Fault> {
        let PolicySnapshot { memory, description, .. } = snapshot;
        let Self { round, members, settings, mode, .. } = self;
        let delta = inputs::reward_delta(&mut reward, round, members, memory, description, settings, *mode)?;

        let Reward { points, reasons, tariff, memory: _ } = reward;
        Ok(RewardColumns { points, reasons, delta, tariff })
    }

    /// Calls one policy and converts its answer for the settlement.
    fn call<A, C>(
        &mut self,
        slot: Slot,
        mut snapshot: PolicySnapshot,
        policy: Option<&dyn Policy>,
        log: &mut Vec<(Slot, LogLine)>,
        decide: impl Fn(&dyn Policy, &Call<'_>) -> Evaluation<A>,
        convert: impl Fn(&Self, &PolicySnapshot, A) -> Result<C, Fault>,
    ) -> SlotDecision<C> {
        // A policy with another size of memory cannot be the active one, whose memory the snapshot has.
        let memory_bytes = snapshot.description.memory_bytes;
        let Some(policy) = policy.filter(|policy| policy.description().memory_bytes == memory_bytes) else {
            let fault = Fault::new(FaultKind::NotPrepared, "the active policy is not compiled on the leader");
            return SlotDecision { policy: None, input: None, answer: Answer::Fault(fault), fuel: 0 };
        };

        // The digest of the inputs lets anyone check later that a repeated call gets the same ones.
        self.members.extra = core::mem::take(&mut snapshot.extra);
        let round = self.round_for(slot);
        let call = Call { config: &snapshot.config, round: &round, members: &self.members, memory: &snapshot.memory };
        let input = if self.mode == Mode::Simulated { None } else { Some(call.digest(slot)) };

        // A fault is an answer too. The settlement carries it, so that every super counts it against the policy.
        let run = decide(policy, &call);
        log.extend(run.log.into_iter().map(|line| (slot, line)));
        let answer = match run.result.and_then(|answer| convert(self, &snapshot, answer)) {
            Ok(columns) => Answer::Columns(columns),
            Err(fault) => Answer::Fault(fault),
        };
        SlotDecision { policy: None, input, answer, fuel: run.fuel }
    }
}

/// The reward policy sees an unclaimed member as down. It would otherwise give it a share of a budget that nobody gets.
fn hide_unclaimed(members: &mut Members, positions: &[usize]) {
    for at in positions {
        if let Some(presence) = members.presence.get_mut(*at) {
            *presence = presence::DOWN;
        }
    }
}

const fn not_called<C>() -> SlotDecision<C> {
    SlotDecision { policy: None, input: None, answer: Answer::NotCalled, fuel: 0 }
}

impl PolicySnapshot {
    /// `None` if the slot has no active policy.
    fn of(state: &State, slot: Slot, report: &Report) -> Option<Self> {
        let (_, row) = state.active(slot)?;
        let description = row.description.clone();

        // Memory is stored by member number, but a policy gets it in the order of the queue.
        let row_bytes = description.memory_bytes as usize;
        let mut memory = Vec::with_capacity(row_bytes * report.len());
        if row_bytes > 0 {
            let numbers = state.queued().map(|(_, member)| member.profile.summary().number);
            state.slot(slot).memory.read_rows(numbers, row_bytes, &mut memory);
        }
        memory.resize(row_bytes * report.len(), 0);

        let column = |name: &String| Column { name: name.clone(), values: extra_column(name, state, report) };
        let extra = description.extra.iter().map(column).collect();
        Some(Self { config: row.config.clone(), description, memory, extra })
    }
}

#[cfg(test)]
mod tests;
