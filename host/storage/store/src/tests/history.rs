//! History stays within its limit, has no gaps, and its oldest rows are deleted first.

use kernel::{FeatureLevel, LogIndex, RoundId, RowWrite, testing};

use super::player::{Player, Step};
use super::{PLENTY, commit};
use crate::disk::encoding::each_u64_row;
use crate::disk::file_format;
use crate::disk::tables::{COLUMNS, ENTRIES, KEYFRAMES};
use crate::{Disk, ExcerptPage, SpoolLocation, Store, unpack_command};

#[test]
fn the_oldest_rounds_of_a_full_history_are_deleted() {
    const LIMIT: u64 = 250_000;
    let store = Store::open(&Disk::memory(), LIMIT).unwrap();
    let (mut player, steps) = Player::with_members(1, 60);
    commit(&store, &steps).unwrap();

    let mut dropped = 0;
    for _ in 0..400 {
        commit(&store, &[player.step(), player.step(), player.settle()]).unwrap();
        assert!(store.history_bytes().unwrap() <= LIMIT);
        let oldest = store.oldest_round().unwrap().unwrap();
        assert!(oldest >= RoundId(dropped), "deleted rounds never return");
        dropped = oldest.0;
    }

    assert!(dropped > 50, "{dropped}");
    let settled = player.state.rounds.settled;
    assert!(settled.0 - dropped > 20, "many rounds remain: {dropped} of {settled}");
    for round in dropped..=settled.0 {
        let record = store.round(RoundId(round)).unwrap().unwrap();
        assert!(store.settlement(RoundId(round)).unwrap().is_some(), "{round}");
        assert!(store.entry(record.index).unwrap().is_some());
    }

    assert_eq!(store.round(RoundId(dropped - 1)).unwrap(), None);
    assert_eq!(store.settlement(RoundId(dropped - 1)).unwrap(), None);
    assert_eq!(store.entry(LogIndex(1)).unwrap(), None);
    assert_eq!(store.load().unwrap(), player.state);
}

#[test]
fn a_lowered_limit_is_reached_over_several_commits() {
    let disk = Disk::memory();
    let (mut player, steps) = Player::with_members(2, 20);
    {
        let store = Store::open(&disk, 1 << 30).unwrap();
        commit(&store, &steps).unwrap();
        for _ in 0..300 {
            commit(&store, &[player.step(), player.settle()]).unwrap();
        }
    }

    let store = Store::open(&disk, 50_000).unwrap();
    let mut before = store.history_bytes().unwrap();
    assert!(before > 200_000, "{before}");

    let mut commits = 0;
    while before > 50_000 {
        commit(&store, &[player.settle()]).unwrap();
        let now = store.history_bytes().unwrap();
        assert!(now < before);
        before = now;
        commits += 1;
    }
    assert!((2..20).contains(&commits), "{commits}");
}

#[test]
fn the_file_is_not_much_larger_than_the_limit() {
    const LIMIT: u64 = 1 << 20;
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("state.redb");
    let store = Store::open(&Disk::file(&path), LIMIT).unwrap();
    let (mut player, steps) = Player::with_members(3, 200);
    commit(&store, &steps).unwrap();

    let steps: Vec<_> = (0..2_000).map(|_| player.settle()).collect();
    for batch in steps.chunks(20) {
        commit(&store, batch).unwrap();
    }
    assert!(store.oldest_round().unwrap().unwrap() > RoundId(1));

    drop(store);
    let size = std::fs::metadata(path).unwrap().len();
    assert!(size < 2 * LIMIT, "{size}");
}

/// Commits rounds and keyframes. Returns the settlements.
fn settle_rounds(store: &Store, player: &mut Player, rounds: u32) -> Vec<Step> {
    let mut steps = Vec::new();
    for round in 1..=rounds {
        steps.push(player.settle());
        commit(store, &steps[steps.len() - 1..]).unwrap();
        if round % 16 == 0 {
            store.store_keyframe().unwrap();
        }
    }
    steps
}

#[test]
fn rounds_from_before_and_after_level_5_are_read_and_copied() {
    let store = Store::open(&Disk::memory(), PLENTY).unwrap();
    let (mut player, steps) = Player::with_members_at(FeatureLevel::FOUR, 4, 450);
    commit(&store, &steps).unwrap();
    let mut steps = settle_rounds(&store, &mut player, 17);
    for table in [ENTRIES, COLUMNS, KEYFRAMES] {
        let is_known_to_earlier_releases = |_, row: &[u8]| {
            assert!(row[0] <= 1, "plain or deflated");
            Ok(())
        };
        each_u64_row(&store.reader().unwrap(), table, is_known_to_earlier_releases).unwrap();
    }

    commit(&store, &[player.apply(testing::raise_level(FeatureLevel::FIVE, 0))]).unwrap();
    steps.extend(settle_rounds(&store, &mut player, 17));
    let usage = store.table_usage().unwrap();
    assert!(usage["70 entry pieces"].row_bytes > 0 && usage["71 keyframe pieces"].row_bytes > 0);

    let copy = Store::open(&Disk::memory(), PLENTY).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let (last, spool) = store.snapshot(&SpoolLocation::folder(folder.path())).unwrap();
    copy.install(&spool, &player.state.group.cluster, last.applied).unwrap();

    for store in [&store, &copy] {
        let page = store.excerpt_page(LogIndex(steps[0].entry.index.0 - 1)).unwrap().unwrap();
        let excerpt: Vec<_> = ExcerptPage::from_bytes(&page).unwrap().map(Result::unwrap).collect();
        for Step { entry, writes, .. } in &steps {
            let record = writes.iter().find_map(|row| if let RowWrite::Round(row) = row { Some(row) } else { None });
            let record = &**record.unwrap();
            assert_eq!(store.round(record.round).unwrap().as_ref(), Some(record));
            assert_eq!(store.entry(entry.index).unwrap().as_ref(), Some(&entry.command));
            let packed = store.packed_round(LogIndex(entry.index.0 - 1), record.round, 1 << 20).unwrap().unwrap();
            assert_eq!(unpack_command(&packed.settlement.unwrap()).unwrap(), entry.command);
            assert!(excerpt.contains(&(entry.index, entry.command.clone())));
        }
        assert_eq!(store.state_at(player.state.group.applied).unwrap().as_ref(), Some(&player.state));
    }
}

#[test]
fn the_pages_of_split_rows_are_counted_and_deleted() {
    const LIMIT: u64 = 400_000;
    let store = Store::open(&Disk::memory(), LIMIT).unwrap();
    let (mut player, steps) = Player::with_members(5, 450);
    commit(&store, &steps).unwrap();
    settle_rounds(&store, &mut player, 320);
    assert!(store.oldest_round().unwrap() > Some(RoundId(32)));

    let usage = store.table_usage().unwrap();
    let tables = [
        "20 entries",
        "21 rounds",
        "22 columns",
        "28 keyframes",
        "70 entry pieces",
        "71 keyframe pieces",
        "78 keyframe blocks",
        "79 dictionaries",
    ];
    let pages: u64 = tables.iter().map(|table| usage[*table].page_bytes).sum();
    let counted = file_format::read_history_size(&store.reader().unwrap()).unwrap().span;
    assert!(pages.abs_diff(counted) < counted / 5, "{pages} bytes in pages, {counted} counted");
}
