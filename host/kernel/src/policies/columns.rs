//! Builds the columns that policies get for a round, calls the policies, and builds the settlement from their answers.
//!
//! [`DecisionInputs::gather`] copies all inputs while the state is locked. [`DecisionInputs::run`] needs only the
//! policies, and may run on another thread. The ban policy is called before the reward policy, and neither sees the
//! other's result. See `protocol.md#policy-inputs`.
//!
//! Invariant: if a policy fails or is not compiled on this super, its slot decides nothing in that round. The other
//! slot is not affected.

use alloc::string::String;
use alloc::vec::Vec;

use crate::checks::result::CheckOutcome;
use crate::policies::decide::{
    Call, Column, Description, Evaluation, Fault, FaultKind, Judgement, LogLine, Members, Policy, Reward, RoundInput,
    Slot, flag, presence,
};
use crate::round::{Report, SignedPartialReport, fact};
use crate::{
    Answer, BanColumns, Digest, LogIndex, Mode, ProtocolVersion, RewardColumns, Settings, Settle, SlotDecision, State,
};

mod extra;
mod inputs;
mod labels;
mod table;

use extra::extra_column;
pub use extra::{Extra, Observed, is_extra};
pub use inputs::Inputs;
pub use labels::{Groups, LabelColumn, NO_NUMBER};
pub use table::EXTRA;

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
        let meta = &state.meta;
        let settings = &state.meta.settings;
        let population = report.len();
        let suspect = report.guard_result.is_suspect();

        let snapshot = |slot, called: bool| {
            let active = state.active(slot);
            let digest = active.map(|(digest, _)| digest);
            let row = active.filter(|_| called).map(|(_, row)| row);
            (digest, row.map(|row| PolicySnapshot::of(state, slot, &row.config, &row.description, &report)))
        };
        let (ban_policy, ban) = snapshot(Slot::Ban, state.calls_ban_policy(&report));
        let (reward_policy, reward) = snapshot(Slot::Reward, true);

        Self {
            mode: Mode::Stored,
            unclaimed: state
                .queued()
                .enumerate()
                .filter(|(_, (_, member))| member.is_unclaimed())
                .map(|(at, _)| at)
                .collect(),
            round: RoundInput {
                number: report.round.0,
                now_ms,
                elapsed_ms: now_ms.saturating_sub(meta.settled_ms),
                interval_ms: settings.interval_ms,
                population: population as u32,
                suspect,
                seed: meta.settled_digest,
            },
            settings_version: meta.settings_version,
            state_index: meta.applied,
            settings: state.call_settings(),
            members: columns(state, &report, now_ms),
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
        (self.mode, self.round.seed) = (Mode::Simulated, seed);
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

    /// The round as the policy of a slot sees it. A ban policy never gets `suspect`: it sees only the answers of such a
    /// round, and they are certain.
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
        let ban = SlotDecision { policy: self.ban_policy, ..self.ban(ban, &mut log) };
        let reward = SlotDecision { policy: self.reward_policy, ..self.reward(reward, &mut log) };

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

    fn ban(&mut self, policy: Option<&dyn Policy>, log: &mut Vec<(Slot, LogLine)>) -> SlotDecision<BanColumns> {
        let Some(snapshot) = self.ban.take() else { return not_called() };
        self.call(
            Slot::Ban,
            snapshot,
            policy,
            log,
            |policy, call| policy.judge(call),
            |this, snapshot, judged: Judgement| {
                let PolicySnapshot { memory, description, .. } = snapshot;
                let delta =
                    inputs::judgement_delta(&judged, &this.members, memory, description, &this.settings, this.mode)?;
                let Judgement { strikes, standing, until, reasons, memory: _ } = judged;
                Ok(BanColumns { strikes, standing, until, reasons, delta })
            },
        )
    }

    fn reward(&mut self, policy: Option<&dyn Policy>, log: &mut Vec<(Slot, LogLine)>) -> SlotDecision<RewardColumns> {
        let Some(snapshot) = self.reward.take() else { return not_called() };
        hide_unclaimed(&mut self.members, &self.unclaimed);
        self.call(
            Slot::Reward,
            snapshot,
            policy,
            log,
            |policy, call| policy.reward(call),
            |this, snapshot, mut reward: Reward| {
                let PolicySnapshot { memory, description, .. } = snapshot;
                let round = &this.round;
                let members = &this.members;
                let delta =
                    inputs::reward_delta(&mut reward, round, members, memory, description, &this.settings, this.mode)?;
                Ok(RewardColumns { points: reward.points, reasons: reward.reasons, delta, tariff: reward.tariff })
            },
        )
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
        let memory_bytes = snapshot.description.memory_bytes;
        let Some(policy) = policy.filter(|policy| policy.description().memory_bytes == memory_bytes) else {
            let fault = Fault::new(FaultKind::NotPrepared, "the active policy is not compiled on the leader");
            return SlotDecision { policy: None, input: None, answer: Answer::Fault(fault), fuel: 0 };
        };

        self.members.extra = core::mem::take(&mut snapshot.extra);
        let round = self.round_for(slot);
        let call = Call { config: &snapshot.config, round: &round, members: &self.members, memory: &snapshot.memory };
        let input = (self.mode != Mode::Simulated).then(|| call.digest(slot));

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

/// In a suspect round only members that are up get points and new memory. The others keep their memory.
fn revert_members_not_up(reward: &mut Reward, presence: &[u8], before: &[u8]) {
    let row_bytes = before.len().checked_div(presence.len()).unwrap_or_default();
    let not_up = |(_, presence): &(usize, &u8)| **presence != presence::UP;
    for (at, _) in presence.iter().enumerate().filter(not_up) {
        if let (Some(points), Some(reason)) = (reward.points.get_mut(at), reward.reasons.get_mut(at)) {
            (*points, *reason) = (0, 0);
        }

        let range = at * row_bytes..(at + 1) * row_bytes;
        if let (Some(after), Some(before)) = (reward.memory.get_mut(range.clone()), before.get(range)) {
            after.copy_from_slice(before);
        }
    }
}

/// The columns that every policy gets. In a suspect round, members that are not up are shown as unknown.
fn columns(state: &State, report: &Report, now_ms: u64) -> Members {
    let mut m = Members::with_capacity(report.len());
    let suspect = report.guard_result.is_suspect();
    let observations = report.presence.iter().zip(&report.facts).zip(&report.data);
    for (at, ((_, member), ((presence, facts), data))) in state.queued().zip(observations).enumerate() {
        let (pinged, answered) = report.contacts(at);
        let profile = member.profile.summary();
        let hot = &member.hot;

        if suspect && *presence != presence::UP {
            m.presence.push(presence::UNKNOWN);
            m.facts.push(0);
            m.rtt_us.push(0);
            m.observers.push(0);
            m.data.push(0);
        } else {
            m.presence.push(*presence);
            let excused = if *presence == presence::DOWN { 0 } else { fact::FAILED_CHECK };
            m.facts.push(*facts & !(fact::UNCONFIRMED | fact::COMMON_CAUSE | fact::REJECTED | fact::LISTED | excused));
            m.rtt_us.push(report.rtt_us(at));
            m.observers.push(match report.deciding_checks(at) {
                Some(checks) => {
                    // As in the column `presence`, an answer counts only together with its super's check.
                    let [passed, failed] =
                        [CheckOutcome::Passed, CheckOutcome::Failed].map(|o| checks.seats_with(o, at));
                    u16::from_be_bytes([pinged & (!answered | passed | failed), answered & passed])
                }
                None => u16::from_be_bytes([pinged, answered]),
            });
            m.data.push(*data);
        }

        m.age.push(hot.age);
        m.standing.push(hot.standing.code());
        m.strikes.push(hot.strikes);
        m.earned.push(u64::try_from(hot.earned.0).unwrap_or_default());
        m.class.push(profile.class);
        m.group.push(profile.network_group);

        let newer = if profile.version > ProtocolVersion::OURS { flag::NEWER_VERSION } else { 0 };
        let returns = if report.return_requests.get(at) { flag::ASKED_TO_RETURN } else { 0 };
        let maintenance = if state.is_in_maintenance(member, now_ms) { flag::MAINTENANCE } else { 0 };
        m.flags.push(maintenance | newer | returns);
    }
    m
}

impl PolicySnapshot {
    fn of(state: &State, slot: Slot, config: &str, description: &Description, report: &Report) -> Self {
        let row_bytes = description.memory_bytes as usize;
        let mut memory = Vec::with_capacity(row_bytes * report.len());
        if row_bytes > 0 {
            let numbers = state.queued().map(|(_, member)| member.profile.summary().number);
            state.slot(slot).memory.read_rows(numbers, &mut memory);
        }
        memory.resize(row_bytes * report.len(), 0);

        let extra = description.extra.iter();
        Self {
            config: config.into(),
            description: description.clone(),
            memory,
            extra: extra.map(|name| Column { name: name.clone(), values: extra_column(name, state, report) }).collect(),
        }
    }
}

#[cfg(test)]
mod tests;
