//! Simulates a cluster in one loop: supers, followers that fail and return, and native policies. Only the clock is
//! simulated. The rest is the kernel's own code: observers, partial reports, merge, guard, policies' columns and `apply`.

use std::collections::BTreeMap;

use proptest::prelude::*;
use test_support::seeds;

use super::fixture::{node, row, sign};
use super::leader::{LeaderRounds, LeaderStep, MergeInput};
use super::observer::{Action, Observer};
use super::walk::Pong;
use crate::model::policies::{Fault, Slot};
use crate::model::rounds::{ExcuseKind, OpenRound, Presence, SeatRow, cause};
use crate::rules::rounds::calls::DecisionInputs;
use crate::testing::{self, NativePolicy, PolicyUpload};
use crate::{
    ClusterEvent, Command, FeatureLevel, LogIndex, Move, NodeId, Operation, ProtocolVersion, Reply, RoundId,
    RoundRecord, Settings, Settle, Standing, State, Term,
};
use cuts::Cut;
use machine::{PassingChecks, SimulatedMachine};

/// The interval between rounds, µs.
const I: u64 = 1_000_000;
/// Half the grace period: an honest follower reconnects within it.
const BACKOFF_US: u64 = 3 * I / 2;
const BAN: &str = "streak:1,3,5,8";
const REWARD: &str = "flat:10";

struct Random(u64);

impl Random {
    fn below(&mut self, n: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % n
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Behaviour {
    Steady,
    /// Answers two pings of three.
    Flaky,
    /// Its stream has ended, and it does not answer.
    Dead,
    /// Its stream stays open, but it does not answer.
    Mute,
}

#[derive(Clone, Debug)]
struct Follower {
    behaviour: Behaviour,
    /// For each seat: since when it is connected, or when it will reconnect; `None` = neither.
    connected_us: Vec<Option<u64>>,
}

struct SimulatedSuper {
    /// `None` only during a call, in which the observer reads the rest of the simulation.
    observer: Option<Observer<PassingChecks>>,
    /// Until this time, the super is paused or stopped: it neither receives nor sends anything.
    asleep_us: u64,
    /// The followers' streams that the observer knows, with the time at which they began.
    streams: BTreeMap<NodeId, u64>,
}

struct Sim {
    state: State,
    index: u64,
    now_us: u64,
    random: Random,
    leader_rounds: LeaderRounds,
    supers: Vec<SimulatedSuper>,
    followers: BTreeMap<NodeId, Follower>,
    /// When each pong arrives, the seat of its super, and its sender.
    pongs: Vec<(u64, usize, NodeId, Pong)>,
    rounds: Vec<RoundRecord>,
    /// The facts of each settled round, by position.
    facts: Vec<Vec<u16>>,
    moves: Vec<Move>,
    /// When each round was first opened.
    opened: BTreeMap<RoundId, u64>,
    cut: Option<Cut>,
    /// For each validator, when it falls silent.
    validators_until_us: Vec<u64>,
}

impl Sim {
    /// `connections`: number of supers that each follower connects to.
    fn new(seats: u8, connections: u8, members: u8, seed: u64) -> Self {
        let mut sim = Self {
            state: State::default(),
            index: 0,
            now_us: 0,
            random: Random(seed | 1),
            leader_rounds: LeaderRounds::new(Term(1), 0),
            supers: Vec::new(),
            followers: BTreeMap::new(),
            pongs: Vec::new(),
            rounds: Vec::new(),
            facts: Vec::new(),
            moves: Vec::new(),
            opened: BTreeMap::new(),
            cut: None,
            validators_until_us: Vec::new(),
        };

        let settings = Settings { interval_ms: I / 1_000, ..Settings::default() };
        sim.apply(testing::create(testing::creation(row(0).holder.node, settings, 0)));
        sim.apply(testing::raise_level(FeatureLevel::NEWEST, 0));
        for seat in 1..seats {
            sim.state.group.for_test().seats.push(SeatRow { open_since_ms: 0, ..row(seat) });
        }

        for seat in 0..seats {
            let observer = Some(Observer::new(row(seat).holder.node, &sim.state, 0));
            sim.supers.push(SimulatedSuper { observer, asleep_us: 0, streams: BTreeMap::new() });
        }

        let ready: Vec<u8> = (0..seats).collect();
        for command in [BAN, REWARD].into_iter().flat_map(|text| PolicyUpload::native(text).installation(&ready, 0)) {
            sim.apply(command);
        }
        sim.start_term(1);

        for i in 0..members {
            sim.apply(Command::Join(testing::join(node(i), "", 0)));
            let streams = (0..seats).map(|seat| ((seat + i) % seats < connections).then_some(0)).collect();
            sim.followers.insert(node(i), Follower { behaviour: Behaviour::Steady, connected_us: streams });
        }
        sim
    }

    fn start_term(&mut self, term: u64) {
        self.apply(testing::start_term(term, row(0).holder.node, self.now_us / 1_000));
        self.leader_rounds = LeaderRounds::new(Term(term), self.now_us);
    }

    fn apply(&mut self, command: Command) -> Reply {
        self.index += 1;
        let outcome = self.state.apply(LogIndex(self.index), &command);
        assert_eq!(self.state.sum(), 0);

        for event in outcome.events {
            match event {
                ClusterEvent::Round(record) => {
                    for seat in 0..self.supers.len() {
                        self.observe(seat, |observer, machine| {
                            observer.handle_applied(machine);
                            observer.handle_settlement(machine, record.round);
                        });
                    }
                    self.rounds.push(*record);
                }
                ClusterEvent::Moved(moved) => self.moves.push(*moved),
                ClusterEvent::Claimed { .. }
                | ClusterEvent::Policy { .. }
                | ClusterEvent::AskOperator { .. }
                | ClusterEvent::Owner { .. }
                | ClusterEvent::Leader { .. }
                | ClusterEvent::Disconnect(_)
                | ClusterEvent::Ordered(_)
                | ClusterEvent::Sealed(_)
                | ClusterEvent::Validators { .. }
                | ClusterEvent::Checked(_)
                | ClusterEvent::Payout(_)
                | ClusterEvent::Changed(_) => {}
            }
        }
        outcome.reply.unwrap()
    }

    fn attached(&self, node: &NodeId, seat: usize) -> bool {
        let Some(follower) = self.followers.get(node) else { return false };
        let standing = self.state.members[node].hot.standing;
        follower.behaviour != Behaviour::Dead
            && standing != Standing::Banned
            && follower.connected_us[seat].is_some_and(|at_us| at_us <= self.now_us)
    }

    fn set_behaviour(&mut self, i: u8, behaviour: Behaviour) {
        self.followers.get_mut(&node(i)).unwrap().behaviour = behaviour;
    }

    /// `kill -9` and a restart: streams and walks are lost, and followers reconnect within their backoff.
    fn restart(&mut self, seat: usize, down_us: u64) {
        let up_us = self.now_us + down_us;
        let observer = Observer::new(row(seat as u8).holder.node, &self.state, 0);
        self.supers[seat] = SimulatedSuper { observer: Some(observer), asleep_us: up_us, streams: BTreeMap::new() };
        self.disconnect_followers(seat, self.now_us, up_us);
    }

    /// Followers notice at `lost_us` that a super is gone. It can be reached again from `up_us` on. A follower without
    /// another stream dials the super that answers soonest.
    fn disconnect_followers(&mut self, seat: usize, lost_us: u64, up_us: u64) {
        let seats = self.supers.len();
        for follower in self.followers.values_mut().filter(|follower| follower.connected_us[seat].is_some()) {
            follower.connected_us[seat] = None;
            let is_alone = follower.connected_us.iter().all(|connected| connected.is_none_or(|at_us| at_us > lost_us));
            let answers_us = |to: usize| if to == seat { up_us } else { self.supers[to].asleep_us.max(lost_us) };
            let others = (1..=seats).map(|step| (seat + step) % seats);

            let to = if is_alone { others.min_by_key(|to| answers_us(*to)).unwrap() } else { seat };
            follower.connected_us[to] = Some(answers_us(to) + self.random.below(BACKOFF_US));
        }
    }

    /// SIGSTOP of one super: it continues where it was, and finds its streams dead after a long pause.
    fn pause(&mut self, seat: usize, pause_us: u64) {
        // The pause must not wake a super that is still starting.
        let until_us = self.supers[seat].asleep_us.max(self.now_us + pause_us);
        self.supers[seat].asleep_us = until_us;
        if pause_us > I {
            self.disconnect_followers(seat, self.now_us + I, until_us);
        }
    }

    /// Runs the simulation until `until_us`.
    fn run(&mut self, until_us: u64) {
        while self.now_us < until_us {
            let awake = |seat: usize, at_us: u64| at_us.max(self.supers[seat].asleep_us);
            let supers = (0..self.supers.len()).map(|seat| awake(seat, self.due_us(seat)));
            let pongs = self.pongs.iter().map(|(at_us, seat, ..)| awake(*seat, *at_us));
            // The leader is on seat 0.
            let leader_due = self.leader_rounds.next_due_us(self.state.rounds.settled).map(|us| awake(0, us));

            let next_us = supers.chain(pongs).chain(leader_due).min().unwrap_or(until_us).max(self.now_us);
            self.now_us = next_us.min(until_us);
            if next_us > until_us {
                return;
            }

            for seat in 0..self.supers.len() {
                if self.supers[seat].asleep_us <= self.now_us {
                    self.tick(seat);
                }
            }
            self.run_leader();
        }
    }

    fn due_us(&self, seat: usize) -> u64 {
        self.supers[seat].observer.as_ref().unwrap().due_us(1)
    }

    /// One pass of a super's loop.
    fn tick(&mut self, seat: usize) {
        let now_us = self.now_us;
        // An observer that has just started was never due before.
        let due_us = self.due_us(seat);
        let late_us = if due_us == 0 { 0 } else { now_us.saturating_sub(due_us) };

        let is_stream = |(node, _): &(&NodeId, &Follower)| self.attached(node, seat);
        let streams = self.followers.iter().filter(is_stream);
        let streams: BTreeMap<_, _> = streams.map(|(node, it)| (*node, it.connected_us[seat].unwrap())).collect();
        let known = core::mem::replace(&mut self.supers[seat].streams, streams.clone());
        let pongs: Vec<_> = self.pongs.extract_if(.., |(at_us, to, ..)| *to == seat && *at_us <= now_us).collect();

        self.observe(seat, |observer, machine| {
            observer.note_wakeup(late_us);
            for (_, _, node, pong) in pongs {
                observer.receive_pong(&node, &pong, now_us);
            }
            known.keys().filter(|node| !streams.contains_key(node)).for_each(|node| observer.detach(node));
            let new = streams.iter().filter(|(node, since_us)| known.get(node) != Some(since_us));
            new.for_each(|(node, _)| observer.attach(node));

            observer.checks().for_each(|checks| checks.advance(now_us));
            observer.advance_walks(machine, now_us);
            observer.check_availability(machine, now_us);
        });
    }

    /// Calls a super's observer, and carries out the actions that result.
    fn observe(&mut self, seat: usize, call: impl FnOnce(&mut Observer<PassingChecks>, &mut SimulatedMachine<'_>)) {
        let mut observer = self.supers[seat].observer.take().unwrap();
        call(&mut observer, &mut SimulatedMachine { sim: self, seat });

        while let Some(action) = observer.next_action() {
            match action {
                Action::Ping { node, open, nonce, .. } => self.answer(seat, node, open, nonce),
                Action::Report(finished) => {
                    let _stale = self.leader_rounds.add_partial(sign(&finished.partial), &self.state);
                }
                Action::Close => self.disconnect_followers(seat, self.now_us, self.now_us),
                Action::Open | Action::AnswerHellos | Action::WakeLeader => {}
            }
        }
        self.supers[seat].observer = Some(observer);
    }

    /// Lets a follower answer a ping, as far as its behaviour and the network allow.
    fn answer(&mut self, seat: usize, node: NodeId, open: OpenRound, nonce: u64) {
        let answers = match self.followers[&node].behaviour {
            Behaviour::Steady => true,
            Behaviour::Flaky => self.random.below(3) > 0,
            Behaviour::Dead | Behaviour::Mute => false,
        };
        if answers && let Some(arrived_us) = cuts::arrival(self.cut, self.now_us) {
            let OpenRound { round, term, .. } = open;
            let pong = Pong {
                round,
                term,
                nonce,
                version: ProtocolVersion::OURS,
                data: 1,
                readings: crate::model::members::Readings::default(),
                address: String::new(),
            };
            self.pongs.push((arrived_us + 100 + self.random.below(5_000), seat, node, pong));
        }
    }

    fn run_leader(&mut self) {
        if self.supers[0].asleep_us > self.now_us {
            return;
        }

        while let Some(step) = self.leader_rounds.step(self.now_us, &self.state) {
            match step {
                LeaderStep::Open { open, waited_us, .. } => {
                    self.opened.entry(open.round).or_insert(self.now_us);
                    for seat in 0..self.supers.len() {
                        // Messages to a paused or stopped super are lost.
                        if self.supers[seat].asleep_us <= self.now_us {
                            let leader = row(0).holder.node;
                            let waited_us = if seat == 0 { waited_us } else { 0 };
                            self.observe(seat, |observer, machine| {
                                observer.receive_open(machine, leader, open, waited_us)
                            });
                        }
                    }
                }
                LeaderStep::Settle(merge_input) => {
                    let settle = self.decide(&merge_input);
                    self.facts.push(settle.report.facts.clone());
                    let reply = self.apply(Command::Settle(Box::new(settle)));
                    assert_eq!(reply, Reply::Settled { round: merge_input.open.round });
                }
            }
        }
    }

    fn decide(&self, merge_input: &MergeInput) -> Settle {
        let report = merge_input.merge(&self.state);
        let trusted = self.state.queued().enumerate().filter(|(_, (_, member))| member.hot.trusted_up);
        let is_cut_off = |at| report.stored_excuse(at).is_some_and(|excuse| excuse.kind == ExcuseKind::CutOff);
        let missing = trusted.filter(|(at, _)| report.presence(*at) == Presence::Down || is_cut_off(*at)).count();
        let first = self.state.rounds.trusted == RoundId(0);
        assert_eq!(report.guard_result.missing as usize, if first { 0 } else { missing });
        assert_eq!(report.guard_result.partials as usize, merge_input.signed.len());
        assert_eq!(
            report.guard_result.causes & cause::LEADER != 0,
            report.term > report.guard_result.term_before && !first
        );

        let decision_inputs =
            DecisionInputs::gather(&self.state, report, merge_input.signed.clone(), self.now_us / 1_000);
        let ban = NativePolicy::parse(BAN);
        let reward = NativePolicy::parse(REWARD);
        let (settle, log) = decision_inputs.run(Some(&ban), Some(&reward), "native");
        assert!(log.is_empty());
        settle
    }

    /// The recorded results of one member, oldest first: the round's record and the member's presence.
    fn presence_history(&self, i: u8) -> impl Iterator<Item = (&RoundRecord, Presence)> {
        let number = self.state.members[&node(i)].profile.number;
        self.rounds.iter().filter_map(move |record| {
            let at = record.members.iter().position(|member| *member == number)?;
            Some((record, Presence::from_code(record.presence[at])))
        })
    }

    fn check_balances(&self) {
        for (node, member) in self.state.members.iter() {
            let number = member.profile.number;
            let points_of =
                |record: &RoundRecord| record.members.iter().position(|m| *m == number).map(|at| record.points[at]);
            assert_eq!(member.hot.earned.0, self.rounds.iter().filter_map(points_of).sum::<i64>(), "{node}");
        }
    }

    /// Checks that the policy's memory agrees with the records.
    fn check_memory(&self, i: u8) {
        let downs = self
            .presence_history(i)
            .filter(|(record, p)| *p == Presence::Down && !record.guard_result.is_suspect())
            .count();
        let mut row = Vec::new();
        self.state.slot(Slot::Ban).memory.read(self.state.members[&node(i)].profile.number, &mut row);
        assert_eq!(row, (downs as u32).to_le_bytes(), "member {i}");
    }
}

mod cuts;
mod lags;
mod lengths;
mod lone_follower;
mod machine;
mod turns;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(seeds(1, 4, 40)))]

    #[test]
    fn dead_members_are_suspended_in_the_third_round_and_others_never_struck(
        seed in any::<u64>(),
        (seats, connections) in (1_u8..4, 1_u8..3),
        died_us in 8 * I..20 * I,
        mute in any::<bool>(),
    ) {
        let mut sim = Sim::new(seats, connections, 30, seed);
        for i in 20..24 {
            sim.set_behaviour(i, Behaviour::Flaky);
        }

        sim.run(died_us);
        sim.set_behaviour(7, if mute { Behaviour::Mute } else { Behaviour::Dead });
        let rounds = seeds(40, 200, 200);
        sim.run(rounds * I);

        prop_assert!(sim.rounds.len() as u64 >= rounds - 5, "{}", sim.rounds.len());
        for i in (0..20).filter(|i| *i != 7) {
            // Round 1 was opened before any member was in the queue.
            let was_up = sim.presence_history(i).all(|(_, presence)| presence == Presence::Up);
            prop_assert!(was_up, "member {} of {}", i, seats);
        }

        let after = sim.opened.iter().filter(|(_, at_us)| **at_us > died_us).map(|(round, _)| *round);
        let third = after.into_iter().nth(2).unwrap();
        let suspended = sim.moves.iter().find(|m| m.node == node(7) && m.to == Standing::Suspended).unwrap();
        prop_assert!(
            suspended.round <= third,
            "died at {} µs, suspended in round {}, not by round {}", died_us, suspended.round, third
        );
        prop_assert_eq!(sim.state.members[&node(7)].hot.standing, Standing::Banned);

        for i in 0..30 {
            sim.check_memory(i);
        }
        sim.check_balances();
        prop_assert!(sim.rounds.iter().all(|record| record.guard_result.causes == 0));
        prop_assert!(sim.rounds.iter().flat_map(|r| &r.slots).all(|slot| slot.fault.is_none() && slot.called));
    }

    #[test]
    fn failures_of_supers_never_cause_strikes(
        seed in any::<u64>(),
        (seats, connections) in (1_u8..6, 1_u8..3),
        failures in proptest::collection::vec((0..4_u8, 1..5 * I), 1..12),
    ) {
        let mut sim = Sim::new(seats, connections, 12, seed);
        let mut term = 1;
        sim.run(10 * I);

        for (kind, length_us) in failures {
            let seat = sim.random.below(seats.into()) as usize;
            match kind {
                0 => sim.pause(seat, length_us),
                1 => sim.restart(seat, length_us),
                // Leadership moves, with or without a restart of the old leader.
                2 => term += 1,
                _ => {
                    term += 1;
                    sim.restart(0, length_us);
                }
            }
            if term > sim.state.group.term.0 {
                sim.start_term(term);
            }

            // Failures may follow each other or overlap.
            let rests = [0, I, 3 * I, 12 * I];
            let longest_us = rests[sim.random.below(4) as usize];
            let rest_us = sim.random.below(1 + longest_us);
            let within_us = if sim.random.below(2) == 0 { length_us } else { sim.random.below(length_us) };
            sim.run(sim.now_us + within_us + rest_us);
        }

        sim.run(sim.now_us + 10 * I);
        for record in sim.rounds.iter().filter(|record| !record.guard_result.is_suspect()) {
            prop_assert_eq!(record.counts.1, 0, "round {} of {} seats: {:?}", record.round, seats, record.guard_result);
        }
        prop_assert!(sim.moves.is_empty(), "{:?}", sim.moves);
        sim.check_balances();
        let last = sim.rounds.last().unwrap();
        prop_assert_eq!((last.counts, last.guard_result.causes), ((12, 0, 0), 0));
    }

    #[test]
    fn a_large_outage_causes_no_strikes_until_an_operator_confirms_it(seed in any::<u64>()) {
        let mut sim = Sim::new(1, 1, 20, seed);
        sim.run(10 * I);
        for i in 0..8 {
            sim.set_behaviour(i, Behaviour::Dead);
        }
        sim.run(25 * I);

        let suspect = sim.rounds.iter().rev().take(10);
        let is_missing = |record: &RoundRecord| {
            record.guard_result.causes & cause::MISSING != 0 && record.issued.0 == 120
        };
        prop_assert!(suspect.clone().all(is_missing));
        prop_assert!(sim.moves.is_empty());

        sim.apply(testing::operate(Operation::AcceptRound, "fire", 0));
        // The super may have considered itself cut off, so that a grace period passes first.
        sim.run(32 * I);
        prop_assert!(sim.moves.iter().any(|moved| moved.node < node(8)));
        prop_assert!(sim.moves.iter().all(|moved| moved.node < node(8)));
    }
}

#[test]
fn a_round_is_settled_with_a_neutral_decision_if_a_policy_is_not_compiled() {
    let mut sim = Sim::new(1, 1, 3, 5);
    sim.run(3 * I);

    let report = testing::report(&sim.state, |_| Presence::Up);
    let decision_inputs = DecisionInputs::gather(&sim.state, report, Vec::new(), 4_000);
    let (settle, _) = decision_inputs.run(None, Some(&NativePolicy::parse(REWARD)), "native");
    sim.apply(Command::Settle(Box::new(settle)));

    let record = sim.rounds.last().unwrap();
    let faults: Vec<Option<&Fault>> = record.slots.iter().map(|slot| slot.fault.as_ref()).collect();
    assert_eq!((faults.len(), faults.iter().flatten().count(), record.issued.0), (2, 1, 30));
}
