//! A large file opens without being read, also after a crash, and its damage is found all the same.

use std::path::{Path, PathBuf};

use kernel::LogIndex;

use super::PLENTY;
use super::draw::Draw;
use super::player::{Player, Step};
use super::records::{GENESIS, SMALL, batches_of};
use crate::{Disk, FileKind, KEEP_SIGNED_ROOTS, LastApplied, Records, Store, StoreError, segments_folder};

fn queue(store: &Store, steps: Vec<Step>, player: &Player) {
    let commands = steps.iter().map(|step| (step.entry.index, step.entry.command.clone().into())).collect();
    let last_applied = LastApplied::without_log(&player.state.meta()).unwrap();
    store.queue(commands, steps.into_iter().flat_map(|step| step.writes).collect(), &last_applied, 1).unwrap();
}

fn filled(folder: &Path) -> (PathBuf, Store, Player) {
    let path = folder.join(FileKind::State.name());
    let store = Store::open(&Disk::large_file(&path), PLENTY).unwrap();
    let (player, steps) = Player::with_members(1, 40);
    queue(&store, steps, &player);
    store.checkpoint().unwrap();
    (path, store, player)
}

/// Opens and verifies a file. Returns whether it was opened without being read.
fn open(path: &Path) -> (Store, bool) {
    let store = Store::open(&Disk::large_file(path), PLENTY).unwrap();
    let verified = store.verify_in_background().unwrap().map(|thread| thread.join().unwrap().unwrap());
    (store, verified.is_some())
}

fn change(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = std::fs::read(path).unwrap();
    change(&mut bytes);
    std::fs::write(path, bytes).unwrap();
}

#[test]
fn the_files_of_a_killed_process_open_quickly_with_the_last_checkpoint() {
    let folder = tempfile::tempdir().unwrap();
    let (path, store, mut player) = filled(folder.path());
    let mut durable = player.state.clone();
    let draw = &mut Draw::new(1);
    let killed = folder.path().join("killed.redb");

    for _ in 0..20 {
        queue(&store, vec![player.step(), player.settle()], &player);
        if draw.coin() {
            store.checkpoint().unwrap();
            durable = player.state.clone();
        } else {
            store.load().unwrap();
        }

        for extension in ["redb", "checksums"] {
            std::fs::copy(path.with_extension(extension), killed.with_extension(extension)).unwrap();
        }
        let (copy, is_quick) = open(&killed);
        assert!(is_quick && copy.load().unwrap() == durable);
    }
}

#[test]
fn checksums_that_are_damaged_or_outdated_are_computed_again() {
    let folder = tempfile::tempdir().unwrap();
    let (path, store, mut player) = filled(folder.path());
    drop(store);
    let checksums = path.with_extension("checksums");

    // An older release knows nothing of them.
    let store = Store::open(&Disk::file(&path), PLENTY).unwrap();
    super::commit(&store, &[player.settle()]).unwrap();
    drop(store);

    let faults: [fn(&mut Vec<u8>); 5] =
        [|_| {}, Vec::clear, |bytes| bytes[9] ^= 1, |bytes| bytes.truncate(12), |bytes| bytes.extend([0; 8])];
    for fault in faults {
        change(&checksums, fault);
        for expected in [false, true] {
            let (store, is_quick) = open(&path);
            assert!(is_quick == expected && store.load().unwrap() == player.state);
        }
    }
}

#[test]
fn a_damaged_page_is_found_in_the_background_and_by_every_later_start() {
    let folder = tempfile::tempdir().unwrap();
    let (path, store, player) = filled(folder.path());
    drop(store);

    // With its assertions, the engine reads all pages at the start, so the damage comes later, and there is no cache.
    let disk = Disk::large_file(&path);
    let store = disk.open(FileKind::State, 0, |database| Store::of_database(&disk, database, PLENTY)).unwrap();
    let key = player.state.members.keys().next().unwrap().0;
    change(&path, |bytes| {
        let places: Vec<_> = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(&key)).collect();
        places.into_iter().for_each(|at| bytes[at] ^= 1);
    });

    assert!(store.verify_in_background().unwrap().is_some_and(|thread| thread.join().unwrap().is_err()));
    assert!(disk.damage().is_some() && !path.with_extension("checksums").exists());
    drop(store);

    for _ in 0..2 {
        assert!(matches!(Store::open(&disk, PLENTY), Err(StoreError::DamagedFile(_))));
    }
}

#[test]
fn a_damaged_segment_is_found_in_the_background_and_by_the_next_start() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join(FileKind::Records.name());
    let open = || Records::open_with(&Disk::large_file(&path), GENESIS, SMALL);
    let records = open().unwrap();
    let batches = batches_of(5, 1..=12);
    batches.chunks(1).for_each(|batch| drop(records.seal(batch, KEEP_SIGNED_ROOTS).unwrap()));
    drop(records);

    change(&segments_folder(&path, GENESIS).join("0000000001.segment"), |bytes| bytes[100] ^= 1);
    let records = open().unwrap();
    assert_eq!(records.sealed_at(LogIndex(12)).unwrap().as_ref(), batches.last());
    assert!(records.verify_in_background().unwrap().unwrap().join().unwrap().is_err());
    assert!(records.failure().unwrap().contains("0000000001.segment is damaged"));

    drop(records);
    assert!(matches!(open(), Err(StoreError::DamagedFile(_))));
}
