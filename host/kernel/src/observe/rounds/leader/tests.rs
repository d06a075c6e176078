use super::*;
use crate::observe::rounds::fixture::{OPEN, partial_from, sign, state};

const I: u64 = 10_000_000;
const T: u64 = 2_000_000;

/// The leader's steps at a time, as one line.
fn steps(leader: &mut LeaderRounds, now_us: u64, state: &State) -> String {
    let mut all = Vec::new();
    while let Some(step) = leader.step(now_us, state) {
        all.push(match step {
            LeaderStep::Open { open, waited_us, .. } => format!("open {} on {} +{waited_us}", open.round, open.base),
            LeaderStep::Settle(input) => format!("settle {} with {}", input.open.round, input.partials.len()),
        });
    }
    all.join(", ")
}

fn report(leader: &mut LeaderRounds, seat: u8, round: u64, base: u64, state: &State) -> Result<(), PartialError> {
    let open = OpenRound { round: RoundId(round), term: leader.term(), base: RoundId(base) };
    leader.add_partial(sign(&PartialReport { open, ..partial_from(seat, "ss") }), state)
}

#[test]
fn a_leader_opens_a_round_every_interval_and_settles_it_when_all_reports_are_in() {
    let mut state = state(2, 2);
    let mut leader = LeaderRounds::new(Term(1), 100);
    assert_eq!(steps(&mut leader, 100, &state), "open 10 on 9 +0");
    assert_eq!(leader.next_due_us(RoundId(9)), Some(100 + I));

    assert_eq!(report(&mut leader, 0, 10, 9, &state), Ok(()));
    assert_eq!(steps(&mut leader, 900, &state), "");
    assert_eq!(report(&mut leader, 1, 10, 9, &state), Ok(()));
    assert_eq!(steps(&mut leader, 900, &state), "settle 10 with 2");
    assert_eq!(steps(&mut leader, 901, &state), "", "once");

    state.rounds.for_test().settled = RoundId(10);
    assert_eq!(steps(&mut leader, 100 + I + 7, &state), "open 11 on 10 +7");
    assert_eq!(leader.next_due_us(RoundId(10)), Some(100 + I + 7 + I), "a round is never shorter than its walk");
}

#[test]
fn the_level_rises_only_when_the_last_super_reports_the_new_one() {
    let (old, new) = (FeatureLevel::ONE, FeatureLevel::NEWEST);
    let mut state = state(3, 2);
    state.settings.for_test().level = old;
    let supported = |levels: &[FeatureLevel]| {
        let reports = (0..).zip(levels).map(|(seat, &level)| PartialReport { level, ..partial_from(seat, "ss") });
        let queue = Arc::clone(&state.members.queue);
        MergeInput { open: OPEN, queue, partials: reports.collect(), signed: Vec::new() }.supported_level(&state)
    };

    assert_eq!(supported(&[new, old, new]), None);
    assert_eq!(supported(&[new, new]), None, "a super that is down may still have the old release");
    assert_eq!(supported(&[new, new, new]), Some(new));
}

#[test]
fn a_missing_report_is_awaited_until_the_timeout_after_the_round() {
    let state = state(2, 2);
    let mut leader = LeaderRounds::new(Term(1), 0);
    steps(&mut leader, 0, &state);
    report(&mut leader, 1, 10, 9, &state).unwrap();

    assert_eq!(steps(&mut leader, I, &state), "open 11 on 9 +0");
    assert_eq!(leader.next_due_us(RoundId(9)), Some(I + T));
    assert_eq!(steps(&mut leader, I + T - 1, &state), "");
    assert_eq!(steps(&mut leader, I + T, &state), "settle 10 with 1");
    assert_eq!(leader.next_due_us(RoundId(9)), None, "everything waits for the settlement");
    assert_eq!(report(&mut leader, 0, 10, 9, &state), Err(PartialError::Duplicate), "too late");
}

#[test]
fn a_third_round_waits_for_the_settlement_and_the_wait_is_lag() {
    let mut state = state(1, 2);
    let mut leader = LeaderRounds::new(Term(1), 0);
    steps(&mut leader, 0, &state);
    report(&mut leader, 0, 10, 9, &state).unwrap();
    assert_eq!(steps(&mut leader, I, &state), "settle 10 with 1, open 11 on 9 +0");

    report(&mut leader, 0, 11, 9, &state).unwrap();
    assert_eq!(steps(&mut leader, 2 * I + 5, &state), "", "11 is not settled before 10, and 12 does not open");
    state.rounds.for_test().settled = RoundId(10);
    assert_eq!(steps(&mut leader, 2 * I + 50, &state), "settle 11 with 1, open 12 on 10 +50");
}

#[test]
fn a_failed_settlement_is_retried_with_the_latest_state() {
    let state = state(1, 2);
    let mut leader = LeaderRounds::new(Term(1), 0);
    steps(&mut leader, 0, &state);
    report(&mut leader, 0, 10, 9, &state).unwrap();
    assert_eq!(steps(&mut leader, 1, &state), "settle 10 with 1");

    leader.retry_settlement(RoundId(10), 500);
    assert_eq!(leader.next_due_us(RoundId(9)), Some(500));
    assert_eq!(steps(&mut leader, 499, &state), "");
    assert_eq!(steps(&mut leader, 500, &state), "settle 10 with 1");
}

#[test]
fn a_settlement_of_the_previous_leader_replaces_the_open_round() {
    let mut state = state(1, 2);
    let mut leader = LeaderRounds::new(Term(1), 0);
    steps(&mut leader, 0, &state);
    steps(&mut leader, I, &state);

    state.rounds.for_test().settled = RoundId(10);
    assert_eq!(leader.rounds().count(), 2);
    assert_eq!(steps(&mut leader, I + 1, &state), "");
    assert_eq!(leader.rounds().map(|(open, _)| open.round).collect::<Vec<_>>(), [RoundId(11)]);
    assert!(matches!(report(&mut leader, 0, 10, 9, &state), Err(PartialError::NotOpen { .. })));

    // Both of its open rounds are settled by others: it continues after them.
    state.rounds.for_test().settled = RoundId(11);
    assert_eq!(steps(&mut leader, 2 * I, &state), "open 12 on 11 +0");
}

#[test]
fn a_leader_of_an_earlier_term_does_nothing_and_a_new_one_opens_the_same_round_again() {
    let mut state = state(1, 2);
    let mut old = LeaderRounds::new(Term(1), 0);
    steps(&mut old, 0, &state);
    state.group.for_test().term = Term(2);
    assert_eq!(steps(&mut old, 5 * I, &state), "");

    let mut new = LeaderRounds::new(Term(2), 5 * I);
    assert_eq!(steps(&mut new, 5 * I, &state), "open 10 on 9 +0");
    let open = OpenRound { round: RoundId(10), term: Term(1), base: RoundId(9) };
    let stale = sign(&PartialReport { open, ..partial_from(0, "ss") });
    assert_eq!(new.add_partial(stale, &state), Err(PartialError::NotOpen { found: open }), "of the old term");
    let other = OpenRound { term: Term(2), base: RoundId(8), ..open };
    let stale = sign(&PartialReport { open: other, ..partial_from(0, "ss") });
    assert_eq!(new.add_partial(stale, &state), Err(PartialError::NotOpen { found: other }), "of another base");

    report(&mut new, 0, 10, 9, &state).unwrap();
    let Some(LeaderStep::Settle(input)) = new.step(5 * I, &state) else { panic!() };
    assert!(input.merge(&state).guard_result.is_suspect(), "the leader changed");
}

#[test]
fn a_report_for_another_queue_is_refused() {
    let state = state(1, 3);
    let mut leader = LeaderRounds::new(Term(1), 0);
    steps(&mut leader, 0, &state);
    assert_eq!(report(&mut leader, 0, 10, 9, &state), Err(PartialError::Length { what: "pinged" }));
}

#[test]
fn a_shorter_interval_ends_the_open_round_sooner() {
    const HOUR: u64 = 3_600_000_000;
    let mut state = state(2, 2);
    let short = state.settings.active.clone();
    state.settings.for_test().active.interval_ms = 3_600_000;
    let mut leader = LeaderRounds::new(Term(1), 0);
    assert_eq!(steps(&mut leader, 0, &state), "open 10 on 9 +0");
    assert_eq!(leader.next_due_us(RoundId(9)), Some(HOUR));

    // The shorter interval is scheduled: the next round does not open with the old durations.
    state.settings.for_test().next = Some((RoundId(11), short.clone()));
    assert_eq!(steps(&mut leader, 50, &state), "");
    assert_eq!(leader.next_due_us(RoundId(9)), Some(50 + I + 2 * T), "one of the supers may be silent");
    report(&mut leader, 1, 10, 9, &state).unwrap();
    assert_eq!(steps(&mut leader, 50 + I + 2 * T, &state), "settle 10 with 1");

    // The shorter interval is active: the next round is due at once, without lag.
    (state.settings.for_test().active, state.settings.for_test().next, state.rounds.for_test().settled) =
        (short, None, RoundId(10));
    assert_eq!(steps(&mut leader, 60 + I + 2 * T, &state), "open 11 on 10 +0");
    assert_eq!(leader.next_due_us(RoundId(10)), Some(60 + I + 2 * T + I));
}

#[test]
fn a_shorter_interval_does_not_wait_for_the_end_of_a_round_that_was_settled_early() {
    let mut state = state(2, 2);
    let short = state.settings.active.clone();
    state.settings.for_test().active.interval_ms = 3_600_000;
    let mut leader = LeaderRounds::new(Term(1), 0);
    assert_eq!(steps(&mut leader, 0, &state), "open 10 on 9 +0");

    (state.rounds.for_test().settled, state.settings.for_test().next) = (RoundId(10), Some((RoundId(12), short)));
    assert_eq!(steps(&mut leader, 50, &state), "");
    assert_eq!(leader.next_due_us(RoundId(10)), Some(I));
    assert_eq!(steps(&mut leader, I, &state), "open 11 on 10 +0");
    assert_eq!(leader.next_due_us(RoundId(10)), Some(I + I + 2 * T), "the deadline of a shortened round");
}
