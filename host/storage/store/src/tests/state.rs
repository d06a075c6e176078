//! The loaded state is equal to the applied state.

use kernel::base::limits::{CHUNK_BYTES, SMALL_COMPONENT_BYTES};
use kernel::testing::PolicyUpload;
use kernel::{FeatureLevel, RowWrite, State};
use proptest::prelude::{Just, ProptestConfig, Strategy, any};
use proptest::{prop_assert_eq, prop_oneof, proptest};
use test_support::seeds;

use super::player::Player;
use super::{PLENTY, commit};
use crate::{Disk, Store, StoreError};

/// Half of the cases have an earlier feature level, which stores its rows differently.
fn levels() -> impl Strategy<Value = FeatureLevel> {
    prop_oneof![Just(FeatureLevel::NEWEST), (0..FeatureLevel::NEWEST.0).prop_map(FeatureLevel)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(seeds(2, 12, 12)))]

    #[test]
    fn a_reopened_store_has_the_applied_state(seed in any::<u64>(), batch in 1_usize..8, level in levels()) {
        let disk = Disk::memory();
        let mut player = Player::at_level(level, seed);
        let mut accepted = 0;
        for _ in 0..12 {
            let store = Store::open(&disk, PLENTY).unwrap();
            let steps: Vec<_> = (0..batch).map(|_| player.step()).collect();
            accepted += steps.iter().filter(|step| step.accepted).count();
            commit(&store, &steps).unwrap();
            drop(store);
            prop_assert_eq!(&Store::open(&disk, PLENTY).unwrap().load().unwrap(), &player.state);
        }
        assert!(accepted > 0);
    }
}

#[test]
fn a_large_upload_writes_only_its_new_rows_and_leaves_none_behind() {
    let store = Store::open(&Disk::memory(), PLENTY).unwrap();
    let (mut player, steps) = Player::with_members(1, 1);
    commit(&store, &steps).unwrap();

    let component = b"seven 7".repeat(SMALL_COMPONENT_BYTES / 6);
    let chunks = PolicyUpload { component, ..PolicyUpload::native("flat") }.chunks();
    for batch in chunks.chunks(7) {
        let steps: Vec<_> = batch.iter().map(|chunk| player.apply(chunk.clone())).collect();
        for step in &steps {
            let mut written = 0;
            for write in &step.writes {
                if let RowWrite::Upload(_, _, Some((_, bytes))) = write {
                    written += bytes.len();
                }
            }
            assert!(step.accepted && written <= 2 * CHUNK_BYTES, "{written}");
        }

        commit(&store, &steps).unwrap();
        assert!(store.load().unwrap() == player.state);
    }
    assert!(player.state.policies.uploads.is_empty());
}

#[test]
fn a_new_disk_has_an_empty_state() {
    assert_eq!(Store::open(&Disk::memory(), PLENTY).unwrap().load().unwrap(), State::default());
}

#[test]
fn the_player_writes_every_kind_of_row() {
    let mut player = Player::new(4);
    let steps: Vec<_> = (0..800).map(|_| player.step()).collect();
    let mut kinds = std::collections::BTreeSet::new();
    for write in steps.iter().flat_map(|step| &step.writes) {
        let text = format!("{write:?}");
        kinds.insert(text.split(['(', ' ']).next().unwrap().to_owned());
    }

    let all = [
        "Attachment",
        "Ban",
        "Batch",
        "Change",
        "Component",
        "Contents",
        "Hot",
        "Line",
        "Memory",
        "Meta",
        "Move",
        "Outage",
        "Policy",
        "Profile",
        "Round",
        "Slot",
        "Upload",
        "Usage",
        "Validators",
        "Wallet",
    ];
    assert_eq!(kinds.iter().map(String::as_str).collect::<Vec<_>>(), all);
}

#[test]
fn a_log_index_is_stored_only_once() {
    let store = Store::open(&Disk::memory(), PLENTY).unwrap();
    let (mut player, steps) = Player::with_members(1, 3);
    commit(&store, &steps).unwrap();
    let before = store.load().unwrap();

    let again = commit(&store, &steps[2..3]);
    assert!(matches!(again, Err(StoreError::AlreadyApplied { .. })), "{again:?}");

    let step = player.settle();
    let twice = commit(&store, &[step.clone(), step.clone()]);
    assert!(matches!(twice, Err(StoreError::AlreadyApplied { .. })), "{twice:?}");
    let alone = store.commit(&[], &step.writes);
    assert!(matches!(alone, Err(StoreError::Mismatch { .. })), "{alone:?}");
    assert_eq!(store.load().unwrap(), before, "a rejected commit changes nothing");

    commit(&store, &[step]).unwrap();
    assert_eq!(store.load().unwrap(), player.state);
}
