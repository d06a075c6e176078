//! A number stands for a policy and for the value of a setting, and each step changes both. 0 is a file without them.

use std::collections::BTreeSet;

use test_support::seeds;

use super::*;
use crate::base::limits::FILE_VERSIONS;
use crate::base::random::Random;
use crate::model::policies::FaultKind;
use crate::testing::{self, ClusterSetup, PolicyUpload};
use crate::transcripts::world::{START_MS, SimulatedRound, World, node};
use crate::{Command, FeatureLevel, Genesis, Restore, Super};

const SETTING: &str = "round.second_ping_bp";
const POLICY: FileKey = FileKey::Policy(Slot::Reward);
/// The last level at which a deleted section returns to its default, as a setting does.
const BEFORE_SLOT_RULES: FeatureLevel = FeatureLevel(14);

fn setting(number: u64) -> Vec<SettingChange> {
    vec![SettingChange { key: SETTING.into(), value: (Settings::default().second_ping_bp + number).to_string() }]
}

fn super_of(at: usize) -> Super {
    Super { node: node(&format!("s{at}")), name: format!("s{at}"), address: format!("a:{}", at + 1) }
}

struct Group {
    world: World,
    files: Vec<u64>,
    /// The bytes of the builtin in the running release.
    release: u8,
}

impl Group {
    fn at_level(level: FeatureLevel, size: usize) -> Self {
        let mut world = World::default();
        (world.now_ms, world.term) = (START_MS, crate::Term(1));
        let setup = ClusterSetup { level, ..ClusterSetup::new(super_of(0).node, Settings::default(), &[], START_MS) };
        setup.commands().into_iter().for_each(|command| drop(world.apply(command)));
        Self { world, files: vec![1; size], release: 0 }
    }

    /// All files say 1.
    fn new(size: usize) -> Self {
        Self::with_files(FeatureLevel::NEWEST, size)
    }

    fn with_files(level: FeatureLevel, size: usize) -> Self {
        let mut group = Self::at_level(level, size);
        group.edit(0, 1);
        group.seat(size);
        group.edit_all(1);
        group
    }

    /// Like [`Group::new`], with the commands of feature level 7. The supers then get a new release.
    fn before_upgrade(size: usize) -> Self {
        let mut group = Self::at_level(FeatureLevel::SEVEN, size);
        let slot = Slot::Reward;
        let default = group.stage(0).digest();
        group.operate(AuthMethod::File, Operation::SetBuiltin { slot, policy: default }).unwrap();
        group.command(1);
        group.operate(AuthMethod::File, Operation::ApplyFileSettings(setting(1))).unwrap();
        group.operate(AuthMethod::File, Operation::StoreFilePolicy { slot, policy: group.policy(1).digest() }).unwrap();
        group.seat(size);
        Self { release: 1, ..group }
    }

    fn seat(&mut self, size: usize) {
        let index = self.world.state.group.applied.0;
        self.world.apply(testing::update_supers(index, (0..size).map(super_of).collect(), START_MS)).reply.unwrap();
    }

    fn policy(&self, number: u64) -> PolicyUpload {
        let component = format!("all:{}", self.release).into_bytes();
        PolicyUpload { config: number.to_string(), component, ..PolicyUpload::native("flat") }
    }

    fn stage(&mut self, number: u64) -> PolicyUpload {
        let policy = self.policy(number);
        let seats = Vec::from_iter(self.world.state.group.seats.iter().map(|row| row.seat.0));
        for command in policy.staging(&seats, START_MS) {
            self.world.apply_quickly(command).reply.unwrap();
        }
        policy
    }

    fn operate(&mut self, by: AuthMethod, operation: Operation) -> Result<Reply, Rejection> {
        self.world.apply_quickly(Command::Operate(Operate { by, ..testing::decision(operation, "", START_MS) })).reply
    }

    fn reading(&self, at: usize) -> FileReading {
        let number = self.files[at];
        let policy = self.policy(self.files[at]);
        let named = Vec::from_iter(setting(number).into_iter().filter(|_| number != 0).map(|it| (it.key, it.value)));
        let mut reading = FileReading::new(super_of(at).node, &named);
        let written =
            if number == 0 { FileValue::Absent } else { FileValue::builtin(&policy.description.name, &policy.config) };
        reading.entries.insert(POLICY, FileEntry { written, effective: FileValue::Policy(policy.digest()) });
        reading
    }

    fn report(&mut self, at: usize, number: u64, is_new_super: bool) {
        self.files[at] = number;
        let reading = FileReading { is_new_super, ..self.reading(at) };
        self.operate(AuthMethod::File, Operation::ReadFile(Box::new(reading))).unwrap();
        assert!(self.world.state.knows_file(&self.reading(at)), "a super would report its file again and again");
    }

    /// A super reads a file, and the group applies what is pending.
    fn edit(&mut self, at: usize, number: u64) {
        self.report(at, number, false);
        let changes = self.world.state.pending_file_settings();
        if !changes.is_empty() {
            self.operate(AuthMethod::File, Operation::ChangeSettings(changes)).unwrap();
        }

        for number in self.files.clone() {
            if self.world.state.is_pending_edit(&POLICY, &FileValue::Policy(self.policy(number).digest())) {
                let activation = self.stage(number).activation();
                self.operate(AuthMethod::File, activation).unwrap();
            }
        }
    }

    fn edit_all(&mut self, number: u64) {
        (0..self.files.len()).for_each(|at| self.edit(at, number));
    }

    fn command(&mut self, number: u64) {
        let activation = self.stage(number).activation();
        self.operate(AuthMethod::Socket, activation).unwrap();
        self.operate(AuthMethod::Socket, Operation::ChangeSettings(setting(number))).unwrap();
    }

    fn roll_back(&mut self) -> bool {
        self.operate(AuthMethod::Socket, Operation::Rollback(Slot::Reward)).is_ok()
            && self.operate(AuthMethod::Socket, Operation::ChangeSettings(setting(self.target()))).is_ok()
    }

    fn settle(&mut self, rounds: u32, reward_fault: Option<FaultKind>) {
        for _ in 0..rounds {
            self.world.settle(&SimulatedRound { reward_fault, ..SimulatedRound::default() }).reply.unwrap();
        }
    }

    fn target(&self) -> u64 {
        let state = &self.world.state;
        state.policies[&state.slot(Slot::Reward).row.target().unwrap()].config.parse().unwrap()
    }

    fn active(&self) -> u64 {
        self.world.state.active(Slot::Reward).unwrap().1.config.parse().unwrap()
    }

    fn is_unapplied(&self, number: u64) -> bool {
        let policy = FileValue::Policy(self.policy(number).digest());
        self.world.state.unapplied_edits(&self.reading(0)).iter().any(|edit| edit.entry.effective == policy)
    }

    /// The cluster's policy, and the edits of its section that have not applied.
    fn slot_outcome(&self) -> (u64, Vec<Option<Hold>>) {
        let edits = self.world.state.unapplied_edits(&self.reading(0));
        (self.target(), edits.iter().filter(|edit| edit.key == POLICY).map(|edit| edit.hold).collect())
    }

    /// The cluster's value, and the edits that have not applied. Both are the same for the policy and the setting.
    #[track_caller]
    fn outcome(&self) -> (u64, Vec<Option<Hold>>) {
        let edits = self.world.state.unapplied_edits(&self.reading(0));
        let holds =
            |of_policy| Vec::from_iter(edits.iter().filter(|it| (it.key == POLICY) == of_policy).map(|it| it.hold));
        assert_eq!(holds(true), holds(false));
        assert_eq!(self.world.state.latest_settings().value(SETTING).unwrap(), setting(self.target())[0].value);
        (self.target(), holds(true))
    }
}

#[test]
fn an_edit_applies_once_however_late_it_reaches_the_other_supers() {
    let mut group = Group::new(5);
    group.edit(3, 2);
    assert_eq!(group.outcome(), (2, vec![]));

    group.settle(2, None);
    assert!(group.roll_back());
    group.edit(0, 2);
    assert_eq!(group.outcome(), (1, vec![]));

    group.edit(0, 3);
    [1, 2, 4].into_iter().for_each(|at| group.edit(at, 2));
    assert_eq!(group.outcome(), (3, vec![Some(Hold::LaterDecision)]));

    group.command(9);
    group.edit_all(3);
    assert_eq!(group.outcome(), (9, vec![]));
}

#[test]
fn a_return_applies_when_most_files_have_it() {
    let mut group = Group::new(3);
    group.edit_all(2);
    group.edit(2, 1);
    assert_eq!(group.outcome(), (2, vec![Some(Hold::OtherFiles)]));
    group.edit(1, 1);
    assert_eq!(group.outcome(), (1, vec![]));

    for number in [2, 1, 2] {
        group.edit_all(number);
        assert_eq!(group.outcome(), (number, vec![]));
    }
}

#[test]
fn a_deleted_section_keeps_its_policy_while_a_deleted_setting_returns_to_its_default() {
    for size in [1, 3] {
        let mut group = Group::new(size);
        group.edit_all(2);
        for at in 0..size {
            group.edit(at, 0);
            assert_eq!(group.slot_outcome(), (2, vec![]));
        }
        assert_eq!(group.world.state.latest_settings().value(SETTING).unwrap(), setting(0)[0].value);

        group.edit_all(1);
        assert_eq!(group.outcome(), (1, vec![]), "the files still decide");
    }
}

#[test]
fn a_deleted_section_withdraws_the_pending_edit_of_its_file() {
    let mut group = Group::new(3);
    (0..2).for_each(|at| group.report(at, 2, false));
    group.report(2, 0, false);
    assert_eq!(group.slot_outcome(), (1, vec![None]), "that file never had the edit");

    group.edit(0, 0);
    assert_eq!(group.slot_outcome(), (1, vec![]));
}

#[test]
fn a_new_cluster_gets_the_default_of_a_section_that_its_file_lacks() {
    let mut group = Group::at_level(FeatureLevel::NEWEST, 1);
    group.edit(0, 0);
    assert_eq!(group.outcome(), (0, vec![]));

    let mut group = Group::at_level(FeatureLevel::NEWEST, 1);
    group.report(0, 2, false);
    group.edit(0, 0);
    assert_eq!(group.slot_outcome(), (0, vec![]));
}

#[test]
fn at_level_14_a_deleted_section_returns_to_its_default_unless_the_level_rises_first() {
    let mut group = Group::with_files(BEFORE_SLOT_RULES, 3);
    group.edit_all(0);
    assert_eq!(group.outcome(), (0, vec![]));

    let mut group = Group::with_files(BEFORE_SLOT_RULES, 1);
    group.report(0, 0, false);
    assert_eq!(group.outcome(), (1, vec![None]));
    group.world.raise_level(FeatureLevel::NEWEST);
    group.edit(0, 0);
    assert_eq!(group.slot_outcome(), (1, vec![]));
}

#[test]
fn an_edit_that_has_only_waited_is_pending_again_until_the_next_decision() {
    for (size, undone) in [(1, 1), (1, 0), (3, 1), (3, 0)] {
        let mut group = Group::new(size);
        group.command(9);
        for (number, holds) in [(2, vec![None]), (3, vec![None]), (undone, vec![]), (2, vec![None]), (undone, vec![])] {
            group.report(0, number, false);
            assert_eq!(group.slot_outcome(), (9, holds), "{number} on {size} supers");
        }

        group.command(8);
        group.report(0, 2, false);
        assert_eq!(group.slot_outcome(), (8, vec![Some(Hold::LaterDecision)]));
    }
}

#[test]
fn neither_an_old_copy_nor_a_deletion_undoes_a_command() {
    for size in [1, 3] {
        let mut group = Group::new(size);
        group.edit_all(2);
        group.command(9);
        group.edit_all(0);
        assert_eq!(group.outcome(), (9, vec![]));

        group.edit_all(1);
        assert_eq!(group.outcome(), (9, vec![Some(Hold::LaterDecision)]));

        group.command(1);
        assert_eq!(group.outcome(), (1, vec![]));
        group.edit_all(2);
        assert_eq!(group.outcome(), (2, vec![]), "the command has handed the key back to the files");
    }
}

#[test]
fn a_pending_edit_ends_with_a_command_or_when_it_is_withdrawn() {
    let mut group = Group::new(1);
    group.report(0, 2, false);
    assert_eq!(group.outcome(), (1, vec![None]));

    group.command(9);
    for late in [group.stage(2).activation(), Operation::ChangeSettings(setting(2))] {
        assert!(group.operate(AuthMethod::File, late).is_err());
    }

    group.report(0, 3, false);
    group.edit(0, 2);
    assert_eq!(group.outcome(), (9, vec![]));
}

#[test]
fn an_edit_outlasts_an_automatic_return_that_cancels_its_activation() {
    let mut group = Group::with_files(FeatureLevel(15), 1);
    group.world.apply_quickly(Command::Join(group.world.join("A"))).reply.unwrap();
    group.settle(2, None);
    group.edit(0, 3);
    let notice = SettingChange { key: "guardrails.notice_rounds".into(), value: "50".into() };
    group.operate(AuthMethod::Socket, Operation::ChangeSettings(vec![notice])).unwrap();
    group.settle(2, None);

    group.edit(0, 2);
    group.settle(4, Some(FaultKind::Trap));
    assert_eq!(group.world.state.slot(Slot::Reward).row.target(), Some(group.policy(1).digest()));

    group.edit(0, 2);
    assert_eq!(group.outcome(), (2, vec![]));
}

#[test]
fn the_first_file_after_a_lost_disk_a_join_or_a_restore_is_no_edit() {
    let mut group = Group::new(3);
    group.edit_all(2);
    group.report(1, 7, true);
    group.seat(2);
    group.seat(3);
    group.edit(2, 8);
    assert_eq!(group.outcome(), (2, vec![]));
    group.edit(0, 8);
    assert_eq!(group.outcome(), (8, vec![]), "the new super had the edit first");

    let restore =
        Restore { genesis: Genesis([99; 16]), founder: super_of(0), now_ms: START_MS, level: FeatureLevel::NEWEST };
    group.world.apply(Command::Restore(Box::new(restore))).reply.unwrap();
    group.edit(0, 4);
    assert_eq!(group.outcome(), (8, vec![Some(Hold::FirstFiles)]));
    group.edit(0, 5);
    assert_eq!(group.outcome(), (5, vec![]));
}

#[test]
fn a_value_that_only_the_first_files_of_all_supers_have_is_reported() {
    let mut group = Group::new(3);
    for at in 0..3 {
        assert_eq!(group.outcome(), (1, vec![]));
        group.report(at, 7, true);
    }
    assert_eq!(group.outcome(), (1, vec![Some(Hold::FirstFiles)]));

    group.command(7);
    assert_eq!(group.outcome(), (7, vec![]));
    group.command(9);
    assert_eq!(group.outcome(), (9, vec![]), "the cluster has had the value of the files");
}

#[test]
fn a_rollback_cancels_an_edit_that_has_not_begun_and_the_next_one_returns_further() {
    let mut group = Group::new(1);
    group.settle(2, None);
    group.command(2);
    group.settle(2, None);
    group.edit(0, 3);

    for number in [2, 1, 1] {
        assert!(group.roll_back());
        group.edit(0, 3);
        assert_eq!(group.outcome(), (number, vec![]));
    }
}

#[test]
fn an_upgrade_alone_is_no_edit() {
    for (size, is_overruled) in [(1, false), (1, true), (3, false), (3, true)] {
        let mut group = Group::before_upgrade(size);
        if is_overruled {
            group.command(9);
        }
        let before = group.world.state.slot(Slot::Reward).row.clone();
        assert_eq!(group.outcome().1, []);

        group.world.raise_level(FeatureLevel::NEWEST);
        for release in [1, 2] {
            group.release = release;
            group.edit_all(1);
            assert_eq!((&group.world.state.slot(Slot::Reward).row, group.outcome().1), (&before, vec![]));
        }

        group.edit_all(0);
        assert_eq!(group.slot_outcome(), (if is_overruled { 9 } else { 1 }, vec![]));
        let expected = setting(if is_overruled { 9 } else { 0 });
        assert_eq!(group.world.state.latest_settings().value(SETTING).unwrap(), expected[0].value);
    }
}

#[test]
fn an_edit_during_the_upgrade_applies_on_a_single_super_and_is_held_in_a_group() {
    for (number, level) in [(2, FeatureLevel::NEWEST), (0, BEFORE_SLOT_RULES)] {
        let mut single = Group::before_upgrade(1);
        single.world.raise_level(level);
        single.edit(0, number);
        assert_eq!(single.outcome(), (number, vec![]));

        let mut group = Group::before_upgrade(3);
        let held = (1, vec![Some(Hold::UnknownAge)]);
        group.files[0] = number;
        assert_eq!(group.outcome(), held);
        assert!(group.operate(AuthMethod::File, Operation::ReadFile(Box::new(group.reading(0)))).is_err());

        group.world.raise_level(level);
        group.edit_all(number);
        assert_eq!(group.outcome(), held);
        group.command(number);
        assert_eq!(group.outcome(), (number, vec![]));
    }
}

#[test]
fn the_history_is_bounded_and_a_deletion_stays_a_return() {
    let mut group = Group::new(1);
    let mut sizes = BTreeSet::new();
    for number in 2..2 * FILE_VERSIONS as u64 {
        group.edit(0, number);
        sizes.insert(minicbor::to_vec(&group.world.state.settings.config_files).unwrap().len());
    }
    assert!(sizes.len() <= FILE_VERSIONS);

    group.command(999);
    group.edit(0, 0);
    assert_eq!(group.outcome(), (999, vec![]));
}

/// A person commits files, which reach each super in order, but late and with gaps.
#[test]
fn the_cluster_has_what_was_asked_for_last_or_reports_an_edit() {
    let mut cancellations = 0;
    for (seed, size) in (0..seeds(3, 24, 24)).zip([1, 3, 5].into_iter().cycle()) {
        let mut random = Random::new(seed);
        let mut group = Group::new(size);
        let mut commits = vec![1];
        let mut reached = vec![0; size];
        let mut asked = 1;
        let mut steps = Vec::new();
        let mut overruled = None;
        let mut has_unbegun_change = false;

        for step in 0..40 {
            let at = random.index(size);
            let before = group.target();
            let last = commits.len() - 1;
            let number = if random.below(4) == 0 { 10 + step } else { 1 + random.below(3) };
            let kind = random.below(8);
            let active = group.active();

            match kind {
                0 | 1 if number != commits[last] => {
                    // The same super gets each commit first, so that it sees every one as a change.
                    let is_new = !commits.contains(&number);
                    commits.push(number);
                    reached[0] = last + 1;
                    group.edit(0, number);
                    // Going back to the file that a command has overruled can just withdraw the edits since then.
                    let withdraws =
                        overruled == Some(number) && !group.is_unapplied(number) && group.target() == before;
                    asked = if withdraws { before } else { number };
                    assert!(!is_new || group.target() == number, "seed {seed}: {steps:?}");
                }
                2 => {
                    group.command(number);
                    (asked, overruled) = (number, Some(commits[last]));
                }
                3 if group.roll_back() => {
                    // Only a change that had not begun is undone.
                    assert!(!has_unbegun_change || group.target() == active, "seed {seed}: {steps:?}");
                    cancellations += u32::from(has_unbegun_change);
                    (asked, overruled) = (group.target(), Some(commits[last]));
                }
                4 => group.settle(2, None),
                _ => {
                    reached[at] += random.index(commits.len() - reached[at]);
                    group.edit(at, commits[reached[at]]);
                }
            }

            let (target, _) = group.outcome();
            if kind != 2 && kind != 3 && target != before {
                overruled = None;
            }
            has_unbegun_change = match kind {
                3 | 4 => false,
                // A return to the active policy has already undone the change.
                _ => target != active && (has_unbegun_change || target != before),
            };

            steps.push((kind, group.files.clone(), target));
            assert!(target == asked || target == before && group.is_unapplied(asked), "seed {seed}: {steps:?}");
        }
        group.world.check_consistency();
    }
    assert!(cancellations > 0, "no rollback has met a change that had not begun");
}
