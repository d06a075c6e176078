//! Rolls back a wrong policy and compensates its effects. Afterwards the cluster must have the same standings and
//! points as a cluster that never had the wrong policy.

use std::collections::BTreeSet;

use super::world::{SimulatedRound, World, node, policy};
use crate::model::policies::Slot;
use crate::testing::PolicyUpload;
use crate::{Command, Compensation, NodeId, Operation, Points, RoundId, RowWrite, Settings, Standing, State};

const POLICIES: [&str; 2] = ["flat:10", "strikes:1,2,4,5"];
/// Number of members in each cluster.
const MEMBERS: u8 = 40;
/// The first round that the wrong policy decides.
const WRONG_FROM: u64 = 100;
/// The last round.
const ROUNDS: u64 = 140;

/// Two clusters with the same observations; one of them has a wrong policy for a while.
struct Twins {
    right: World,
    wrong: World,
    /// Points that the wrong policy withheld from members: the member, the round and the amount.
    owed: Vec<(NodeId, RoundId, i64)>,
}

fn all() -> Vec<NodeId> {
    (0..MEMBERS).map(|number| node(&format!("N{number:02}"))).collect()
}

fn new_cluster() -> World {
    let mut settings = Settings::default();
    settings.set_unchecked("guardrails.probation_rounds", "2").unwrap();
    let mut world = World::create(settings, &POLICIES);
    for number in 0..MEMBERS {
        let join = world.join(&format!("N{number:02}"));
        world.apply(Command::Join(join));
    }
    world.settle(&SimulatedRound::default());
    world
}

/// The points that each member got in a settled round. `writes` are the rows of the settlement.
fn paid(world: &World, writes: &[RowWrite]) -> Vec<(NodeId, i64)> {
    let record = writes.iter().find_map(|write| if let RowWrite::Round(record) = write { Some(record) } else { None });
    let record = record.unwrap();
    record
        .members
        .iter()
        .zip(&record.points)
        .map(|(number, points)| (world.state.members.numbers[number], *points))
        .collect()
}

impl Twins {
    fn new() -> Self {
        Self { right: new_cluster(), wrong: new_cluster(), owed: Vec::new() }
    }

    fn settled(&self) -> u64 {
        self.wrong.state.rounds.settled.0
    }

    /// Settles a round in both clusters. One member is down, a different one each time.
    fn settle_round(&mut self) {
        let down: BTreeSet<NodeId> = all().into_iter().skip(self.settled() as usize % 7).step_by(19).take(1).collect();
        let observed = SimulatedRound { down, ..SimulatedRound::default() };

        // Banned members try to return in every round, and succeed as soon as their ban is over.
        let banned: Vec<NodeId> =
            self.wrong.state.members.iter().filter(|(_, m)| m.hot.queue_state.is_out()).map(|(n, _)| *n).collect();
        for node in banned {
            let join = self.wrong.join(&super::world::name(node));
            self.wrong.apply(Command::Join(join));
        }

        let right = self.right.settle(&observed);
        let wrong = self.wrong.settle(&observed);
        let wrong_paid = paid(&self.wrong, &wrong.writes);
        for (node, points) in paid(&self.right, &right.writes) {
            let wrong_points = wrong_paid.iter().find(|(other, _)| *other == node).map_or(0, |(_, points)| *points);
            if wrong_points != points {
                self.owed.push((node, RoundId(self.settled()), points - wrong_points));
            }
        }
    }

    fn settle_until(&mut self, round: u64) {
        while self.settled() < round {
            self.settle_round();
        }
    }

    /// Activates a policy in the `wrong` cluster, and returns the first round that it decides.
    fn activate_wrong_policy(&mut self, policy_name: &str) -> RoundId {
        self.wrong.stage(policy_name, true);
        self.wrong.operate("", PolicyUpload::native(policy_name).activation()).reply.unwrap();
        self.wrong.state.rounds.settled.plus(2)
    }

    /// Compensates the points that were not paid.
    fn compensate(&mut self) {
        let owed = std::mem::take(&mut self.owed);
        assert!(owed.iter().all(|(_, _, points)| *points > 0), "{owed:?}");
        let line = |(node, round, points)| Compensation { node, points: Points(points), round, reason: "ours".into() };
        let lines: Vec<Compensation> = owed.into_iter().map(line).collect();
        self.wrong.operate("made good", Operation::Compensate(lines)).reply.unwrap();
    }

    /// Checks that both clusters have the same standings, strikes, points, queue and active policies.
    fn assert_same(&self) {
        let members = |state: &State| -> Vec<(NodeId, Standing, u16, Points, bool)> {
            let row = |(node, member): (&NodeId, &crate::model::members::Member)| {
                let hot = &member.hot;
                (*node, hot.standing, hot.strikes, hot.earned, hot.queue_state.is_queued())
            };
            state.members.iter().map(row).collect()
        };

        assert_eq!(members(&self.wrong.state), members(&self.right.state));
        assert_eq!(self.wrong.state.members.queue, self.right.state.members.queue);
        for slot in Slot::ALL {
            assert_eq!(self.wrong.state.slot(slot).row.active, self.right.state.slot(slot).row.active);
        }
        assert_eq!(self.wrong.state.ledger.treasury, self.right.state.ledger.treasury);
        assert_eq!(self.wrong.state.policies.tariff, self.right.state.policies.tariff);
    }

    fn excluded_count(&self) -> usize {
        self.wrong.state.members.values().filter(|member| member.hot.standing.is_excluded()).count()
    }

    /// Rolls back a ban policy, lifts its bans and compensates the members, while both clusters continue.
    fn undo_and_compare(&mut self, policy_name: &str, since: RoundId) {
        self.wrong.operate("wrong", Operation::Rollback(Slot::Ban)).reply.unwrap();
        self.settle_until(self.settled() + 2);
        self.wrong.operate("ours", Operation::LiftPolicy { policy: policy(policy_name), since }).reply.unwrap();
        self.settle_until(ROUNDS);
        self.compensate();
        self.assert_same();
    }
}

#[test]
fn a_policy_that_bans_everybody_excludes_a_fifth_and_can_be_undone() {
    let mut twins = Twins::new();
    twins.settle_until(WRONG_FROM - 2);
    let since = twins.activate_wrong_policy("tyrant:1000");
    twins.settle_until(WRONG_FROM + 12);

    // A round allows 3 bans: 5 % of 40 members are 2, but the minimum is 3. Other exclusions of the round become
    // suspensions. Over time, a fifth of the members can be excluded.
    assert_eq!(twins.excluded_count(), 8, "the caps allow 8 exclusions");
    assert!(twins.wrong.state.slot(Slot::Ban).row.has_held_moves);
    twins.undo_and_compare("tyrant:1000", since);
}

#[test]
fn a_policy_that_suspends_members_one_by_one_is_limited_and_can_be_undone() {
    let mut twins = Twins::new();
    twins.settle_until(WRONG_FROM - 2);
    let since = twins.activate_wrong_policy("creep:2");
    twins.settle_until(WRONG_FROM + 5);
    assert_eq!(twins.excluded_count(), 3, "one in every second round");

    twins.settle_until(WRONG_FROM + 25);
    assert_eq!(twins.excluded_count(), 8, "at most a fifth of the members");
    assert!(twins.wrong.state.slot(Slot::Ban).row.has_held_moves);
    twins.undo_and_compare("creep:2", since);
}

#[test]
fn a_policy_that_pays_too_much_pays_nothing_and_can_be_undone() {
    let mut twins = Twins::new();
    twins.settle_until(WRONG_FROM - 2);
    let before = twins.wrong.state.ledger.issued;
    let from = twins.activate_wrong_policy("all:1000000000000");
    twins.settle_until(from.0 - 1);
    let issued = twins.wrong.state.ledger.issued;
    assert!(issued > before);

    twins.settle_until(from.0 + 2);
    twins.wrong.operate("wrong", Operation::Rollback(Slot::Reward)).reply.unwrap();
    twins.settle_until(from.0 + 3);
    assert_eq!(twins.wrong.state.ledger.issued, issued, "the wrong policy issued points");
    assert_eq!(
        twins.wrong.state.slot(Slot::Reward).row.active,
        Some(policy("flat:10")),
        "the previous policy did not return"
    );

    twins.settle_until(ROUNDS);
    twins.compensate();
    twins.assert_same();
}
