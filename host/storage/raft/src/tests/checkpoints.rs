//! The state reaches the disk later than the log. These tests show that this loses nothing.

use std::sync::Arc;

use kernel::State;
use kernel::base::random::Random;
use openraft::StorageHelper;
use openraft::storage::{RaftLogStorage as _, RaftStateMachine as _};
use store::Disk;
use store::lossy::{Failure, LossyDisk, Power};
use test_support::seeds;

use super::Disks;
use super::order::{append, apply, commit, entry, index};
use crate::machine::MAX_BACKLOG_BYTES;
use crate::{BlockingMode, OpenReplica};

const LAST: u64 = 11;

/// Applies all entries, with a read, a checkpoint and a purge in between.
async fn work(opened: &mut OpenReplica) -> std::io::Result<()> {
    apply(opened, 0..4).await?;
    apply(opened, 4..6).await?;
    opened.machine.store().load().map_err(std::io::Error::other)?;
    apply(opened, 6..8).await?;
    opened.machine.checkpoint().await?;
    apply(opened, 8..10).await?;
    opened.log.purge(entry(9).log_id).await?;
    apply(opened, 10..LAST + 1).await
}

#[tokio::test]
async fn after_a_power_cut_at_any_write_the_log_restores_the_state() {
    let mut undisturbed = Disks::memory().start(BlockingMode::Inline);
    apply(&mut undisturbed, 0..LAST + 1).await.unwrap();
    let expected: State = undisturbed.machine.read(Clone::clone);

    for cut in (1..).step_by(seeds(11, 1, 1)) {
        let power = Arc::new(Power::default());
        let mut random = Random::new(cut);
        let log = LossyDisk::new(&power);
        let state = LossyDisk::new(&power);
        let disks = Disks { log: Disk::lossy(&log), state: Disk::lossy(&state) };
        let mut opened = disks.start(BlockingMode::Inline);
        append(&mut opened, 0..LAST + 1).await;

        power.fail_at(cut, Failure::PowerCut);
        let is_complete = work(&mut opened).await.is_ok() && !power.has_failed();
        power.fail_at(1, Failure::PowerCut);
        drop(opened);
        power.restart(&[&log, &state], &mut |end| random.below(end));

        let mut opened = disks.start(BlockingMode::Inline);
        assert!([None, Some(3), Some(7), Some(9)].contains(&index(&opened)), "cut {cut}: not at a checkpoint");
        commit(&mut opened, LAST).await;
        StorageHelper::new(&mut opened.log, &mut opened.machine).with_id(0).get_initial_state().await.unwrap();
        assert!(opened.machine.read(|state| *state == expected), "cut {cut}");
        assert!(opened.machine.store().load().unwrap() == expected, "cut {cut}");
        if is_complete {
            return assert!(cut > 20, "only {cut} writes");
        }
    }
}

#[tokio::test]
async fn a_snapshot_replaces_results_that_were_not_stored_yet() {
    let mut from = Disks::memory().start(BlockingMode::Inline);
    let disks = Disks::memory();
    apply(&mut from, 0..20).await.unwrap();
    let snapshot = from.machine.get_current_snapshot().await.unwrap().unwrap();

    let mut opened = disks.start(BlockingMode::Inline);
    apply(&mut opened, 0..2).await.unwrap();
    apply(&mut opened, 2..5).await.unwrap();

    opened.machine.install_snapshot(&snapshot.meta, snapshot.snapshot).await.unwrap();
    opened.log.purge(entry(19).log_id).await.unwrap();
    opened.machine.checkpoint().await.unwrap();
    assert!(*disks.files().state() == from.machine.read(Clone::clone));
}

#[tokio::test]
async fn the_backlog_is_limited_without_checkpoints_in_the_background() {
    let mut opened = Disks::memory().start(BlockingMode::Inline);
    let mut highest = 0;
    for first in (0..40_000).step_by(500) {
        apply(&mut opened, first..first + 500).await.unwrap();
        highest = opened.machine.store().backlog().max(highest);
    }
    assert!((MAX_BACKLOG_BYTES / 2..MAX_BACKLOG_BYTES).contains(&highest), "{highest}");
}
