//! Changes policies in every way, in a random order, and compares their memory with a model of the rule.

use std::collections::BTreeSet;

use test_support::seeds;

use super::world::{SimulatedRound, World, node};
use crate::base::random::Random;
use crate::operator::config_file::{FileEntry, FileKey, FileReading, FileValue};
use crate::policies::decide::{FaultKind, Slot};
use crate::testing::{self, PolicyUpload};
use crate::{AuthMethod, Command, Operate, Operation, Settings};

const MEMBERS: [&str; 2] = ["A", "B"];

/// A native policy, with its schema as the model knows it. No policy ever excludes a member.
#[derive(Clone, Copy, Debug)]
struct Version {
    policy: &'static str,
    schema: &'static str,
    bytes: usize,
    extends: Option<&'static str>,
}

const fn version(policy: &'static str, schema: &'static str, bytes: usize) -> Version {
    Version { policy, schema, bytes, extends: None }
}

/// In each slot: no memory, a first version, its correction, a migration, and an unrelated policy.
const REWARDS: [Version; 5] = [
    version("flat", "flat", 0),
    version("count:1", "count", 4),
    version("count:2", "count", 4),
    Version { extends: Some("count"), ..version("count2", "count2", 6) },
    version("tally", "tally", 1),
];
const BANS: [Version; 5] = [
    version("row:900", "row", 0),
    version("strikes:900,901,902", "misses", 1),
    version("strikes:903,904,905", "misses", 1),
    Version { extends: Some("misses"), ..version("strikes2:900,901,902", "misses2", 3) },
    version("streak:900,901,902", "downs", 4),
];

/// Each member's bytes and strikes.
type Rows = Vec<(Vec<u8>, u16)>;

struct Model {
    present: (Version, Rows),
    saved: Option<(Version, Rows)>,
}

impl Model {
    /// The rule. Returns where the memory came from.
    fn activate(&mut self, next: Version) -> &'static str {
        let fits = |stored: &Version| stored.schema == next.schema || Some(stored.schema) == next.extends;
        let (source, mut rows) = match (&self.present, &self.saved) {
            ((version, rows), _) if fits(version) => ("present", rows.clone()),
            (_, Some((version, rows))) if fits(version) => ("saved", rows.clone()),
            _ => ("zeros", vec![(Vec::new(), 0); MEMBERS.len()]),
        };
        rows.iter_mut().for_each(|(bytes, _)| bytes.resize(next.bytes, 0));

        self.saved.take_if(|(version, _)| source == "saved" && version.schema == next.schema);
        let (old, old_rows) = std::mem::replace(&mut self.present, (next, rows));
        let has_content = old_rows.iter().any(|(bytes, strikes)| *strikes > 0 || bytes.iter().any(|byte| *byte != 0));
        if old.schema != next.schema && has_content {
            self.saved = Some((old, old_rows));
        }
        source
    }

    /// What the active policy stores about a member in one round.
    fn decide(&mut self, member: usize, is_up: bool) {
        let (version, rows) = &mut self.present;
        let (bytes, strikes) = &mut rows[member];
        let is_ban_policy = BANS.iter().any(|ban| ban.schema == version.schema);
        if let Some(count) = bytes.first_mut() {
            *count += u8::from(is_up != is_ban_policy);
        }
        *strikes = match (is_ban_policy, is_up) {
            (false, _) => 0,
            (true, false) => *strikes + 1,
            (true, true) if version.schema.starts_with("misses") => strikes.saturating_sub(1),
            (true, true) => 0,
        };
    }

    /// An answer ends a saved series of misses.
    fn answer(&mut self, member: usize) {
        if let Some((_, rows)) = self.saved.as_mut().filter(|(version, _)| version.bytes == 0) {
            rows[member].1 = 0;
        }
    }
}

struct Run {
    world: World,
    slot: Slot,
    versions: [Version; 5],
    model: Model,
    random: Random,
    /// How a policy became active, and which memory it got.
    cases: BTreeSet<(&'static str, &'static str)>,
}

impl Run {
    fn new(slot: Slot, versions: [Version; 5], seed: u64) -> Self {
        let mut world = World::create(Settings::default(), &[versions[0].policy]);
        let policy = PolicyUpload::native(versions[0].policy).digest();
        world.operate("", Operation::SetBuiltin { slot, policy }).reply.unwrap();
        for name in MEMBERS {
            world.apply(Command::Join(world.join(name))).reply.unwrap();
        }
        world.settle(&SimulatedRound::default());

        let model = Model { present: (versions[0], vec![(Vec::new(), 0); MEMBERS.len()]), saved: None };
        Self { world, slot, versions, model, random: Random::new(seed), cases: BTreeSet::new() }
    }

    fn step(&mut self) {
        let next = PolicyUpload::native(self.versions[self.random.index(self.versions.len())].policy);
        match self.random.below(6) {
            0 | 1 => {
                self.stage(&next);
                self.world.operate("", next.activation()).reply.unwrap();
                self.settle("activation", 2, None);
            }
            2 => {
                self.edit_file(&next);
                self.settle("file", 2, None);
            }
            3 => {
                // The slot may have no policy to return to. Then nothing must change.
                self.world.operate("", Operation::Rollback(self.slot));
                self.settle("rollback", 2, None);
            }
            // After faults of the builtin, the slot would be neutral, and have nothing to compare.
            4 if self.model.present.0.bytes > 0 => {
                self.settle("fault", 3, Some(FaultKind::Trap));
                self.settle("fault", 1, None);
            }
            _ => {
                self.world.restore([]);
                self.settle("restart", 1, None);
            }
        }
    }

    fn stage(&mut self, policy: &PolicyUpload) {
        for command in policy.staging(&[0], self.world.now_ms) {
            self.world.apply(command).reply.unwrap();
        }
    }

    /// Does what a super does after an edit of its file.
    fn edit_file(&mut self, policy: &PolicyUpload) {
        let by_file = |world: &mut World, operation| {
            let operate = Operate { by: AuthMethod::File, ..testing::decision(operation, "", world.now_ms) };
            world.apply(Command::Operate(operate)).reply
        };
        let value = FileValue::Policy(policy.digest());
        let mut reading = FileReading::new(node("super"), &[]);
        reading.entries.insert(FileKey::Policy(self.slot), FileEntry { written: value.clone(), effective: value });
        by_file(&mut self.world, Operation::ReadFile(Box::new(reading))).unwrap();

        // The activation is refused if the file said the same before. Then nothing must change.
        self.stage(policy);
        drop(by_file(&mut self.world, policy.activation()));
    }

    fn settle(&mut self, cause: &'static str, rounds: u32, fault: Option<FaultKind>) {
        for _ in 0..rounds {
            let is_up = MEMBERS.map(|_| self.random.coin());
            let down = MEMBERS.iter().zip(is_up).filter(|(_, is_up)| !is_up).map(|(name, _)| node(name)).collect();
            let before = self.world.state.slot(self.slot).row.active;
            self.world.settle(&SimulatedRound { down, ban_fault: fault, reward_fault: fault, ..Default::default() });

            for (member, is_up) in is_up.into_iter().enumerate() {
                if is_up {
                    self.model.answer(member);
                }
                if fault.is_none() {
                    self.model.decide(member, is_up);
                }
            }

            let active = self.world.state.slot(self.slot).row.active;
            if active != before {
                let is_active = |version: &Version| Some(PolicyUpload::native(version.policy).digest()) == active;
                let source = self.model.activate(self.versions.into_iter().find(is_active).unwrap());
                self.cases.insert((cause, source));
            }
            assert_eq!(self.rows(), self.model.present.1, "after a {cause}, with {:?}", self.model.present.0);
        }
    }

    fn rows(&self) -> Rows {
        let row = |name| {
            let member = &self.world.state.members[&node(name)];
            let mut bytes = Vec::new();
            self.world.state.slot(self.slot).memory.read(member.profile.number, &mut bytes);
            (bytes, member.hot.strikes)
        };
        MEMBERS.map(row).into()
    }
}

#[test]
fn memory_follows_its_schema_through_every_kind_of_change() {
    for (slot, versions) in [(Slot::Reward, REWARDS), (Slot::Ban, BANS)] {
        let mut cases = BTreeSet::new();
        for seed in 0..seeds(8, 100, 1_000) {
            let mut run = Run::new(slot, versions, seed);
            (0..50).for_each(|_| run.step());
            cases.append(&mut run.cases);
        }

        for cause in ["activation", "file", "rollback", "fault"] {
            for source in ["present", "saved", "zeros"] {
                assert!(cases.contains(&(cause, source)), "{slot}: no {cause} gave a policy the {source} memory");
            }
        }
    }
}
