//! The measured rate of history predicts how many rounds a limit holds.

use kernel::RoundId;
use kernel::history_reach::{HistoryDemand, Reach};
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
