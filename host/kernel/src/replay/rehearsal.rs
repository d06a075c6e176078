//! Tries a staged ban or reward policy on the observations of the last round and on the present members. This finds a
//! config that is valid but does not fit this cluster, and reports it as a [`Concern`]. [`signing`] does the same for a
//! signing policy.

use core::fmt;

use crate::base::format::pluralize;
use crate::model::policies::interface::presence;
use crate::model::policies::{Evaluation, Fault, Judgement, Policy, Reward, Slot, Tariff};
use crate::model::rounds::Report;
use crate::rules::rounds::calls::{DecisionInputs, Inputs};
use crate::{Digest, NodeId, Standing, State};

pub mod signing;

/// The time of a sample pay day: midnight UTC on 1 July 2027. It begins a month, and it is a multiple of 7 and of 30
/// days, so most periods end there.
pub const PAY_DAY_MS: u64 = 21_000 * 86_400_000;
/// The number of that round, a multiple of the usual periods in rounds.
pub const PAY_DAY_ROUND: u64 = 45_360_000;
/// More strikes than a usual limit, with room to count further.
const MANY_STRIKES: u16 = 60_000;

/// The inputs that a policy would get if it were activated, and the last round were repeated.
#[derive(Clone, Debug)]
pub struct Rehearsal {
    inputs: Inputs,
}

/// A result that the operator probably does not want.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Concern {
    /// The policy neither pays nor waits for a pay day.
    PaysNobody {
        /// The members that were up, and could have been paid.
        payable: usize,
    },
    ExcludesMost {
        excluded: usize,
        members: usize,
    },
    /// It strikes most members although they are up, and excludes them after enough strikes.
    StrikesMost {
        struck: usize,
        members: usize,
    },
    /// It strikes most members although they are up, and a fault hides whether it would exclude them.
    FailsAfterStrikes(Fault),
    Fails(Fault),
}

/// A call has ended with a fault, such as a timeout, that may come from this machine and not from the policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoAnswer;

impl Rehearsal {
    /// `order` has the keys of the report's members. `None` without members, or if the policy decides no rounds.
    pub fn gather(state: &State, policy: Digest, report: &Report, order: &[NodeId]) -> Option<Self> {
        if order.is_empty() || state.members.queue.is_empty() {
            return None;
        }
        Self::of_report(state, policy, report, order)
    }

    /// A round in which no member was observed. A reward policy sets its tariff even then.
    pub fn without_observations(state: &State, policy: Digest) -> Option<Self> {
        Self::of_report(state, policy, &Report::default(), &[])
    }

    /// The tariff that a reward policy would request. `None` if it fails, which leaves the tariff as it is.
    pub fn tariff(&self, policy: &dyn Policy) -> Result<Option<Tariff>, NoAnswer> {
        Ok(answer(self.inputs.reward(policy))?.ok().map(|reward| reward.tariff))
    }

    fn of_report(state: &State, policy: Digest, report: &Report, order: &[NodeId]) -> Option<Self> {
        let row = state.policies.get(&policy).filter(|row| Slot::OF_ROUNDS.contains(&row.slot))?;
        let mut copy = state.copy_for(row.slot);
        copy.activate_candidate(row.slot, policy, row);

        let mut report = Report { round: state.rounds.settled.next(), ..report.reorder(order, &state.members.queue) };
        // A ban policy is rarely called in a suspect round, so the rehearsal treats the round as trusted. The pongs of
        // a suspect round are certain and stay. Its misses are not, and become unknown.
        if report.guard_result.is_suspect() {
            report.guard_result.causes = 0;
            report.presence.iter_mut().filter(|code| **code != presence::UP).for_each(|code| *code = presence::UNKNOWN);
        }

        let now_ms = state.rounds.settled_ms.saturating_add(state.settings.active.interval_ms);
        DecisionInputs::gather(&copy, report, Vec::new(), now_ms).inputs(row.slot).map(|inputs| Self { inputs })
    }

    pub fn run(&self, policy: &dyn Policy) -> Result<Option<Concern>, NoAnswer> {
        if self.inputs.slot == Slot::Ban { self.judge(policy) } else { self.pay(policy) }
    }

    fn judge(&self, policy: &dyn Policy) -> Result<Option<Concern>, NoAnswer> {
        let judgement = match answer(self.inputs.judge(policy))? {
            Ok(judgement) => judgement,
            Err(fault) => return Ok(Some(Concern::Fails(fault))),
        };

        let members = &self.inputs.members;
        let excluded = count_excluded(&judgement.standing);
        let excluded_before = count_excluded(&members.standing);
        if excluded * 2 > members.len() && excluded > excluded_before {
            return Ok(Some(Concern::ExcludesMost { excluded, members: members.len() }));
        }
        self.after_many_strikes(policy, &judgement)
    }

    /// A policy with a limit of strikes excludes nobody in its first round. So each member that it has struck although the
    /// member is up gets many strikes, as if the round had been repeated, and is judged again.
    fn after_many_strikes(&self, policy: &dyn Policy, first: &Judgement) -> Result<Option<Concern>, NoAnswer> {
        // A memory may already have this round, and then makes a repeated one look like a node that is stuck.
        if self.inputs.memory.iter().any(|byte| *byte != 0) {
            return Ok(None);
        }

        let mut later = self.inputs.clone();
        let members = &mut later.members;
        let mut struck = Vec::new();
        for (at, (strikes, decided)) in members.strikes.iter_mut().zip(&first.strikes).enumerate() {
            if members.presence.get(at) == Some(&presence::UP) && *decided > *strikes {
                *strikes = MANY_STRIKES;
                struck.push(at);
            }
        }
        let members = members.len();
        if struck.len() * 2 <= members {
            return Ok(None);
        }

        let standings = match answer(later.judge(policy))? {
            Ok(judgement) => judgement.standing,
            Err(fault) => return Ok(Some(Concern::FailsAfterStrikes(fault))),
        };
        let struck = struck.iter().filter(|at| standings.get(**at).copied().is_some_and(is_excluded)).count();
        Ok((struck * 2 > members).then_some(Concern::StrikesMost { struck, members }))
    }

    fn pay(&self, policy: &dyn Policy) -> Result<Option<Concern>, NoAnswer> {
        let reward = match answer(self.inputs.reward(policy))? {
            Ok(reward) => reward,
            Err(fault) => return Ok(Some(Concern::Fails(fault))),
        };

        let members = &self.inputs.members;
        let rows = members.presence.iter().zip(&members.standing);
        let is_payable: Vec<bool> =
            rows.map(|(seen, standing)| *seen == presence::UP && !is_excluded(*standing)).collect();
        if pays_anyone(&reward, &is_payable) || self.saves_up(&reward, &is_payable) {
            return Ok(None);
        }

        // A policy without memory may still pay only on some days, so it is called again on a sample pay day.
        let mut pay_day = self.inputs.clone();
        pay_day.round.number = PAY_DAY_ROUND;
        pay_day.round.now_ms = PAY_DAY_MS;
        // A fault here is not reported, because concerns are about the last round. The simulated rounds have a pay day
        // too, and report that fault.
        if answer(pay_day.reward(policy))?.is_ok_and(|reward| pays_anyone(&reward, &is_payable)) {
            return Ok(None);
        }

        let payable = is_payable.iter().filter(|is_payable| **is_payable).count();
        Ok(Some(Concern::PaysNobody { payable }))
    }

    /// Whether the policy has counted the round in the memory of a member that it could have paid.
    fn saves_up(&self, reward: &Reward, is_payable: &[bool]) -> bool {
        let row_bytes = reward.memory.len().checked_div(is_payable.len()).filter(|bytes| *bytes > 0);
        let Some(row_bytes) = row_bytes else { return false };

        let rows = self.inputs.memory.chunks(row_bytes).zip(reward.memory.chunks(row_bytes));
        rows.zip(is_payable).any(|((before, after), is_payable)| *is_payable && before != after)
    }
}

/// The result of a call, or the fault that the same call would have on any machine.
fn answer<T>(evaluation: Evaluation<T>) -> Result<Result<T, Fault>, NoAnswer> {
    match evaluation.result {
        Err(fault) if !fault.kind.is_deterministic() => Err(NoAnswer),
        result => Ok(result),
    }
}

fn pays_anyone(reward: &Reward, is_payable: &[bool]) -> bool {
    reward.points.iter().zip(is_payable).any(|(points, is_payable)| *is_payable && *points > 0)
}

fn count_excluded(standings: &[u8]) -> usize {
    standings.iter().filter(|standing| is_excluded(**standing)).count()
}

fn is_excluded(standing: u8) -> bool {
    Standing::from_policy(standing).is_some_and(Standing::is_excluded)
}

impl fmt::Display for Concern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("in this cluster's last round, the policy would ")?;
        match self {
            Self::PaysNobody { payable: 0 } => f.write_str(
                "pay nobody, like any other policy. A node must be up and not suspended, and one from a list \
                 needs an owner",
            ),
            Self::PaysNobody { payable } => write!(
                f,
                "pay nobody, although {} up. Check that its config fits the nodes' labels, classes and checks",
                pluralize(payable, "node was", "nodes were")
            ),
            Self::ExcludesMost { excluded, members } => write!(
                f,
                "suspend or ban {excluded} of {}, which would then get neither traffic nor pay. Check its limits, and \
                 how it treats nodes that are new to it; a dry run shows whom it would exclude",
                pluralize(members, "node", "nodes")
            ),
            Self::StrikesMost { struck, members } => write!(
                f,
                "give a strike to {struck} of {} although they were up, and suspend or ban them if that goes on. Check \
                 its conditions; a dry run shows whom it would exclude",
                pluralize(members, "node", "nodes")
            ),
            Self::FailsAfterStrikes(fault) => write!(
                f,
                "give a strike to most nodes although they were up. Whether it would exclude them is unknown, because it \
                 fails for nodes with {MANY_STRIKES} strikes: {fault}. Check its conditions"
            ),
            Self::Fails(fault) => write!(f, "fail: {fault}. Correct the policy or its config before you activate it"),
        }
    }
}

#[cfg(test)]
mod tests {
    use core::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::model::policies::{Call, Description, FaultKind};
    use crate::model::rounds::cause;
    use crate::testing::NativePolicy;
    use crate::transcripts::world::{SimulatedRound, World, node, policy};
    use crate::{Command, Settings};

    fn concern(name: &str, down: &[&str], causes: u8) -> Option<Concern> {
        rehearsal(name, down, causes).run(&NativePolicy::parse(name)).unwrap()
    }

    fn rehearsal(name: &str, down: &[&str], causes: u8) -> Rehearsal {
        let mut world = World::create(Settings::default(), &["flat", "strikes"]);
        for member in ["A", "B", "C", "D"] {
            world.apply(Command::Join(world.join(member))).reply.unwrap();
        }
        world.settle(&SimulatedRound::default());
        world.stage(name, true).reply.unwrap();

        let round = SimulatedRound { down: down.iter().copied().map(node).collect(), causes, ..Default::default() };
        Rehearsal::gather(&world.state, policy(name), &world.settlement(&round).report, &world.state.members.queue)
            .unwrap()
    }

    /// Has no memory, and pays only at midnight.
    struct MidnightPay(NativePolicy);

    impl Policy for MidnightPay {
        fn description(&self) -> &Description {
            self.0.description()
        }

        fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
            self.0.judge(call)
        }

        fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
            let is_midnight = call.round.now_ms.is_multiple_of(86_400_000);
            if is_midnight { self.0.reward(call) } else { NativePolicy::parse("flat:0").reward(call) }
        }
    }

    /// Takes each answer for a miss, and each miss for an answer.
    struct Inverted(NativePolicy);

    impl Policy for Inverted {
        fn description(&self) -> &Description {
            self.0.description()
        }

        fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
            let mut members = call.members.clone();
            for seen in &mut members.presence {
                *seen = if *seen == presence::UP { presence::DOWN } else { presence::UP };
            }
            self.0.judge(&Call { members: &members, ..*call })
        }

        fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
            self.0.reward(call)
        }
    }

    /// Fails in one of its calls, which are counted from 0.
    struct FailsOnce<P> {
        policy: P,
        calls: AtomicUsize,
        failing_call: usize,
        kind: FaultKind,
    }

    impl<P> FailsOnce<P> {
        fn new(policy: P, failing_call: usize, kind: FaultKind) -> Self {
            Self { policy, calls: AtomicUsize::new(0), failing_call, kind }
        }

        fn spoil<T>(&self, evaluation: Evaluation<T>) -> Evaluation<T> {
            let fails = self.calls.fetch_add(1, Ordering::Relaxed) == self.failing_call;
            if fails { Evaluation::native(Err(Fault::new(self.kind, "spoilt"))) } else { evaluation }
        }
    }

    impl<P: Policy> Policy for FailsOnce<P> {
        fn description(&self) -> &Description {
            self.policy.description()
        }

        fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
            self.spoil(self.policy.judge(call))
        }

        fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
            self.spoil(self.policy.reward(call))
        }
    }

    #[test]
    fn a_timeout_in_any_call_is_no_result() {
        for call in [0, 1] {
            let ban = FailsOnce::new(Inverted(NativePolicy::parse("row:40")), call, FaultKind::Deadline);
            assert_eq!(rehearsal("row:40", &[], 0).run(&ban), Err(NoAnswer));

            let reward = FailsOnce::new(MidnightPay(NativePolicy::parse("flat:1")), call, FaultKind::Deadline);
            assert_eq!(rehearsal("flat:1", &[], 0).run(&reward), Err(NoAnswer));
        }

        let reward = FailsOnce::new(NativePolicy::parse("flat:1"), 0, FaultKind::Deadline);
        assert_eq!(rehearsal("flat:1", &[], 0).tariff(&reward), Err(NoAnswer));
    }

    #[test]
    fn a_fault_does_not_hide_strikes_for_most_members() {
        let ban = FailsOnce::new(Inverted(NativePolicy::parse("row:40")), 1, FaultKind::Trap);
        let concern = rehearsal("row:40", &[], 0).run(&ban);
        assert_eq!(concern, Ok(Some(Concern::FailsAfterStrikes(Fault::new(FaultKind::Trap, "spoilt")))));
    }

    #[test]
    fn strikes_for_most_members_are_a_concern_only_if_these_are_up() {
        let inverted = |down| rehearsal("row:40", down, 0).run(&Inverted(NativePolicy::parse("row:40"))).unwrap();
        assert_eq!(inverted(&["A"]), Some(Concern::StrikesMost { struck: 3, members: 4 }));
        assert_eq!(inverted(&["A", "B"]), None);
        assert_eq!(concern("row:40", &["A", "B", "C"], 0), None);
        assert_eq!(concern("score", &[], 0), None, "its strikes are a score, and exclude nobody");
    }

    #[test]
    fn a_policy_that_waits_for_its_pay_day_is_no_concern() {
        // The sample pay day is no multiple of 11 rounds, so only the memory shows that this policy will pay.
        assert_eq!(concern("credit:11", &["A"], 0), None);
        assert_eq!(concern("credit:11", &["A", "B", "C", "D"], 0), Some(Concern::PaysNobody { payable: 0 }));
        assert_eq!(rehearsal("flat:1", &[], 0).run(&MidnightPay(NativePolicy::parse("flat:1"))), Ok(None));
    }

    #[test]
    fn a_policy_that_pays_nobody_is_a_concern() {
        assert_eq!(concern("flat:0", &["A"], 0), Some(Concern::PaysNobody { payable: 3 }));
        assert_eq!(concern("flat:1", &["A", "B", "C"], 0), None);
    }

    #[test]
    fn a_policy_that_excludes_more_than_half_is_a_concern() {
        assert_eq!(concern("row:1", &["A", "B"], 0), None);
        assert_eq!(concern("row:1", &["A", "B", "C"], 0), Some(Concern::ExcludesMost { excluded: 3, members: 4 }));
        assert_eq!(concern("row:1", &["A", "B", "C"], cause::MISSING), None);
        assert_eq!(concern("keeps:0", &[], cause::LAG), Some(Concern::ExcludesMost { excluded: 4, members: 4 }));
        assert!(matches!(concern("broken-ban", &[], 0), Some(Concern::Fails(_))));
    }
}
