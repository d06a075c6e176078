use super::*;
use crate::observe::rounds::fixture::{node, row, state};

const I: u64 = 1_000_000;

fn openable(opening: &RoundOpener, now_us: u64, settled: u64) -> Result<(u64, u64, u64), WaitReason> {
    let mut state = state(1, 1);
    state.rounds.for_test().settled = RoundId(settled);
    opening.openable_round(now_us, &state).map(|(open, waited_us)| (open.round.0, open.base.0, waited_us))
}

#[test]
fn a_leader_opens_the_round_after_the_settled_one_and_one_more() {
    let mut opening = RoundOpener::new(Term(1), 5);
    assert_eq!(openable(&opening, 7, 9), Ok((10, 9, 0)), "a new leader has no lag");

    opening.note_opened(RoundId(10), 7, I);
    assert_eq!(openable(&opening, 7 + I - 1, 9), Err(WaitReason::Due(7 + I)));
    assert_eq!(openable(&opening, 7 + I, 9), Ok((11, 9, 0)));

    opening.note_opened(RoundId(11), 7 + I, I);
    assert_eq!(openable(&opening, 7 + 2 * I, 9), Err(WaitReason::Settlement(RoundId(10))));
    assert_eq!(opening.due_us(RoundId(9)), None);
    assert_eq!(openable(&opening, 7 + 2 * I + 300, 10), Ok((12, 10, 300)), "the wait is the leader's lag");

    // A settlement of the previous leader may cover rounds that this leader would have opened.
    assert_eq!(openable(&opening, 7 + 2 * I, 15), Ok((16, 15, 0)));
}

#[test]
fn a_leader_whose_term_is_not_applied_or_has_passed_opens_nothing() {
    for term in [0, 2] {
        assert_eq!(openable(&RoundOpener::new(Term(term), 0), 9, 9), Err(WaitReason::Term));
    }
}

#[test]
fn a_leader_opens_no_round_until_its_policies_are_compiled() {
    let mut opening = RoundOpener::new(Term(1), 0);
    opening.set_prepared(false);
    assert_eq!((openable(&opening, 9, 9), opening.due_us(RoundId(9))), (Err(WaitReason::Prepared), None));
    opening.set_prepared(true);
    assert_eq!(openable(&opening, 9, 9), Ok((10, 9, 0)));
}

#[test]
fn a_leader_needs_the_active_policies_and_those_of_the_next_two_rounds() {
    use crate::model::policies::ScheduledActivation;
    let mut state = state(1, 1);
    let digest = |i| Digest([i; 32]);
    state.policies.for_test().unmarked_slot(Slot::Ban).row.active = Some(digest(2));
    state.policies.for_test().unmarked_slot(Slot::Reward).row.active = Some(digest(1));

    for (round, policies) in [(11, vec![1, 2, 3]), (12, vec![1, 2])] {
        let round = RoundId(round);
        state.policies.for_test().unmarked_slot(Slot::Ban).row.scheduled =
            Some(ScheduledActivation::activation(round, digest(3)));
        assert_eq!(needed_policies(&state), policies.into_iter().map(digest).collect::<Vec<_>>(), "{round}");
    }
}

#[test]
fn a_super_is_open_while_it_receives_rounds_and_has_a_seat() {
    let mut availability = Availability::default();
    let seat = row(1);
    assert!(!availability.update(0, I, Some(&seat)), "it has not received a round yet");

    availability.note_round(5);
    assert!(availability.update(6, I, Some(&seat)));
    assert_eq!((availability.open_since_us(), availability.due_us(I)), (Some(6), Some(5 + 2 * I)));
    assert!(availability.update(4 + 2 * I, I, Some(&seat)));
    assert_eq!(availability.open_since_us(), Some(6));

    assert!(!availability.update(5 + 2 * I, I, Some(&seat)), "two intervals without a round");
    assert_eq!((availability.open_since_us(), availability.due_us(I)), (None, None));

    availability.note_round(9 * I);
    assert!(availability.update(9 * I, I, Some(&seat)));
    assert_eq!(availability.open_since_us(), Some(9 * I), "it opened again");
    assert!(!availability.update(9 * I, I, None), "it was removed");
    availability.note_round(7 * I);
    assert!(availability.update(10 * I, I, Some(&seat)), "older rounds are ignored");
}

#[test]
fn a_super_whose_reports_are_lost_is_not_open() {
    let included = row(1);
    let lost = SeatRow { reported: false, ..row(1) };
    let mut availability = Availability::default();
    availability.note_round(0);
    for (round, sent, row, open) in [
        // It sent no report of that round: a restarted super also learns of settlements from before its start.
        (1, false, &lost, true),
        (2, true, &included, true),
        (3, true, &lost, false),
        (4, true, &lost, false),
        (5, true, &included, true),
    ] {
        if sent {
            availability.note_report(RoundId(round), 0);
        }
        availability.note_settlement(RoundId(round), Some(row));
        assert_eq!(availability.update(1, I, Some(row)), open, "after round {round}");
    }
}

#[test]
fn a_lag_is_repeated_until_a_settled_report_contains_it() {
    let included = row(1);
    let lost = SeatRow { reported: false, ..row(1) };
    let mut availability = Availability::default();
    availability.note_lag(70_000);
    availability.note_report(RoundId(1), 70_000);
    availability.note_settlement(RoundId(1), Some(&lost));
    assert_eq!(availability.pending_lag_us(), 70_000, "that report was lost");

    availability.note_report(RoundId(2), 70_000);
    availability.note_report(RoundId(2), 70_000);
    availability.note_lag(90_000);
    availability.note_report(RoundId(3), 90_000);
    availability.note_settlement(RoundId(2), Some(&included));
    assert_eq!(availability.pending_lag_us(), 90_000, "a later report is in flight");
    availability.note_settlement(RoundId(3), Some(&included));
    assert_eq!(availability.pending_lag_us(), 0);

    availability.note_report(RoundId(4), 3_000);
    availability.note_lag(50_900);
    availability.note_settlement(RoundId(4), Some(&included));
    assert_eq!(availability.pending_lag_us(), 50_900, "this delay was after the settled report");

    availability.note_report(RoundId(5), 20_000);
    availability.note_settlement(RoundId(5), Some(&included));
    assert_eq!(availability.pending_lag_us(), 50_900, "a report with a smaller lag does not contain it");
    availability.note_report(RoundId(6), 50_000);
    availability.note_settlement(RoundId(6), Some(&included));
    assert_eq!(availability.pending_lag_us(), 0);
}

#[test]
fn one_delay_is_repeated_only_once_if_each_round_is_settled_after_the_next_has_opened() {
    let mut availability = Availability::default();
    availability.note_lag(900_000);

    let mut lags = Vec::new();
    for round in 1..=4 {
        let lag_us = availability.pending_lag_us();
        availability.note_settlement(RoundId(round - 1), Some(&row(1)));
        availability.note_report(RoundId(round), lag_us);
        lags.push(lag_us);
    }
    assert_eq!(lags, [900_000, 900_000, 0, 0]);
}

#[test]
fn a_smaller_delay_after_a_larger_one_is_pending_too() {
    let mut availability = Availability::default();
    availability.note_lag(900_000);
    availability.note_report(RoundId(1), 900_000);
    availability.note_lag(800_000);
    availability.note_report(RoundId(2), 900_000);

    availability.note_settlement(RoundId(1), Some(&row(1)));
    assert_eq!(availability.pending_lag_us(), 800_000);
    availability.note_settlement(RoundId(2), Some(&row(1)));
    assert_eq!(availability.pending_lag_us(), 0);
}

#[test]
fn a_delay_stays_pending_while_one_leader_after_another_opens_the_same_round() {
    let mut availability = Availability::default();
    availability.note_lag(900_000);

    for _ in 0..3 * STORED_QUEUES {
        availability.note_report(RoundId(1), availability.pending_lag_us());
        assert_eq!(availability.pending_lag_us(), 900_000);
    }
}

#[test]
fn queues_of_the_last_settlements_are_kept() {
    let mut queues = Queues::default();
    let mut latest = state(1, 1);
    for round in 9..=15 {
        latest.rounds.for_test().settled = RoundId(round);
        latest.members.for_test().queue = [node(round as u8)].into();
        queues.store(&latest);
        queues.store(&latest);
    }
    assert_eq!(queues.get(RoundId(15)).map(|queue| queue[0]), Some(node(15)));
    assert_eq!(queues.get(RoundId(12)).map(|queue| queue[0]), Some(node(12)));
    assert_eq!((queues.get(RoundId(11)), queues.get(RoundId(16))), (None, None));

    // An older state, for example from a snapshot, is ignored.
    latest.rounds.for_test().settled = RoundId(9);
    queues.store(&latest);
    assert_eq!(queues.get(RoundId(9)), None);
}
