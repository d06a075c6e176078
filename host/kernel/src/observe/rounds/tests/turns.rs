//! A follower that sends on a timer of its own is out of turn, and an honest one never is.

use super::*;
use crate::model::rounds::fact;

/// The ping timeout of these clusters, µs.
const T: u64 = I / 4;

impl Sim {
    /// Runs until a super has pinged member 0, and returns that pong with the time at which it will arrive.
    fn next_pong(&mut self) -> (u64, Pong) {
        loop {
            if let Some((at_us, _, _, pong)) = self.pongs.iter().find(|(_, _, from, _)| *from == node(0)) {
                return (*at_us, pong.clone());
            }
            self.run(self.now_us + 50);
        }
    }
}

/// Whether a round gets the fact `out_of_turn` if member 0 sends a further message, `after_us` after an answer.
fn is_out_of_turn(after_us: u64, is_pong: bool, change: fn(Pong) -> Pong) -> bool {
    let mut sim = Sim::new(1, 1, 2, 7);
    sim.run(5 * I);
    let (answered_us, pong) = sim.next_pong();
    sim.run(answered_us + after_us);

    let pong = change(pong);
    let now_us = sim.now_us;
    sim.observe(0, |observer, _| {
        if is_pong {
            observer.receive_pong(&node(0), &pong, now_us);
        } else {
            observer.receive_ping(&node(0), (pong.round, pong.term), pong.nonce, now_us);
        }
    });

    sim.run(now_us + 3 * I);
    let has_fact = |facts: &u16| facts & fact::OUT_OF_TURN != 0;
    assert!(!sim.facts.iter().any(|round| round.get(1).is_some_and(has_fact)), "the other member is honest");
    sim.facts.iter().any(|round| round.first().is_some_and(has_fact))
}

#[test]
fn a_message_without_a_nonce_is_out_of_turn_at_any_time_of_a_round() {
    let bare = |pong| Pong { round: RoundId(0), term: Term(0), nonce: 0, ..pong };
    for after_us in (1..=8).map(|step| step * I / 8) {
        for is_pong in [true, false] {
            assert!(is_out_of_turn(after_us, is_pong, bare), "{after_us} us, {is_pong}");
            assert!(is_out_of_turn(after_us, is_pong, |pong| Pong { nonce: 0, ..pong }), "{after_us} us, {is_pong}");
        }
    }
}

#[test]
fn a_message_without_a_round_is_out_of_turn_whatever_its_nonce() {
    for is_pong in [true, false] {
        assert!(is_out_of_turn(T / 2, is_pong, |pong| Pong { round: RoundId(0), nonce: 7, ..pong }), "{is_pong}");
    }
}

#[test]
fn the_last_nonce_is_out_of_turn_once_the_turn_has_ended() {
    for is_pong in [true, false] {
        assert!(!is_out_of_turn(T, is_pong, |pong| pong), "{is_pong}");
        assert!(is_out_of_turn(T + 1, is_pong, |pong| pong), "{is_pong}");
    }
}

#[test]
fn an_answer_that_is_rounds_late_is_not_out_of_turn() {
    let mut sim = Sim::new(1, 1, 2, 7);
    sim.run(5 * I);
    let (_, pong) = sim.next_pong();

    // The answer arrives twice, long after its walk has ended.
    sim.pongs.retain(|(_, _, from, _)| *from != node(0));
    sim.pongs.extend([0, T].map(|later_us| (7 * I + I / 2 + later_us, 0, node(0), pong.clone())));
    sim.run(11 * I);

    assert!(sim.facts.iter().flatten().all(|facts| facts & fact::OUT_OF_TURN == 0), "{:?}", sim.facts);
    assert!(sim.facts.iter().flatten().any(|facts| facts & fact::MISSED != 0), "{:?}", sim.facts);
}
