use proptest::prelude::*;
use test_support::seeds;

use super::report::combine_pings;
use super::*;
use crate::base::limits::{UNSOLICITED_MESSAGES, VOID_LAG_DIVISOR};
use crate::model::rounds::{Indexed, PartialReport, fact};
use crate::observe::rounds::draw;
use crate::{ProtocolVersion, RoundId, Term};

mod controls;

const INTERVAL_US: u64 = 1_000_000;
const TIMEOUT_US: u64 = 250_000;
const LATE_US: u64 = TIMEOUT_US / VOID_LAG_DIVISOR;
const START_US: u64 = 77;
const OPEN: OpenRound = OpenRound { round: RoundId(5), term: Term(2), base: RoundId(4) };
const ROUND_TERM: (RoundId, Term) = (OPEN.round, OPEN.term);

fn queue(len: u8) -> Arc<[NodeId]> {
    (0..len).map(|i| NodeId([i; 32])).collect()
}

fn start(len: u8, secret: u8, second_ping_bp: u64) -> WalkStart {
    WalkStart {
        cluster: "lab#00".into(),
        open: OPEN,
        seat: Seat(0),
        queue: queue(len),
        timing: Timing { interval_us: INTERVAL_US, timeout_us: TIMEOUT_US, second_ping_bp },
        secret: [secret; 16],
        now_us: START_US,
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
    }
}

fn walk(len: u8) -> Walk {
    let mut walk = Walk::new(start(len, 1, 0));
    queue(len).iter().for_each(|node| walk.attach(node));
    walk
}

fn pong(nonce: u64) -> Pong {
    Pong {
        round: OPEN.round,
        term: OPEN.term,
        nonce,
        version: ProtocolVersion::OURS,
        data: 9,
        readings: crate::model::members::Readings::default(),
        address: String::new(),
    }
}

/// Ticks at each due time until the walk is over. Passes each ping to `each`, with the time at which it was sent.
fn run(walk: &mut Walk, mut each: impl FnMut(&mut Walk, PingOut, u64)) -> u64 {
    let mut now_us = START_US;
    while let Some(due_us) = walk.next_due_us() {
        now_us = due_us;
        let mut pings = Vec::new();
        walk.tick(now_us, &mut pings);
        pings.into_iter().for_each(|ping| each(walk, ping, now_us));
    }
    now_us
}

/// Ticks until the first ping is sent. Returns it with its time.
fn first_ping(walk: &mut Walk) -> (PingOut, u64) {
    let mut pings = Vec::new();
    loop {
        let now_us = walk.next_due_us().unwrap();
        walk.tick(now_us, &mut pings);
        if let Some(ping) = pings.first() {
            return (*ping, now_us);
        }
    }
}

/// The results as one letter per member: `s`een, `m`issed, `a`bsent, `v`oid.
fn result_letters(partial: &PartialReport) -> String {
    (0..partial.pinged.len())
        .map(|at| match (partial.pinged.get(at), partial.answered.get(at), partial.void.get(at)) {
            (true, true, false) => 's',
            (true, false, false) => 'm',
            (false, false, true) => 'v',
            (false, false, false) => 'a',
            other => panic!("{other:?}"),
        })
        .collect()
}

fn facts(partial: &PartialReport, at: u32) -> u16 {
    partial.facts.iter().find(|fact| fact.index == at).map_or(0, |fact| fact.value)
}

#[test]
fn members_are_reported_as_seen_missed_or_absent() {
    let mut walk = walk(3);
    walk.detach(&NodeId([2; 32]));
    let end_us = run(&mut walk, |walk, ping, at_us| {
        if ping.node == NodeId([0; 32]) {
            assert_eq!(walk.receive_pong(&ping.node, &pong(ping.nonce), at_us + 800), MessageResult::Accepted);
        }
    });
    assert!(end_us < START_US + INTERVAL_US);

    let partial = walk.build_partial(|_, _| false);
    assert_eq!(result_letters(&partial), "sma");
    assert_eq!(partial.rtt, [800, 0, 0]);
    assert_eq!(partial.data, [Indexed { index: 0, value: 9 }]);
    assert_eq!(partial.lag_ms, 0);
}

#[test]
fn a_delay_of_a_silent_members_stream_makes_its_ping_void() {
    for (waited_us, result) in [(LATE_US, "m"), (LATE_US + 1, "v")] {
        let mut walk = walk(1);
        let (ping, sent_us) = first_ping(&mut walk);
        while let Some(now_us) = walk.next_due_us() {
            let silent: Vec<NodeId> = walk.silent_members(now_us).copied().collect();
            assert_eq!(silent, Vec::from_iter((now_us == sent_us + TIMEOUT_US).then_some(ping.node)));
            if !silent.is_empty() {
                walk.handle_lag(now_us, waited_us);
            }
            walk.tick(now_us, &mut Vec::new());
        }
        assert_eq!(result_letters(&walk.build_partial(|_, _| false)), result);
    }
}

#[test]
fn every_ping_announces_the_last_moment_for_pings_of_the_next_round() {
    let last_us = START_US + 2 * INTERVAL_US - TIMEOUT_US;
    run(&mut walk(20), |walk, _, at_us| assert_eq!(walk.next_ping_within_ms(at_us), (last_us - at_us) / 1_000));
}

#[test]
fn an_empty_queue_is_over_at_once() {
    let mut walk = walk(0);
    assert!(walk.is_over() && walk.next_due_us().is_none());
    assert_eq!(result_letters(&walk.build_partial(|_, _| false)), "");
}

#[test]
fn a_window_is_closed_by_its_answer_and_includes_its_end() {
    let mut walk = walk(1);
    let (ping, sent_us) = first_ping(&mut walk);
    assert!(!walk.is_over());
    assert_eq!(walk.receive_pong(&ping.node, &pong(ping.nonce), sent_us + TIMEOUT_US), MessageResult::Accepted);
    assert!(walk.is_over());
}

#[test]
fn a_message_is_judged_by_the_time_at_which_it_was_read() {
    // The message was read in time, but processed after the deadline was checked.
    let mut walk = walk(1);
    let mut nonce = 0;
    let mut sent_us = 0;
    run(&mut walk, |_, ping, at_us| (nonce, sent_us) = (ping.nonce, at_us));
    assert_eq!(walk.receive_pong(&NodeId([0; 32]), &pong(nonce), sent_us + TIMEOUT_US), MessageResult::Accepted);
    assert_eq!(result_letters(&walk.build_partial(|_, _| false)), "s");
}

#[test]
fn a_late_answer_counts_as_missed_and_is_reported_as_a_fact() {
    let mut walk = walk(1);
    let node = NodeId([0; 32]);
    let mut nonce = 0;
    let mut sent_us = 0;
    run(&mut walk, |_, ping, at_us| (nonce, sent_us) = (ping.nonce, at_us));
    assert_eq!(walk.receive_pong(&node, &pong(nonce), sent_us + TIMEOUT_US + 1), MessageResult::Late);
    assert_eq!(walk.receive_pong(&node, &pong(nonce), sent_us + TIMEOUT_US + 2), MessageResult::StaleNonce);

    let partial = walk.build_partial(|_, _| false);
    assert_eq!(result_letters(&partial), "m");
    assert_eq!(facts(&partial, 0), fact::LATE | fact::STALE_NONCE);
}

#[test]
fn a_members_own_ping_answers_the_ping_of_the_super() {
    let mut walk = walk(2);
    run(&mut walk, |walk, ping, at_us| {
        assert_eq!(walk.receive_ping(&ping.node, ROUND_TERM, ping.nonce, at_us + 1), MessageResult::Accepted);
        assert_eq!(walk.receive_ping(&ping.node, ROUND_TERM, ping.nonce, at_us + 2), MessageResult::StaleNonce, "once");
        if ping.node == NodeId([1; 32]) {
            assert_eq!(walk.receive_pong(&ping.node, &pong(ping.nonce), at_us + 3), MessageResult::Accepted);
        }
    });

    let partial = walk.build_partial(|_, _| false);
    assert_eq!(result_letters(&partial), "ss");
    assert_eq!(partial.rtt, [0, 3], "only a pong measures a round trip");
}

#[test]
fn messages_that_match_no_ping_are_facts_or_dropped() {
    let mut walk = walk(2);
    let node = NodeId([0; 32]);
    let (ping, sent_us) = first_ping(&mut walk);

    let pong_of = |round, term| Pong { round: RoundId(round), term: Term(term), ..pong(ping.nonce) };
    for (pong, result) in [
        (pong_of(5, 1), MessageResult::Dropped),
        (pong_of(4, 2), MessageResult::StaleNonce),
        (pong_of(6, 2), MessageResult::OutOfTurn),
        (pong_of(5, 3), MessageResult::OutOfTurn),
        (pong(ping.nonce ^ 1), MessageResult::OutOfTurn),
        (Pong { address: "\u{7f}".into(), ..pong(ping.nonce) }, MessageResult::Malformed),
    ] {
        assert_eq!(walk.receive_pong(&ping.node, &pong, sent_us + 1), result, "{pong:?}");
    }

    let other = if ping.node == node { NodeId([1; 32]) } else { node };
    assert_eq!(
        walk.receive_pong(&other, &pong(ping.nonce), sent_us + 1),
        MessageResult::OutOfTurn,
        "the nonce of another member"
    );

    let all = fact::STALE_NONCE | fact::OUT_OF_TURN | fact::MALFORMED;
    let partial = walk.build_partial(|_, _| false);
    assert_eq!(facts(&partial, u32::from(ping.node != node)), all);
}

#[test]
fn a_flood_closes_the_stream_and_is_a_fact() {
    let mut walk = walk(1);
    for (node, queued) in [(NodeId([0; 32]), true), (NodeId([9; 32]), false)] {
        for _ in 0..UNSOLICITED_MESSAGES {
            assert_ne!(walk.receive_malformed(&node), MessageResult::Flood);
        }
        assert_eq!(walk.receive_malformed(&node), MessageResult::Flood);
        assert_eq!(walk.build_partial(|_, _| false).facts.is_empty(), !queued);
        walk = Walk::new(start(1, 1, 0));
    }
}

#[test]
fn a_pause_shorter_than_a_quarter_of_the_timeout_voids_nothing() {
    let mut walk = walk(1);
    first_ping(&mut walk);
    walk.tick(walk.next_due_us().unwrap() + LATE_US, &mut Vec::new());
    run(&mut walk, |_, _, _| {});
    assert_eq!(result_letters(&walk.build_partial(|_, _| false)), "m");
}

#[test]
fn a_pause_that_is_noticed_later_voids_the_results_during_it() {
    let mut walk = walk(3);
    walk.detach(&NodeId([2; 32]));
    let end_us = run(&mut walk, |_, _, _| {});
    walk.handle_lag(end_us, end_us - START_US + 1);
    let partial = walk.build_partial(|_, _| false);
    assert_eq!((result_letters(&partial).as_str(), partial.lag_ms), ("vvv", (end_us - START_US + 1) / 1_000));
}

#[test]
fn repeated_answers_to_a_void_ping_are_a_flood_but_no_other_fact() {
    let mut walk = walk(1);
    let node = NodeId([0; 32]);
    let (ping, sent_us) = first_ping(&mut walk);
    let nonce = ping.nonce;
    let end_us = sent_us + 2 * TIMEOUT_US;
    walk.tick(end_us, &mut Vec::new());

    for _ in 0..UNSOLICITED_MESSAGES {
        assert_eq!(walk.receive_pong(&node, &pong(nonce), end_us), MessageResult::Dropped);
    }
    assert_eq!(walk.receive_pong(&node, &pong(nonce), end_us), MessageResult::Flood);

    let partial = walk.build_partial(|_, _| false);
    assert_eq!((result_letters(&partial).as_str(), facts(&partial, 0)), ("v", fact::FLOOD));
}

#[test]
fn a_ping_that_cannot_be_sent_in_time_is_void() {
    let mut walk = walk(4);
    let mut pings = Vec::new();
    walk.tick(START_US + INTERVAL_US - TIMEOUT_US + LATE_US, &mut pings);
    assert!(pings.is_empty() && walk.is_over());
    assert_eq!(result_letters(&walk.build_partial(|_, _| false)), "vvvv");
}

#[test]
fn closing_the_stream_after_a_ping_is_a_miss_and_connecting_after_its_time_is_too_late() {
    let mut walk = walk(2);
    let gone = NodeId([0; 32]);
    let late = NodeId([1; 32]);
    walk.detach(&late);
    run(&mut walk, |walk, ping, _| {
        assert_eq!(ping.node, gone);
        walk.detach(&gone);
    });
    walk.attach(&late);
    assert_eq!(result_letters(&walk.build_partial(|_, _| false)), "ma");
}

#[test]
fn after_a_network_failure_a_ping_on_a_replaced_stream_counts_as_absence() {
    let mut walk = Walk::new(WalkStart { was_cut_off: true, ..start(2, 7, 0) });
    let [replaced, mute] = [NodeId([0; 32]), NodeId([1; 32])];
    walk.attach(&replaced);
    walk.attach(&mute);
    run(&mut walk, |walk, ping, _| {
        if ping.node == replaced {
            walk.attach(&replaced);
        }
    });
    assert_eq!(result_letters(&walk.build_partial(|_, _| false)), "am");
}

#[test]
fn two_pings_of_a_member_give_one_result() {
    use PingState::{Absent, Answered, Missed, Void};
    let ping = |state| ScheduledPing { state, ..ScheduledPing::new(PlannedPing { at_us: 0, position: 0, nonce: 0 }) };
    for (first, second, expected) in [
        (Answered, Answered, Answered),
        (Answered, Missed, Missed),
        (Answered, Absent, Absent),
        (Answered, Void, Answered),
        (Missed, Absent, Missed),
        (Missed, Void, Missed),
        (Absent, Void, Void),
        (Void, Void, Void),
    ] {
        for pair in [[first, second], [second, first]] {
            assert_eq!(combine_pings(pair.map(ping).iter()).0, expected, "{pair:?}");
        }
    }
}

#[test]
fn data_that_arrives_after_the_report_goes_into_the_next_walk() {
    let mut walk = walk(2);
    let node = NodeId([1; 32]);
    walk.count_refusal();
    run(&mut walk, |_, _, _| {});
    let partial = walk.build_partial(|_, _| false);
    assert_eq!((partial.refused, partial.return_requests.count()), (1, 0));

    assert_eq!(walk.receive_return_request(&node), MessageResult::Noted);
    assert_eq!(walk.receive_return_request(&node), MessageResult::Dropped, "once");
    walk.count_refusal();

    let mut next = Walk::new(WalkStart { carry: walk.carry(), ..start(2, 2, 0) });
    let partial = next.build_partial(|_, _| false);
    assert_eq!((partial.refused, partial.return_requests.get(0), partial.return_requests.get(1)), (1, false, true));
}

#[test]
fn an_address_is_reported_only_if_it_differs_from_the_stored_one() {
    let mut walk = walk(2);
    run(&mut walk, |walk, ping, at_us| {
        walk.receive_pong(&ping.node, &Pong { address: "here:1".into(), ..pong(ping.nonce) }, at_us);
    });
    let partial = walk.build_partial(|node, address| *node == NodeId([0; 32]) && address == "here:1");
    assert_eq!(partial.addresses, [Indexed { index: 1, value: "here:1".into() }]);
}

#[test]
fn a_report_has_a_limited_number_of_addresses_and_no_member_is_always_left_out() {
    use crate::base::limits::REPORT_ADDRESSES;

    let len = 2 * REPORT_ADDRESSES;
    let key = |at: usize| NodeId(core::array::from_fn(|byte| *at.to_be_bytes().get(byte).unwrap_or(&0)));
    let queue: Arc<[NodeId]> = (0..len).map(key).collect();
    let mut reported = Bits::zeros(len);

    for secret in 0..16 {
        let mut walk = Walk::new(WalkStart { queue: queue.clone(), ..start(0, secret, 0) });
        queue.iter().for_each(|node| walk.attach(node));
        run(&mut walk, |walk, ping, at_us| {
            walk.receive_pong(&ping.node, &Pong { address: "here:1".into(), ..pong(ping.nonce) }, at_us);
        });

        let partial = walk.build_partial(|_, _| false);
        assert_eq!(partial.addresses.len(), REPORT_ADDRESSES);
        assert_eq!(crate::observe::rounds::merge::check_lengths(&partial, len), Ok(()));
        partial.addresses.iter().for_each(|address| reported.set(address.index as usize));
    }
    assert!((0..len).all(|at| reported.get(at)));
}

#[test]
fn the_schedule_can_be_derived_again_from_the_secret() {
    let span_us = INTERVAL_US - TIMEOUT_US;
    let planned = draw::schedule(&[3; 16], &OPEN, 10_000, span_us, 1_000);
    assert_eq!(planned, draw::schedule(&[3; 16], &OPEN, 10_000, span_us, 1_000));
    assert_ne!(planned, draw::schedule(&[4; 16], &OPEN, 10_000, span_us, 1_000));

    let mut times = [0_u8; 10_000];
    planned.iter().for_each(|planned| times[planned.position as usize] += 1);
    assert!(times.iter().all(|n| (1..=2).contains(n)));
    let second = times.iter().filter(|n| **n == 2).count();
    assert!((900..1_100).contains(&second), "about one in ten, not {second}");
    assert!(planned.iter().all(|planned| planned.at_us < span_us) && planned.is_sorted_by_key(|planned| planned.at_us));

    // These values must never change, because audits derive the schedules of old rounds again.
    let first = draw::Draw::of(&[3; 16], &OPEN, 0, 10_000);
    assert_eq!(
        format!("{first:?}"),
        "Draw { order: 7131738671836898640, nonces: [14286750516057685341, 12451061261169544823], second: Some(2106705285) }"
    );

    let all = draw::schedule(&[3; 16], &OPEN, 10, span_us, 10_000);
    assert_eq!(all.len(), 20, "with 10,000 basis points, each member gets two pings");
}

#[test]
fn in_a_small_queue_a_turn_is_anywhere_in_its_slot() {
    let span_us = INTERVAL_US - TIMEOUT_US;
    for len in 1..=3 {
        let slot_us = span_us / len as u64;
        let mut tenths = vec![[0; 10]; len];
        for secret in 0..200 {
            for (rank, planned) in draw::schedule(&[secret; 16], &OPEN, len, span_us, 0).iter().enumerate() {
                let in_slot_us = planned.at_us - rank as u64 * slot_us;
                assert!(in_slot_us < slot_us && planned.at_us < span_us);
                tenths[rank][(in_slot_us * 10 / slot_us) as usize] += 1;
            }
        }
        assert!(tenths.iter().flatten().all(|n| *n >= 5), "{tenths:?}");
    }
}

#[test]
fn the_order_contains_every_member_once() {
    let walk = Walk::new(start(200, 1, 5_000));
    let mut order: Vec<NodeId> = walk.order().collect();
    assert_ne!(order, walk.queue().to_vec());
    order.sort();
    assert_eq!(order, walk.queue().to_vec());
}

/// The history of one ping, as the model records it.
#[derive(Clone, Debug, Default)]
struct PingHistory {
    sent_us: Option<u64>,
    absent_us: Option<u64>,
    /// It was due too late to be sent.
    unsent: bool,
    /// It was due during a delay of the super.
    after_stall: bool,
    /// Its window was open during a delay of the super.
    spoiled: bool,
    answered: bool,
}

#[derive(Clone, Copy, Debug)]
enum Act {
    Tick,
    /// A tick that is late, within the limit.
    Late(u64),
    /// A tick that is late beyond the limit.
    Stall(u64),
    Attach(u8),
    Detach(u8),
    Pong(usize, u64),
    OwnPing(usize, u64),
    /// A pong with an invalid nonce.
    Junk(u8),
    /// A delay that is noticed outside of a tick.
    ElsewhereLate(u64),
}

fn act() -> impl Strategy<Value = Act> {
    prop_oneof![
        6 => Just(Act::Tick),
        1 => (0..=LATE_US).prop_map(Act::Late),
        1 => (LATE_US + 1..3 * INTERVAL_US).prop_map(Act::Stall),
        1 => any::<u8>().prop_map(Act::Attach),
        1 => any::<u8>().prop_map(Act::Detach),
        4 => (any::<usize>(), 0..2 * TIMEOUT_US).prop_map(|(i, us)| Act::Pong(i, us)),
        2 => (any::<usize>(), 0..2 * TIMEOUT_US).prop_map(|(i, us)| Act::OwnPing(i, us)),
        1 => any::<u8>().prop_map(Act::Junk),
        1 => (0..INTERVAL_US).prop_map(Act::ElsewhereLate),
    ]
}

/// A model of the walk: it records what happens, and derives the results only at the end.
struct Model {
    planned: Vec<PlannedPing>,
    pings: Vec<PingHistory>,
    attached: Vec<bool>,
    now_us: u64,
}

impl Model {
    fn tick(&mut self, walk: &mut Walk, now_us: u64) {
        let due_us = walk.next_due_us().unwrap();
        let stalled = now_us - due_us > LATE_US;
        if stalled {
            self.spoil(due_us);
        }

        self.now_us = now_us;
        let mut sent = Vec::new();
        walk.tick(now_us, &mut sent);

        let mut expected = Vec::new();
        for (planned, history) in self.planned.iter().zip(&mut self.pings) {
            let is_past = history.sent_us.is_some() || history.absent_us.is_some() || history.unsent;
            if is_past || START_US + planned.at_us > now_us {
                continue;
            }

            history.after_stall = stalled;
            if !self.attached[planned.position as usize] {
                history.absent_us = Some(now_us);
                continue;
            }
            if now_us >= START_US + INTERVAL_US - TIMEOUT_US + LATE_US {
                history.unsent = true;
                continue;
            }
            history.sent_us = Some(now_us);
            expected.push(PingOut { node: NodeId([planned.position as u8; 32]), nonce: planned.nonce });
        }

        assert_eq!(sent, expected);
    }

    /// Voids the windows and absences that fall into a delay of this super, from `since_us` until now.
    fn spoil(&mut self, since_us: u64) {
        for history in &mut self.pings {
            history.spoiled |= history.sent_us.is_some_and(|sent_us| sent_us + TIMEOUT_US >= since_us);
            history.after_stall |= history.absent_us.is_some_and(|at_us| at_us >= since_us);
        }
    }

    fn letter(&self, position: u32) -> char {
        let letter_of = |history: &PingHistory| match history.sent_us {
            _ if history.answered => 's',
            None if history.absent_us.is_some() && !history.after_stall => 'a',
            None => 'v',
            Some(_) if history.spoiled => 'v',
            Some(_) => 'm',
        };

        let pings = self.planned.iter().zip(&self.pings).filter(|(planned, _)| planned.position == position);
        let letters: Vec<char> = pings.map(|(_, history)| letter_of(history)).collect();
        let has = |letter| letters.contains(&letter);
        match () {
            () if has('m') => 'm',
            () if has('v') && has('a') => 'v',
            () if has('a') => 'a',
            () if has('s') => 's',
            () => 'v',
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(seeds(32, 256, 256)))]

    #[test]
    fn the_walk_agrees_with_the_model(
        len in 1_u8..12,
        secret in any::<u8>(),
        attached in proptest::collection::vec(any::<bool>(), 12),
        acts in proptest::collection::vec(act(), 0..120),
    ) {
        let start = start(len, secret, 3_000);
        let planned = draw::schedule(&start.secret, &OPEN, len.into(), INTERVAL_US - TIMEOUT_US, 3_000);
        let mut walk = Walk::new(start);
        let pings = vec![PingHistory::default(); planned.len()];
        let attached = attached[..len.into()].to_vec();
        let mut model = Model { planned, pings, attached, now_us: START_US };

        for (position, attached) in model.attached.iter().enumerate() {
            if *attached {
                walk.attach(&NodeId([position as u8; 32]));
            }
        }

        for act in acts.into_iter().chain(core::iter::repeat(Act::Tick)) {
            let Some(due_us) = walk.next_due_us() else { break };
            match act {
                Act::Tick => model.tick(&mut walk, due_us),
                Act::Late(us) | Act::Stall(us) => model.tick(&mut walk, due_us + us),
                Act::Attach(i) | Act::Detach(i) => {
                    let node = NodeId([i % len; 32]);
                    let on = matches!(act, Act::Attach(_));
                    if on { walk.attach(&node) } else { walk.detach(&node) }
                    model.attached[usize::from(i % len)] = on;
                }
                Act::Pong(i, us) | Act::OwnPing(i, us) => {
                    let i = i % model.pings.len();
                    let planned = model.planned[i];
                    let history = &mut model.pings[i];
                    let Some(sent_us) = history.sent_us else { continue };
                    let node = NodeId([planned.position as u8; 32]);
                    let at_us = sent_us + us;
                    let result = if matches!(act, Act::Pong(..)) {
                        walk.receive_pong(&node, &pong(planned.nonce), at_us)
                    } else {
                        walk.receive_ping(&node, ROUND_TERM, planned.nonce, at_us)
                    };

                    history.answered |= us <= TIMEOUT_US;
                    let is_answer = matches!(result, MessageResult::Accepted | MessageResult::StaleNonce);
                    prop_assert!(us > TIMEOUT_US || is_answer);
                    prop_assert!(us <= TIMEOUT_US || result != MessageResult::Accepted);
                }
                Act::Junk(i) => {
                    walk.receive_pong(&NodeId([i % len; 32]), &pong(1), model.now_us);
                }
                Act::ElsewhereLate(us) => {
                    let now_us = model.now_us.max(due_us.saturating_sub(1));
                    let since_us = now_us.saturating_sub(us);
                    walk.handle_lag(now_us, us);
                    if us > LATE_US {
                        model.spoil(since_us);
                    }
                }
            }
        }

        let expected: String = (0..u32::from(len)).map(|position| model.letter(position)).collect();
        prop_assert_eq!(result_letters(&walk.build_partial(|_, _| false)), expected);
    }

    /// A super's process is stopped (SIGSTOP) at any time and for any time, while all members answer within 1 ms.
    /// Members are void if their answers could not be received or if they disconnected meanwhile. None is missed or
    /// absent.
    #[test]
    fn a_pause_of_any_length_makes_no_member_missed(
        len in 1_u8..40,
        from_us in 0..INTERVAL_US,
        pause_us in 1..5 * INTERVAL_US,
        disconnects in any::<bool>(),
        rtt_us in 0..1_000_u64,
    ) {
        let mut walk = Walk::new(start(len, 9, 2_000));
        queue(len).iter().for_each(|node| walk.attach(node));
        let from_us = START_US + from_us;
        let to_us = from_us + pause_us;
        let asleep = |us: u64| (from_us..to_us).contains(&us);
        let wakes = |us: u64| if asleep(us) { to_us } else { us };

        let mut in_flight: Vec<(u64, PingOut)> = Vec::new();
        let mut paused = false;
        while let Some(due_us) = walk.next_due_us() {
            // The loop wakes for the next deadline or pong, and reads all messages before it checks deadlines.
            let next_us = in_flight.iter().map(|(at_us, _)| *at_us).chain([due_us]).min().unwrap();
            let now_us = wakes(next_us);
            if asleep(next_us) && !paused {
                paused = true;
                if disconnects && pause_us > TIMEOUT_US {
                    queue(len).iter().for_each(|node| walk.detach(node));
                }
            }

            for (_, ping) in in_flight.extract_if(.., |(at_us, _)| *at_us <= now_us) {
                let result = walk.receive_pong(&ping.node, &pong(ping.nonce), now_us);
                prop_assert!(matches!(result, MessageResult::Accepted | MessageResult::Late | MessageResult::Dropped));
            }
            if walk.next_due_us().is_some_and(|due_us| due_us <= now_us) {
                let mut pings = Vec::new();
                walk.tick(now_us, &mut pings);
                in_flight.extend(pings.into_iter().map(|ping| (now_us + rtt_us, ping)));
            }
            if paused && disconnects {
                // Members reconnect before their next ping is due, so that only the pause is tested.
                queue(len).iter().for_each(|node| walk.attach(node));
            }
        }

        let partial = walk.build_partial(|_, _| false);
        prop_assert!(result_letters(&partial).chars().all(|c| c == 's' || c == 'v'), "{}", result_letters(&partial));
        prop_assert!(partial.facts.is_empty(), "{:?}", partial.facts);
        prop_assert!(pause_us > LATE_US || !result_letters(&partial).contains('v'));
    }
}

#[test]
fn a_report_has_the_listed_readings_of_each_members_last_pong() {
    use crate::model::members::Readings;
    use crate::model::members::readings::MISSING;

    let mut walk = Walk::new(WalkStart { reading_names: "temp,pm25".parse().unwrap(), ..start(2, 1, 10_000) });
    walk.attach(&NodeId([1; 32]));
    let mut pongs = [[("temp", 1), ("pm25", 2)], [("temp", 3), ("wind", 4)]].into_iter();
    run(&mut walk, |walk, ping, at_us| {
        let readings = Readings::from_iter(pongs.next().unwrap());
        walk.receive_pong(&ping.node, &Pong { readings, ..pong(ping.nonce) }, at_us);
    });

    let readings = walk.build_partial(|_, _| false).readings;
    let columns: Vec<_> = readings.0.iter().map(|column| (column.name.as_str(), column.values.clone())).collect();
    assert_eq!(columns, [("temp", vec![MISSING, 3]), ("pm25", vec![MISSING, MISSING])]);
}
