//! Tests the order of writes. An entry is written to the log before the state, and the committed position only together
//! with its entry or later. All committed entries are applied together.

use std::sync::{Arc, Mutex};

use kernel::model::rounds::Report;
use kernel::{Answer, ClusterEvent, Command, FeatureLevel, LogIndex, RoundId, Settle, SlotDecision, Term};
use openraft::storage::{IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::{EntryPayload, RaftLogReader};
use store::lossy::{Failure, LossyDisk, Power};
use store::{Disk, LogFile, LogPosition, SpoolLocation};

use super::{Disks, create_cluster, identity, join, newest_level};
use crate::types::{RaftEntry, raft_place};
use crate::{Batch, BlockingMode, OpenReplica, Watcher};

pub(super) fn entry(index: u64) -> RaftEntry {
    let command = match index {
        1 => create_cluster(),
        2 => newest_level(),
        _ => join(index),
    };
    let payload = if index == 0 { EntryPayload::Blank } else { EntryPayload::Normal(command.into()) };
    RaftEntry { log_id: raft_place(LogPosition { term: 1, index }), payload }
}

pub(super) async fn append(opened: &mut OpenReplica, indexes: std::ops::Range<u64>) {
    opened.log.append(indexes.map(entry), IOFlushed::noop()).await.unwrap();
}

pub(super) async fn commit(opened: &mut OpenReplica, index: u64) {
    opened.log.save_committed(Some(entry(index).log_id)).await.unwrap();
}

pub(super) async fn apply(opened: &mut OpenReplica, indexes: std::ops::Range<u64>) -> std::io::Result<()> {
    opened.machine.apply(tokio_stream::iter(indexes.map(|index| Ok((entry(index), None))))).await
}

#[derive(Default)]
struct Recorder(Mutex<Vec<Batch>>);

impl Watcher for Recorder {
    fn on_applied(&self, batch: &Batch) {
        self.0.lock().unwrap().push(batch.clone());
    }

    fn on_events(&self, _: Vec<ClusterEvent>) {}
}

pub(super) fn index(opened: &OpenReplica) -> Option<u64> {
    opened.machine.last_applied().applied.map(|place| place.index)
}

#[tokio::test]
async fn all_committed_entries_are_applied_together() {
    let disks = Disks::memory();
    let recorder = Arc::new(Recorder::default());
    let files = disks.files();
    let mut opened =
        files.start(identity(0), SpoolLocation::memory(), BlockingMode::Inline, Arc::clone(&recorder) as _).unwrap();

    append(&mut opened, 0..30).await;
    commit(&mut opened, 19).await;
    apply(&mut opened, 0..2).await.unwrap();
    assert_eq!(index(&opened), Some(19), "entries after 19 are not committed and may still be truncated");

    let state = opened.machine.read(Clone::clone);
    apply(&mut opened, 2..10).await.unwrap();
    apply(&mut opened, 10..20).await.unwrap();
    assert_eq!(opened.machine.read(Clone::clone), state);
    assert_eq!(recorder.0.lock().unwrap().len(), 1, "all 20 entries in one transaction");

    commit(&mut opened, 25).await;
    apply(&mut opened, 20..22).await.unwrap();
    commit(&mut opened, 29).await;
    // The first four entries are already applied, so they are only answered. The last four are new.
    apply(&mut opened, 22..30).await.unwrap();
    assert_eq!((index(&opened), recorder.0.lock().unwrap().len()), (Some(29), 3));
    assert!(apply(&mut opened, 28..30).await.is_err(), "nothing is applied or answered twice");
}

#[tokio::test]
async fn the_committed_position_is_stored_after_its_entries() {
    let disks = Disks::memory();
    let mut opened = disks.start(BlockingMode::Inline);
    commit(&mut opened, 5).await;
    append(&mut opened, 0..4).await;
    drop(opened);
    assert_eq!(
        LogFile::open(&disks.log).unwrap().1.committed,
        None,
        "a start would look for entries that are not there"
    );

    let mut opened = disks.start(BlockingMode::Inline);
    commit(&mut opened, 5).await;
    append(&mut opened, 4..8).await;
    drop(opened);
    assert_eq!(LogFile::open(&disks.log).unwrap().1.committed, Some(LogPosition { term: 1, index: 5 }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_is_never_ahead_of_its_own_log() {
    let power = Arc::new(Power::default());
    let disks = Disks { log: Disk::lossy(&LossyDisk::new(&power)), state: Disk::lossy(&LossyDisk::new(&power)) };
    let mut opened = disks.start(BlockingMode::OnThreads);
    append(&mut opened, 0..4).await;
    commit(&mut opened, 3).await;
    apply(&mut opened, 0..4).await.unwrap();

    power.fail_at(1, Failure::PowerCut);
    // A majority has these entries, but this replica's own disk does not.
    append(&mut opened, 4..8).await;
    commit(&mut opened, 7).await;
    assert!(apply(&mut opened, 4..8).await.is_err());
    assert_eq!(index(&opened), Some(3));
    assert_eq!({ opened.log.get_log_reader().await }.try_get_log_entries(4..8).await.unwrap().len(), 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_waits_for_earlier_changes_of_the_log() {
    let mut from = Disks::memory().start(BlockingMode::Inline);
    append(&mut from, 0..20).await;
    commit(&mut from, 19).await;
    apply(&mut from, 0..20).await.unwrap();

    let power = Arc::new(Power::default());
    let disks = Disks { log: Disk::lossy(&LossyDisk::new(&power)), state: Disk::lossy(&LossyDisk::new(&power)) };
    for fails in [false, true] {
        let mut opened = disks.start(BlockingMode::OnThreads);
        let snapshot = from.machine.get_current_snapshot().await.unwrap().unwrap();
        if fails {
            append(&mut from, 20..30).await;
            commit(&mut from, 29).await;
            apply(&mut from, 20..30).await.unwrap();
            power.fail_at(1, Failure::PowerCut);
        } else {
            append(&mut opened, 0..4).await;
        }

        opened.log.truncate_after(Some(entry(1).log_id)).await.unwrap();
        let before = index(&opened);
        let installed = opened.machine.install_snapshot(&snapshot.meta, snapshot.snapshot).await;
        assert_eq!(installed.is_err(), fails);
        assert_eq!(index(&opened), if fails { before } else { Some(19) });

        drop((opened.log, opened.machine));
        opened.log_end.wait().await;
    }
}

/// The settlement of a round in a cluster without members.
fn settle(round: u64) -> Command {
    fn no_decision<T>() -> SlotDecision<T> {
        SlotDecision { policy: None, input: None, answer: Answer::NotCalled, fuel: 0 }
    }

    let round = RoundId(round);
    let term = Term(0);
    let report = Report { round, term, ..Report::default() };
    Command::Settle(Box::new(Settle {
        round,
        term,
        now_ms: 1_700_000_000_000 + round.0,
        settings_version: 1,
        report,
        partials: Vec::new(),
        ban: no_decision(),
        reward: no_decision(),
        engine: "none".into(),
        state_index: LogIndex(1),
    }))
}

#[tokio::test]
async fn the_daily_sums_do_not_depend_on_which_entries_are_applied_together() {
    let raise = kernel::testing::raise_level(FeatureLevel::SIX, 0);
    let commands = [create_cluster(), settle(1), settle(2), raise, settle(3)];
    let entries = (0..).zip([None].into_iter().chain(commands.map(Some))).map(|(index, command)| {
        let payload = command.map_or(EntryPayload::Blank, |command| EntryPayload::Normal(command.into()));
        RaftEntry { log_id: raft_place(LogPosition { term: 1, index }), payload }
    });
    let entries: Vec<_> = entries.collect();

    for together in 1..=entries.len() {
        let mut opened = Disks::memory().start(BlockingMode::Inline);
        for batch in entries.chunks(together) {
            let batch = batch.iter().map(|entry| Ok((entry.clone(), None)));
            opened.machine.apply(tokio_stream::iter(batch)).await.unwrap();
        }
        let days = opened.machine.store().presence_days().unwrap();
        assert_eq!(days.iter().map(|day| day.rounds).sum::<u64>(), 1, "{together} together");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_catches_up_stores_a_keyframe_for_every_256_rounds() {
    let disks = Disks::memory();
    for (blocking, rounds) in [(BlockingMode::OnThreads, 1..900), (BlockingMode::Inline, 900..1_300)] {
        let mut opened = disks.start(blocking);
        let store = Arc::clone(opened.machine.store());

        let mut commands = vec![(0, None), (1, Some(create_cluster())), (2, Some(newest_level()))];
        commands.retain(|_| rounds.start == 1);
        commands.extend(rounds.map(|round| (round + 2, Some(settle(round)))));
        let entries = commands.into_iter().map(|(index, command)| {
            let payload = command.map_or(EntryPayload::Blank, |command| EntryPayload::Normal(command.into()));
            RaftEntry { log_id: raft_place(LogPosition { term: 1, index }), payload }
        });

        opened.machine.apply(tokio_stream::iter(entries.map(|entry| Ok((entry, None))))).await.unwrap();
        assert_eq!(
            opened.machine.read(|state| state.rounds.settled.0) + 2,
            opened.machine.read(|state| state.group.applied.0)
        );

        drop((opened.log, opened.machine));
        opened.log_end.wait().await;
        assert_eq!(Arc::strong_count(&store), 1, "the store is no longer in use");

        let interval = |index: LogIndex| index.0.saturating_sub(2) / store::KEYFRAME_ROUNDS;
        let intervals: Vec<u64> = store.replay_starts().unwrap().into_iter().map(interval).collect();
        assert_eq!(intervals, Vec::from_iter(0..=interval(store.load().unwrap().group.applied)));
    }
}

#[test]
fn large_clusters_store_keyframes_more_often() {
    for (members, expected) in [(5_999, vec![256]), (6_000, vec![128, 256]), (12_000, vec![64, 128, 192, 256])] {
        let due = (1..=256).filter(|round| {
            let Command::Settle(mut settlement) = settle(*round) else { panic!("no settlement") };
            settlement.report.presence = vec![0; members];
            let payload = EntryPayload::Normal(Command::Settle(settlement).into());
            crate::keyframes::is_due_after(&RaftEntry { payload, ..entry(0) })
        });
        assert_eq!(due.collect::<Vec<_>>(), expected, "{members} members");
    }
}

#[tokio::test]
async fn entries_in_the_state_are_never_truncated() {
    let mut opened = Disks::memory().start(BlockingMode::Inline);
    append(&mut opened, 0..10).await;
    apply(&mut opened, 0..6).await.unwrap();
    opened.log.truncate_after(Some(entry(5).log_id)).await.unwrap();
    let error = opened.log.truncate_after(Some(entry(3).log_id)).await.unwrap_err();
    assert!(error.to_string().contains("after 3 than this replica, which has committed entries up to 5"), "{error}");
    assert!(opened.progress.exclusion().is_some());
}

#[tokio::test]
async fn the_last_entry_is_known_after_truncating_and_purging() {
    let disks = Disks::memory();
    let last = |index| Some(LogPosition { term: 1, index });
    let at = |index| entry(index).log_id;

    let mut opened = disks.start(BlockingMode::Inline);
    append(&mut opened, 0..10).await;
    opened.log.truncate_after(Some(at(20))).await.unwrap();
    drop(opened);
    assert_eq!(LogFile::open(&disks.log).unwrap().1.last, last(9), "there is nothing to truncate");

    let mut opened = disks.start(BlockingMode::Inline);
    apply(&mut opened, 0..6).await.unwrap();
    opened.log.purge(at(5)).await.unwrap();
    opened.log.truncate_after(Some(at(7))).await.unwrap();
    drop(opened);
    assert_eq!(LogFile::open(&disks.log).unwrap().1.last, last(7));

    let mut opened = disks.start(BlockingMode::Inline);
    opened.log.truncate_after(Some(at(5))).await.unwrap();
    drop(opened);
    assert_eq!(LogFile::open(&disks.log).unwrap().1.last, last(5), "the last purged entry");

    let mut opened = disks.start(BlockingMode::Inline);
    opened.log.truncate_after(None).await.unwrap();
    opened.log.purge(at(9)).await.unwrap();
    drop(opened);
    assert_eq!(LogFile::open(&disks.log).unwrap().1.last, last(9), "purging moves the end of an empty log");
}

#[tokio::test]
async fn no_entry_is_skipped() {
    let mut opened = Disks::memory().start(BlockingMode::Inline);
    append(&mut opened, 0..7).await;
    apply(&mut opened, 0..4).await.unwrap();
    let error = apply(&mut opened, 5..7).await.unwrap_err();
    assert_eq!((error.to_string().as_str(), index(&opened)), ("entry 5 cannot be applied after entry 3", Some(3)));
}
