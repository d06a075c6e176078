//! A replica loses power at a random moment, on both of its disks at once. All acknowledged entries and votes must
//! still be there, and the state must match the log.

use std::ops::Range;
use std::sync::Arc;

use kernel::base::random::Random;
use kernel::{LogIndex, State};
use openraft::storage::{IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::TypeConfigExt as _;
use openraft::{EntryPayload, RaftLogReader, RaftSnapshotBuilder, StorageHelper};
use store::lossy::{Failure, LossyDisk, Power};
use store::{Disk, LogPosition, Membership, SpoolLocation, Store, Vote};
use test_support::seeds;

use super::{Disks, PLENTY, create_cluster, identity, join, newest_level, replica, start_term};
use crate::types::{RaftEntry, Types, place, raft_membership, raft_place, raft_vote, vote};
use crate::{BlockingMode, OpenReplica, ReplicaFiles};

/// Runs random operations on a replica, and records which of them were acknowledged.
struct Driver {
    random: Random,
    term: u64,
    /// All entries of the log from 0 on, without truncated ones.
    entries: Vec<RaftEntry>,
    /// Number of entries, from the first on, that were acknowledged.
    flushed: usize,
    /// Number of committed entries.
    committed: usize,
    /// Number of applied entries.
    applied: usize,
    /// Number of entries in the last checkpoint that was reported as complete.
    checkpointed: usize,
    vote: Option<Vote>,
    /// A vote that was sent to the log, but not acknowledged.
    pending_vote: Option<Vote>,
    purged: Option<LogPosition>,
    /// Copies of the log from before each truncation that may not be on disk yet. After a power cut, the log may match
    /// one of them.
    before_truncation: Vec<Vec<RaftEntry>>,
}

impl Driver {
    fn new(seed: u64) -> Self {
        Self {
            random: Random::new(seed),
            term: 1,
            entries: Vec::new(),
            flushed: 0,
            committed: 0,
            applied: 0,
            checkpointed: 0,
            vote: None,
            pending_vote: None,
            purged: None,
            before_truncation: Vec::new(),
        }
    }

    fn entry(&mut self) -> RaftEntry {
        let index = self.entries.len() as u64;
        let payload = match (index, self.random.below(10)) {
            (0, _) | (_, 0) => {
                let voters = (0..=self.random.below(3)).collect::<Vec<_>>();
                let replicas = voters.iter().map(|id| (*id, replica(*id))).collect();
                EntryPayload::Membership(raft_membership(Membership { voters: vec![voters], replicas }).unwrap())
            }
            (1, _) => EntryPayload::Normal(create_cluster().into()),
            (2, _) => EntryPayload::Normal(newest_level().into()),
            (_, 1) => EntryPayload::Blank,
            (_, 2) => EntryPayload::Normal(start_term(index).into()),
            _ => EntryPayload::Normal(join(self.random.below(500)).into()),
        };
        RaftEntry { log_id: raft_place(LogPosition { term: self.term, index }), payload }
    }

    /// Runs random operations until the power fails, or for this number of steps.
    async fn run(&mut self, opened: &mut OpenReplica, steps: u64) -> std::io::Result<()> {
        for _ in 0..steps {
            match self.random.below(13) {
                0 => {
                    let new_vote = Vote { term: self.term + 1, replica: self.random.below(3), committed: false };
                    self.pending_vote = Some(new_vote);
                    opened.log.save_vote(&raft_vote(new_vote)).await?;
                    (self.vote, self.pending_vote, self.term) = (Some(new_vote), None, new_vote.term);
                }
                1 => self.truncate(opened).await?,
                2 => self.purge(opened).await?,
                3..7 => self.append(opened).await?,
                7 => {
                    opened.machine.get_snapshot_builder().await.build_snapshot().await?;
                    self.checkpointed = self.applied;
                }
                8 => {
                    let stored = opened.machine.store().load().map_err(std::io::Error::other)?;
                    assert!(opened.machine.read(|state| *state == stored), "readers see all applied entries");
                }
                _ => self.apply(opened).await?,
            }
        }
        Ok(())
    }

    /// Sends one to three appends before it waits for the first.
    async fn append(&mut self, opened: &mut OpenReplica) -> std::io::Result<()> {
        let mut waiting = Vec::new();
        for _ in 0..=self.random.below(3) {
            let (flushed, done) = Types::oneshot();
            let mut batch = Vec::new();
            for _ in 0..=self.random.below(4) {
                let entry = self.entry();
                batch.push(entry.clone());
                self.entries.push(entry);
            }

            let first = batch[0].log_id.index;
            let last = self.entries.len();
            opened.log.append(batch.clone(), IOFlushed::signal(flushed)).await?;
            let read = opened.log.get_log_reader().await.try_get_log_entries(first..).await?;
            assert_eq!(read, batch, "entries can be read at once");
            waiting.push((done, last));
        }

        for (done, last) in waiting {
            done.await.unwrap()?;
            self.flushed = last;
            self.before_truncation.clear();
        }
        Ok(())
    }

    async fn truncate(&mut self, opened: &mut OpenReplica) -> std::io::Result<()> {
        let remaining = self.committed + self.random.below((self.entries.len() - self.committed) as u64 + 1) as usize;
        if remaining < self.entries.len() && remaining > 0 {
            self.before_truncation.push(self.entries.clone());
            self.entries.truncate(remaining);
            self.flushed = self.flushed.min(remaining);
            self.term += 1;
            let last = self.entries.last().map(|entry| entry.log_id);
            opened.log.truncate_after(last).await?;
        }
        Ok(())
    }

    async fn purge(&mut self, opened: &mut OpenReplica) -> std::io::Result<()> {
        let to = self.random.below(self.applied as u64 + 1) as usize;
        let purged = self.purged.map_or(0, |place| place.index as usize + 1);
        if to > purged {
            let last = self.entries[to - 1].log_id;
            self.purged = Some(place(&last));
            opened.log.purge(last).await?;
        }
        Ok(())
    }

    async fn apply(&mut self, opened: &mut OpenReplica) -> std::io::Result<()> {
        self.committed += self.random.below((self.flushed - self.committed) as u64 + 1) as usize;
        let committed = self.entries[..self.committed].last().map(|entry| entry.log_id);
        opened.log.save_committed(committed).await?;

        if self.applied < self.committed {
            let read = opened.log.get_log_reader().await;
            let range = self.applied as u64..self.committed as u64;
            let entries = { read }.try_get_log_entries(range).await?;
            assert_eq!(entries, self.entries[self.applied..self.committed]);
            let items = entries.into_iter().map(|entry| Ok((entry, None)));
            opened.machine.apply(tokio_stream::iter(items)).await?;
            self.applied = self.committed;
        }
        Ok(())
    }

    /// The state after applying these entries.
    fn replay(&self, entries: usize) -> State {
        let mut state = State::default();
        for entry in &self.entries[..entries] {
            if let EntryPayload::Normal(command) = &entry.payload {
                let _ = state.apply(LogIndex(entry.log_id.index), command);
            }
        }
        state
    }

    /// Checks the state after a start, and continues from it.
    async fn check(&mut self, opened: &mut OpenReplica) -> Result<(), String> {
        let ensure = |holds: bool, message: &str| if holds { Ok(()) } else { Err(message.to_owned()) };
        let (applied, _) = opened.machine.applied_state().await.map_err(|error| error.to_string())?;
        let applied = applied.map_or(0, |place| place.index as usize + 1);
        ensure(applied >= self.checkpointed, "a checkpoint is lost")?;
        ensure(applied <= self.committed, "more is applied than was committed")?;

        let read =
            opened.log.get_log_reader().await.try_get_log_entries(0..).await.map_err(|error| error.to_string())?;
        let stored_vote = { opened.log.get_log_reader().await }.read_vote().await.unwrap().as_ref().map(vote);
        ensure(stored_vote == self.vote || stored_vote == self.pending_vote, "the vote is wrong")?;

        let purged = opened.log.get_log_state().await.unwrap().last_purged_log_id.map_or(0, |p| p.index as usize + 1);
        ensure(purged <= applied, "more is purged than applied")?;
        let first = read.first().map_or(purged, |entry| entry.log_id.index as usize);
        ensure(first == purged, "the log does not begin after the purged entries")?;
        let end = purged + read.len();
        ensure(end >= self.flushed, "acknowledged entries are missing")?;

        let matches = |entries: &[RaftEntry]| end <= entries.len() && read == entries[purged..end];
        let mut candidates = std::mem::take(&mut self.before_truncation);
        candidates.push(self.entries.clone());
        let matching = candidates.into_iter().rev().find(|entries| matches(entries));
        self.entries = matching.unwrap_or_default();
        ensure(matches(&self.entries), "the entries differ from those that were appended")?;

        // The leader reports again what is committed. The replica's own disks must then be enough.
        let last_applied = self.entries.get(..self.applied).ok_or("applied entries are missing")?.last();
        let committed = opened.log.read_committed().await.unwrap().max(last_applied.map(|entry| entry.log_id));
        opened.log.save_committed(committed).await.unwrap();
        let mut machine = opened.machine.clone();
        StorageHelper::new(&mut opened.log, &mut machine)
            .with_id(0)
            .get_initial_state()
            .await
            .map_err(|e| e.to_string())?;

        let (applied, _) = machine.applied_state().await.unwrap();
        let applied = applied.map_or(0, |place| place.index as usize + 1);
        ensure(applied <= self.committed, "more is applied than was committed")?;
        ensure(applied >= self.applied, "an entry that was applied before the power cut is lost")?;
        ensure(machine.read(|state| *state == self.replay(applied)), "the state does not match the log")?;

        self.entries.truncate(end);
        (self.flushed, self.applied) = (end, applied);
        (self.vote, self.pending_vote, self.purged) = (stored_vote, None, read_purged(opened).await);
        self.term = self.term.max(stored_vote.map_or(0, |vote| vote.term)) + 1;
        Ok(())
    }
}

async fn read_purged(opened: &mut OpenReplica) -> Option<LogPosition> {
    opened.log.get_log_state().await.unwrap().last_purged_log_id.as_ref().map(place)
}

fn open(disks: &Disks, blocking: BlockingMode) -> Result<OpenReplica, String> {
    let store = Store::open(&disks.state, PLENTY).map_err(|error| format!("open: {error:?}"))?;
    let files = ReplicaFiles::open(&disks.log, Arc::new(store)).map_err(|error| format!("open: {error:?}"))?;
    let opened = files.start(identity(0), SpoolLocation::memory(), blocking, Arc::new(()));
    opened.map_err(|error| format!("start: {error:?}"))
}

/// Starts, runs and loses power repeatedly. Returns the number of power cuts, or the check that failed.
async fn crash_repeatedly(seed: u64, blocking: BlockingMode, failure: Failure, count: u64) -> Result<u64, String> {
    let power = Arc::new(Power::default());
    let log = LossyDisk::new(&power);
    let state = LossyDisk::new(&power);
    let disks = Disks { log: Disk::lossy(&log), state: Disk::lossy(&state) };
    let mut driver = Driver::new(seed);
    let mut cuts = 0;

    for run in 0..count {
        if driver.random.below(3) == 0 {
            // The power can fail during the start too.
            power.fail_at(1 + driver.random.below(12), failure);
            if let Ok(mut opened) = open(&disks, blocking) {
                let _ = StorageHelper::new(&mut opened.log, &mut opened.machine).with_id(0).get_initial_state().await;
                drop((opened.log, opened.machine));
                opened.log_end.wait().await;
            }
            let draw = &mut driver.random;
            power.restart(&[&log, &state], &mut |end| draw.below(end));
        }

        let mut opened = open(&disks, blocking)?;
        driver.check(&mut opened).await.map_err(|message| format!("seed {seed}, run {run}: {message}"))?;

        power.fail_at(1 + driver.random.below(90), failure);
        let _ = driver.run(&mut opened, 40).await;
        cuts += u64::from(power.has_failed());

        drop((opened.log, opened.machine));
        opened.log_end.wait().await;
        let draw = &mut driver.random;
        power.restart(&[&log, &state], &mut |end| draw.below(end));
    }
    Ok(cuts)
}

/// Makes eight runs with each seed. Most of them must end in the failure.
async fn check_failures(seeds: Range<u64>, blocking: BlockingMode, failure: Failure) {
    let mut failures = 0;
    for seed in seeds.clone() {
        failures += crash_repeatedly(seed, blocking, failure, 8).await.unwrap();
    }
    assert!(failures >= 6 * (seeds.end - seeds.start), "only {failures} failures");
}

#[tokio::test]
async fn acknowledged_entries_survive_power_cuts() {
    check_failures(seeds(0..1, 0..40, 0..280), BlockingMode::Inline, Failure::PowerCut).await;
}

#[tokio::test]
async fn acknowledged_entries_survive_power_cuts_with_a_writer_thread() {
    check_failures(seeds(100..101, 100..110, 100..110), BlockingMode::OnThreads, Failure::PowerCut).await;
}

#[tokio::test]
async fn a_disk_that_rejects_writes_loses_nothing() {
    check_failures(seeds(200..201, 200..215, 200..215), BlockingMode::Inline, Failure::Refusal).await;
}

#[tokio::test]
async fn a_disk_with_false_syncs_is_detected() {
    let mut detected = 0;
    let disks = seeds(1, 10, 10);
    for seed in 300..300 + disks {
        detected += u64::from(crash_repeatedly(seed, BlockingMode::Inline, Failure::LyingSync, 8).await.is_err());
    }
    assert!(10 * detected >= 9 * disks, "the checks detected {detected} of {disks} disks with false syncs");
}
