//! Runs an admitted policy forward in time, to find faults that the single calls of the self-test cannot show: a pay
//! day above `guardrails.points_member`, or a limit that only the cluster's size exceeds.
//!
//! The members are synthetic and answer in every round. A fault is therefore a warning, and no reason for a refusal.

use std::fmt;
use std::time::{Duration, Instant};

use kernel::base::format::{format_duration, pluralize};
use kernel::policies::columns::Inputs;
use kernel::policies::decide::{Fault, FaultKind, Policy, RoundInput, Slot, sample};
use kernel::{Digest, Settings};

/// The usual time limit of a rehearsal. Only reward policies with memory need all of it.
pub const REHEARSAL_TIME: Duration = Duration::from_secs(1);

/// The time of the last round of each run: midnight UTC on 1 July 2027. It begins a month, and it is a multiple of 7
/// and of 30 days, so most periods end there.
const PAY_DAY_MS: u64 = 21_000 * 86_400_000;
/// The number of that round, a multiple of the usual periods in rounds.
const PAY_DAY_ROUND: u64 = 45_360_000;
/// Rounds of the run with all members.
const FULL_ROUNDS: u64 = 3;
/// Rounds of the runs with a few members. Each run starts again, because a jump of the clock would be an input that
/// no cluster gives.
const RUN_ROUNDS: [u64; 6] = [32, 128, 512, 2_048, 8_192, 32_768];
/// Members of these runs. The limit on points grows with the members, so a few show as much as all.
const FEW_MEMBERS: usize = 10;
/// The row of [`sample`] with a member that is up and in good standing.
const HEALTHY_ROW: usize = 1;

/// A policy, and the cluster in which it would run.
pub struct SyntheticRehearsal<'a> {
    pub slot: Slot,
    pub policy: &'a dyn Policy,
    /// Canonical JSON.
    pub config: &'a str,
    pub settings: &'a Settings,
    /// The class of each member. Without any, the rehearsal has ten members of class 0.
    pub classes: &'a [u32],
}

/// A fault in a rehearsal. Its text names the limit, the figures and the cure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RehearsalFault {
    pub fault: Fault,
    /// Rounds that the policy had run, including the one that failed.
    pub rounds: u64,
    pub interval_ms: u64,
    pub members: usize,
}

impl SyntheticRehearsal<'_> {
    /// The first deterministic fault. No call starts after `time`. Slots that decide no rounds have no rehearsal.
    pub fn run(&self, time: Duration) -> Option<RehearsalFault> {
        let deadline = Instant::now() + time;
        let all = if self.classes.is_empty() { &[0; FEW_MEMBERS][..] } else { self.classes };
        let few: Vec<u32> = all.iter().step_by(all.len().div_ceil(FEW_MEMBERS)).copied().collect();
        // Only a policy with memory can save up points, so the others show their pay day in the shortest run.
        let saves_points = self.slot == Slot::Reward && self.policy.description().memory_bytes > 0;
        let runs = RUN_ROUNDS.into_iter().take(if saves_points { RUN_ROUNDS.len() } else { 1 });
        let mut runs = [(all, FULL_ROUNDS)].into_iter().chain(runs.map(|rounds| (few.as_slice(), rounds)));
        runs.find_map(|(classes, rounds)| self.run_until_pay_day(classes, rounds, deadline))
    }

    fn run_until_pay_day(&self, classes: &[u32], rounds: u64, deadline: Instant) -> Option<RehearsalFault> {
        let mut inputs = self.first_inputs(classes);
        let interval_ms = self.settings.interval_ms;
        // A fixed pool can fit the cluster, but not a few members. Without memory, the run with all members shows the pay.
        if classes.len() < self.classes.len() && self.policy.description().memory_bytes == 0 {
            inputs.settings.points_member = u64::MAX;
        }

        for round in 1..=rounds {
            if Instant::now() >= deadline {
                return None;
            }

            let remaining = rounds - round;
            inputs.round.number = PAY_DAY_ROUND - remaining;
            inputs.round.now_ms = PAY_DAY_MS.saturating_sub(remaining * interval_ms);
            inputs.round.seed = Digest::of(&round.to_le_bytes());

            let memory = match self.slot {
                Slot::Reward => inputs.reward(self.policy).result.map(|reward| reward.memory),
                Slot::Ban => inputs.judge(self.policy).result.map(|judgement| judgement.memory),
                Slot::Signing | Slot::Check => return None,
            };
            match memory {
                Ok(memory) => inputs.memory = memory,
                Err(fault) if fault.kind.is_deterministic() => {
                    return Some(RehearsalFault { fault, rounds: round, interval_ms, members: classes.len() });
                }
                // A timeout may come from this machine. As in a cluster, the memory stays.
                Err(_) => {}
            }

            inputs.members.age.iter_mut().for_each(|age| *age += 1);
        }
        None
    }

    fn first_inputs(&self, classes: &[u32]) -> Inputs {
        let (round, members, memory) = sample(self.policy.description());
        let interval_ms = self.settings.interval_ms;
        let round = RoundInput { interval_ms, elapsed_ms: interval_ms, ..round };
        let slot = self.slot;
        let config = self.config.into();
        let settings = self.settings.clone();
        let sample = Inputs { slot, config, round, members, memory, settings };

        let mut inputs = sample.select_rows(&vec![HEALTHY_ROW; classes.len()]);
        let members = &mut inputs.members;
        members.class = classes.to_vec();
        members.group = (0..).take(classes.len()).collect();
        // Old members have passed any minimum age.
        members.age.fill(1_000_000);
        members.strikes.fill(0);
        members.flags.fill(0);
        inputs
    }
}

impl fmt::Display for RehearsalFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "in a rehearsal with {}, the policy failed after {} ({}): {}. A round with a fault decides nothing. ",
            pluralize(&self.members, "member", "members"),
            pluralize(&self.rounds, "round", "rounds"),
            format_duration(self.rounds * self.interval_ms),
            self.fault
        )?;

        let limits = self.fault.kind.limits().collect::<Vec<_>>().join(" or ");
        if self.fault.kind == FaultKind::Points {
            write!(f, "Pay less or more often, or raise {limits} to a whole period's pay with `pingward cluster set`")
        } else if limits.is_empty() {
            write!(f, "Correct the policy before you activate it")
        } else {
            write!(f, "Make the policy use less, or raise {limits} with `pingward cluster set`")
        }
    }
}

#[cfg(test)]
mod tests {
    use kernel::policies::decide::{Call, Description, Evaluation, Judgement, Reward};

    use super::*;

    /// Saves one point per round and class, and pays at midnight. It runs out of fuel with over 1,000 members.
    struct DailyPay(Description);

    impl Policy for DailyPay {
        fn description(&self) -> &Description {
            &self.0
        }

        fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
            if call.members.len() > 1_000 {
                return Evaluation::native(Err(Fault::new(FaultKind::Fuel, "no fuel")));
            }

            let is_pay_day = call.round.now_ms.is_multiple_of(86_400_000);
            let mut reward = Reward { reasons: vec![0; call.members.len()], ..Reward::default() };
            for (saved, class) in call.memory.chunks(4).zip(&call.members.class) {
                let owed = u32::from_le_bytes(saved.try_into().unwrap()) + class;
                let (paid, saved) = if is_pay_day { (owed, 0) } else { (0, owed) };
                reward.points.push(paid.into());
                reward.memory.extend(saved.to_le_bytes());
            }
            Evaluation::native(Ok(reward))
        }

        fn judge(&self, _: &Call<'_>) -> Evaluation<Judgement> {
            unreachable!("this is a reward policy")
        }
    }

    fn run(classes: &[u32], points_member: u64, time: Duration) -> Option<String> {
        let policy = DailyPay(Description { memory_bytes: 4, ..Description::default() });
        let settings = Settings { points_member, interval_ms: 10_000, ..Settings::default() };
        let rehearsal =
            SyntheticRehearsal { slot: Slot::Reward, policy: &policy, config: "{}", settings: &settings, classes };
        rehearsal.run(time).map(|fault| fault.to_string())
    }

    const LONG: Duration = Duration::from_secs(3_600);

    #[test]
    fn a_pay_day_above_the_guardrail_is_found() {
        let warning = run(&[1, 1], 1_000, LONG).unwrap();
        assert!(warning.contains("4096 points for 2 members; guardrails.points_member allows 2000"), "{warning}");
        assert!(warning.contains("after 2048 rounds") && warning.contains("raise guardrails.points_member"));
        assert_eq!(run(&[1], 8_640, LONG), None, "a day has 8,640 rounds");
    }

    #[test]
    fn a_limit_that_only_the_whole_cluster_exceeds_is_found() {
        let warning = run(&[0; 1_001], 1_000, LONG).unwrap();
        assert!(warning.contains("1001 members") && warning.contains("policy_limits.fuel_member"), "{warning}");
    }

    #[test]
    fn a_rehearsal_ends_when_its_time_is_over() {
        assert_eq!(run(&[1], 0, Duration::ZERO), None);
    }
}
