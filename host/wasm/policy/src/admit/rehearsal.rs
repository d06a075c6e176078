//! Runs a policy through many invented rounds, to find faults that the single calls of the self-test cannot show.
//!
//! A rehearsal has three parts, and each consists of *runs* of consecutive rounds:
//!
//! 1. All members are healthy. This finds a limit that only the cluster's size exceeds, and pay above
//!    `guardrails.points_member`. A policy may save up points, so each run ends on a *pay day*, when most periods end.
//! 2. A member stays down until it is banned. This finds mistakes in the code that bans.
//! 3. Members send extreme readings, which the policy may not expect.
//!
//! The members are synthetic. A fault is therefore a concern that an operator can accept, and no reason to refuse the staging.

use std::fmt;
use std::time::{Duration, Instant};

use kernel::base::format::{format_duration, pluralize};
use kernel::base::random::Random;
use kernel::model::members::readings::{BOUND, MISSING, ONE};
use kernel::model::policies::interface::sample;
use kernel::model::policies::{Extra, Fault, FaultKind, Policy, RoundInput, Slot};
use kernel::replay::rehearsal::{PAY_DAY_MS, PAY_DAY_ROUND};
use kernel::rules::rounds::calls::Inputs;
use kernel::{Digest, Settings, Standing};

/// The usual time limit of a rehearsal. Only reward policies with memory need all of it.
pub const REHEARSAL_TIME: Duration = Duration::from_secs(1);

/// Rounds of the run with all members.
const FULL_ROUNDS: u64 = 3;
/// Rounds of the runs with a few members. Each run starts again, because a jump of the clock would be an input that
/// no cluster gives.
const RUN_ROUNDS: [u64; 6] = [32, 128, 512, 2_048, 8_192, 32_768];
/// Members of these runs. The limit on points grows with the members, so a few show as much as all.
const FEW_MEMBERS: usize = 10;
/// The row of [`sample`] with a member that is up and in good standing.
const HEALTHY_ROW: usize = 1;
/// The row of a member that is down.
const DOWN_ROW: usize = 0;
/// Most rounds of the run in which a member stays down until it is banned.
const OUTAGE_ROUNDS: u64 = 32_768;
/// Most policies ban within this many rounds. A policy in an interpreted language may be slow to get there, so the time
/// limit is multiplied by [`SLOW_FACTOR`] until then.
const USUAL_BAN_ROUNDS: u64 = 256;
const SLOW_FACTOR: u32 = 5;
/// Rounds of the outage run after the ban. A reward policy bans nobody, so its whole outage run has this length.
const RETURN_ROUNDS: u64 = 16;
/// The other member of that run is down for this many rounds, which by default suspends it.
const SHORT_OUTAGE_ROUNDS: u64 = 3;
/// The readings that are most likely to break a policy. Any follower can send them.
const EXTREME_READINGS: [i64; 6] = [MISSING, BOUND, -BOUND, 0, 1, -1];
/// Rounds of a run in which such readings stay the same. A policy may need one round before its pay day.
const STEADY_ROUNDS: u64 = 2;
/// Most rounds in which the members have random ones of these readings.
const MIXED_ROUNDS: u64 = 48;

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
    scenario: Scenario,
}

/// What the members do in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scenario {
    Healthy,
    Outage,
    ExtremeReadings,
}

/// What a rehearsal has tried and found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RehearsalResult {
    /// The first deterministic fault.
    pub fault: Option<RehearsalFault>,
    /// The rounds of all runs.
    pub rounds: u64,
    /// Whether the member that stays down was banned; `None` unless it is a ban policy.
    pub reached_ban: Option<bool>,
    /// The longest run that has reached its pay day, ms. It depends on the machine's speed. `None` unless the policy can
    /// save up points.
    pub pay_period_ms: Option<u64>,
}

impl SyntheticRehearsal<'_> {
    /// Runs the policy with healthy members, with outages, and with extreme readings. `time` limits each part, except for
    /// the first rounds of the last two. Slots that decide no rounds have no rehearsal.
    pub fn run(&self, time: Duration) -> RehearsalResult {
        let mut result =
            RehearsalResult { reached_ban: (self.slot == Slot::Ban).then_some(false), ..Default::default() };
        if Slot::OF_ROUNDS.contains(&self.slot) {
            let fault = self.run_healthy(Instant::now() + time, &mut result);
            let fault = fault.or_else(|| self.run_outages(time, &mut result));
            result.fault = fault.or_else(|| self.run_readings(Instant::now() + time, &mut result.rounds));
        }
        result
    }

    fn run_healthy(&self, deadline: Instant, result: &mut RehearsalResult) -> Option<RehearsalFault> {
        let all = if self.classes.is_empty() { &[0; FEW_MEMBERS][..] } else { self.classes };
        let few: Vec<u32> = all.iter().step_by(all.len().div_ceil(FEW_MEMBERS)).copied().collect();
        // Only a policy with memory can save up points, so the others show their pay day in the shortest run.
        let saves_points = self.slot == Slot::Reward && self.policy.description().memory_bytes > 0;
        let runs = RUN_ROUNDS.into_iter().take(if saves_points { RUN_ROUNDS.len() } else { 1 });
        let runs = [(all, FULL_ROUNDS)].into_iter().chain(runs.map(|rounds| (few.as_slice(), rounds)));

        result.pay_period_ms = saves_points.then_some(0);
        for (classes, rounds) in runs {
            let rounds_before = result.rounds;
            if let Some(fault) = self.run_until_pay_day(classes, rounds, deadline, &mut result.rounds) {
                return Some(fault);
            }
            if saves_points && result.rounds - rounds_before == rounds {
                result.pay_period_ms = Some(rounds * self.settings.interval_ms);
            }
        }
        None
    }

    /// The first member stays down until it is banned, and then returns. The second is down for a few rounds. As in a
    /// cluster, each round gets the strikes and standings of the one before.
    fn run_outages(&self, time: Duration, result: &mut RehearsalResult) -> Option<RehearsalFault> {
        let classes: Vec<u32> =
            self.classes.iter().copied().cycle().chain([0; FEW_MEMBERS]).take(FEW_MEMBERS).collect();
        let interval_ms = self.settings.interval_ms;
        let mut before = self.inputs(&classes, |_| false);
        let mut last_round = if self.slot == Slot::Ban { OUTAGE_ROUNDS } else { RETURN_ROUNDS };

        let began = Instant::now();
        let time_limit = |round| if round <= USUAL_BAN_ROUNDS { time * SLOW_FACTOR } else { time };
        for round in (1..).take_while(|round| began.elapsed() < time_limit(*round)) {
            let are_down = [result.reached_ban != Some(true), round <= SHORT_OUTAGE_ROUNDS];
            let mut inputs = self.inputs(&classes, |at| are_down.get(at) == Some(&true));
            inputs.members.strikes = before.members.strikes;
            inputs.members.standing = before.members.standing;
            inputs.memory = before.memory;
            inputs.round.number = PAY_DAY_ROUND + round;
            inputs.round.now_ms = PAY_DAY_MS.saturating_add(round.saturating_mul(interval_ms));
            inputs.round.seed = Digest::of(&round.to_le_bytes());
            // Disable the limit on pay. The other runs test it, with the cluster's number of members.
            inputs.settings.points_member = u64::MAX;

            result.rounds += 1;
            match self.decide(&mut inputs) {
                Ok(is_banned) if is_banned && result.reached_ban == Some(false) => {
                    result.reached_ban = Some(true);
                    last_round = round + RETURN_ROUNDS;
                }
                Err(fault) if fault.kind.is_deterministic() => {
                    return Some(RehearsalFault {
                        fault,
                        rounds: round,
                        interval_ms,
                        members: FEW_MEMBERS,
                        scenario: Scenario::Outage,
                    });
                }
                Ok(_) | Err(_) => {}
            }

            if round >= last_round {
                break;
            }
            before = inputs;
        }
        None
    }

    /// The same extreme reading for all members finds sums that overflow. One follower alone can cause a single outlier,
    /// which the random readings of a large cluster never have.
    fn run_readings(&self, deadline: Instant, tried: &mut u64) -> Option<RehearsalFault> {
        // A policy that uses no readings needs no such run.
        self.policy.description().readings().next()?;

        let shared = EXTREME_READINGS.map(|reading| (reading, reading));
        for (first, others) in shared.into_iter().chain([(BOUND, ONE), (-BOUND, ONE)]) {
            let fault = self.run_with_readings(STEADY_ROUNDS, None, tried, |at| if at == 0 { first } else { others });
            if fault.is_some() {
                return fault;
            }
        }

        let mut random = Random::new(1);
        self.run_with_readings(MIXED_ROUNDS, Some(deadline), tried, |_| draw_reading(&mut random))
    }

    /// Runs rounds that end on a pay day. `reading` gives a value for the member at a position.
    fn run_with_readings(
        &self,
        rounds: u64,
        deadline: Option<Instant>,
        tried: &mut u64,
        mut reading: impl FnMut(usize) -> i64,
    ) -> Option<RehearsalFault> {
        let classes = if self.classes.is_empty() { &[0; FEW_MEMBERS][..] } else { self.classes };
        let interval_ms = self.settings.interval_ms;
        let mut inputs = self.inputs(classes, |_| false);

        for round in (1..=rounds).take_while(|_| deadline.is_none_or(|deadline| Instant::now() < deadline)) {
            let remaining = rounds - round;
            inputs.round.number = PAY_DAY_ROUND - remaining;
            inputs.round.now_ms = PAY_DAY_MS.saturating_sub(remaining * interval_ms);
            for column in &mut inputs.members.extra {
                match Extra::parse(&column.name) {
                    Some(Extra::Reading(_)) => column.values = (0..classes.len()).map(&mut reading).collect(),
                    // Policies compare the readings of members that have the same label.
                    Some(Extra::Label(_)) => column.values.fill(1),
                    Some(_) | None => {}
                }
            }

            *tried += 1;
            if let Err(fault) = self.decide(&mut inputs)
                && fault.kind.is_deterministic()
            {
                let scenario = Scenario::ExtremeReadings;
                return Some(RehearsalFault { fault, rounds: round, interval_ms, members: classes.len(), scenario });
            }
        }
        None
    }

    /// Makes the decisions of a round the inputs of the next, and returns whether the first member was banned.
    fn decide(&self, inputs: &mut Inputs) -> Result<bool, Fault> {
        if self.slot == Slot::Reward {
            inputs.memory = inputs.reward(self.policy).result?.memory;
            return Ok(false);
        }

        let judgement = inputs.judge(self.policy).result?;
        let is_banned = judgement.standing.first() == Some(&Standing::Banned.code());
        let memory_bytes = self.policy.description().memory_bytes as usize;
        inputs.members.strikes = judgement.strikes;
        inputs.memory = judgement.memory;

        let members = inputs.members.standing.iter_mut().zip(&mut inputs.members.strikes);
        for (at, ((standing, strikes), decided)) in members.zip(judgement.standing).enumerate() {
            if decided == Standing::Banned.code() {
                // The ban is skipped: a member is in no call during it.
                *standing = Standing::Probation.code();
                *strikes = 0;
                inputs.memory.iter_mut().skip(at * memory_bytes).take(memory_bytes).for_each(|byte| *byte = 0);
            } else if *standing != Standing::Probation.code() || decided == Standing::Suspended.code() {
                *standing = decided;
            }
        }
        Ok(is_banned)
    }

    fn run_until_pay_day(
        &self,
        classes: &[u32],
        rounds: u64,
        deadline: Instant,
        tried: &mut u64,
    ) -> Option<RehearsalFault> {
        let mut inputs = self.inputs(classes, |_| false);
        let interval_ms = self.settings.interval_ms;
        // A fixed pool can fit the cluster, but not a few members. Without memory, the run with all members tests the limit.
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

            match self.decide(&mut inputs) {
                Ok(_) => *tried += 1,
                Err(fault) if fault.kind.is_deterministic() => {
                    *tried += 1;
                    return Some(RehearsalFault {
                        fault,
                        rounds: round,
                        interval_ms,
                        members: classes.len(),
                        scenario: Scenario::Healthy,
                    });
                }
                // A timeout may come from this machine. The round does not count, so the run proves no period.
                Err(_) => {}
            }

            inputs.members.age.iter_mut().for_each(|age| *age += 1);
        }
        None
    }

    fn inputs(&self, classes: &[u32], is_down: impl Fn(usize) -> bool) -> Inputs {
        let (round, members, memory) = sample(self.policy.description());
        let interval_ms = self.settings.interval_ms;
        let round = RoundInput { interval_ms, elapsed_ms: interval_ms, ..round };
        let slot = self.slot;
        let config = self.config.into();
        let settings = self.settings.clone();
        let sample = Inputs { slot, config, round, members, memory, settings };

        let rows: Vec<usize> = (0..classes.len()).map(|at| if is_down(at) { DOWN_ROW } else { HEALTHY_ROW }).collect();
        let mut inputs = sample.select_rows(&rows);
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

fn draw_reading(random: &mut Random) -> i64 {
    *EXTREME_READINGS.get(random.index(EXTREME_READINGS.len())).expect("the index is below the length")
}

impl fmt::Display for RehearsalFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "in a rehearsal with {}{}, the policy failed after {} ({}): {}. A round with a fault decides nothing. ",
            pluralize(&self.members, "member", "members"),
            match self.scenario {
                Scenario::Healthy => "",
                Scenario::Outage => ", of which one stays down",
                Scenario::ExtremeReadings => ", whose readings are missing, 0 or as far out as ±9,000,000,000",
            },
            pluralize(&self.rounds, "round", "rounds"),
            format_duration(self.rounds * self.interval_ms),
            self.fault
        )?;

        let limits = self.fault.kind.limits().collect::<Vec<_>>().join(" or ");
        if self.scenario == Scenario::ExtremeReadings {
            write!(f, "Any follower can send such readings, so make the policy check their bounds")
        } else if self.fault.kind == FaultKind::Points {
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
    use kernel::model::policies::{Call, Description, Evaluation, Judgement, Reward};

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

    fn rehearse(classes: &[u32], points_member: u64, time: Duration) -> RehearsalResult {
        let policy = DailyPay(Description { memory_bytes: 4, ..Description::default() });
        let settings = Settings { points_member, interval_ms: 10_000, ..Settings::default() };
        SyntheticRehearsal { slot: Slot::Reward, policy: &policy, config: "{}", settings: &settings, classes }.run(time)
    }

    fn run(classes: &[u32], points_member: u64, time: Duration) -> Option<String> {
        rehearse(classes, points_member, time).fault.map(|fault| fault.to_string())
    }

    /// Misses the deadline at midnight.
    struct SlowPayDay(DailyPay);

    impl Policy for SlowPayDay {
        fn description(&self) -> &Description {
            self.0.description()
        }

        fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
            let is_pay_day = call.round.now_ms.is_multiple_of(86_400_000);
            if is_pay_day {
                Evaluation::native(Err(Fault::new(FaultKind::Deadline, "late")))
            } else {
                self.0.reward(call)
            }
        }

        fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
            self.0.judge(call)
        }
    }

    #[test]
    fn a_pay_day_that_times_out_proves_no_period() {
        let policy = SlowPayDay(DailyPay(Description { memory_bytes: 4, ..Description::default() }));
        let settings = Settings::default();
        let rehearsal =
            SyntheticRehearsal { slot: Slot::Reward, policy: &policy, config: "{}", settings: &settings, classes: &[] };
        let result = rehearsal.run(Duration::from_hours(1));
        assert_eq!((result.fault, result.pay_period_ms), (None, Some(0)));
    }

    /// Bans at the fifth strike, or fails there.
    struct Strikes {
        description: Description,
        has_mistake: bool,
    }

    impl Policy for Strikes {
        fn description(&self) -> &Description {
            &self.description
        }

        fn reward(&self, _: &Call<'_>) -> Evaluation<Reward> {
            unreachable!()
        }

        fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
            let members = call.members.presence.iter().zip(&call.members.strikes);
            let strikes: Vec<u16> =
                members.map(|(presence, before)| if *presence == 0 { before + 1 } else { 0 }).collect();
            if self.has_mistake && strikes.contains(&5) {
                return Evaluation::native(Err(Fault::new(FaultKind::Trap, "a mistake")));
            }

            let standing = strikes.iter().map(|strikes| if *strikes == 5 { 3 } else { 0 }).collect();
            let count = strikes.len();
            let until = vec![0; count];
            Evaluation::native(Ok(Judgement { strikes, standing, until, reasons: vec![0; count], memory: Vec::new() }))
        }
    }

    #[test]
    fn a_member_stays_down_until_it_is_banned_and_then_returns() {
        let run = |has_mistake| {
            let policy = Strikes { description: Description::default(), has_mistake };
            let settings = Settings::default();
            SyntheticRehearsal { slot: Slot::Ban, policy: &policy, config: "{}", settings: &settings, classes: &[] }
                .run(LONG)
        };

        let rounds = FULL_ROUNDS + RUN_ROUNDS[0] + 5 + RETURN_ROUNDS;
        assert_eq!(run(false), RehearsalResult { fault: None, rounds, reached_ban: Some(true), pay_period_ms: None });

        let warning = run(true).fault.unwrap().to_string();
        assert!(warning.contains("one stays down, the policy failed after 5 rounds"), "{warning}");
    }

    /// Fails on a pay day if a function finds fault with the column of its reading.
    struct Fragile(Description, fn(&[i64]) -> bool);

    impl Policy for Fragile {
        fn description(&self) -> &Description {
            &self.0
        }

        fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
            if call.round.now_ms == PAY_DAY_MS && (self.1)(&call.members.extra[0].values) {
                return Evaluation::native(Err(Fault::new(FaultKind::Trap, "a mistake")));
            }
            let count = call.members.len();
            Evaluation::native(Ok(Reward { points: vec![1; count], reasons: vec![0; count], ..Reward::default() }))
        }

        fn judge(&self, _: &Call<'_>) -> Evaluation<Judgement> {
            unreachable!("this is a reward policy")
        }
    }

    #[test]
    fn a_reading_with_which_a_follower_could_break_the_policy_is_found() {
        let warning = |fails: fn(&[i64]) -> bool| {
            let policy = Fragile(Description { extra: vec!["reading.temp".into()], ..Description::default() }, fails);
            let settings = Settings::default();
            let rehearsal = SyntheticRehearsal {
                slot: Slot::Reward,
                policy: &policy,
                config: "{}",
                settings: &settings,
                classes: &[0; 1_100],
            };
            rehearsal.run(LONG).fault.map(|fault| fault.to_string())
        };

        assert_eq!(warning(|_| false), None);
        let mistakes: [fn(&[i64]) -> bool; 5] = [
            |values| values.iter().all(|value| *value == MISSING),
            |values| values.contains(&0),
            |values| values.iter().filter(|value| **value == BOUND).count() == 1,
            |values| values.iter().try_fold(0_i64, |sum, value| sum.checked_add(*value.max(&0))).is_none(),
            |values| values.contains(&BOUND) && values.contains(&-BOUND),
        ];
        for mistake in mistakes {
            let warning = warning(mistake).unwrap();
            assert!(warning.contains("Any follower can send such readings"), "{warning}");
        }
    }

    const LONG: Duration = Duration::from_secs(3_600);

    #[test]
    fn a_pay_day_above_the_guardrail_is_found() {
        let warning = run(&[1, 1], 1_000, LONG).unwrap();
        assert!(warning.contains("4096 points for 2 members; guardrails.points_member allows 2000"), "{warning}");
        assert!(warning.contains("after 2048 rounds") && warning.contains("raise guardrails.points_member"));

        let passed = rehearse(&[1], 8_640, LONG);
        assert_eq!((passed.fault, passed.pay_period_ms), (None, Some(32_768 * 10_000)), "a day has 8,640 rounds");
    }

    #[test]
    fn a_limit_that_only_the_whole_cluster_exceeds_is_found() {
        let warning = run(&[0; 1_001], 1_000, LONG).unwrap();
        assert!(warning.contains("1001 members") && warning.contains("policy_limits.fuel_member"), "{warning}");
    }

    #[test]
    fn a_rehearsal_ends_when_its_time_is_over() {
        let result = rehearse(&[1], 0, Duration::ZERO);
        assert_eq!((result.fault, result.pay_period_ms), (None, Some(0)));
    }
}
