//! The measured rate of history predicts how many rounds a limit holds.

use kernel::replay::history_reach::{HistoryDemand, Reach};
use kernel::{Chunk, Command, Digest, RoundId};
use test_support::seeds;

use super::commit;
use super::player::{Player, Step};
use crate::{Disk, Store};

#[test]
fn the_capacity_that_a_young_history_predicts_is_what_it_holds_later() {
    check_prediction(Player::with_members(1, 60), seeds(100_000, 300_000, 300_000));
    // These rounds are so large that they are stored in pieces.
    check_prediction(Player::with_members(1, 500), seeds(300_000, 900_000, 900_000));
}

#[test]
fn an_upload_over_many_rounds_is_not_growth() {
    let store = Store::open(&Disk::memory(), super::PLENTY).unwrap();
    let (mut player, mut steps) = Player::with_members(1, 1);
    steps.extend((0..6).map(|_| player.settle()));

    let noise: Vec<u8> = (0..1_000_u32).flat_map(|at| Digest::of(&at.to_be_bytes()).0).collect();
    for number in 0..10 {
        let offset = number * noise.len() as u32;
        let chunk = Chunk { component: Digest::of(b"large"), size: 18 << 20, offset, bytes: noise.clone() };
        steps.extend([player.apply(Command::Chunk(chunk)), player.settle()]);
    }

    commit(&store, &steps).unwrap();
    assert!(store.history_usage().unwrap().recent_round_bytes.unwrap() < noise.len() as u64);
}

fn check_prediction((mut player, steps): (Player, Vec<Step>), limit: u64) {
    let store = Store::open(&Disk::memory(), limit).unwrap();
    let usage = store.history_usage().unwrap();
    assert_eq!((usage.oldest, usage.oldest_ms, usage.recent_round_bytes), (RoundId(1), None, None));

    commit(&store, &steps).unwrap();
    let mut reach_after = |rounds| {
        for _ in 0..rounds {
            commit(&store, &[player.settle()]).unwrap();
        }
        Reach::of(&store.history_usage().unwrap(), &HistoryDemand::of(&player.state), limit, false)
    };
    let young = reach_after(20);
    let predicted = young.capacity_rounds.unwrap();
    assert!(young.is_complete, "{young:?}");

    let full = reach_after(2 * predicted);
    let since = store.rounds_since().unwrap().unwrap();
    assert_eq!((full.is_complete, full.since), (false, Some((since.round.unwrap(), since.now_ms))));
    assert!(predicted.abs_diff(full.rounds) < full.rounds / 5, "predicted {predicted}: {full:?}");
    assert!(full.capacity_rounds.unwrap().abs_diff(full.rounds) < full.rounds / 5, "{full:?}");
}
