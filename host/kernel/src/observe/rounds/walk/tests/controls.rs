use super::*;
use crate::observe::rounds::link::{Path, PathState};

const IPV4: Contact = Contact { path: Some(Path::Ipv4), is_expected: true, last_rtt_us: Some(800) };
const IPV6: Contact = Contact { path: Some(Path::Ipv6), ..IPV4 };

/// A walk in which all members were up and attached here before.
fn walk_with_expected_members(len: u8) -> Walk {
    let mut walk = Walk::new(families(0, len.into()));
    queue(len).iter().for_each(|node| walk.attach(node));
    walk
}

#[test]
fn others_are_pinged_when_a_member_is_silent_and_their_answers_confirm_it() {
    for (answer, unconfirmed) in [(true, false), (false, true)] {
        let mut walk = walk_with_expected_members(3);
        let mut pings = 0;
        let silent = NodeId([0; 32]);
        run(&mut walk, |walk, ping, at_us| {
            pings += 1;
            // The others always answer in their own turns, but answer control pings only in the first of the two runs.
            let is_turn = walk.schedule.iter().any(|scheduled| scheduled.nonce == ping.nonce);
            if ping.node != silent && (is_turn || answer) {
                let result = walk.receive_pong(&ping.node, &pong(ping.nonce), at_us + 800);
                assert_eq!(result, if is_turn { MessageResult::Accepted } else { MessageResult::Noted });
            }
        });

        assert_eq!(pings, 3 + 2, "two others are pinged");
        let partial = walk.build_partial(|_, _| false);
        assert_eq!(
            (result_letters(&partial), facts(&partial, 0)),
            ("mss".into(), if unconfirmed { fact::UNCONFIRMED } else { 0 })
        );
        assert!(!walk.lost_followers());
    }
}

#[test]
fn the_silence_of_a_member_that_was_gone_before_is_unconfirmed_while_the_others_are_silent() {
    let contacts = vec![Contact { is_expected: false, ..IPV4 }, IPV4, IPV4];
    let mut walk = Walk::new(WalkStart { contacts, ..start(3, 1, 0) });
    queue(3).iter().for_each(|node| walk.attach(node));
    run(&mut walk, |_, _, _| {});
    let partial = walk.build_partial(|_, _| false);
    assert_eq!((result_letters(&partial), facts(&partial, 0)), ("mmm".into(), fact::UNCONFIRMED));
    assert!(walk.lost_followers());
}

#[test]
fn the_silence_of_a_member_that_was_refused_does_not_count() {
    for (has_dead_stream, letters) in [(false, "av"), (true, "mv")] {
        let mut walk = walk_with_expected_members(2);
        queue(2).iter().filter(|_| !has_dead_stream).for_each(|node| walk.detach(node));
        walk.excuse_member(&NodeId([1; 32]));
        run(&mut walk, |_, _, _| {});
        let partial = walk.build_partial(|_, _| false);
        assert_eq!((result_letters(&partial), facts(&partial, 1)), (letters.into(), fact::REJECTED));
    }
}

/// The facts of members of which the first ones are `silent`, and the others answer after `rtt_us`.
fn doubted(start: WalkStart, silent: u8, rtt_us: u64) -> (Vec<u16>, Vec<(Path, PathState)>) {
    let queue = start.queue.clone();
    let mut walk = Walk::new(start);
    queue.iter().for_each(|node| walk.attach(node));
    run(&mut walk, |walk, ping, at_us| {
        if ping.node.0[0] >= silent {
            walk.receive_pong(&ping.node, &pong(ping.nonce), at_us + rtt_us);
        }
    });

    let partial = walk.build_partial(|_, _| false);
    ((0..silent).map(|at| facts(&partial, at.into())).collect(), walk.doubts().iter().collect())
}

fn families(ipv6: usize, ipv4: usize) -> WalkStart {
    WalkStart { contacts: [vec![IPV6; ipv6], vec![IPV4; ipv4]].concat(), ..start((ipv6 + ipv4) as u8, 1, 0) }
}

#[test]
fn each_address_family_has_its_own_witnesses() {
    let lost = vec![(Path::Ipv6, PathState::Silent)];
    assert_eq!(doubted(families(2, 200), 2, 800), (vec![fact::LINK_DOUBTED; 2], lost));
    assert_eq!(doubted(families(2, 5), 1, 800), (vec![0], vec![]), "the other one answers");
    assert_eq!(doubted(families(1, 5), 1, 800), (vec![0], vec![]), "the only one of its family");
    assert_eq!(doubted(families(1, 2), 3, 800).0, [fact::UNCONFIRMED; 3], "no family works");
}

#[test]
fn a_silence_is_doubted_while_the_others_need_retransmissions() {
    let timing = Timing { interval_us: 10_000_000, timeout_us: 2_500_000, second_ping_bp: 0 };
    let found = doubted(WalkStart { timing, ..families(0, 6) }, 1, 210_000);
    assert_eq!(found, (vec![fact::LINK_DOUBTED], vec![(Path::Ipv4, PathState::Lossy)]));
}

#[test]
fn after_a_cut_a_silent_stream_may_have_been_closed_unnoticed() {
    let mut cut_off = walk_with_expected_members(4);
    run(&mut cut_off, |_, _, _| {});
    cut_off.build_partial(|_, _| false);
    let found = doubted(WalkStart { carry: cut_off.carry(), ..families(0, 4) }, 1, 800);
    assert_eq!(found, (vec![fact::LINK_DOUBTED], vec![]));
}
