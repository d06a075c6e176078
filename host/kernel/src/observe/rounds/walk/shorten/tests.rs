use super::*;
use crate::model::rounds::OpenRound;
use crate::observe::rounds::fixture::state;
use crate::observe::rounds::walk::PingOut;
use crate::observe::rounds::walk::receive::{MessageResult, Pong};
use crate::observe::rounds::walk::start::{Carry, WalkStart};
use crate::{NodeId, ProtocolVersion, RoundId, Seat, Settings, Term};

const HOUR_US: u64 = 3_600_000_000;
const SECOND_US: u64 = 1_000_000;
const OPEN: OpenRound = OpenRound { round: RoundId(5), term: Term(2), base: RoundId(4) };

fn timing(interval_us: u64, timeout_us: u64) -> Timing {
    Timing { interval_us, timeout_us, second_ping_bp: 1_000 }
}

fn walk(timing: Timing) -> Walk {
    let queue: Vec<NodeId> = (0..50).map(|i| NodeId([i; 32])).collect();
    let mut walk = Walk::new(WalkStart {
        cluster: "lab#00".into(),
        open: OPEN,
        seat: Seat(0),
        queue: queue.clone().into(),
        timing,
        secret: [3; 16],
        now_us: 0,
        initial_lag_us: 0,
        repeated_lag_us: 0,
        open_since_ms: 1,
        was_open_at_start: true,
        was_cut_off: false,
        spread_ms: 1_000,
        carry: Carry::default(),
        contacts: Vec::new(),
        holdings_digest: None,
        reading_names: crate::model::members::ReadingNames::default(),
    });
    queue.iter().for_each(|node| walk.attach(node));
    walk
}

/// Ticks until the walk is over; followers answer each ping after `answers_us`. Returns the end and the pinged members.
fn run(walk: &mut Walk, answers_us: u64) -> (u64, Vec<NodeId>) {
    let mut now_us = 0;
    let mut pinged = Vec::new();
    while let Some(due_us) = walk.next_due_us() {
        now_us = due_us;
        let mut pings = Vec::new();
        walk.tick(now_us, &mut pings);
        for PingOut { node, nonce } in pings {
            let pong = Pong {
                round: OPEN.round,
                term: OPEN.term,
                nonce,
                version: ProtocolVersion::OURS,
                data: 0,
                readings: crate::model::members::Readings::default(),
                address: String::new(),
            };
            assert_eq!(walk.receive_pong(&node, &pong, now_us + answers_us), MessageResult::Accepted);
            pinged.push(node);
        }
    }
    (now_us, pinged)
}

#[test]
fn a_round_of_an_hour_ends_within_seconds_and_keeps_the_order_of_its_pings() {
    let long = timing(HOUR_US, 2 * SECOND_US);
    let short = timing(SECOND_US, SECOND_US / 4);
    let mut unchanged = walk(long);
    let (_, expected) = run(&mut unchanged, 1_900_000);

    let mut shortened = walk(long);
    let now_us = 5 * SECOND_US;
    shortened.tick(0, &mut Vec::new());
    assert!(shortened.shorten(now_us, &short));
    assert!(!shortened.shorten(now_us + 9, &short), "the walk is short enough already");

    let (end_us, pinged) = run(&mut shortened, 1_900_000);
    assert_eq!(pinged, expected);
    assert!(end_us <= now_us + short.longest_us(), "{end_us}");
    let partial = shortened.build_partial(|_, _| false);
    assert_eq!((partial.answered.count(), partial.void.count(), partial.lag_ms), (50, 0, 0));
}

#[test]
fn open_pings_are_void_if_their_timeout_is_shortened() {
    let mut walk = walk(Timing { second_ping_bp: 0, ..timing(HOUR_US, HOUR_US / 2) });
    let mut pings = Vec::new();
    while pings.is_empty() {
        let due_us = walk.next_due_us().unwrap();
        walk.tick(due_us, &mut pings);
    }

    let now_us = walk.next_due_us().unwrap() - 1;
    let pinged = pings.len();
    assert!(walk.shorten(now_us, &timing(SECOND_US, SECOND_US / 4)));
    run(&mut walk, 0);

    let partial = walk.build_partial(|_, _| false);
    assert_eq!((partial.void.count(), partial.answered.count()), (pinged, 50 - pinged));
}

#[test]
fn a_walk_that_ends_in_time_is_not_changed() {
    let own = timing(10 * SECOND_US, 2 * SECOND_US);
    for (now_us, to) in
        [(0, own), (SECOND_US, timing(HOUR_US, SECOND_US)), (6 * SECOND_US, timing(4 * SECOND_US, SECOND_US))]
    {
        assert!(!walk(own).shorten(now_us, &to), "{now_us} {to:?}");
    }
}

#[test]
fn a_scheduled_interval_applies_at_once_only_if_it_is_shorter() {
    let mut state = state(1, 1);
    for (next_ms, expected_us) in [(None, 10 * SECOND_US), (Some(60_000), 10 * SECOND_US), (Some(1_000), SECOND_US)] {
        let next = |interval_ms| (RoundId(11), Settings { interval_ms, ..Settings::default() });
        state.settings.for_test().next = next_ms.map(next);
        assert_eq!(Timing::shortest(&state).interval_us, expected_us, "{next_ms:?}");
    }
}
