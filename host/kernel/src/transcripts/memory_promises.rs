//! Changes policies in every way, in a random order, and checks what the reference promises about their memory.

use std::collections::BTreeSet;

use test_support::seeds;

use super::world::{SimulatedRound, World, node};
use crate::base::random::Random;
use crate::model::policies::{FaultKind, Layout, MemoryPlace, Slot};
use crate::model::restore::Subject;
use crate::model::settings::config_file::{FileEntry, FileKey, FileReading, FileValue};
use crate::rules::policies::Switch;
use crate::rules::policies::memory::handover::MAX_MEMORIES;
use crate::testing::{self, PolicyUpload};
use crate::{AuthMethod, Command, FeatureLevel, Operate, Operation, Settings};

const MEMBERS: [&str; 2] = ["A", "B"];

/// The last level at which one cause can lead to several automatic rollbacks in a row.
const WITH_LAST_RESORT: FeatureLevel = FeatureLevel(14);

/// The first policy of each list is the last resort at that level. No policy ever excludes a member.
const CREDITS: [&str; 6] = ["flat:0", "credit:7", "credit:5", "credit2:7", "credit2b:9", "credit3:7"];
const REWARDS: [&str; 8] = ["tally", "flat", "count:1", "count:2", "count2", "credit:99", "credit2:99", "credit2b:99"];
const BANS: [&str; 7] = [
    "row:900",
    "strikes:900,901,902",
    "strikes:903,904,905",
    "strikes2:900,901,902",
    "strikes3:900,901,902",
    "streak:900,901,902",
    "keeps:900",
];

/// A byte that is not zero: its member, the schema that has added its field, its position in the row, and its value.
type StoredByte = (&'static str, String, usize, u8);

/// What has happened in the past of a cluster. A restore takes it from the same sources as the points.
#[derive(Clone, Default)]
struct Past {
    /// The answers in the rounds that a policy with a credit has decided: the member, and the round's number in the run.
    answers: BTreeSet<(&'static str, u32)>,
    /// Whether an activation has warned that it deletes a memory, or a restore has listed one as lost.
    was_warned: bool,
    /// Whether a restore has merged the points of a fork, and has said that credit may be paid again.
    may_pay_again: bool,
}

struct Run {
    world: World,
    past: Past,
    /// The latest backups, also of incarnations that were given up.
    backups: Vec<(World, Past)>,
    slot: Slot,
    policies: &'static [&'static str],
    random: Random,
    /// Number of rounds in all incarnations.
    rounds: u32,
    restores: u8,
    /// What the runs have covered.
    cases: BTreeSet<&'static str>,
}

impl Run {
    fn new(level: FeatureLevel, slot: Slot, policies: &'static [&'static str], seed: u64) -> Self {
        let mut world = World::at_level(level, Settings::default(), &[policies[0]]);
        let policy = PolicyUpload::native(policies[0]).digest();
        if level == WITH_LAST_RESORT {
            world.operate("", Operation::SetBuiltin { slot, policy }).reply.unwrap();
        }
        for name in MEMBERS {
            world.apply(Command::Join(world.join(name))).reply.unwrap();
        }
        world.settle(&SimulatedRound::default());

        let random = Random::new(seed);
        let past = Past::default();
        let backups = vec![(world.clone(), past.clone())];
        Self { world, past, backups, slot, policies, random, rounds: 0, restores: 0, cases: BTreeSet::new() }
    }

    fn step(&mut self) {
        let next = PolicyUpload::native(self.policies[self.random.index(self.policies.len())]);
        match self.random.below(8) {
            0..3 => {
                self.stage(&next);
                self.world.operate("", next.activation()).reply.unwrap();
            }
            3 => self.edit_file(&next),
            // The slot may have no policy to return to.
            4 => drop(self.world.operate("", Operation::Rollback(self.slot))),
            // A lasting cause also hits the policies that return.
            5 | 6 => {
                for _ in 0..4 * (1 + self.random.below(3)) {
                    self.settle(Some(FaultKind::Trap));
                }
            }
            _ => self.world.restore([]),
        }

        for _ in 0..2 + self.random.below(3) {
            self.settle(None);
        }
    }

    /// Sometimes makes a backup or restores one.
    fn back_up_or_restore(&mut self) {
        match self.random.below(12) {
            0..3 => {
                self.backups.insert(0, (self.world.clone(), self.past.clone()));
                self.backups.truncate(3);
            }
            3..6 => self.restore(true),
            6 => self.restore(false),
            _ => {}
        }
    }

    fn restore(&mut self, have_files_survived: bool) {
        let (mut world, mut past) = self.backups[self.random.index(self.backups.len())].clone();
        let uses_files = have_files_survived && self.world.state.complements(&world.state);
        self.restores += 1;
        world.restore_backup(100 + self.restores, uses_files.then_some(&self.world));

        let is_memory_lost =
            world.state.restore_differences().any(|it| it.subject == Subject::RewardMemory && !it.is_applied);
        let is_fork = uses_files && world.state.unconfirmed_restore().unwrap().recovered_until_ms.is_none();
        if is_fork {
            past.answers.extend(&self.past.answers);
            past.was_warned |= self.past.was_warned;
            past.may_pay_again |= self.past.may_pay_again || is_memory_lost;
            self.cases.insert("a fork");
        } else if uses_files {
            // Versions that add to each other never have a copy, so even a listed memory must pay nothing again.
            past = self.past.clone();
            if !is_memory_lost && !past.may_pay_again {
                self.cases.insert("a restore without a loss");
            }
        }
        past.was_warned |= is_memory_lost;

        world.now_ms = world.state.clock.stamp_ms;
        world.start_restored();
        world.operate("", Operation::ConfirmRestore).reply.unwrap();
        for name in MEMBERS {
            world.apply(Command::Join(world.join(name))).reply.unwrap();
        }
        self.world = world;
        self.past = past;
        self.settle(None);
    }

    /// Stages a policy, and reads the warnings as an operator would.
    fn stage(&mut self, policy: &PolicyUpload) {
        for command in policy.staging(&[0], self.world.now_ms) {
            self.world.apply(command).reply.unwrap();
        }

        let warnings = self.world.state.handover(self.slot, policy.digest(), Switch::Activation).unwrap().warnings();
        self.past.was_warned |= warnings.iter().any(|warning| warning.contains("deletes the memory"));
    }

    /// Does what a super does after an edit of its file.
    fn edit_file(&mut self, policy: &PolicyUpload) {
        let by_file = |world: &mut World, operation| {
            let operate = Operate { by: AuthMethod::File, ..testing::decision(operation, "", world.now_ms) };
            world.apply(Command::Operate(operate)).reply
        };
        let value = FileValue::Policy(policy.digest());
        let mut reading = FileReading::new(self.world.state.group.seats[0].holder.node, &[]);
        reading.entries.insert(FileKey::Policy(self.slot), FileEntry { written: value.clone(), effective: value });
        by_file(&mut self.world, Operation::ReadFile(Box::new(reading))).unwrap();

        // The activation is refused if the file said the same before. Then nothing must change.
        self.stage(policy);
        drop(by_file(&mut self.world, policy.activation()));
    }

    fn settle(&mut self, fault: Option<FaultKind>) {
        let is_up = MEMBERS.map(|_| self.random.below(4) > 0);
        let down = MEMBERS.iter().zip(is_up).filter(|(_, is_up)| !is_up).map(|(name, _)| node(name)).collect();
        let state = &self.world.state;
        let row = state.slot(self.slot).row.clone();
        let bytes_before = self.stored_bytes();

        let has_credit = state.active(self.slot).is_some_and(|(_, row)| row.description.name.starts_with("credit"));
        self.rounds += 1;
        for (member, is_up) in MEMBERS.into_iter().zip(is_up) {
            if has_credit && fault.is_none() && is_up && state.members.queue.contains(&node(member)) {
                self.past.answers.insert((member, self.rounds));
            }
        }

        let switch = row.scheduled.map(|scheduled| row.switch_of(scheduled));
        self.world.settle(&SimulatedRound { down, ban_fault: fault, reward_fault: fault, ..Default::default() });

        let slot = self.world.state.slot(self.slot);
        assert!(slot.saved_rows().len() <= MAX_MEMORIES);
        if fault.is_some() && switch != Some(Switch::Activation) {
            let lost: Vec<_> = bytes_before.difference(&self.stored_bytes()).cloned().collect();
            assert!(lost.is_empty(), "an automatic step has deleted {lost:?}");
        }

        if slot.row.active.is_none() {
            self.cases.insert("a neutral slot");
        }
        if slot.saved_rows().len() > 3 {
            self.cases.insert("more than three saved memories");
        }
        if slot.saved_rows().iter().any(|row| row.waiting_from.is_some()) {
            self.cases.insert("fields that wait apart");
        }
    }

    /// The layout of each memory, with a member's row.
    fn rows_of(&self, member: &str) -> Vec<(Layout, Vec<u8>)> {
        let state = &self.world.state;
        let slot = state.slot(self.slot);
        let present = state.present_layout(self.slot).map(|layout| (MemoryPlace::PRESENT, layout));
        let saved = slot.saved_rows().into_iter().map(|row| (row.place, row.layout));

        let row_at = |(place, layout): (MemoryPlace, Layout)| {
            let mut row = Vec::new();
            if let Some(memory) = slot.memory_at(place) {
                memory.read(state.members[&node(member)].profile.number, &mut row);
            }
            row.truncate(layout.bytes() as usize);
            (layout, row)
        };
        present.into_iter().chain(saved).map(row_at).collect()
    }

    fn stored_bytes(&self) -> BTreeSet<StoredByte> {
        let mut all = BTreeSet::new();
        for member in MEMBERS {
            for (layout, row) in self.rows_of(member) {
                for (at, value) in row.into_iter().enumerate().filter(|(_, value)| *value != 0) {
                    // The first byte belongs to the first version, even if that has never used this memory.
                    let owner = layout.schemas().find(|schema| at < schema.bytes as usize).unwrap();
                    let is_shared = at == 0 && owner.declaration.contains(" adds to ");
                    let name = if is_shared { owner.name().trim_end_matches(['2', '3', 'b']) } else { owner.name() };
                    all.insert((member, name.to_owned(), at, value));
                }
            }
        }
        all
    }

    /// Each answer is paid once or still owed, unless a warning or a restore has said otherwise.
    fn check_credit(&self) {
        if self.past.may_pay_again {
            return;
        }

        for member in MEMBERS {
            let answers = self.past.answers.iter().filter(|(name, _)| *name == member).count() as i64;
            let paid = self.world.state.members[&node(member)].hot.earned.0;
            let owed: i64 = self.rows_of(member).iter().filter_map(|(_, row)| Some(i64::from(*row.first()?))).sum();
            assert!(paid + owed <= answers, "{member}: {answers} answers, {paid} paid and {owed} owed");
            assert!(paid + owed == answers || self.past.was_warned, "{member} has lost credit without a warning");
        }
    }
}

#[test]
fn versions_that_add_to_each_other_pay_no_answer_twice_unless_a_restore_says_so() {
    let mut cases = BTreeSet::new();
    for seed in 0..seeds(12, 100, 1_000) {
        let mut run = Run::new(FeatureLevel::NEWEST, Slot::Reward, &CREDITS, seed);
        let mut was_paid = false;
        for _ in 0..40 {
            run.step();
            run.check_credit();
            was_paid |= run.world.state.members[&node("A")].hot.earned.0 > 0;

            run.back_up_or_restore();
            run.check_credit();
        }
        assert!(was_paid, "seed {seed} has no pay day");
        cases.append(&mut run.cases);
    }
    for case in ["fields that wait apart", "a restore without a loss", "a fork"] {
        assert!(cases.contains(case), "{cases:?}");
    }
}

#[test]
fn no_automatic_step_deletes_a_counted_answer() {
    let slots = [(Slot::Reward, &REWARDS[..]), (Slot::Ban, &BANS[..])];
    for (level, (slot, policies)) in
        [WITH_LAST_RESORT, FeatureLevel::NEWEST].into_iter().flat_map(|level| slots.map(|it| (level, it)))
    {
        let mut cases = BTreeSet::new();
        for seed in 0..seeds(8, 100, 1_000) {
            let mut run = Run::new(level, slot, policies, seed);
            for step in 0..60 {
                run.step();
                // A restore must leave room for the rollbacks that follow it.
                if step >= 40 {
                    run.back_up_or_restore();
                }
            }
            cases.append(&mut run.cases);
        }
        assert_eq!(cases.contains("a neutral slot"), level == WITH_LAST_RESORT, "{slot}: {cases:?}");
        assert!(cases.contains("more than three saved memories") || level != WITH_LAST_RESORT, "{slot}: {cases:?}");
    }
}
