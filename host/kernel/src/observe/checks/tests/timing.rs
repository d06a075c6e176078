use super::*;
use crate::observe::rounds::draw;

const UNCERTAIN: Verdict = Verdict { outcome: CheckOutcome::Unknown, reason: 1, value: 0 };

fn walk(world: &World, secret: u8) -> CheckWalk {
    let state = &world.state;
    let open = world.next_round();
    let targets = Targets::of(state, &state.members.queue);
    CheckWalk::new(state.check_plan(open.round).unwrap(), &open, state.members.queue.clone(), targets, [secret; 16], 0)
}

/// Ticks on time until a check is due. Returns the time and the member's position.
fn next_check(walk: &mut CheckWalk) -> (u64, u32) {
    loop {
        let now_us = walk.next_due_us();
        if let Some(check) = walk.tick(now_us).first() {
            return (now_us, check.position);
        }
    }
}

#[test]
fn each_member_is_checked_once_in_time_and_apart_from_its_ping() {
    let world = World::with_checks("enforce", "ABCDEFGH");
    let order = |secret| {
        let mut walk = walk(&world, secret);
        let (times, order): (Vec<_>, Vec<_>) = (0..8).map(|_| next_check(&mut walk)).unzip();
        assert!(times.iter().all(|at_us| at_us + walk.plan().timeout_us < walk.end_us()));
        assert!(walk.upcoming().next().is_none() && !walk.is_over(times[7]));
        order.iter().for_each(|position| assert_eq!(walk.begin(*position, None), None));
        assert!(walk.is_over(times[7]));
        order
    };

    let pings: Vec<_> = draw::schedule(&[1; 16], &world.next_round(), 8, 1_000, 0).iter().map(|p| p.position).collect();
    let mut first = order(1);
    assert!(first == order(1) && first != order(2) && first != pings);
    first.sort_unstable();
    assert_eq!(first, [0, 1, 2, 3, 4, 5, 6, 7]);

    let seeds = |secret| walk(&world, secret).upcoming().map(|check| check.seed).collect::<Vec<_>>();
    assert_eq!([seeds(1), seeds(2)].concat().iter().collect::<std::collections::BTreeSet<_>>().len(), 16);
}

#[test]
fn all_members_get_the_same_sample_in_a_round_and_their_own_nonce() {
    let world = World::with_checks("enforce", "ABCDEFGH");
    let distinct = |secrets: &[u8], bytes: core::ops::Range<usize>| {
        let checks = secrets.iter().flat_map(|secret| walk(&world, *secret).upcoming().collect::<Vec<_>>());
        checks.map(|check| check.seed[bytes.clone()].to_vec()).collect::<std::collections::BTreeSet<_>>().len()
    };

    // The SDK takes its nonce from the first 8 bytes, and its choice from the last 8.
    assert_eq!([distinct(&[1], 0..8), distinct(&[1, 2], 0..8)], [8, 16]);
    assert_eq!([distinct(&[1], 24..32), distinct(&[1, 2], 24..32)], [1, 2]);
}

#[test]
fn a_failure_during_a_delay_of_the_super_is_void_and_a_pass_is_not() {
    let world = World::with_checks("enforce", "A");
    for (verdict, late_us, expected) in [
        (NOT_FOUND, 0, NOT_FOUND),
        (NOT_FOUND, 700_000, HostReason::Busy.into()),
        (PASSED, 700_000, PASSED),
        (NOT_FOUND, 200_000, NOT_FOUND),
        (UNCERTAIN, 0, UNCERTAIN),
        (UNCERTAIN, 200_000, HostReason::Busy.into()),
    ] {
        let mut walk = walk(&world, 1);
        let (began_us, position) = next_check(&mut walk);
        assert!(walk.begin(position, Some(LOOPBACK)).unwrap().is_published);

        let now_us = walk.next_due_us() + late_us;
        walk.record(position, CheckResult { verdict, duration_us: (now_us - began_us) as u32 });
        assert_eq!(walk.finish(now_us, |_| true).columns.get(0).unwrap().verdict, expected);
    }
}

#[test]
fn a_timeout_is_void_if_many_short_delays_of_the_super_used_up_the_time() {
    let world = World::with_checks("enforce", "A");
    let timeout = Verdict::from(HostReason::Timeout);
    let void = Verdict::from(HostReason::Busy);
    // The delay is the time limit divided by the first number. It hits as many ticks as the second number says.
    for (divisor, delays, expected) in [(5, 99, void), (15, 99, void), (5, 2, void), (5, 1, timeout), (16, 99, timeout)]
    {
        let mut walk = walk(&world, 1);
        let (began_us, position) = next_check(&mut walk);
        let timeout_us = walk.plan().timeout_us;
        walk.begin(position, Some(LOOPBACK)).unwrap();

        let mut now_us = began_us;
        let mut ticks = 0;
        while now_us < began_us + timeout_us {
            now_us = walk.next_due_us() + if ticks < delays { timeout_us / divisor } else { 0 };
            walk.tick(now_us);
            ticks += 1;
        }

        walk.record(position, CheckResult { verdict: timeout, duration_us: timeout_us as u32 });
        assert_eq!(walk.finish(now_us, |_| true).columns.get(0).unwrap().verdict, expected, "{divisor} {delays}");
    }
}

#[test]
fn checks_without_a_result_at_the_end_are_void_where_the_member_is_connected() {
    let world = World::with_checks("enforce", "ABC");
    let mut walk = walk(&world, 1);
    let (now_us, running) = next_check(&mut walk);
    let [waiting, away] = walk.upcoming().collect::<Vec<_>>().try_into().unwrap();
    assert!(walk.is_over(walk.end_us()));
    let columns = walk.finish(now_us, |node| *node == waiting.node).columns;
    let verdicts = [running, waiting.position, away.position].map(|at| Some(columns.get(at as usize)?.verdict));
    assert_eq!(verdicts, [Some(HostReason::Busy.into()), Some(HostReason::Busy.into()), None]);
}

#[test]
fn a_wrong_reply_needs_no_confirmation() {
    let mut walk = walk(&World::with_checks("enforce", "A"), 1);
    let (now_us, position) = next_check(&mut walk);
    walk.record(position, CheckResult { verdict: NOT_FOUND, duration_us: 1 });
    assert!(walk.finish(now_us, |_| true).unconfirmed.is_empty());
}
