//! Lets the disk fail at one operation after another. No acknowledged data is lost, and no transaction is stored
//! partially.

use std::sync::Arc;

use kernel::State;
use test_support::seeds;

use super::draw::Draw;
use super::player::{Player, Step};
use super::{PLENTY, commit};
use crate::disk::lossy::{Failure, LossyDisk, Power};
use crate::{Disk, Store, StoreError};

/// Batches of commands, and the states before the first and after each batch.
fn play(seed: u64) -> (Vec<Vec<Step>>, Vec<State>) {
    let (mut player, steps) = Player::with_members(seed, 30);
    let mut states = vec![State::default(), player.state.clone()];
    let mut batches = vec![steps];
    for _ in 0..6 {
        let size = 1 + player.draw.below(4);
        batches.push((0..size).map(|_| player.step()).collect());
        states.push(player.state.clone());
    }
    (batches, states)
}

/// Commits batches until the disk fails. Returns the number of acknowledged batches.
fn write_all(disk: &Disk, batches: &[Vec<Step>]) -> usize {
    let Ok(store) = Store::open(disk, PLENTY) else { return 0 };
    for (done, batch) in batches.iter().enumerate() {
        if let Err(error) = commit(&store, batch) {
            assert!(matches!(error, StoreError::MustReopen { .. }), "{error}");
            let again = commit(&store, batch).unwrap_err();
            assert!(
                matches!(again, StoreError::MustReopen { .. }),
                "the store must reject every later commit: {again}"
            );
            return done;
        }
    }
    batches.len()
}

fn check_failures(failure: Failure, seed: u64) {
    let (batches, states) = play(seed);
    let power = Arc::new(Power::default());
    assert_eq!(write_all(&Disk::lossy(&LossyDisk::new(&power)), &batches), batches.len());
    let operations = power.operations();

    let mut draw = Draw::new(seed);
    for at in (1..=operations).step_by(seeds(23, 1, 1)) {
        let power = Arc::new(Power::default());
        let lossy = LossyDisk::new(&power);
        let disk = Disk::lossy(&lossy);

        power.fail_at(at, failure);
        let acknowledged = write_all(&disk, &batches);
        assert!(power.has_failed(), "operation {at} of {operations}");
        power.restart(&[&lossy], &mut |end| draw.below(end));

        let store = Store::open(&disk, PLENTY).unwrap_or_else(|error| panic!("after operation {at}: {error:?}"));
        let loaded = store.load().unwrap();
        let committed = states.iter().position(|state| *state == loaded);
        let committed = committed.unwrap_or_else(|| panic!("after operation {at}: not the state after a batch"));
        assert!(
            committed == acknowledged || committed == acknowledged + 1,
            "after operation {at}: {committed} batches are stored, {acknowledged} were acknowledged"
        );

        for batch in &batches[committed..] {
            commit(&store, batch).unwrap();
        }
        assert_eq!(&store.load().unwrap(), states.last().unwrap(), "later commits after operation {at}");
    }
}

#[test]
fn a_power_cut_leaves_the_state_after_a_committed_batch() {
    for seed in 0..seeds(1, 1, 3) {
        check_failures(Failure::PowerCut, seed);
    }
}

#[test]
fn a_disk_that_rejects_writes_has_the_state_after_a_committed_batch() {
    check_failures(Failure::Refusal, 7);
}
