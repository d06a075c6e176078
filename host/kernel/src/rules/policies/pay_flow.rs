//! Notices that the pay has stopped although members are up, whatever the cause: a new policy, lost labels or faults.
//!
//! Some policies pay only once a day or a month. So a pause counts as a stop only if it is much longer than recent ones.

use crate::model::members::Member;
use crate::model::rounds::Presence;
use crate::model::rounds::pay::STOP_ROUNDS;
use crate::{ChangeSubject, Decision, Effects, Feature, Points, Reply, RoundRecord, State};

fn could_earn(member: &Member) -> bool {
    member.hot.presence == Presence::Up
        && member.hot.standing.is_paid()
        && !member.is_unclaimed()
        && member.retirement().is_none()
}

impl State {
    /// If the pay has stopped: the rounds without it, and the members that could earn now.
    pub fn stopped_pay(&self) -> Option<(u64, usize)> {
        let flow = self.policies.usage?.pay_flow.filter(|flow| flow.has_stopped())?;
        let members = self.queued().filter(|(_, member)| could_earn(member)).count();
        if members > 0 { Some((flow.pause, members)) } else { None }
    }

    /// Whether nobody is paid, and that may be intended: there never was any pay, or an operator accepted the pause.
    pub fn is_pay_idle(&self) -> bool {
        let flow = self.policies.usage.and_then(|usage| usage.pay_flow);
        flow.is_some_and(|flow| !flow.is_expected && flow.pause >= STOP_ROUNDS)
    }

    pub(crate) fn note_pay(&mut self, record: &RoundRecord) {
        if !self.has(Feature::PayFlow) {
            return;
        }

        let mut usage = self.policies.usage.unwrap_or_default();
        let flow = usage.pay_flow.get_or_insert_default();
        if record.issued > Points::ZERO {
            *flow = flow.after_pay();
        } else if self.queued().any(|(_, member)| could_earn(member)) {
            flow.pause += 1;
        }
        *self.policies.usage_mut() = usage;
    }

    /// Accepts the reported deductions. Also accepts the pause of the pay, unless the deductions were the only report:
    /// until the next pay, no pause then counts as a stop.
    pub(crate) fn accept_pay(&mut self, decision: Decision<'_>, effects: &mut Effects) -> Reply {
        if self.accept_deductions(decision, effects) && self.stopped_pay().is_none() {
            return Reply::Done;
        }

        let flow = self.policies.usage.and_then(|usage| usage.pay_flow);
        if let Some(mut flow) = flow.filter(|flow| flow.is_expected) {
            flow.is_expected = false;
            self.policies.usage_mut().pay_flow = Some(flow);
            decision.log_change(ChangeSubject::PayPause, "".into(), flow.pause.to_string(), effects);
        }
        Reply::Done
    }
}

#[cfg(test)]
mod tests {
    use crate::model::policies::{FaultKind, Slot};
    use crate::transcripts::world::{SimulatedRound, World};
    use crate::{Command, Operation, Settings};

    fn cluster() -> World {
        let mut world = World::create(Settings::default(), &["flat"]);
        world.apply(Command::Join(world.join("A")));
        world.settle(&SimulatedRound::default());
        world
    }

    /// Settles a round for each letter, `$` with pay. The result has a `!` for each round after which it has stopped.
    fn stops(world: &mut World, rounds: &str) -> String {
        let settle = |letter| {
            let reward_fault = (letter != '$').then_some(FaultKind::NotPrepared);
            world.settle(&SimulatedRound { reward_fault, ..SimulatedRound::default() }).reply.unwrap();
            if world.state.stopped_pay().is_some() { '!' } else { letter }
        };
        rounds.chars().map(settle).collect()
    }

    #[test]
    fn pay_that_used_to_flow_has_stopped_until_it_returns_or_the_pause_is_accepted() {
        let mut world = cluster();
        assert_eq!(stops(&mut world, "........"), "........", "the network has never paid");

        stops(&mut world, &"$".repeat(20));
        assert_eq!(stops(&mut world, ".......$"), ".....!!$");
        stops(&mut world, &"$".repeat(20));
        assert_eq!(stops(&mut world, "......"), ".....!");

        world.operate("", Operation::AcceptMoves(Slot::Reward)).reply.unwrap();
        assert_eq!(stops(&mut world, "......"), "......");
        world.check_consistency();
    }

    #[test]
    fn a_policy_that_pays_rarely_has_stopped_after_two_periods() {
        let mut world = cluster();
        let periods = ".......$.......$$.......$";
        assert_eq!(stops(&mut world, periods), periods);
        assert_eq!(stops(&mut world, "................"), "...............!");
    }
}
