use std::collections::BTreeSet;

use proptest::prelude::*;
use test_support::seeds;

use super::*;
use crate::base::envelope::PARTIAL_TYPE;
use crate::base::limits::SEATS;
use crate::model::members::{Absence, QueueState};
use crate::model::rounds::{Presence, SignedPartialReport};
use crate::observe::rounds::fixture::{
    OPEN, merge_at_each_level, node, partial, partial_from, presence_letters, requeue, row, sign, state,
};
use crate::observe::rounds::grace::reconnect_rounds;
use crate::{RoundId, Seat, Settings, Signature, Standing};

fn merged(state: &State, letters: &[&str]) -> Report {
    let partials: Vec<PartialReport> =
        letters.iter().enumerate().map(|(seat, letters)| partial_from(seat as u8, letters)).collect();
    merge_at_each_level(state, &OPEN, &state.members.queue, &partials)
}

#[test]
fn observations_are_merged_in_a_fixed_order_of_precedence() {
    for (letters, merged_as, facts) in [
        (["s", "m"], "u", fact::MISSED),
        (["s", "v"], "u", 0),
        (["s", "-"], "u", 0),
        (["v", "m"], "?", fact::MISSED),
        (["v", "-"], "?", 0),
        (["m", "-"], "d", fact::MISSED),
        (["-", "-"], "d", fact::ABSENT),
    ] {
        for letters in [letters, [letters[1], letters[0]]] {
            let report = merged(&state(2, 1), &letters);
            assert_eq!((presence_letters(&report).as_str(), report.facts[0]), (merged_as, facts), "{letters:?}");
            assert!(report.is_well_formed(1));
        }
    }
}

#[test]
fn answers_in_turn_at_other_supers_do_not_hide_one_out_of_turn() {
    let state = state(3, 2);
    for witness in 0..3 {
        let mut partials = [0, 1, 2].map(|seat| partial_from(seat, "ss"));
        partials[witness].facts.push(Indexed { index: 1, value: fact::OUT_OF_TURN });

        let report = merge_at_each_level(&state, &OPEN, &state.members.queue, &partials);
        assert_eq!(report.facts, [0, fact::OUT_OF_TURN], "seen by super {witness}");
    }
}

#[test]
fn a_goodbye_excuses_the_rounds_that_were_open_when_the_member_came_back() {
    let mut state = state(1, 4);
    let before = RoundId(OPEN.base.0 - 1);
    for (i, returned_at) in [(0, before), (1, OPEN.base), (2, OPEN.base.next()), (3, OPEN.base)] {
        state.members.get_mut(&node(i)).unwrap().profile.returned_at = Some(returned_at);
    }
    assert_eq!(presence_letters(&merged(&state, &["---s"])), "d??u");
    assert_eq!(presence_letters(&merged(&state, &["mmms"])), "d??u");
}

#[test]
fn a_missing_report_counts_as_no_observation() {
    let report = merge_at_each_level(&state(2, 2), &OPEN, &state(2, 2).members.queue, &[partial_from(0, "s-")]);
    assert_eq!(presence_letters(&report), "u?", "the member may be reconnecting from the failed super");
    assert_eq!((report.seats[1].reported, report.seats[1].grace_until), (false, RoundId(13)));
    let none = merge_at_each_level(&state(1, 2), &OPEN, &state(1, 2).members.queue, &[]);
    assert_eq!((presence_letters(&none).as_str(), none.facts[0]), ("??", 0));
}

#[test]
fn a_super_that_was_not_open_all_round_reports_no_absence() {
    let state = state(1, 2);
    let closed = PartialReport { open_all_round: false, ..partial_from(0, "m-") };
    assert_eq!(presence_letters(&merge_at_each_level(&state, &OPEN, &state.members.queue, &[closed])), "d?");
}

#[test]
fn absence_does_not_count_for_members_that_a_super_in_grace_pinged_last() {
    let mut state = state(2, 4);
    state.group.for_test().seats[1].grace_until = RoundId(10);
    for (i, last_pinged_by) in [(0, 0b01), (1, 0b10), (2, 0b11), (3, 0)] {
        state.members.get_mut(&node(i)).unwrap().hot.last_pinged_by = last_pinged_by;
    }
    assert_eq!(presence_letters(&merged(&state, &["----", "----"])), "d???");
    assert_eq!(presence_letters(&merged(&state, &["mmmm", "----"])), "dddd", "a miss counts in any grace");

    state.group.for_test().seats[1].grace_until = RoundId(9);
    assert_eq!(
        presence_letters(&merged(&state, &["----", "----"])),
        "ddd?",
        "a member without any ping is still connecting"
    );
}

#[test]
fn a_reconnecting_member_is_excused_by_any_grace_for_a_limited_time() {
    let mut state = state(3, 6);
    state.group.for_test().seats[2].grace_until = RoundId(10);
    // Three grace periods, but at least ten rounds: load alone can extend a grace period for that long.
    assert_eq!((reconnect_rounds(3), reconnect_rounds(4)), (10, 12));

    for (i, (last_pinged_by, excused_absence_rounds)) in
        [(0b01, 0), (0b01, 1), (0b01, 9), (0b01, 10), (0b100, 10), (0, Absence::Counted.code())].into_iter().enumerate()
    {
        let hot = &mut state.members.get_mut(&node(i as u8)).unwrap().hot;
        hot.last_pinged_by = last_pinged_by;
        hot.absence = Absence::from_code(excused_absence_rounds);
    }
    assert_eq!(presence_letters(&merged(&state, &["------", "------", "------"])), "d??ddd");

    state.group.for_test().seats[2].grace_until = RoundId(9);
    assert_eq!(
        presence_letters(&merged(&state, &["------", "------", "------"])),
        "dddddd",
        "without a grace period nobody is excused"
    );
}

#[test]
fn an_absence_counts_if_its_super_has_been_open_for_long_enough() {
    let mut state = state(2, 1);
    let hot = &mut state.members.get_mut(&node(0)).unwrap().hot;
    hot.last_pinged_by = 0b01;
    hot.absence = Absence::Counted;
    state.group.for_test().seats[0].grace_until = RoundId(10);
    assert_eq!(presence_letters(&merged(&state, &["-", "-"])), "d");

    state.group.for_test().seats[1].grace_until = RoundId(10);
    assert_eq!(presence_letters(&merged(&state, &["-", "-"])), "?", "both have just opened");
    assert_eq!(presence_letters(&merged(&state, &["-", "m"])), "d");
}

#[test]
fn a_removed_super_gets_a_grace_period_and_its_reports_are_rejected() {
    let mut state = state(2, 2);
    state.members.get_mut(&node(1)).unwrap().hot.last_pinged_by = 0b01;
    let removed = state.group.for_test().seats.pop().unwrap();
    state.group.for_test().removed_seats.push(removed);

    let report = merged(&state, &["--"]);
    assert_eq!(presence_letters(&report), "?d");
    let seats: Vec<_> = report.seats.iter().map(|seat| (seat.seat.0, seat.reported, seat.grace_until.0)).collect();
    assert_eq!(seats, [(0, true, 0), (1, false, 13)]);
    assert_eq!(check(&sign(&partial_from(1, "ss")), &state), Err(PartialError::NoSeat));
}

#[test]
fn a_seat_that_is_newer_than_the_base_does_not_report_and_is_not_awaited() {
    let mut state = state(2, 1);
    state.group.for_test().seats[1].first_base = RoundId(10);
    assert_eq!(check(&sign(&partial_from(1, "s")), &state), Err(PartialError::TooNew { from: RoundId(10) }));
    let report = merged(&state, &["s"]);
    assert_eq!(report.seats.len(), 1, "its missing report begins no grace period");
    state.group.for_test().seats[1].first_base = RoundId(9);
    assert!(check(&sign(&partial_from(1, "s")), &state).is_ok());
}

#[test]
fn members_that_said_goodbye_or_are_outdated_leave_without_being_down() {
    let mut state = state(1, 3);
    for (i, queue_state) in [(0, QueueState::Leaving), (1, QueueState::Outdated)] {
        state.members.get_mut(&node(i)).unwrap().hot.queue_state = queue_state;
    }
    assert_eq!(presence_letters(&merged(&state, &["---"])), "??d");
    assert_eq!(presence_letters(&merged(&state, &["sms"])), "u?u");
}

#[test]
fn bans_by_an_operator_do_not_make_a_round_suspect() {
    let mut state = state(1, 10);
    for i in 0..5 {
        state.members.get_mut(&node(i)).unwrap().hot.standing = Standing::Banned;
    }
    let report = merged(&state, &["m----sssss"]);
    assert_eq!(presence_letters(&report), "?????uuuuu");
    assert_eq!((report.guard_result.missing, report.guard_result.causes), (0, 0));
}

#[test]
fn columns_follow_the_current_queue() {
    // The walk covered 0 1 2 3. Since then 1 left and 4 joined.
    let mut current = state(1, 5);
    let walked: Vec<NodeId> = (0..4).map(node).collect();
    current.members.get_mut(&node(1)).unwrap().hot.queue_state = QueueState::Out;
    requeue(&mut current);

    let mut observed = partial_from(0, "smms");
    observed.rtt = vec![10, 20, 30, 40];
    observed.data = vec![Indexed { index: 0, value: 5 }, Indexed { index: 3, value: 6 }];
    observed.facts =
        vec![Indexed { index: 1, value: fact::LATE }, Indexed { index: 2, value: fact::LATE | fact::ABSENT }];
    observed.addresses = vec![Indexed { index: 3, value: "x".into() }];
    observed.return_requests.set(2);

    let report = merge_at_each_level(&current, &OPEN, &walked, &[observed]);
    assert_eq!(presence_letters(&report), "udu?");
    assert_eq!(report.seats[0].rtt, [10, 30, 40, 0]);
    assert_eq!((report.rtt_us(2), report.rtt_us(3)), (40, 0));
    assert_eq!(report.data, [5, 0, 6, 0]);
    assert_eq!(report.facts, [0, fact::MISSED | fact::LATE, 0, 0]);
    assert_eq!(report.addresses, [Indexed { index: 2, value: "x".into() }]);
    assert!(report.return_requests.get(1) && report.return_requests.count() == 1);
    assert_eq!((&report.pinged[..], &report.answered[..]), (&[1, 1, 1, 0][..], &[1, 0, 1, 0][..]));
}

#[test]
fn data_and_address_are_those_of_the_lowest_seat_that_saw_the_member() {
    let state = state(3, 1);
    let mut partials: Vec<PartialReport> =
        ["m", "s", "s"].iter().enumerate().map(|(i, s)| partial_from(i as u8, s)).collect();
    for (partial, (data, address)) in partials.iter_mut().zip([(1, "a"), (2, "b"), (3, "c")]) {
        partial.data = vec![Indexed { index: 0, value: data }];
        partial.addresses = vec![Indexed { index: 0, value: address.into() }];
    }
    partials.reverse();

    let report = merge_at_each_level(&state, &OPEN, &state.members.queue, &partials);
    assert_eq!((report.data[0], report.addresses[0].value.as_str()), (2, "b"));
}

#[test]
fn readings_are_those_of_the_pong_that_gave_the_data() {
    let mut state = state(3, 2);
    state.settings.for_test().active.set("readings.names", "temp,pm25").unwrap();
    let mut partials = [partial_from(0, "m-"), partial_from(1, "s-"), partial_from(2, "ss")];
    let sent = [[("temp", 1), ("pm25", 1)], [("temp", 2), ("wind", 2)], [("temp", 3), ("pm25", 3)]];
    for (partial, sent) in partials.iter_mut().zip(sent) {
        // The walks began under an earlier setting.
        partial.readings = ReadingColumns::missing(&"wind,pm25,temp".parse().unwrap(), 2);
        for at in 0..2 {
            partial.readings.set_member(at, &sent.into_iter().collect());
        }
    }

    let readings = merge(&state, &OPEN, &state.members.queue, &partials).readings;
    assert_eq!(
        ["temp", "pm25"].map(|name| readings.column(name).unwrap()),
        [[2, 3], [crate::model::members::readings::MISSING, 3]]
    );
    assert_eq!(readings.column("wind"), None);

    state.settings.for_test().level = FeatureLevel(14);
    assert!(merge(&state, &OPEN, &state.members.queue, &partials).readings.is_empty());

    partials[0].readings.0[0].values.push(0);
    assert_eq!(check_lengths(&partials[0], 2), Err(PartialError::Length { what: "readings" }));
}

#[test]
fn a_grace_period_begins_with_a_start_a_failure_or_a_pause() {
    let report_with = |f: &dyn Fn(&mut PartialReport)| {
        let mut partial = partial(0, 0);
        f(&mut partial);
        Some(partial)
    };
    let quiet = report_with(&|_| {});
    let none: Option<PartialReport> = None;
    let started = report_with(&|p| p.open_since_ms = 2);
    let paused = report_with(&|p| p.lag_ms = 5_000);
    let lagged = report_with(&|p| p.lag_ms = 4_999);

    for (reports, until) in [
        (vec![&quiet], 0),
        (vec![&started], 13),
        (vec![&paused], 13),
        (vec![&lagged], 0),
        (vec![&none], 13),
        // Only the first of several missing reports begins a grace period. The later restart begins another one.
        (vec![&none, &none, &none], 13),
        (vec![&none, &none, &started], 15),
        (vec![&none, &quiet, &none], 15),
    ] {
        let mut row = row(0);
        for (i, partial) in reports.iter().enumerate() {
            let seat = seat_report(&row, partial.as_ref(), RoundId(10 + i as u64), 3, 10_000);
            (row.reported, row.open_since_ms, row.grace_until) = (seat.reported, seat.open_since_ms, seat.grace_until);
        }
        assert_eq!(row.grace_until, RoundId(until), "{} reports", reports.len());
    }
}

#[test]
fn load_alone_gives_grace_for_ten_rounds_in_a_row_at_most() {
    let graced_rounds = |pattern: &dyn Fn(u64) -> u32| -> Vec<u64> {
        let mut row = row(0);
        let mut graced = Vec::new();
        for round in 1..=30 {
            let partial = PartialReport { refused: pattern(round), ..partial(0, 0) };
            let seat = seat_report(&row, Some(&partial), RoundId(round), 3, 10_000);
            (row.grace_until, row.load_rounds) = (seat.grace_until, seat.load_rounds);
            if seat.grace_until >= RoundId(round) {
                graced.push(round);
            }
        }
        graced
    };

    assert_eq!(graced_rounds(&|_| 1), (1..=10).collect::<Vec<_>>(), "under constant load");
    assert_eq!(graced_rounds(&|round| u32::from(round == 5)), [5, 6, 7, 8]);

    // One quiet round does not start a new series during the grace period.
    let alternating = graced_rounds(&|round| u32::from(!round.is_multiple_of(3)));
    assert!(!alternating.contains(&11), "{alternating:?}");
    assert_eq!(graced_rounds(&|round| u32::from(round <= 2)), [1, 2, 3, 4, 5]);

    // One quiet round after the grace period does not start one either: that takes as many quiet rounds as loaded ones.
    assert_eq!(graced_rounds(&|round| u32::from(round != 14)), (1..=10).collect::<Vec<_>>());
    let later = graced_rounds(&|round| u32::from(round <= 12 || round >= 24));
    assert_eq!(later, (1..=10).chain(24..=30).collect::<Vec<_>>());
}

#[test]
fn a_grace_period_lasts_at_least_twice_the_reconnect_spread() {
    let mut settings = Settings::default();
    for (interval_ms, spread_ms, rounds) in
        [(10_000, 1_000, 3), (10_000, 15_000, 3), (10_000, 15_001, 4), (1_000, 4_000, 8), (1_000, 1 << 40, 120)]
    {
        settings.interval_ms = interval_ms;
        assert_eq!(grace_rounds(&settings, spread_ms), rounds, "{interval_ms} {spread_ms}");
    }
}

#[test]
fn a_partial_report_is_accepted_only_from_its_signer_and_for_its_cluster() {
    let state = state(2, 2);
    let good = partial_from(1, "sm");
    assert_eq!(check(&sign(&good), &state), Ok(good.clone()));

    let wrong_seat = SignedPartialReport { ..sign(&good) };
    let cluster = PartialReport { cluster: "lab#00".into(), ..good.clone() };
    let forged = SignedPartialReport { signature: Signature([3; 64]), ..sign(&good) };
    let truncated = {
        let mut signed = sign(&good);
        signed.payload.pop();
        signed
    };

    for (signed, error) in [
        (sign(&partial_from(2, "sm")), PartialError::NoSeat),
        (forged, PartialError::Signature),
        (truncated, PartialError::Signature),
        (sign(&cluster), PartialError::Cluster { found: "lab#00".into() }),
    ] {
        assert_eq!(check(&signed, &state), Err(error.clone()), "{error}");
    }

    // Signed by seat 1 for seat 0.
    let other = partial_from(0, "sm").payload();
    let key = crate::observe::rounds::fixture::key(1);
    let bytes = crate::base::envelope::pae(PARTIAL_TYPE, &other);
    let signature = Signature(ed25519_dalek::Signer::sign(&key, &bytes).to_bytes());
    let signed = SignedPartialReport { payload: other, signature, ..wrong_seat };
    let error = PartialError::WrongSeat { expected: Seat(1), found: Seat(0) };
    assert_eq!(check(&signed, &state), Err(error));

    let bytes = crate::base::envelope::pae(PARTIAL_TYPE, b"no cbor");
    let signature = Signature(ed25519_dalek::Signer::sign(&key, &bytes).to_bytes());
    let signed = SignedPartialReport { payload: b"no cbor".to_vec(), signature, ..signed };
    assert_eq!(check(&signed, &state), Err(PartialError::Encoding));
}

#[test]
fn an_invalid_column_is_named_in_the_error() {
    let good = partial_from(0, "smv");
    assert_eq!(check_lengths(&good, 3), Ok(()));

    let broken = |f: &dyn Fn(&mut PartialReport)| {
        let mut partial = good.clone();
        f(&mut partial);
        partial
    };
    for (what, partial) in [
        ("pinged", broken(&|p| p.pinged = Bits::zeros(4))),
        ("answered", broken(&|p| p.answered.set(2))),
        ("void", broken(&|p| p.void.set(0))),
        ("return_requests", broken(&|p| p.return_requests = Bits::zeros(2))),
        ("rtt", broken(&|p| p.rtt.clear())),
        ("facts", broken(&|p| p.facts = vec![Indexed { index: 3, value: 4 }])),
        ("data", broken(&|p| p.data = vec![Indexed { index: 1, value: 4 }, Indexed { index: 1, value: 5 }])),
        ("addresses", broken(&|p| p.addresses = vec![Indexed { index: 1, value: "\n".into() }])),
    ] {
        assert_eq!(check_lengths(&partial, 3), Err(PartialError::Length { what }));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(seeds(32, 256, 256)))]

    /// Compares merging with a model: up to eight seats, and any mix of queues, queue states and grace periods.
    #[test]
    fn merging_agrees_with_a_model_of_sets(
        seats in 1_u8..=SEATS,
        letters in proptest::collection::vec("[smv-]{8}", 8),
        reported in proptest::collection::vec(any::<bool>(), 8),
        open in proptest::collection::vec(proptest::bool::weighted(0.8), 8),
        grace in proptest::collection::vec(proptest::bool::weighted(0.3), 8),
        queue_states in proptest::collection::vec(0_u8..4, 10),
        last_pingers in proptest::collection::vec(any::<u8>(), 10),
        excused_absence_rounds in proptest::collection::vec(prop_oneof![Just(0_u16), 0_u16..12], 10),
    ) {
        // Ten keys: in both queues, only in the walked one, only in the current one, or leaving.
        let mut state = state(seats, 10);
        let mut walked = Vec::new();
        for i in 0..10_u8 {
            let hot = &mut state.members.get_mut(&node(i)).unwrap().hot;
            hot.last_pinged_by = last_pingers[usize::from(i)];
            hot.absence = Absence::Excused(excused_absence_rounds[usize::from(i)]);
            hot.queue_state = match queue_states[usize::from(i)] {
                1 => QueueState::Out,
                3 => QueueState::Leaving,
                _ => QueueState::Queued,
            };
            if queue_states[usize::from(i)] != 2 && walked.len() < 8 {
                walked.push(node(i));
            }
        }
        requeue(&mut state);
        for (row, grace) in state.group.for_test().seats.iter_mut().zip(&grace) {
            row.grace_until = RoundId(if *grace { 10 } else { 9 });
            row.reported = false;
        }

        let partials: Vec<PartialReport> = (0..seats)
            .filter(|seat| reported[usize::from(*seat)])
            .map(|seat| {
                let partial = partial_from(seat, &letters[usize::from(seat)][..walked.len()]);
                PartialReport { open_all_round: open[usize::from(seat)], ..partial }
            })
            .collect();
        let report = merge_at_each_level(&state, &OPEN, &walked, &partials);
        prop_assert!(report.is_well_formed(state.members.queue.len()));

        let mut missing = 0;
        let mut pinged_twice = 0;
        let mut disputed = 0;
        for (at, node) in state.members.queue.iter().enumerate() {
            let hot = &state.members[node].hot;
            let base = walked.iter().position(|walked| walked == node);
            let seats_with = |letter: char| -> BTreeSet<u8> {
                let Some(position) = base else { return BTreeSet::new() };
                let has_letter =
                    |p: &&PartialReport| letters[usize::from(p.seat.0)].as_bytes()[position] == letter as u8;
                let counts = |p: &&PartialReport| letter != '-' || p.open_all_round;
                partials.iter().filter(has_letter).filter(counts).map(|p| p.seat.0).collect()
            };
            let seen = seats_with('s');
            let missed = seats_with('m');
            let void = seats_with('v');
            let absent = seats_with('-');

            let last_pingers: BTreeSet<u8> = (0..8)
                .filter(|seat| hot.absence.code() > 0 || hot.last_pinged_by & (1 << seat) != 0)
                .collect();
            let in_grace: BTreeSet<u8> = (0..seats).filter(|seat| grace[usize::from(*seat)]).collect();
            let is_excused = hot.absence.code() < 10
                && (hot.last_pinged_by == 0 || !last_pingers.is_disjoint(&in_grace));

            let expected = if !seen.is_empty() {
                Presence::Up
            } else if !void.is_empty() || hot.queue_state == QueueState::Leaving {
                Presence::Unknown
            } else if !missed.is_empty() || !absent.is_subset(&in_grace) && !is_excused {
                Presence::Down
            } else {
                Presence::Unknown
            };
            prop_assert_eq!(report.presence(at), expected);

            missing += u32::from(expected == Presence::Down);
            pinged_twice += u32::from(seen.len() + missed.len() >= 2);
            disputed += u32::from(!seen.is_empty() && !missed.is_empty());
            let pinged: BTreeSet<u8> = seen.union(&missed).copied().collect();
            prop_assert_eq!(report.pinged[at], pinged.iter().fold(0, |bits, seat| bits | 1 << seat));
            prop_assert_eq!(report.answered[at], seen.iter().fold(0, |bits, seat| bits | 1 << seat));
            // Members that are not in the walked queue were not pinged, so they must not be down.
            prop_assert!(base.is_some() || report.presence(at) == Presence::Unknown);
        }

        let result = report.guard_result;
        prop_assert_eq!((result.missing, result.pinged_twice, result.disputed), (missing, pinged_twice, disputed));
        prop_assert_eq!((result.trusted_up as usize, result.partials as usize), (state.members.queue.len(), partials.len()));
    }
}
