//! What happens in a run of [`Scenario::Shipped`](crate::Scenario::Shipped).
//!
//! A story consists of chapters. The seed draws their order, their times and the nodes that they hit. The nodes of a
//! chapter have recovered before the next one begins. Apart from the mistaken policy and the spreading failure, no
//! chapter gives a reason to exclude more than five nodes at a time, so the operator must never be asked for an approval.
//!
//! Times are written in rounds of the default length.

use std::collections::BTreeSet;
use std::ops::Range;

use kernel::base::random::Random;

use super::{Fault, FaultKind};
use crate::decisions::Decision;
use crate::raft::Id;
use crate::random::Draw as _;
use crate::services::ServiceFault;
use crate::world::{Event, World};
use crate::{Micros, S};

pub(super) const SUPERS: u8 = 3;
pub(super) const FOLLOWERS: usize = 12;
pub(super) const MIRRORS: usize = GOOD_MIRRORS + FLAWS.len();
/// The default length of a round.
pub(super) const ROUND_US: Micros = 10 * S;

/// Number of listed mirrors without a flaw.
const GOOD_MIRRORS: usize = 6;
/// The other listed mirrors have these flaws throughout. Several fail rarely, so that chance evens out.
const FLAWS: [ServiceFault; 6] = {
    use ServiceFault::{FailsRarely, Flaps, LacksFile};
    [FailsRarely, FailsRarely, FailsRarely, FailsRarely, LacksFile, Flaps]
};
const BREAKDOWNS: [ServiceFault; 3] = [ServiceFault::Hangs, ServiceFault::RepliesWrongly, ServiceFault::Refuses];
const HOUR_US: Micros = 3_600 * S;
/// The length of a fault that lasts until the story ends.
const FOREVER: u64 = 1_000_000;

/// The planned faults and decisions, each with its time.
#[derive(Clone, Debug, Default)]
pub(super) struct Story {
    faults: Vec<(Micros, Fault)>,
    decisions: Vec<(Micros, Decision)>,
    /// The end of the last chapter.
    pub(super) end_us: Micros,
}

impl Story {
    /// Each of the two longest chapters takes over an hour, so even seeds have one and odd seeds the other.
    pub(super) fn draw(seed: u64, random: &mut Random) -> Self {
        let mut writer = Writer { story: Self::default(), random };
        writer.add_flaws();

        let has_mistake = seed.is_multiple_of(2);
        let mut chapters = vec![Writer::add_lone_failures, Writer::add_shared_failures, Writer::add_round_lengths];
        chapters.push(Writer::add_planned_work);
        chapters.push(if has_mistake { Writer::add_mistaken_policy } else { Writer::add_spreading_failure });
        while !chapters.is_empty() {
            chapters.swap_remove(writer.random.index(chapters.len()))(&mut writer);
        }

        if !has_mistake {
            writer.add_deaths();
        }
        writer.story
    }
}

/// Appends chapters to a story.
struct Writer<'a> {
    story: Story,
    random: &'a mut Random,
}

impl Writer<'_> {
    fn add_flaws(&mut self) {
        for (member, flaw) in (FOLLOWERS + GOOD_MIRRORS..).zip(FLAWS) {
            self.break_service(5, member, flaw, FOREVER);
        }
        self.end_chapter(20);
    }

    /// Nodes fail or cheat among healthy ones. More than five are excluded within an hour, but never at the same time.
    fn add_lone_failures(&mut self) {
        let (followers, mirrors) = (self.shuffled(0..FOLLOWERS), self.good_mirrors());

        // These outages outlast a ban.
        for follower in &followers[..2] {
            let how = self.random.one_of(&BREAKDOWNS);
            self.break_service(0, *follower, how, 100);
        }
        for (follower, flag) in [(followers[2], false), (followers[3], true)] {
            self.add(10, Fault { flag, ..fault(FaultKind::Cheating, follower, 20) });
        }
        let (round, id) = (self.random.between(40, 75), self.random.below(SUPERS.into()) as Id);
        self.restart_super(round, id);

        let member = self.random.one_of(&[followers[4], mirrors[0]]);
        self.switch_off(85, member, 50);
        for (round, member) in [(100, followers[5]), (110, mirrors[1]), (120, mirrors[2])] {
            self.switch_off(round, member, 3);
        }
        self.break_service(130, mirrors[3], ServiceFault::IsStale, 3);
        let (super_id, flag) = (self.random.below(SUPERS.into()) as Id, self.random.coin());
        self.add(135, Fault { super_id, flag, ..fault(FaultKind::Path, followers[6], 20) });
        self.end_chapter(165);
    }

    /// Half of the nodes restart three times in a window of maintenance.
    fn add_planned_work(&mut self) {
        let (followers, mirrors) = (self.shuffled(0..FOLLOWERS), self.good_mirrors());
        let planned: Vec<usize> = followers[..8].iter().chain(&mirrors[..4]).copied().collect();
        let members = planned.iter().fold(0, |bits, at| bits | 1 << at);

        // The pool first forgets the failures of earlier chapters.
        self.decide(45, Decision::OpenWindow { members, length_us: 36 * ROUND_US });
        for round in [50, 58, 66] {
            planned.iter().for_each(|member| self.switch_off(round, *member, 3));
        }
        self.end_chapter(90);
    }

    /// More services fail, one by one, than the guardrails let a policy exclude. Then all are repaired.
    fn add_spreading_failure(&mut self) {
        self.decide(0, Decision::AwaitRecovery(60 * ROUND_US));
        for (round, follower) in (0..).step_by(4).zip(self.shuffled(0..FOLLOWERS)).take(8) {
            self.break_service(round, follower, ServiceFault::RepliesWrongly, 50 - round);
        }
        self.end_chapter(130);
    }

    /// A data centre with half of the nodes fails, and then the origin. Later the origin deletes files, and the
    /// supers restart one by one.
    fn add_shared_failures(&mut self) {
        let (followers, mirrors) = (self.shuffled(0..FOLLOWERS), self.good_mirrors());
        let rounds = self.random.between(8, 20);
        for member in followers[..8].iter().chain(&mirrors[..4]) {
            self.switch_off(0, *member, rounds);
        }

        let rounds = self.random.between(3, 15);
        self.add(35, fault(FaultKind::BrokenOrigin, 0, rounds));
        self.add(60, fault(FaultKind::DeletedFiles, 0, 20));

        for (round, id) in (90..).step_by(7).zip(self.shuffled(0..SUPERS.into())) {
            self.restart_super(round, id as Id);
        }
        self.end_chapter(125);
    }

    /// The operator changes the rounds from an hour to a second and back, at any moment of a long round.
    fn add_round_lengths(&mut self) {
        let full_hours = self.random.below(2);
        let late_us = self.random.between(HOUR_US * 3 / 4, HOUR_US);
        let stays = [
            (HOUR_US, full_hours * HOUR_US + late_us),
            (S, self.random.between(20 * S, 30 * S)),
            (HOUR_US, self.random.between(60 * S, HOUR_US)),
            (ROUND_US, self.random.between(8 * ROUND_US, 10 * ROUND_US)),
            (60 * S, self.random.between(120 * S, 240 * S)),
            (3 * S, self.random.between(30 * S, 45 * S)),
            (ROUND_US, 10 * ROUND_US),
        ];

        for (interval_us, stay_us) in stays {
            self.decide(0, Decision::SetRoundLength(interval_us));
            self.story.end_us += stay_us;
        }
    }

    /// A policy bans working nodes, and the operator notices that after more than an hour.
    fn add_mistaken_policy(&mut self) {
        // Short bans end during the hold, and long ones grow old.
        let ban_rounds = self.random.one_of(&[30, 100_000, 100_000]);
        self.decide(0, Decision::ActivateMistake { ban_rounds });
        let (round, id) = (self.random.between(20, 340), self.random.below(SUPERS.into()) as Id);
        self.restart_super(round, id);

        let mut round = self.random.between(375, 390);
        if self.random.coin() {
            self.decide(round, Decision::AcceptMoves);
            round += 12;
        }
        self.decide(round, Decision::RollBack);
        self.decide(round + 6, Decision::LiftBans);
        self.end_chapter(round + 40);
    }

    /// Nodes die one by one, at most five in any hour. A dead mirror stays suspended, so the exclusions add up.
    fn add_deaths(&mut self) {
        let mut members = self.good_mirrors();
        let (position, follower) = (self.random.index(members.len()), self.random.index(FOLLOWERS));
        members.insert(position, follower);

        let last_round = 75 * (members.len() as u64 - 1);
        for (round, member) in (0..).step_by(75).zip(members) {
            self.switch_off(round, member, FOREVER);
        }
        self.end_chapter(last_round + 50);
    }

    fn switch_off(&mut self, round: u64, member: usize, rounds: u64) {
        if member < FOLLOWERS {
            let flag = self.random.coin();
            self.add(round, Fault { flag, ..fault(FaultKind::SwitchedOff, member, rounds) });
        } else {
            let how = self.random.one_of(&BREAKDOWNS);
            self.break_service(round, member, how, rounds);
        }
    }

    fn break_service(&mut self, round: u64, member: usize, how: ServiceFault, rounds: u64) {
        self.add(round, Fault { service_fault: Some(how), ..fault(FaultKind::BrokenService, member, rounds) });
    }

    fn restart_super(&mut self, round: u64, super_id: Id) {
        let (kind, flag) = (self.random.one_of(&[FaultKind::Kill, FaultKind::Power]), self.random.coin());
        let length_us = self.random.between(S, 4 * ROUND_US);
        self.add(round, Fault { super_id, flag, length_us, ..fault(kind, 0, 0) });
    }

    /// Adds a fault that begins this many rounds after the beginning of the chapter.
    fn add(&mut self, round: u64, fault: Fault) {
        self.story.faults.push((self.story.end_us + round * ROUND_US, fault));
    }

    fn decide(&mut self, round: u64, decision: Decision) {
        self.story.decisions.push((self.story.end_us + round * ROUND_US, decision));
    }

    /// The next chapter begins at a random moment of a round.
    fn end_chapter(&mut self, rounds: u64) {
        self.story.end_us += rounds * ROUND_US + self.random.below(ROUND_US);
    }

    fn good_mirrors(&mut self) -> Vec<usize> {
        self.shuffled(FOLLOWERS..FOLLOWERS + GOOD_MIRRORS)
    }

    fn shuffled(&mut self, numbers: Range<usize>) -> Vec<usize> {
        let mut numbers: Vec<usize> = numbers.collect();
        numbers.sort_by_cached_key(|_| self.random.next_u64());
        numbers
    }
}

fn fault(kind: FaultKind, member: usize, rounds: u64) -> Fault {
    let length_us = rounds * ROUND_US;
    Fault { kind, length_us, super_id: 0, member, flag: false, service_fault: None, cuts: BTreeSet::new() }
}

impl World {
    pub(super) fn schedule_story(&mut self) {
        let Story { faults, decisions, end_us } = std::mem::take(&mut self.plan.story);
        for (at_us, fault) in faults {
            let length_us = fault.length_us.min(end_us - at_us);
            self.schedule(at_us, Event::Begin(Box::new(Fault { length_us, ..fault })));
        }
        for (at_us, decision) in decisions {
            self.schedule(at_us, Event::Decision(decision));
        }
    }
}
