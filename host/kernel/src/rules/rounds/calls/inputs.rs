//! The inputs of one policy for one round, as a separate value. They can be written to a file, reduced to some members,
//! and decided again.
//!
//! Invariant: answers are checked with the code that settlements use ([`judgement_delta`], [`reward_delta`]). A
//! repeated call therefore has the same fault as in its round.

use crate::model::policies::interface::{check_judgement, check_reward, presence};
use crate::model::policies::memory::encode_delta;
use crate::model::policies::{
    Call, Description, Evaluation, Fault, Judgement, Members, Policy, Reward, RoundInput, Slot,
};
use crate::rules::policies::limits::{check_delta, check_points, plain_delta};
use crate::{Digest, Mode, Settings};

/// The inputs of one policy, and the settings with which its answer is checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inputs {
    /// The slot that the policy decides.
    pub slot: Slot,
    /// Config: JSON, keys sorted, no spaces.
    pub config: String,
    pub round: RoundInput,
    /// The columns, including extra ones.
    pub members: Members,
    /// The policy's memory: `memory-bytes` for each member, in the order of the columns.
    pub memory: Vec<u8>,
    /// The cluster's settings.
    pub settings: Settings,
}

impl Inputs {
    /// The inputs as a policy call.
    pub fn call(&self) -> Call<'_> {
        Call { config: &self.config, round: &self.round, members: &self.members, memory: &self.memory }
    }

    /// SHA-256 of the inputs, as a settlement carries it.
    pub fn digest(&self) -> Digest {
        self.call().digest(self.slot)
    }

    /// Calls a ban policy and checks its answer.
    pub fn judge(&self, policy: &dyn Policy) -> Evaluation<Judgement> {
        let run = policy.judge(&self.call());
        let result = run.result.and_then(|judgement| {
            judgement_delta(
                &judgement,
                &self.members,
                &self.memory,
                policy.description(),
                &self.settings,
                Mode::Stored,
            )?;
            Ok(judgement)
        });
        Evaluation { result, fuel: run.fuel, log: run.log }
    }

    /// Calls a reward policy and checks its answer. In a suspect round, members that are not up get no points and keep
    /// their memory.
    pub fn reward(&self, policy: &dyn Policy) -> Evaluation<Reward> {
        let run = policy.reward(&self.call());
        let result = run.result.and_then(|mut reward| {
            let round = &self.round;
            let members = &self.members;
            reward_delta(
                &mut reward,
                round,
                members,
                &self.memory,
                policy.description(),
                &self.settings,
                Mode::Stored,
            )?;
            Ok(reward)
        });
        Evaluation { result, fuel: run.fuel, log: run.log }
    }

    /// Calls the policy of the slot and returns only its fault.
    pub fn check(&self, policy: &dyn Policy) -> Result<(), Fault> {
        match self.slot {
            Slot::Ban => self.judge(policy).result.map(|_| ()),
            Slot::Reward => self.reward(policy).result.map(|_| ()),
            // Unreachable: these slots decide no rounds and have no such inputs.
            Slot::Signing | Slot::Check => Ok(()),
        }
    }

    /// The same inputs reduced to these members, in the given order. Indices that do not exist are skipped.
    pub fn select_rows(&self, rows: &[usize]) -> Self {
        let row_bytes = self.memory.len().checked_div(self.members.len()).unwrap_or_default();
        let memory = rows.iter().filter_map(|at| self.memory.get(at * row_bytes..(at + 1) * row_bytes));
        let members = self.members.select(rows);

        Self {
            slot: self.slot,
            config: self.config.clone(),
            round: RoundInput { population: members.len() as u32, ..self.round.clone() },
            members,
            memory: memory.flatten().copied().collect(),
            settings: self.settings.clone(),
        }
    }
}

/// Checks a ban policy's answer. Returns the change of memory as the settlement carries it.
pub(super) fn judgement_delta(
    judgement: &Judgement,
    members: &Members,
    memory: &[u8],
    description: &Description,
    settings: &Settings,
    mode: Mode,
) -> Result<Vec<u8>, Fault> {
    check_judgement(judgement, members.len(), description)?;
    memory_delta(memory, &judgement.memory, members.len(), settings, mode)
}

/// Checks a reward policy's answer. In a suspect round, removes the points and the changes of memory of members that
/// are not up. Returns the change of memory as the settlement carries it.
pub(super) fn reward_delta(
    reward: &mut Reward,
    round: &RoundInput,
    members: &Members,
    memory: &[u8],
    description: &Description,
    settings: &Settings,
    mode: Mode,
) -> Result<Vec<u8>, Fault> {
    check_reward(reward, members.len(), description)?;
    check_points(&reward.points, members.len(), settings)?;
    if round.suspect {
        revert_members_not_up(reward, &members.presence, memory);
    }
    memory_delta(memory, &reward.memory, members.len(), settings, mode)
}

/// In a suspect round only members that are up get points and new memory. The others keep their memory.
fn revert_members_not_up(reward: &mut Reward, presences: &[u8], before: &[u8]) {
    let row_bytes = before.len().checked_div(presences.len()).unwrap_or_default();
    for (at, code) in presences.iter().enumerate() {
        if *code == presence::UP {
            continue;
        }

        if let Some(points) = reward.points.get_mut(at)
            && let Some(reason) = reward.reasons.get_mut(at)
        {
            *points = 0;
            *reason = 0;
        }

        let row = at * row_bytes..(at + 1) * row_bytes;
        if let Some(after) = reward.memory.get_mut(row.clone())
            && let Some(before) = before.get(row)
        {
            after.copy_from_slice(before);
        }
    }
}

fn memory_delta(
    before: &[u8],
    after: &[u8],
    population: usize,
    settings: &Settings,
    mode: Mode,
) -> Result<Vec<u8>, Fault> {
    if mode == Mode::Simulated {
        return plain_delta(before, after, population, settings);
    }
    let delta = encode_delta(before, after);
    check_delta(&delta, population, settings)?;
    Ok(delta)
}
