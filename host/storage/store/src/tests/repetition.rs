//! History stores unchanged data once, and frees it with its last use.

use kernel::{Chunk, Command, FeatureLevel, LogIndex, testing};

use super::player::Player;
use super::{PLENTY, commit};
use crate::{Disk, Store, unpack_state};

/// The last level at which every row of history stands alone.
const EARLIER: FeatureLevel = FeatureLevel(9);

fn span(store: &Store) -> u64 {
    store.history_usage().unwrap().bytes
}

/// Settles rounds, and stores a keyframe. Returns the space of each.
fn add_rounds(store: &Store, player: &mut Player, rounds: u64) -> (u64, u64) {
    let before = span(store);
    let steps: Vec<_> = (0..rounds).map(|_| player.settle()).collect();
    commit(store, &steps).unwrap();

    let between = span(store);
    store.store_keyframe().unwrap();
    (between - before, span(store) - between)
}

#[test]
fn an_unfinished_upload_is_in_all_keyframes_and_takes_its_space_once() {
    let disk = Disk::memory();
    let store = Store::open(&disk, PLENTY).unwrap();
    let (mut player, mut steps) = Player::with_members(1, 5);
    let bytes = (0..4_000).flat_map(|_| player.draw.digest().0).collect();
    let chunk = Chunk { component: player.draw.digest(), size: 18 << 20, offset: 0, bytes };
    steps.push(player.apply(Command::Chunk(chunk)));
    commit(&store, &steps).unwrap();

    let spaces: Vec<u64> = (0..20).map(|_| add_rounds(&store, &mut player, 2).1).collect();
    assert!(spaces[0] > 128_000 && spaces[1..].iter().all(|space| *space < 5_000), "{spaces:?}");
    let first = store.replay_starts().unwrap()[1];
    let limit = (spaces[0] + 15_000) * 4 / 3;
    drop(store);

    let mut store = Store::open(&disk, limit).unwrap();
    store.shrink().unwrap();
    assert!(store.replay_starts().unwrap()[0] > first, "the keyframe that stored the upload is deleted");
    let (index, row) = store.packed_state(player.state.group.applied).unwrap().unwrap();
    assert!(row[0] <= 1, "every release reads a plain or deflated row");
    assert_eq!(unpack_state(index, &row).unwrap(), player.state);
}

#[test]
fn a_history_across_the_upgrade_is_replayed_and_leaves_nothing_behind() {
    let disk = Disk::memory();
    let store = Store::open(&disk, PLENTY).unwrap();
    let (mut player, steps) = Player::with_members_at(EARLIER, 1, 30);
    commit(&store, &steps).unwrap();
    add_rounds(&store, &mut player, 10);
    assert_eq!(store.table_usage().unwrap()["78 keyframe blocks"].row_bytes, 0);

    commit(&store, &[player.apply(testing::raise_level(FeatureLevel::NEWEST, 0))]).unwrap();
    for _ in 0..3 {
        add_rounds(&store, &mut player, 25);
        let index = player.state.group.applied;
        let mut state = store.state_at(LogIndex(index.0 - 1)).unwrap().unwrap();
        drop(state.apply(index, &store.entry(index).unwrap().unwrap()));
        assert_eq!(state, player.state);
    }
    commit(&store, &[player.settle()]).unwrap();
    drop(store);

    let mut store = Store::open(&disk, 0).unwrap();
    store.shrink().unwrap();
    let tables = store.table_usage().unwrap();
    for table in ["20 entries", "28 keyframes", "71 keyframe pieces", "78 keyframe blocks", "79 dictionaries"] {
        assert_eq!(tables[table].row_bytes, 0, "{table}");
    }
    assert_eq!(span(&store), 0);
}

#[test]
fn rounds_of_a_small_cluster_do_not_repeat_their_constant_parts() {
    let [earlier, newest] = [EARLIER, FeatureLevel::NEWEST].map(|level| {
        let store = Store::open(&Disk::memory(), PLENTY).unwrap();
        let (mut player, steps) = Player::with_members_at(level, 1, 2);
        commit(&store, &steps).unwrap();
        add_rounds(&store, &mut player, 130).0
    });
    assert!(newest < earlier * 3 / 5, "{newest} of {earlier} bytes");
}
