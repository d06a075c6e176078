use proptest::prelude::*;
use test_support::seeds;

use super::*;
use crate::model::policies::interface::presence;
use crate::model::rounds::{Indexed, PartialReport};
use crate::observe::rounds::fixture::{OPEN, merge_at_each_level, node, partial_from, state};

/// The guard's result for a round with these reports and lags, one per seat.
fn evaluate_round(state: &State, letters: &[String], lags_ms: &[u64]) -> GuardResult {
    let partials: Vec<PartialReport> = letters
        .iter()
        .zip(lags_ms)
        .enumerate()
        .map(|(seat, (letters, lag_ms))| PartialReport { lag_ms: *lag_ms, ..partial_from(seat as u8, letters) })
        .collect();
    merge_at_each_level(state, &OPEN, &state.members.queue, &partials).guard_result
}

fn single_report(up: usize, down: usize) -> Vec<String> {
    vec![format!("{}{}", "s".repeat(up), "m".repeat(down))]
}

#[test]
fn a_round_is_suspect_if_a_large_share_and_a_minimum_number_are_missing() {
    for (members, down, suspect) in
        [(20, 5, false), (20, 6, true), (16, 5, true), (17, 5, false), (10, 4, false), (5, 5, true)]
    {
        let state = state(1, members);
        let result = evaluate_round(&state, &single_report(usize::from(members - down), down.into()), &[0]);
        assert_eq!(result.causes & cause::MISSING != 0, suspect, "{down} of {members}");
        assert_eq!((result.missing, result.trusted_up), (down.into(), members.into()));
    }
}

#[test]
fn a_round_is_suspect_if_nearly_all_are_missing_even_in_a_small_queue() {
    for (members, down, suspect) in [
        (1, 1, false),
        (2, 1, false),
        (2, 2, true),
        (3, 2, false),
        (3, 3, true),
        (4, 3, true),
        (6, 4, false),
        (6, 5, true),
    ] {
        let result = evaluate_round(&state(1, members), &single_report(usize::from(members - down), down.into()), &[0]);
        assert_eq!(result.causes, if suspect { cause::MISSING } else { 0 }, "{down} of {members}");
    }
}

#[test]
fn the_last_working_member_is_judged_unless_another_fell_silent_just_before() {
    use crate::Standing::{Good, Suspended};

    // The second member is down since `last_up`, or has only answered in suspect rounds.
    for (last_up, standing, suspect) in
        [(99, Good, true), (97, Suspended, false), (91, Good, false), (109, Good, false)]
    {
        let mut state = state(1, 2);
        state.rounds.for_test().trusted = RoundId(100);
        let other = &mut state.members.get_mut(&node(1)).unwrap().hot;
        other.trusted_up = false;
        other.last_up = RoundId(last_up);
        other.standing = standing;

        assert_eq!(evaluate_round(&state, &single_report(0, 2), &[0]).is_suspect(), suspect, "{last_up}");
    }
}

#[test]
fn lag_and_a_new_leader_excuse_the_only_member() {
    let mut state = state(1, 1);
    assert_eq!(evaluate_round(&state, &single_report(0, 1), &[1_001]).causes, cause::LAG);

    state.rounds.for_test().settled_term = Term(3);
    assert_eq!(evaluate_round(&state, &single_report(0, 1), &[0]).causes, cause::LEADER);
}

#[test]
fn unconfirmed_silence_is_suspect_until_the_loss_is_accepted() {
    let mut state = state(2, 10);
    let silent = |seat: u8, letters: &str, facts: &[u32]| PartialReport {
        facts: facts.iter().map(|at| Indexed { index: *at, value: fact::UNCONFIRMED }).collect(),
        ..partial_from(seat, letters)
    };
    let causes = |state: &State, partials: &[PartialReport]| {
        merge_at_each_level(state, &OPEN, &state.members.queue, partials).guard_result.causes
    };

    let first = silent(0, "mmssssssss", &[0, 1]);
    assert_eq!(causes(&state, &[first.clone(), silent(1, "mmssssssss", &[0, 1])]), cause::CUT_OFF);
    assert_eq!(causes(&state, &[first.clone(), partial_from(1, "mmssssssss")]), 0, "another super's network worked");
    assert_eq!(causes(&state, &[first.clone(), partial_from(1, "ssssssssss")]), 0, "another super saw them");

    for i in [0, 1] {
        state.members.get_mut(&node(i)).unwrap().hot.trusted_up = false;
    }
    assert_eq!(causes(&state, &[first]), 0, "an operator has confirmed the loss");
}

#[test]
fn only_those_up_in_the_last_trusted_round_can_be_missing() {
    let mut state = state(1, 20);
    for i in 10..20 {
        state.members.get_mut(&node(i)).unwrap().hot.trusted_up = false;
    }

    let result_of = |state: &State| evaluate_round(state, &single_report(6, 14), &[0]);
    assert_eq!((result_of(&state).missing, result_of(&state).trusted_up, result_of(&state).causes), (4, 10, 0));
    state.members.get_mut(&node(10)).unwrap().hot.trusted_up = true;
    assert_eq!(result_of(&state).causes, cause::MISSING);
    state.rounds.for_test().trusted = RoundId(0);
    assert_eq!(result_of(&state).causes, 0, "no round is trusted yet");
}

#[test]
fn unknown_is_not_missing() {
    let state = state(1, 20);
    assert_eq!(evaluate_round(&state, &["v".repeat(20)], &[0]).missing, 0);
}

#[test]
fn lag_counts_if_at_least_half_of_the_received_reports_have_it() {
    // T/2 is 1,000 ms.
    for (lags, suspect) in [
        (&[1_000][..], false),
        (&[1_001], true),
        (&[0, 1_001], true),
        (&[0, 0, 1_001], false),
        (&[0, 1_001, 1_001], true),
        (&[], false),
    ] {
        let state = state(3, 1);
        let letters = vec!["s".to_string(); lags.len()];
        let result = evaluate_round(&state, &letters, lags);
        assert_eq!(result.causes & cause::LAG != 0, suspect, "{lags:?}");
        assert_eq!(result.partials as usize, lags.len());
    }
}

#[test]
fn a_new_term_since_the_previous_settlement_is_suspect() {
    let mut state = state(1, 1);
    assert_eq!(evaluate_round(&state, &single_report(1, 0), &[0]).causes, 0);
    state.rounds.for_test().settled_term = Term(3);
    let later = evaluate_round(&state, &single_report(1, 0), &[0]);
    assert_eq!((later.causes, later.term_before), (cause::LEADER, Term(3)));
    state.rounds.for_test().settled_term = Term(0);
    assert_eq!(evaluate_round(&state, &single_report(1, 0), &[0]).causes, 0, "the first round of a cluster");
}

#[test]
fn only_members_that_two_supers_pinged_can_be_disputed() {
    for (agreed, disputed, alone, suspect) in
        [(20, 5, 0, true), (21, 5, 0, false), (10, 4, 0, false), (0, 5, 40, true), (0, 0, 40, false)]
    {
        let state = state(2, (agreed + disputed + alone) as u8);
        let letters = [
            format!("{}{}{}", "s".repeat(agreed), "s".repeat(disputed), "s".repeat(alone)),
            format!("{}{}{}", "s".repeat(agreed), "m".repeat(disputed), "-".repeat(alone)),
        ];
        let result = evaluate_round(&state, &letters, &[0, 0]);
        assert_eq!(result.causes & cause::DISAGREEMENT != 0, suspect, "{agreed} {disputed} {alone}");
        assert_eq!((result.pinged_twice, result.disputed), ((agreed + disputed) as u32, disputed as u32));
    }
}

#[test]
fn a_member_that_two_supers_miss_is_not_disputed() {
    let letters = vec!["m".repeat(10), "m".repeat(10)];
    let result = evaluate_round(&state(2, 10), &letters, &[0, 0]);
    assert_eq!((result.pinged_twice, result.disputed, result.causes), (10, 0, cause::MISSING));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(seeds(32, 256, 256)))]

    #[test]
    fn the_guard_result_follows_from_the_report_alone(
        letters in proptest::collection::vec("[smv-]{40}", 1..4),
        lags in proptest::collection::vec(0..2_000_u64, 4),
        trusted in proptest::collection::vec(any::<bool>(), 40),
    ) {
        let mut state = state(3, 40);
        for (i, trusted) in trusted.iter().enumerate() {
            state.members.get_mut(&node(i as u8)).unwrap().hot.trusted_up = *trusted;
        }

        let partials: Vec<PartialReport> = letters.iter().zip(&lags).enumerate()
            .map(|(seat, (letters, lag_ms))| PartialReport { lag_ms: *lag_ms, ..partial_from(seat as u8, letters) })
            .collect();
        let report = merge_at_each_level(&state, &OPEN, &state.members.queue, &partials);
        let unevaluated = Report { guard_result: GuardResult::default(), ..report.clone() };
        prop_assert_eq!(evaluate(&unevaluated, &state), report.guard_result, "an existing result is ignored");

        // The same numbers, counted directly from the reports.
        let n = |count: usize| count as u32;
        let missing = report.presence.iter().zip(&trusted).filter(|(p, t)| **p == presence::DOWN && **t).count();
        let up = trusted.iter().filter(|trusted| **trusted).count();
        let lagging = letters.iter().zip(&lags).filter(|(_, lag_ms)| **lag_ms > 1_000).count();
        let letters_at = |position: usize| letters.iter().map(move |letters| letters.as_bytes()[position]);
        let has = |position: usize, letter: u8| letters_at(position).any(|other| other == letter);
        let pinged_twice = |at: &usize| letters_at(*at).filter(|letter| b"sm".contains(letter)).count() >= 2;
        let disputed = |at: &usize| pinged_twice(at) && has(*at, b's') && has(*at, b'm');
        let pinged_twice_count = (0..40).filter(pinged_twice).count();
        let disputed = (0..40).filter(disputed).count();

        let share = |part: usize, whole: usize, percent: usize| part >= 5 && 100 * part >= percent * whole;
        let causes = [
            (share(missing, up, 30) || up > 1 && 3 * missing > 2 * up, cause::MISSING),
            (2 * lagging >= letters.len() && lagging > 0, cause::LAG),
            (share(disputed, pinged_twice_count, 20), cause::DISAGREEMENT),
        ];
        prop_assert_eq!(report.guard_result, GuardResult {
            causes: causes.iter().filter(|(holds, _)| *holds).map(|(_, cause)| cause).sum(),
            missing: n(missing),
            trusted_up: n(up),
            partials: n(letters.len()),
            lagging: n(lagging),
            pinged_twice: n(pinged_twice_count),
            disputed: n(disputed),
            term_before: Term(1),
        });
    }
}
