//! Past states are restored exactly, or not at all.

use std::collections::BTreeMap;

use kernel::{LogIndex, State};
use test_support::seeds;

use super::player::Player;
use super::{PLENTY, commit};
use crate::{Disk, Store};

/// The state without the bytes of components, as `state_at` returns it.
fn without_bytes(state: &State) -> State {
    let mut state = state.clone();
    state.policies.for_test().components.update(|_| true, |bytes| *bytes = [].into());
    state
}

fn assert_state_at(store: &Store, index: LogIndex, expected: &State) {
    let found = store.state_at(index).unwrap().unwrap_or_else(|| panic!("no state at {index}"));
    assert_eq!(without_bytes(&found), without_bytes(expected), "{index}");
}

#[test]
fn every_past_state_is_replayed_from_the_keyframe_before_it() {
    let store = Store::open(&Disk::memory(), PLENTY).unwrap();
    let mut player = Player::new(11);
    let mut past = BTreeMap::from([(LogIndex(0), player.state.clone())]);
    for at in 1..=400 {
        let step = player.step();
        commit(&store, &[step]).unwrap();
        past.insert(player.state.group.applied, player.state.clone());
        if at % 90 == 0 {
            let stored = store.store_keyframe().unwrap();
            assert_eq!(stored, Some(player.state.group.applied));
            assert_eq!(store.store_keyframe().unwrap(), stored, "a keyframe is stored once");
        }
    }

    for (index, expected) in past.iter().filter(|(index, _)| index.0 % seeds(97, 7, 7) == 0 || index.0 % 90 < 2) {
        assert_state_at(&store, *index, expected);
    }
    assert_eq!(
        store.state_at(LogIndex(player.state.group.applied.0 + 1)).unwrap(),
        None,
        "no state after the last applied index"
    );
}

#[test]
fn a_replay_continues_from_a_known_state_only_if_that_is_nearer_than_a_keyframe() {
    let store = Store::open(&Disk::memory(), PLENTY).unwrap();
    let (mut player, steps) = Player::with_members(4, 3);
    commit(&store, &steps).unwrap();
    let mut states = Vec::new();
    for at in 0..5 {
        commit(&store, &[player.settle()]).unwrap();
        states.push(player.state.clone());
        if at == 2 {
            store.store_keyframe().unwrap();
        }
    }

    // No settlement changes this field, so it shows where a replay began.
    let mark = Some(7);
    for (from, to, continues) in [(0, 1, true), (3, 3, true), (2, 4, true), (1, 3, false), (4, 3, false)] {
        let mut known = states[from].clone();
        known.restores.for_test().last_backup_ms = mark;
        let mut found = store.state_from(Some(known), states[to].group.applied).unwrap().unwrap();
        assert_eq!(found.restores.for_test().last_backup_ms.take() == mark, continues, "{from} to {to}");
        assert_eq!(without_bytes(&found), without_bytes(&states[to]));
    }
}

#[test]
fn states_from_before_the_stored_history_are_unavailable() {
    const LIMIT: u64 = 400_000;
    let store = Store::open(&Disk::memory(), LIMIT).unwrap();
    let (mut player, steps) = Player::with_members(1, 40);
    commit(&store, &steps).unwrap();

    let mut last = player.state.clone();
    for at in 1..=600 {
        commit(&store, &[player.step(), player.settle()]).unwrap();
        if at % 60 == 0 {
            // It can take several commits to delete as many small rows as a keyframe displaces.
            assert!(store.history_bytes().unwrap() <= LIMIT);
            store.store_keyframe().unwrap();
            last = player.state.clone();
        }
    }

    assert_eq!(store.entry(LogIndex(1)).unwrap(), None, "the oldest entry was deleted");
    assert_eq!(store.state_at(LogIndex(1)).unwrap(), None);
    assert_state_at(&store, last.group.applied, &last);
    assert_state_at(&store, player.state.group.applied, &player.state);

    // States are available from the oldest remaining keyframe on, and none before it.
    let oldest = (1..).find(|at| store.entry(LogIndex(*at)).unwrap().is_some()).unwrap();
    let is_available = |at: u64| store.state_at(LogIndex(at)).unwrap().is_some();
    let first_available = (oldest..=player.state.group.applied.0).find(|at| is_available(*at)).unwrap();
    assert!(first_available > oldest, "no keyframe is left for the oldest entries: {first_available} {oldest}");
    assert!(
        (1..oldest - 1).chain(oldest..first_available).step_by(7).all(|at| !is_available(at)),
        "{first_available} {oldest}"
    );
    assert!(
        (first_available..=player.state.group.applied.0).step_by(seeds(200, 40, 40)).all(is_available),
        "{first_available} {oldest}"
    );
}

#[test]
fn a_complete_history_is_replayed_although_it_lacks_keyframes() {
    let store = Store::open(&Disk::memory(), PLENTY).unwrap();
    let (mut player, steps) = Player::with_members(2, 1);
    commit(&store, &steps).unwrap();
    let steps: Vec<_> = (0..600).map(|_| player.settle()).collect();
    commit(&store, &steps).unwrap();
    assert_state_at(&store, player.state.group.applied, &player.state);
}

#[test]
fn opening_a_file_creates_its_missing_tables() {
    use crate::disk::tables::{BATCHES, CONTENTS, KEYFRAMES, VALIDATORS};
    for missing in [&[KEYFRAMES][..], &[VALIDATORS, BATCHES, CONTENTS], &[KEYFRAMES, VALIDATORS, BATCHES, CONTENTS]] {
        let disk = Disk::memory();
        let (player, steps) = Player::with_members(3, 2);
        {
            let store = Store::open(&disk, PLENTY).unwrap();
            commit(&store, &steps).unwrap();
            let transaction = crate::disk::begin(&store.database).unwrap();
            for table in missing {
                assert!(transaction.delete_table(*table).unwrap());
            }
            transaction.commit().unwrap();
        }

        let store = Store::open(&disk, PLENTY).unwrap();
        assert_state_at(&store, player.state.group.applied, &player.state);
        assert!(store.store_keyframe().unwrap().is_some());
        assert_eq!(store.load().unwrap(), player.state);
    }
}
