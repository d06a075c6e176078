//! A lowered limit returns the disk space.

use std::sync::Arc;

use kernel::base::limits::CHUNK_BYTES;
use kernel::{Chunk, Command, Digest, LogIndex};
use test_support::seeds;

use super::draw::Draw;
use super::player::Player;
use super::records::{GENESIS, batches_of};
use super::{PLENTY, commit};
use crate::disk::lossy::{Failure, LossyDisk, Power};
use crate::records::Tuning;
use crate::{Disk, KEEP_SIGNED_ROOTS, Records, Store};

const LIMIT: u64 = 300_000;

fn fill_records(disk: &Disk) {
    let records = Records::open_with(disk, GENESIS, Tuning { buffer_records: 5_000, ..Tuning::NODE }).unwrap();
    for batches in batches_of(200, 1..=120).chunks(10) {
        records.seal(batches, KEEP_SIGNED_ROOTS).unwrap();
    }
}

fn fill_history(store: &Store, player: &mut Player, history_bytes: u64) {
    // Random bytes fill history much faster than rounds do.
    let bytes = (0..1_000).flat_map(|_| player.draw.digest().0).collect();
    let filler = Command::Chunk(Chunk { component: player.draw.digest(), size: 0, offset: 0, bytes });
    while store.history_bytes().unwrap() < history_bytes {
        let mut steps = vec![player.apply(filler.clone())];
        steps.extend((0..seeds(1, 50, 50)).map(|_| player.settle()));
        commit(store, &steps).unwrap();
    }
}

#[test]
fn a_lowered_limit_of_history_returns_the_disk_space() {
    let folder = tempfile::tempdir().unwrap();
    let disk = Disk::file(folder.path().join("super.redb"));
    let mut store = Store::open(&disk, PLENTY).unwrap();
    let (mut player, steps) = Player::with_members(1, 300);
    commit(&store, &steps).unwrap();
    fill_history(&store, &mut player, 5 << 20);

    let oldest = store.oldest_round().unwrap();
    store.shrink().unwrap();
    assert_eq!(store.oldest_round().unwrap(), oldest, "nothing within the limit is deleted");
    drop(store);
    let before = disk.occupied_bytes();

    let mut store = Store::open(&disk, LIMIT).unwrap();
    assert!(store.shrink().unwrap() > before / 2 && disk.occupied_bytes() < before / 3, "of {before}");
    assert!(store.history_bytes().unwrap() <= LIMIT);
    assert_eq!(store.shrink().unwrap(), 0);

    commit(&store, &[player.settle()]).unwrap();
    drop(store);
    assert_eq!(Store::open(&disk, LIMIT).unwrap().load().unwrap(), player.state);
}

/// A component needs one aligned block. The small rows that outlive the history must first make way for it.
#[test]
fn a_component_at_the_end_of_the_file_does_not_prevent_compaction() {
    let folder = tempfile::tempdir().unwrap();
    let disk = Disk::file(folder.path().join("super.redb"));
    let store = Store::open(&disk, PLENTY).unwrap();
    let (mut player, steps) = Player::with_members(1, 30);
    commit(&store, &steps).unwrap();
    for part in 1..=24 {
        fill_history(&store, &mut player, part << 19);
        let steps: Vec<_> = (0..40).map(|_| player.step()).collect();
        commit(&store, &steps).unwrap();
    }

    let whole = vec![7; 3 << 19];
    let component = Digest::of(&whole);
    for (number, bytes) in whole.chunks(CHUNK_BYTES).enumerate() {
        let offset = (number * CHUNK_BYTES) as u32;
        let chunk = Chunk { component, size: whole.len() as u32, offset, bytes: bytes.to_vec() };
        commit(&store, &[player.apply(Command::Chunk(chunk))]).unwrap();
    }
    assert!(player.state.policies.components.contains_key(&component));
    drop(store);
    let before = disk.occupied_bytes();

    let mut store = Store::open(&disk, LIMIT).unwrap();
    store.shrink().unwrap();
    let after = disk.occupied_bytes();
    assert!(after < before / 2, "{after} of {before}");
    assert_eq!(store.load().unwrap(), player.state);
}

#[test]
fn a_lowered_limit_of_records_returns_the_disk_space() {
    let folder = tempfile::tempdir().unwrap();
    let disk = Disk::file(folder.path().join("records.redb"));
    fill_records(&disk);

    let mut records = Records::open(&disk, GENESIS).unwrap();
    let before = records.occupied_bytes().unwrap();
    assert!(records.shrink(Some(LIMIT), None).unwrap() > before / 2);
    let after = records.occupied_bytes().unwrap();
    assert!(after < 3 * LIMIT, "{after} of {before}");

    let last = batches_of(200, 120..=120).remove(0);
    assert_eq!(records.by_digest(&last.records[7].digest()).unwrap(), Some((last, 7)));
}

#[test]
fn a_power_cut_during_compaction_loses_nothing_and_the_next_start_continues() {
    let power = Arc::new(Power::default());
    let full = LossyDisk::new(&power);
    fill_records(&Disk::lossy(&full));
    let shrink = |disk: &Disk| Records::open(disk, GENESIS)?.shrink(Some(LIMIT), None);

    let start = power.operations();
    assert!(shrink(&Disk::lossy(&full.copy())).unwrap() > 0);
    let operations = power.operations() - start;
    let draw = &mut Draw::new(1);

    for at in seeds(6..=6, 1..=8, 1..=8).map(|eighth| operations * eighth / 9) {
        let lossy = full.copy();
        let disk = Disk::lossy(&lossy);
        power.fail_at(at, Failure::PowerCut);
        let _interrupted = shrink(&disk);
        power.restart(&[&lossy], &mut |end| draw.below(end));

        shrink(&disk).unwrap();
        let records = Records::open(&disk, GENESIS).unwrap();
        let occupied = records.occupied_bytes().unwrap();
        assert!(occupied < 3 << 20, "after operation {at}: {occupied}");
        let stored = records.after(LogIndex(117), usize::MAX, 10).unwrap();
        assert_eq!(stored, batches_of(200, 118..=120), "after operation {at}");
    }
}
