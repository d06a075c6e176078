use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::base::envelope::{CLAIM_TYPE, OBJECTION_TYPE};
use crate::model::access::signed::tests::{id, signed};
use crate::model::policies::{FaultKind, Policy, ShadowRun};
use crate::model::rounds::{Presence, cause};
use crate::replay::worst::Side;
use crate::rules::rounds::calls::DecisionInputs;
use crate::testing::{self, NativePolicy};
use crate::transcripts::world::{SimulatedRound, World, policy};
use crate::{Leave, SettingChange, Settings};

/// The member whose name is this letter. It has a real key, because a shadow verifies signed requests.
fn node(name: &str) -> NodeId {
    id(name.as_bytes()[0])
}

fn join(world: &World, name: &str) -> Command {
    Command::Join(crate::Join { node: node(name), ..world.join(name) })
}

/// A cluster whose log a shadow follows.
struct ShadowedCluster {
    world: World,
    shadow: Shadow,
    policies: BTreeMap<Digest, NativePolicy>,
    index: LogIndex,
}

impl ShadowedCluster {
    /// A cluster with these policies and the members A to J, which were all up in one round. Then a shadow run of
    /// another policy begins.
    fn new(policies: &[&str], shadowed: &str, other_settings: &[(&str, &str)]) -> Self {
        let mut settings = Settings::default();
        for (key, value) in
            [("guardrails.moves_bp", "10000"), ("guardrails.bans_round_bp", "10000")].iter().chain(other_settings)
        {
            settings.set_unchecked(key, value).unwrap();
        }

        let mut world = World::create(settings, policies);
        for name in ["A", "B", "C", "D", "E", "F", "G", "H", "I", "J"] {
            world.apply(join(&world, name));
        }
        world.settle(&SimulatedRound::default());
        world.settle(&SimulatedRound::default());

        world.stage(shadowed, true);
        let digest = policy(shadowed);
        let slot = NativePolicy::parse(shadowed).slot();
        let shadow = Shadow::begin(world.state.clone(), slot, digest, &world.state.policies[&digest]);
        let policies =
            policies.iter().chain([&shadowed]).map(|name| (policy(name), NativePolicy::parse(name))).collect();
        Self { index: world.state.group.applied, world, shadow, policies }
    }

    fn apply(&mut self, command: Command) -> Option<RoundDifference> {
        self.world.apply(command.clone());
        self.index = LogIndex(self.index.0 + 1);

        let policies = &self.policies;
        let find = |policy: Option<Digest>| {
            policy.and_then(|policy| policies.get(&policy)).map(|native| native as &dyn Policy)
        };
        self.shadow.apply_entry(self.index, &command, &mut |decision_inputs| {
            let (ban, reward) = decision_inputs.policies();
            decision_inputs.run(find(ban), find(reward), "native").0
        })
    }

    fn round(&mut self, down: &[&str]) -> RoundDifference {
        self.settle(&SimulatedRound { down: down.iter().map(|name| node(name)).collect(), ..SimulatedRound::default() })
    }

    fn settle(&mut self, round: &SimulatedRound) -> RoundDifference {
        self.world.now_ms += self.world.state.settings.active.interval_ms;
        let settle = self.world.settlement(round);
        self.apply(Command::Settle(Box::new(settle))).unwrap()
    }

    /// Applies a request that a member has signed.
    fn submit(&mut self, payload_type: &str, name: &str, fields: &str) {
        self.apply(signed(&self.world.state, payload_type, name.as_bytes(), fields).unwrap());
    }

    fn operate(&mut self, operation: Operation) {
        assert_eq!(self.apply(testing::operate(operation, "why", self.world.now_ms)), None);
    }

    fn standings(&self, name: &str) -> (Standing, Standing) {
        let standing_of = |state: &State| state.members[&node(name)].hot.standing;
        (standing_of(&self.shadow.real), standing_of(&self.shadow.simulated))
    }
}

#[test]
fn a_shadow_of_the_active_policy_has_no_differences() {
    let mut cluster = ShadowedCluster::new(&["flat:10", "strikes:1,2,4,5"], "strikes:1,2,4,5", &[]);
    let names = ["A", "B", "C", "D", "E", "F", "G", "H", "I", "J"];
    let mut draw = 7_u64;
    let mut bans = 0;
    for _ in 0..300 {
        draw = draw.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let bits = draw >> 33;
        let down: BTreeSet<_> =
            names.iter().enumerate().filter(|(at, _)| bits >> at & 3 == 3).map(|(_, n)| node(n)).collect();
        let causes = if bits.is_multiple_of(17) { cause::LAG } else { 0 };

        let now_ms = cluster.world.now_ms;
        let name = names[(bits >> 20) as usize % names.len()];
        match bits >> 16 & 7 {
            0 => drop(cluster.apply(Command::Leave(Leave { node: node(name), now_ms }))),
            1 => cluster.submit(CLAIM_TYPE, name, &format!(r#""sequence":{bits},"amount":{}"#, 1 + (bits & 63))),
            2 => cluster.operate(Operation::LiftNodes(vec![node(name)])),
            _ => drop(cluster.apply(join(&cluster.world, name))),
        }

        let round = cluster.settle(&SimulatedRound { down, causes, ..SimulatedRound::default() });
        assert_eq!((round.differing_points, round.differing_standings), (0, 0), "{round:?}");
        assert_eq!(cluster.shadow.real, cluster.world.state, "the shadow and the cluster applied the same log");

        // A simulation records no facts, uptimes and outages, on which no decision depends.
        let decided = |state: &State| {
            let mut members: Vec<_> = state.members.values().cloned().collect();
            for member in &mut members {
                (member.hot.last_seen, member.hot.tally, member.profile.outages) = (None, None, None);
                member.profile.restriction_changed_ms = None;
            }
            members
        };
        assert_eq!(decided(&cluster.shadow.simulated), decided(&cluster.world.state));
        assert_eq!(cluster.shadow.simulated.policies.slots[1].memory, cluster.world.state.policies.slots[1].memory);
        bans = cluster.shadow.tally.simulated.banned;
    }

    assert!(bans > 5, "{bans} bans");
    let tally = cluster.shadow.tally();
    assert_eq!((tally.rounds, tally.real, tally.differing_members, tally.first), (300, tally.simulated, 0, None));
}

#[test]
fn a_shadow_does_not_change_any_byte_of_the_real_decisions() {
    let mut cluster = ShadowedCluster::new(&["flat:10", "strikes:1,2,4,5"], "lenient", &[]);
    cluster.round(&["A", "B"]);
    let without = cluster.world.state.clone();
    let mut with = without.clone();
    let shadow = ShadowRun { policy: policy("lenient"), since: LogIndex(1), round: RoundId(1) };
    with.policies.for_test().unmarked_slot(Slot::Ban).row.shadow = Some(shadow);

    let report =
        cluster.world.settlement(&SimulatedRound { down: [node("A")].into(), ..SimulatedRound::default() }).report;
    let find = |policy: Option<Digest>| {
        policy.and_then(|policy| cluster.policies.get(&policy)).map(|native| native as &dyn Policy)
    };

    let settlements = [without, with].map(|state| {
        let decision_inputs = DecisionInputs::gather(&state, report.clone(), Vec::new(), 7);
        let (ban, reward) = decision_inputs.policies();
        minicbor::to_vec(decision_inputs.run(find(ban), find(reward), "native").0).unwrap()
    });
    assert!(settlements[0] == settlements[1] && settlements[0].len() > 100);
}

#[test]
fn a_stricter_policy_bans_a_member_that_the_active_one_only_warns() {
    let mut cluster = ShadowedCluster::new(
        &["flat:10", "strikes:1,5,9,9"],
        "strikes:1,2,3,4",
        &[("guardrails.probation_rounds", "2")],
    );

    let same = cluster.round(&[]);
    assert_eq!((same.differing_points, same.differing_standings, same.real_points), (0, 0, Points(100)));
    cluster.round(&["A"]);
    assert_eq!(cluster.standings("A"), (Standing::Warned, Standing::Warned));

    let first = cluster.round(&["A"]);
    assert_eq!(cluster.standings("A"), (Standing::Warned, Standing::Suspended));
    assert_eq!((first.differing_standings, cluster.shadow.tally().first), (1, Some(first.round)));
    let banned = cluster.round(&["A"]);
    assert_eq!(cluster.standings("A"), (Standing::Warned, Standing::Banned));

    // The member is present in reality, but would not be paid during its ban of 4 rounds.
    for _ in 0..4 {
        let round = cluster.round(&[]);
        assert_eq!((round.differing_points, round.simulated_points), (1, Points(90)));
    }

    // The member is up after its ban: it joins the shadow again, and is in the queue from the next round on.
    let back = cluster.round(&[]);
    assert_eq!(back.round, RoundId(banned.round.0 + 5));
    assert_eq!(cluster.standings("A").1, Standing::Probation);
    assert_eq!(cluster.round(&[]).simulated_points, Points(100));
    cluster.round(&[]);
    assert_eq!(cluster.standings("A"), (Standing::Good, Standing::Good), "{:?}", cluster.shadow.tally());

    let tally = cluster.shadow.tally();
    assert_eq!((tally.simulated.banned, tally.real.banned, tally.differing_members), (1, 0, 1));
    let difference = &tally.members[&node("A")];
    assert_eq!(
        (difference.first, difference.real_points, difference.simulated_points),
        (first.round, Points(70), Points(20))
    );
}

#[test]
fn a_member_that_is_removed_only_in_the_shadow_returns_when_it_is_up_also_to_a_closed_network() {
    let mut cluster = ShadowedCluster::new(&["flat:10", "lenient"], "strikes:1,2,3,4", &[]);
    let a = node("A");
    let change = SettingChange { key: "cluster.admission".into(), value: "invited".into() };
    cluster.operate(Operation::ChangeSettings([change].into()));

    // The shadow bans the member after 3 rounds, for 4 rounds. It can be removed 4 rounds later.
    for _ in 0..12 {
        cluster.round(&["A"]);
    }
    cluster.operate(Operation::RemoveAbsentMembers { days: 0 });
    let is_known = |state: &State| state.members.contains_key(&a);
    assert_eq!((is_known(&cluster.shadow.real), is_known(&cluster.shadow.simulated)), (true, false));

    cluster.round(&[]);
    assert!(cluster.shadow.simulated.members[&a].hot.queue_state.is_queued());
}

#[test]
fn a_member_that_is_banned_in_reality_is_unknown_to_the_shadow() {
    let mut cluster = ShadowedCluster::new(&["flat:10", "strikes:1,2,3,4"], "lenient", &[]);
    for _ in 0..3 {
        cluster.round(&["B"]);
    }
    assert_eq!(cluster.standings("B"), (Standing::Banned, Standing::Good));

    let round = cluster.round(&[]);
    assert_eq!((round.simulated_points, round.differing_standings), (Points(90), 1));
    assert_eq!(cluster.shadow.simulated.members[&node("B")].hot.presence, Presence::Unknown);
    assert!(cluster.shadow.simulated.members[&node("B")].hot.queue_state.is_queued());
    let tally = cluster.shadow.tally();
    assert_eq!((tally.real.banned, tally.simulated.banned), (1, 0));
    assert_eq!(tally.members[&node("B")].unobserved_rounds, 1, "B was still pinged in the round that banned it");

    cluster.round(&[]);
    assert_eq!(cluster.shadow.tally().members[&node("B")].unobserved_rounds, 2);

    // After four rounds of the ban and three of grace, B would have been back if it were alive.
    for _ in 0..10 {
        cluster.round(&[]);
    }
    assert_eq!(cluster.shadow.tally().members[&node("B")].unobserved_rounds, 7);
    assert_eq!(cluster.shadow.simulated.members[&node("B")].hot.presence, Presence::Down);
}

#[test]
fn operator_decisions_about_the_slot_do_not_change_the_shadow() {
    let mut cluster = ShadowedCluster::new(&["flat:10", "lenient"], "strikes:1,2,3,4", &[]);
    cluster.operate(Operation::SetShadow { slot: Slot::Ban, policy: Some(policy("strikes:1,2,3,4")) });
    cluster.world.stage("tyrant:3", true);
    cluster.index = cluster.world.state.group.applied;

    // The shadow did not see the commands that staged the policy, so it starts again from the real state. The commands
    // below change only which policy is really active.
    cluster.shadow.real = cluster.world.state.clone();
    cluster.operate(Operation::Activate { slot: Slot::Ban, policy: policy("tyrant:3"), round: None });
    cluster.operate(Operation::Rollback(Slot::Ban));

    cluster.round(&["C"]);
    assert_eq!(cluster.shadow.policies().nth(1), Some(policy("strikes:1,2,3,4")));
    assert_eq!(cluster.standings("C"), (Standing::Good, Standing::Warned));
}

#[test]
fn a_shadow_ends_after_three_faults_like_an_active_policy() {
    let mut cluster = ShadowedCluster::new(&["flat:10", "lenient"], "broken-ban", &[]);
    for rounds in 1..=2 {
        assert!(cluster.round(&["A"]).fault.is_some());
        assert_eq!((cluster.shadow.tally().simulated.faults, cluster.shadow.tally().stop), (rounds, None));
    }

    let last = cluster.round(&[]);
    assert_eq!(cluster.shadow.tally().stop, Some(Stop { round: last.round, reason: StopReason::Faults }));

    let settle = cluster.world.settlement(&SimulatedRound::default());
    let tally = cluster.shadow.tally().clone();
    assert_eq!(cluster.apply(Command::Settle(Box::new(settle))), None);
    assert_eq!(*cluster.shadow.tally(), tally);
}

#[test]
fn a_shadow_that_cannot_replay_a_round_says_where_it_has_stopped() {
    for is_real in [true, false] {
        let mut cluster = ShadowedCluster::new(&["flat:10", "lenient"], "strikes", &[]);
        let round = cluster.round(&[]).round;
        cluster.shadow.require_round(round);
        assert_eq!(cluster.shadow.tally().stop, None);

        // Each state rejects a settlement for another round than its next one.
        let mut settle = cluster.world.settlement(&SimulatedRound::default());
        if is_real {
            cluster.shadow.real.rounds.for_test().settled = RoundId(0);
        } else {
            cluster.shadow.real.rounds.for_test().settled = settle.round;
            settle.round = settle.round.next();
            settle.report.round = settle.round;
        }
        assert_eq!(cluster.apply(Command::Settle(Box::new(settle))), None);
        assert_eq!(cluster.shadow.tally().stop.is_none(), is_real, "only the caller knows what the cluster accepted");

        cluster.shadow.require_round(round.next());
        assert_eq!(cluster.shadow.tally().stop, Some(Stop { round, reason: StopReason::NotReplayable }));
    }
}

#[test]
fn a_shadow_follows_an_activation_in_the_other_slot_that_its_own_state_rejects() {
    let mut cluster = ShadowedCluster::new(&["flat:10", "lenient"], "strikes", &[]);
    cluster.world.stage("all:3", true);
    cluster.index = cluster.world.state.group.applied;
    cluster.shadow.real = cluster.world.state.clone();

    // The simulation does not know this policy.
    cluster.operate(Operation::Activate { slot: Slot::Reward, policy: policy("all:3"), round: None });
    cluster.round(&[]);
    assert_eq!(cluster.shadow.policies().collect::<Vec<_>>(), [policy("all:3"), policy("strikes")]);
}

#[test]
fn a_shadow_of_a_reward_policy_differs_only_in_points() {
    let mut cluster = ShadowedCluster::new(&["flat:10", "strikes:1,2,3,4"], "all:3", &[]);
    let round = cluster.round(&["A", "B"]);
    assert_eq!((round.real_points, round.simulated_points, round.differing_points), (Points(80), Points(30), 10));
    // The claim exceeds the points that the member earned in the shadow. It takes all of them, without a penalty.
    cluster.submit(CLAIM_TYPE, "C", r#""sequence":1,"amount":20"#);
    assert_eq!(cluster.shadow.simulated.members[&node("C")].hot.penalties, Points::ZERO);
    assert_eq!((cluster.shadow.simulated.sum(), cluster.shadow.real.sum()), (0, 0));
}

#[test]
fn an_accepted_objection_restores_a_member_under_a_stricter_and_a_milder_policy() {
    for candidate in ["strikes:1,1,2,50", "strikes:7,8,9,50"] {
        let mut cluster = ShadowedCluster::new(&["flat", "strikes"], candidate, &[]);
        (0..3).for_each(|_| drop(cluster.round(&["A"])));
        let node = node("A");
        cluster.submit(OBJECTION_TYPE, "A", r#""sequence":1,"reason":"a power cut""#);
        cluster.operate(Operation::AnswerObjection { node, accepted: true, reason: "sorry".into(), number: None });

        cluster.round(&[]);
        let hot = &cluster.shadow.simulated.members[&node].hot;
        assert_eq!((hot.strikes, hot.queue_state.is_queued()), (0, true), "{candidate}");
    }
}

#[test]
fn a_member_asks_to_return_when_only_its_simulated_suspension_is_due() {
    let world = ShadowedCluster::new(&["strikes"], "strikes:7,8,9,50", &[]).world;
    let position = world.state.members.queue.binary_search(&node("A")).unwrap();
    let with = |standing, until| {
        let mut state = world.state.clone();
        let hot = &mut state.members.get_mut(&node("A")).unwrap().hot;
        (hot.standing, hot.until, hot.excluded_at) = (standing, RoundId(until), RoundId(1));
        state
    };

    for (standing, until, asks) in
        [(Standing::Good, 0, true), (Standing::Suspended, 9, true), (Standing::Suspended, 2, false)]
    {
        let mut report = world.settlement(&SimulatedRound::default()).report;
        with(Standing::Suspended, 2).add_return_requests(&mut report, &with(standing, until));
        assert_eq!(report.return_requests.get(position), asks, "{standing} until {until}");
    }
}

#[test]
fn a_ban_stays_visible_after_the_member_has_recovered() {
    let probation = [("guardrails.probation_rounds", "1")];
    let mut cluster = ShadowedCluster::new(&["flat:10", "strikes:7,8,9,9"], "strikes:1,2,3,2", &probation);
    let rounds = [(); 3].map(|()| cluster.round(&["A"]).round);
    for _ in 0..10 {
        cluster.round(&[]);
    }

    let row = &cluster.shadow.tally().members[&node("A")];
    assert_eq!((row.real, row.simulated), (Some(Standing::Good), Some(Standing::Good)));
    let reason = "too many misses".into();
    assert_eq!(
        row.worst,
        Some(WorstStanding { standing: Standing::Banned, side: Side::Candidate, round: rounds[2], reason })
    );
}

#[test]
fn a_timeout_and_an_acceptance_are_no_differences_of_the_active_policy() {
    let few_moves = [("guardrails.moves_bp", "100"), ("guardrails.moves_min", "1")];
    let mut cluster = ShadowedCluster::new(&["flat:10", "strikes:1,2,9,5"], "strikes:1,2,9,5", &few_moves);
    for _ in 0..3 {
        cluster.round(&["A", "B"]);
    }
    assert!(cluster.world.state.slot(Slot::Ban).row.has_held_moves);
    cluster.operate(Operation::AcceptMoves(Slot::Ban));
    cluster.round(&["A", "B"]);
    assert_eq!([cluster.standings("A").0, cluster.standings("B").0], [Standing::Suspended; 2]);

    cluster.world.now_ms += cluster.world.state.settings.active.interval_ms;
    let mut settle = cluster.world.settlement(&SimulatedRound::default());
    settle.ban.answer = Answer::Fault(Fault::new(FaultKind::Deadline, "a busy super"));
    settle.reward.answer = Answer::Fault(Fault::new(FaultKind::Deadline, "a busy super"));
    cluster.apply(Command::Settle(Box::new(settle))).unwrap();

    assert_eq!(cluster.shadow.tally().differing_members, 0);
}

#[test]
fn a_shadow_keeps_its_own_policy_and_follows_the_other_slot() {
    let mut cluster = ShadowedCluster::new(&["flat", "strikes"], "lenient", &[]);
    let [pay, ban] = ["flat:5", "row:3,5"].map(|name| {
        cluster.world.stage(name, true).reply.unwrap();
        cluster.policies.insert(policy(name), NativePolicy::parse(name));
        policy(name)
    });
    let (state, own) = (&cluster.world.state, policy("lenient"));
    cluster.shadow = Shadow::begin(state.clone(), Slot::Ban, own, &state.policies[&own]);
    cluster.index = state.group.applied;

    let activation = Operation::ActivateAll { policies: vec![pay, ban], round: None, emergency: true };
    cluster.apply(testing::operate(activation, "", cluster.world.now_ms));
    cluster.world.now_ms += cluster.world.state.settings.active.interval_ms;
    let settlement = cluster.world.settlement(&SimulatedRound::default());
    cluster.apply(Command::Settle(settlement.into()));

    let active = [Slot::Reward, Slot::Ban].map(|slot| cluster.world.state.slot(slot).row.active);
    assert_eq!(active, [Some(pay), Some(ban)]);
    assert!(cluster.shadow.policies().eq([pay, own]));
}
