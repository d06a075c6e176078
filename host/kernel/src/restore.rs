//! Turns a state from a backup into a new cluster. See `protocol.md#identity`.
//!
//! Wallets, earned points, standings, strikes, policy memories, settings and policies stay. The genesis is new, so
//! signatures for the original cluster are invalid in the new one, and both clusters can run side by side. The group
//! consists only of the super that restores the backup.
//!
//! Nodes follow the cluster automatically. The new cluster lists the genesis of each earlier incarnation. A node that
//! finds its genesis or an ancestor there knows that this cluster continues its own. The restore removes all members from
//! the queue, as a goodbye does, so that they are not judged before they return. Their return does not count as a join.
//! The pool stays, as an old one, until a service passes again.
//!
//! Whatever followed the backup is lost, unless a [`recovery`] applies it again. The [`report`] tells an admin which is which.

use crate::base::limits::ANCESTORS;
use crate::model::records::IncarnationEnd;
use crate::model::restore::{Difference, RestoreHistory, RestoreReport, Subject};
use crate::model::rounds::SeatRow;
use crate::{ChangeLogEntry, ChangeSubject, Effects, Feature, FeatureLevel, Rejection, Reply, Restore, Seat, State};

pub mod backup;
mod balances;
pub mod branches;
pub mod contents;
pub mod hold;
pub mod lineage;
mod losses;
pub mod memory;
pub mod missed;
mod payouts;
pub mod plan;
pub mod recovery;
pub mod report;
mod seals;

impl State {
    pub(crate) fn restore(&mut self, restore: &Restore, effects: &mut Effects) -> Result<Reply, Rejection> {
        let from = self.group.cluster.to_string();
        if restore.genesis == self.group.cluster.genesis {
            return Err(Rejection::AlreadyFounded);
        }
        // A key has one role at a time, so a member of the queue cannot become a super.
        if self.members.get(&restore.founder.node).is_some_and(|member| !member.hot.queue_state.is_out()) {
            return Err(Rejection::WrongRole);
        }

        let backup_ms = self.clock.stamp_ms;
        let open_losses = self.open_losses(restore.level);
        let now_ms = self.resume_time(restore.now_ms, effects);
        let record_facts = self.record_facts();
        let before = self.group.cluster.genesis;
        let founder = SeatRow::new(Seat(0), restore.founder.clone(), self.rounds.settled.next());
        self.group.create_again(restore.genesis, founder);

        let level_before = self.settings.set_level(self.settings.level.max(restore.level));
        self.restart_high_sequences(level_before);
        self.upgrade_checks(level_before);
        self.upgrade_hold(level_before);
        if restore.level.has(Feature::SharedMemory) {
            self.upgrade_memory(level_before);
        }
        self.begin_paid_lines(level_before);
        self.keep_restored_pool();
        self.forget_passes(u8::MAX);

        // A log can contain a restore by release 0.1.0. It is applied as that release did, so that all replicas agree.
        let mut history = None;
        let earlier_sets = if restore.level.has(Feature::RestoreHistory) {
            self.detach_members();
            let mut ancestors = self.ancestors().to_vec();
            ancestors.push(before);
            let surplus = ancestors.len().saturating_sub(ANCESTORS);
            ancestors.drain(..surplus);

            let report =
                RestoreReport { backup_ms, restored_ms: now_ms, recovered_until_ms: None, findings: Vec::new() };
            let recovers = restore.level.has(Feature::RestoreRecovery);
            let report = if recovers { Some(report) } else { None };
            let first_new_member = if recovers { Some(self.members.next_number) } else { None };
            history = Some(RestoreHistory {
                ancestors,
                returned: 0,
                report,
                first_new_member,
                confirmed: None,
                awaited: None,
            });
            self.records.validators.newest_earlier_sets(before)
        } else {
            None
        };

        self.restores.begin(history);

        // An approval may have been used after the backup was made.
        self.approvals.close_all_requests();
        self.attachments.reset();
        if !open_losses.is_empty() {
            self.report_differences(open_losses, effects);
        }

        // A permit may have been used, and any token revoked, after the backup was made.
        self.access.reset();
        self.forget_all_files();

        // The restoring super has pinged no member and compiled no policy yet.
        self.members.forget_pings(u8::MAX);
        self.policies.forget_readiness();

        // Signatures name the genesis of the original cluster. The batches and the set are therefore dropped.
        self.records.reset();
        if restore.level.has(Feature::KeptRecords) {
            let end = IncarnationEnd::of_restore(restore.now_ms.max(backup_ms));
            let end = if restore.level.has(Feature::IncarnationEnds) { Some(end) } else { None };
            self.records.recover_facts(record_facts.with_end(before, end), end, self.settings.level);
        } else {
            self.records.recover_sets(earlier_sets);
        }

        self.policies.remove_all_uploads();

        let to = self.group.cluster.to_string();
        effects.add_change(ChangeLogEntry { now_ms, ..ChangeLogEntry::new(ChangeSubject::Restore, from, to) });
        Ok(Reply::Done)
    }

    /// What holds the payouts of this state. A restore at that level ends the hold, so its report must name the cause.
    fn open_losses(&self, level: FeatureLevel) -> Vec<Difference> {
        let unconfirmed = || Difference::lost(Subject::Restores, &self.group.cluster, "");
        if !level.has(Feature::LostHistory) {
            return Vec::from_iter(self.holds_payouts().then(unconfirmed));
        }

        let mut losses = self.history_losses();
        losses.extend(self.unconfirmed_restore().map(|_| unconfirmed()));
        losses
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::members::{Hello, HelloRejection};
    use crate::model::records::{EarlierSets, Validator};
    use crate::transcripts::world::{SimulatedRound, World, node};
    use crate::{
        ClusterId, Command, Digest, Genesis, Leave, Operation, RaiseLevel, SettingChange, Settings, Standing, Super,
    };

    fn restore_at(founder: &str, genesis: u8, level: FeatureLevel) -> Command {
        let founder = Super { node: node(founder), name: founder.to_lowercase(), address: "b:1".into() };
        Command::Restore(Box::new(Restore { genesis: Genesis([genesis; 16]), founder, now_ms: 0, level }))
    }

    fn restore(founder: &str, genesis: u8) -> Command {
        restore_at(founder, genesis, FeatureLevel::NEWEST)
    }

    fn with_members(settings: Settings, names: &[&str]) -> World {
        let mut world = World::create(settings, &["flat", "strikes"]);
        for name in names {
            let join = world.join(name);
            world.apply(Command::Join(join)).reply.unwrap();
        }
        world.settle(&SimulatedRound::default());
        world.settle(&SimulatedRound::default());
        world
    }

    #[test]
    fn a_restore_keeps_balances_and_decisions_and_changes_the_genesis() {
        let mut world = with_members(Settings::default(), &["A", "B"]);
        let before = world.state.clone();
        assert!(world.apply(restore("new", 99)).reply.is_ok());
        world.check_consistency();

        let old = &before.meta();
        let new = &world.state.meta();
        assert_eq!((&new.cluster.id, new.cluster.genesis), (&old.cluster.id, Genesis([99; 16])));
        assert_eq!(
            (new.settled, new.term, new.issued, new.treasury),
            (old.settled, old.term, old.issued, old.treasury)
        );
        assert_eq!((&new.settings, new.settings_version), (&old.settings, old.settings_version));
        assert_eq!((new.seats.len(), new.seats[0].holder.node, new.leader), (1, node("new"), None));
        assert_eq!((world.state.sum(), world.state.ledger.wallets.clone()), (0, before.ledger.wallets.clone()));

        for (key, member) in world.state.members.iter() {
            let was = &before.members[key].hot;
            assert_eq!(
                (member.hot.earned, member.hot.standing, member.hot.strikes),
                (was.earned, was.standing, was.strikes)
            );
            assert_eq!(member.hot.last_pinged_by, 0, "the earlier super pinged nobody in this cluster");
        }

        for slot in [0, 1] {
            assert_eq!(
                world.state.policies.slots[slot].row, before.policies.slots[slot].row,
                "the same policies decide"
            );
            assert_eq!(world.state.policies.slots[slot].memory, before.policies.slots[slot].memory);
        }
        assert!(world.state.policies.values().all(|row| row.ready_seats.is_empty()), "the new super must compile them");
    }

    #[test]
    fn the_same_genesis_or_a_members_key_is_refused() {
        let mut world = World::create(Settings::default(), &["flat", "strikes"]);
        let join = world.join("A");
        world.apply(Command::Join(join));
        world.settle(&SimulatedRound::default());
        let genesis = world.state.group.cluster.genesis.0[0];
        let before = world.state.group.seats.clone();
        assert_eq!(world.apply(restore("new", genesis)).reply, Err(Rejection::AlreadyFounded));
        assert_eq!(world.apply(restore("A", 99)).reply, Err(Rejection::WrongRole));
        assert_eq!(world.state.group.seats, before);
        assert!(restore("new", 99).is_leader_only(), "other nodes cannot submit it");
    }

    /// Reads a value from the config file of the only super, and returns the value that then applies.
    fn read_file_setting(world: &mut World, value: &str) -> u64 {
        let change = SettingChange { key: "round.grace_rounds".into(), value: value.into() };
        world.operate("", Operation::ApplyFileSettings(vec![change])).reply.unwrap();
        (0..2).for_each(|_| drop(world.settle(&SimulatedRound::default())));
        world.state.settings.active.grace_rounds
    }

    #[test]
    fn at_level_1_the_file_of_another_super_changes_nothing_until_it_is_changed() {
        let mut world = World::at_level(FeatureLevel(0), Settings::default(), &["flat", "strikes"]);
        assert_eq!(read_file_setting(&mut world, "4"), 4, "the founder's file, at feature level 0");
        world.apply(Command::RaiseLevel(RaiseLevel { level: FeatureLevel::ONE, now_ms: 0 }));
        assert_eq!(read_file_setting(&mut world, "5"), 5, "the founder's file, still the only super");

        assert!(world.apply(restore("super", 99)).reply.is_ok());
        assert!(!world.state.follows_file());
        assert_eq!(
            read_file_setting(&mut world, "9"),
            5,
            "a restored cluster keeps its settings, also under the same key"
        );
        assert_eq!(read_file_setting(&mut world, "9"), 5);
        assert_eq!(read_file_setting(&mut world, "8"), 8, "the file has changed");

        let supers = |names: &[&str], index| {
            let member = |name: &&str| Super { node: node(name), name: (*name).into(), address: "a:1".into() };
            crate::testing::update_supers(index, names.iter().map(member).collect(), 0)
        };
        world.apply(supers(&["super", "b"], 1_000));
        assert_eq!(read_file_setting(&mut world, "7"), 8, "config files have no effect in a group");
        world.apply(supers(&["b"], 1_001));
        assert_eq!(read_file_setting(&mut world, "6"), 8, "the remaining super has another file");
        assert_eq!(read_file_setting(&mut world, "5"), 5);
    }

    #[test]
    fn members_are_judged_only_after_their_return() {
        let mut settings = Settings::default();
        for (key, value) in [("guardrails.joins_round", "1"), ("guardrails.joins_group_round", "1")] {
            settings.set_unchecked(key, value).unwrap();
        }

        let mut world = World::create(settings, &["flat", "strikes"]);
        for name in ["A", "B", "C", "banned"] {
            let join = world.join(name);
            world.apply(Command::Join(join)).reply.unwrap();
            world.settle(&SimulatedRound::default());
        }
        world.settle(&SimulatedRound { down: [node("C")].into(), ..SimulatedRound::default() });
        world.operate("by hand", Operation::Ban { node: node("banned"), rounds: 50 });
        world.settle(&SimulatedRound::default());

        let before = world.state.clone();
        world.apply(restore("new", 99)).reply.unwrap();
        world.check_consistency();
        assert!(world.state.members.queue.is_empty());
        for _ in 0..10 {
            world.settle(&SimulatedRound::default());
        }

        let assert_unchanged = |world: &World, name: &str| {
            let was = &before.members[&node(name)].hot;
            let now = &world.state.members[&node(name)].hot;
            assert_eq!(
                (now.standing, now.strikes, now.earned, now.age, now.until),
                (was.standing, was.strikes, was.earned, was.age, was.until),
                "{name}"
            );
        };
        ["A", "B", "C", "banned"].into_iter().for_each(|name| assert_unchanged(&world, name));
        assert_eq!(world.state.policies.slots[1].memory, before.policies.slots[1].memory);

        let banned = world.join("banned");
        assert!(matches!(world.apply(Command::Join(banned)).reply, Err(Rejection::Banned { .. })));

        // All return in one round although only one join is allowed, and a new member can still join.
        for name in ["A", "B", "C", "new-one"] {
            let join = world.join(name);
            world.apply(Command::Join(join)).reply.unwrap();
        }
        let late = world.join("too-late");
        assert_eq!(world.apply(Command::Join(late)).reply, Err(Rejection::SlowDown));

        // A return does not count as a join, so leaving again before the settlement does not free one.
        world.apply(Command::Leave(Leave { node: node("B"), now_ms: world.now_ms })).reply.unwrap();
        assert_eq!(world.state.members.joins, 1);
        world.settle(&SimulatedRound::default());
        world.check_consistency();
        assert_eq!(world.state.members.queue.len(), 3);
        assert_eq!(world.state.members[&node("A")].hot.standing, Standing::Good);
    }

    #[test]
    fn a_node_of_an_earlier_incarnation_learns_the_ancestors() {
        let mut world = with_members(Settings::default(), &["A"]);
        let first = world.state.group.cluster.clone();
        let join = world.join("A");
        let mut hello = Hello {
            source_port: join.port,
            join,
            cluster: first.to_string(),
            port_taken: false,
            busy_ms: None,
            advertises_loopback: true,
        };
        let ancestors = |world: &World, hello: &Hello| match world.state.check_hello(hello) {
            Err(HelloRejection::WrongCluster { ancestors, .. }) => ancestors,
            other => panic!("{other:?}"),
        };

        world.apply(restore("new", 99)).reply.unwrap();
        assert_eq!(ancestors(&world, &hello), [first.genesis]);
        world.apply(restore("new", 100)).reply.unwrap();
        assert_eq!(ancestors(&world, &hello), [first.genesis, Genesis([99; 16])]);

        hello.cluster = ClusterId { genesis: Genesis([7; 16]), ..first.clone() }.to_string();
        assert_eq!(ancestors(&world, &hello), [first.genesis, Genesis([99; 16])], "another restore of the backup");
        for stranger in ["other", "other#63636363636363636363636363636363"] {
            hello.cluster = stranger.into();
            assert_eq!(ancestors(&world, &hello), [], "{stranger}");
        }

        for genesis in 101..=130 {
            world.apply(restore("new", genesis)).reply.unwrap();
        }
        assert_eq!(world.state.ancestors().len(), ANCESTORS);
        assert_eq!(world.state.ancestors().last(), Some(&Genesis([129; 16])));
    }

    #[test]
    fn earlier_sets_of_validators_are_kept() {
        let mut world = with_members(Settings::default(), &[]);
        let first = world.state.group.cluster.genesis;
        let validator = Validator { node: node("V"), name: "v".into(), address: "v:1".into(), has_connected: false };
        world.operate("", Operation::AddValidator(validator));
        let sets = world.state.records.validators.sets.clone();

        world.apply(restore("new", 99)).reply.unwrap();
        world.check_consistency();
        let validators = &world.state.records.validators;
        assert_eq!((validators.version, validators.set.len()), (0, 0), "validators must be added again");
        assert_eq!(
            validators.earlier_sets(),
            [EarlierSets { end: validators.restore_end, ..EarlierSets::new(first, sets) }]
        );
    }

    #[test]
    fn a_request_that_the_restore_undoes_can_be_repeated() {
        let mut world = with_members(Settings::default(), &["A"]);
        let validator = Validator { node: node("V"), name: "v".into(), address: "v:1".into(), has_connected: false };
        let add = Operation::AddValidator(validator);
        let class = Operation::SetClass { node: node("A"), class: 1 };
        let validator_key = Digest::of(b"validator");
        let class_key = Digest::of(b"class");
        world.operate_once(validator_key, None, add.clone()).reply.unwrap();
        world.operate_once(class_key, None, class).reply.unwrap();

        world.apply(restore("new", 99)).reply.unwrap();
        let is_answered = |key| world.state.answered_request(&key).is_some();
        assert_eq!((is_answered(validator_key), is_answered(class_key)), (false, true));

        world.operate_once(validator_key, None, add).reply.unwrap();
        assert_eq!(world.state.records.validators.set.len(), 1);
    }

    #[test]
    fn a_restore_by_release_0_1_0_is_replayed_as_it_was() {
        let mut world = World::at_level(FeatureLevel(0), Settings::default(), &[]);
        world.apply(Command::Join(world.join("A"))).reply.unwrap();
        world.settle(&SimulatedRound::default());
        let queue = world.state.members.queue.clone();
        world.apply(restore_at("new", 99, FeatureLevel::default())).reply.unwrap();
        assert_eq!((world.state.members.queue.clone(), world.state.restores.history.clone()), (queue, None));
    }
}
