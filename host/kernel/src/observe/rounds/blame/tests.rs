use super::*;
use crate::model::checks::failure::MAX_EXCUSE_MS;
use crate::model::checks::{CheckResult, HostReason};
use crate::model::rounds::{Condition, Indexed, PartialReport, RoundFacts};
use crate::observe::checks::tests::{NOT_FOUND, OFFSET, PASSED, checked, measured, service};
use crate::observe::rounds::merge::merge;
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{Command, Leave, Operation};

fn cluster(members: &str) -> World {
    World::with_pool("enforce", members)
}

fn facts(world: &World, member: &str) -> RoundFacts {
    world.state.facts_of(&world.state.members[&node(member)])
}

/// What was seen of A, what people read, and its excuse.
fn summary(world: &World) -> String {
    let facts = facts(world, "A");
    format!("{} {} {}", facts.observation, facts.condition, facts.excuse.map_or("-", |excuse| excuse.kind.name()))
}

/// The members that a round strikes once their patience is used up.
fn struck_at_last(world: &mut World, results: &[CheckResult]) -> String {
    (0..=PATIENCE_ROUNDS).map(|_| world.struck(results.iter().copied())).last().unwrap()
}

fn ages<const N: usize>(ages: [i64; N]) -> [CheckResult; N] {
    ages.map(|age| measured(crate::observe::checks::tests::AGE, age))
}

#[test]
fn the_stored_numbers_of_excuses_are_their_codes() {
    for kind in ExcuseKind::ALL {
        assert_eq!(minicbor::to_vec(kind).unwrap(), [kind.code()]);
        assert_eq!(ExcuseKind::from_code(kind.code()), Some(kind));
    }
}

#[test]
fn an_excuse_changes_the_presence_and_not_what_was_seen() {
    for (seats, expected) in [
        (&["pppp"][..], "served up -"),
        (&["fppp"], "failed_check down patience"),
        (&["ffff"], "failed_check doubtful common_cause"),
        (&["-ppp", "fppp"], "failed_check down other_super"),
        (&["vppp"], "unobserved unobserved no_result"),
        (&["mppp"], "no_answer down -"),
        (&["-ppp"], "not_seen down -"),
        (&["----"], "not_seen doubtful suspect_round"),
    ] {
        let mut world = cluster("ABCD");
        (0..4).for_each(|_| drop(world.check_round("pppp")));
        world.check_by(seats);
        assert_eq!(summary(&world), expected);
        let is_struck = world.state.members[&node("A")].hot.strikes > 0;
        assert_eq!(is_struck, expected.ends_with("down -"), "{expected}");
        world.check_consistency();
    }
}

#[test]
fn silence_is_excused_while_the_supers_may_be_its_cause() {
    let with_fact = |mut partial: PartialReport, value| {
        partial.facts = vec![Indexed { index: 0, value }];
        partial
    };

    let mut world = cluster("ABCD");
    let mut refused = with_fact(checked(0, "-ppp"), fact::REJECTED);
    refused.void.set(0);
    world.settle_partial(refused);
    assert_eq!(summary(&world), "unobserved unobserved no_result");

    world.check_round("mppp");
    world.settle_partial(with_fact(checked(0, "mppp"), fact::UNCONFIRMED));
    assert_eq!(summary(&world), "no_answer doubtful cut_off");

    world.apply(Command::Leave(Leave { node: node("A"), now_ms: world.now_ms })).reply.unwrap();
    let report = merge(&world.state, &world.next_round(), &world.state.members.queue, &[checked(0, "-ppp")]);
    assert_eq!(report.excuse(0, false).unwrap().kind, ExcuseKind::Leaving);
}

#[test]
fn a_goodbye_between_the_merge_and_the_settlement_is_recorded_as_the_excuse() {
    for returns in [false, true] {
        let mut world = cluster("ABCD");
        let mut settle = world.settlement(&SimulatedRound { down: [node("A")].into(), ..SimulatedRound::default() });
        settle.report = merge(&world.state, &world.next_round(), &world.state.members.queue, &[checked(0, "mppp")]);
        assert_eq!(settle.report.excuse(0, false), None);

        world.apply(Command::Leave(Leave { node: node("A"), now_ms: world.now_ms })).reply.unwrap();
        if returns {
            world.declare("A", service(8_000)).reply.unwrap();
        }

        world.apply(Command::Settle(Box::new(settle))).reply.unwrap();
        let hot = &world.state.members[&node("A")].hot;
        assert_eq!((hot.strikes, hot.last_seen.unwrap().facts.has_excuse(ExcuseKind::Leaving)), (0, true));
    }
}

#[test]
fn a_super_without_another_member_does_not_contradict_one_that_was_cut_off() {
    for (at_second, expected) in [("m---", "no_answer doubtful cut_off"), ("mp--", "no_answer down -")] {
        let mut world = cluster("ABCD");
        world.settle_partials(&[checked(0, "mppp"), checked(1, at_second)]);
        let facts = vec![Indexed { index: 0, value: fact::UNCONFIRMED }];
        world.settle_partials(&[PartialReport { facts, ..checked(0, "mppp") }, checked(1, at_second)]);
        assert_eq!(summary(&world), expected);
    }
}

#[test]
fn a_node_that_died_in_an_outage_has_a_grace_period_and_then_leaves_without_a_strike() {
    let mut world = cluster("ABCD");
    let restarted = |world: &mut World| world.settle_partial(PartialReport { open_since_ms: 77, ..checked(0, "-ppp") });
    restarted(&mut world);
    let until = facts(&world, "A").excuse.unwrap().until.unwrap();
    while world.state.rounds.settled < until {
        restarted(&mut world);
        assert_eq!(summary(&world), "not_seen doubtful reconnecting");
    }

    restarted(&mut world);
    assert_eq!((summary(&world).as_str(), world.state.members[&node("A")].hot.strikes), ("not_seen out -", 0));

    // Like a node that said goodbye, it loses uptime while it stays away.
    let down = |world: &World| world.state.members[&node("A")].hot.tally.unwrap().presence == Presence::Down;
    let settle = |world: &mut World| world.settle_partial(PartialReport { open_since_ms: 77, ..checked(0, "ppp") });
    assert_eq!((1..9).find(|_| settle(&mut world).reply.is_ok() && down(&world)), Some(4));
}

#[test]
fn a_lone_broken_service_is_banned_two_rounds_later_than_a_silent_node() {
    for members in ["AB", "ABC", "ABCDEFGHIJ"] {
        let mut world = cluster(members);
        world.struck([NOT_FOUND.into()]);
        assert_eq!(facts(&world, "A").excuse.unwrap().until, Some(world.state.rounds.settled.next()));
        let is_banned = |world: &World| world.state.members[&node("A")].hot.standing == Standing::Banned;
        // The ban policy of these tests bans at the fourth strike.
        assert_eq!((2..9).find(|_| (world.struck([NOT_FOUND.into()]), is_banned(&world)).1), Some(4 + 2));
    }
}

#[test]
fn patience_returns_only_with_steady_passes() {
    let mut world = cluster("AB");
    let strikes = ["f", "f", "p", "f", "f", "p", "f", "f", "p", "p", "p"]
        .map(|letter| world.struck_by(NOT_FOUND, if letter == "f" { "x" } else { "-" }).len());
    assert_eq!(strikes, [0, 0, 0, 0, 0, 0, 1, 1, 0, 0, 0]);
    (0..2 * crate::model::checks::damping::FORGET_ROUNDS).for_each(|_| drop(world.check_round("pp")));
    assert_eq!(world.struck_by(NOT_FOUND, "x"), "");
}

#[test]
fn a_void_check_at_another_super_does_not_excuse_a_failure() {
    let mut world = cluster("ABC");
    (0..=PATIENCE_ROUNDS).for_each(|_| drop(world.check_by(&["fpp", "vvv"])));
    assert_eq!(summary(&world), "failed_check down -");
}

#[test]
fn a_failure_at_other_supers_alone_is_excused_for_a_week() {
    let mut world = cluster("ABC");
    world.change_meta(|meta| meta.settings.interval_ms = 3_600_000);
    let rounds = (0..200).find(|_| (world.check_by(&["-pp", "fpp"]), facts(&world, "A").excuse.is_none()).1);
    assert_eq!(rounds, Some(MAX_EXCUSE_MS / 3_600_000));
}

#[test]
fn a_broken_service_gets_no_excuse_when_its_follower_moves_to_other_supers() {
    let mut world = cluster("ABC");
    world.check_by(&["ppp", "-pp"]);
    (0..=PATIENCE_ROUNDS).for_each(|_| drop(world.check_by(&["fpp", "-pp"])));
    world.check_by(&["-pp", "fpp"]);
    assert_eq!(summary(&world), "failed_check down -");
}

#[test]
fn healthy_ages_do_not_excuse_a_stale_mirror() {
    for usual in [0, 10, 15, 18] {
        let mut world = World::with_checks("enforce", "ABCDE");
        world.measure_times();
        world.struck_by_ages([usual; 5]);
        assert_eq!(struck_at_last(&mut world, &ages([31, usual, usual, usual, usual])), "A", "{usual}");
        assert_eq!(world.pooled(), "BCDE");
    }
}

#[test]
fn a_timeout_is_excused_by_a_change_in_the_others_and_not_by_their_distance() {
    let timeout = CheckResult { verdict: HostReason::Timeout.with(250_000), duration_us: 250_000 };
    let passed = |duration_us| CheckResult { verdict: PASSED, duration_us };
    for (usual_us, now_us, expected) in [(200_000, 200_000, "A"), (10_000, 100_000, "A"), (10_000, 200_000, "")] {
        let mut world = World::with_checks("enforce", "ABC");
        world.struck([passed(usual_us); 3]);
        assert_eq!(struck_at_last(&mut world, &[timeout, passed(now_us), passed(now_us)]), expected);
    }
}

#[test]
fn mirrors_get_no_strike_while_their_origin_stops_and_returns() {
    for (members, period) in [("AB", 15), ("ABC", 15), ("ABCDEFGH", 15), ("ABCDEFGH", 24)] {
        let mut world = cluster(members);
        let mut synchronised: Vec<i64> =
            (0..members.len() as i64).map(|at| -at * period / members.len() as i64).collect();
        for now in 0..100 {
            // The origin returns after 60 s.
            synchronised.iter_mut().filter(|at| now >= 60 && (now - **at) % period == 0).for_each(|at| *at = now);
            let results = synchronised.iter().map(|at| measured(crate::observe::checks::tests::AGE, now - at));
            assert_eq!(world.struck(results), "", "{members} at {now}");
        }
        assert_eq!(world.pool_state(), (members.into(), None));
    }
}

#[test]
fn a_mirror_that_does_not_catch_up_is_struck_after_the_announced_round() {
    let mut world = cluster("ABCD");
    world.struck_by_ages([31, 31, 31, 31]);
    world.struck_by_ages([32, 0, 0, 0]);
    let until = facts(&world, "A").excuse.unwrap().until.unwrap();
    assert_eq!(until, world.state.rounds.settled.plus(30));
    while world.struck_by_ages([33, 0, 0, 0]).is_empty() {
        assert!(world.state.rounds.settled <= until.plus(PATIENCE_ROUNDS.into()));
    }
}

#[test]
fn a_stopped_origin_does_not_excuse_a_closed_port() {
    let mut world = cluster("ABCD");
    world.struck_by_ages([31, 29, 29, 29]);
    let mut results = ages([0, 30, 30, 30]);
    results[0] = HostReason::Refused.with(80).into();
    assert_eq!(struck_at_last(&mut world, &results), "A");
}

#[test]
fn a_mirror_that_is_far_behind_stale_ones_has_no_common_cause() {
    assert_eq!(struck_at_last(&mut cluster("ABCD"), &ages([900, 31, 29, 28])), "A");
    assert_eq!(struck_at_last(&mut cluster("ABC"), &ages([900, 900, 0])), "AB");
}

#[test]
fn the_error_of_a_supers_clock_excuses_only_offsets_in_its_direction() {
    for sign in [1, -1] {
        let offsets = [33, -33, 27, 27, 25, 21].map(|offset| measured(OFFSET, sign * offset));
        assert_eq!(struck_at_last(&mut cluster("ABCDEF"), &offsets), "B");
    }
}

#[test]
fn unrelated_failures_of_the_same_kind_do_not_excuse_each_other() {
    let mut world = World::with_checks("enforce", "ABCDEFGH");
    world.change_meta(|meta| meta.settings.moves_min = 8);
    world.check_round("pppppppp");
    for (letters, member) in [("x", "A"), ("xx", "B"), ("xxx", "C"), ("xxxx", "D"), ("xxxxx", "E")] {
        let struck: String = (0..=PATIENCE_ROUNDS).map(|_| world.struck_by(NOT_FOUND, letters)).collect();
        assert!(struck.contains(member), "{letters}");
    }
}

#[test]
fn a_super_at_which_most_checks_fail_strikes_nobody_unless_another_agrees() {
    for (second, expected) in [("-ppppppp", "failed_check down common_cause"), ("fppppppp", "failed_check down -")] {
        let mut world = cluster("ABCDEFGH");
        world.check_by(&["pppppppp"; 2]);
        (0..=PATIENCE_ROUNDS).for_each(|_| drop(world.check_by(&["ffffffff", second])));
        assert_eq!((summary(&world).as_str(), world.state.rounds.suspect), (expected, false));
    }
}

#[test]
fn a_common_cause_ends_when_an_operator_accepts_or_after_a_week() {
    let mut world = cluster("ABCDEFGH");
    assert_eq!(struck_at_last(&mut world, &ages([31, 20, 20, 20, 20, 20, 20, 20])), "");
    world.operate("", Operation::AcceptRound).reply.unwrap();
    assert_eq!(world.struck_by_ages([31, 20, 20, 20, 20, 20, 20, 20]), "A");

    let mut world = cluster("ABCD");
    world.change_meta(|meta| meta.settings.interval_ms = 3_600_000);
    assert_eq!((0..200).find(|_| world.struck_by_ages([31, 29, 29, 29]) == "A"), Some(7 * 24));
}

#[test]
fn turning_checks_off_forgets_all_failures() {
    let mut world = cluster("ABC");
    world.check_round("fpp");
    world.state.forget_checks();
    let data = world.state.members[&node("A")].profile.service.as_deref().unwrap();
    assert_eq!((data.failure, data.damping, data.withdrawn, data.patience_used), (None, None, None, 0));
}

#[test]
fn the_network_counts_the_members_that_have_served_lately() {
    let mut world = cluster("ABCD");
    world.change_meta(|meta| meta.settings.interval_ms = 3_600_000);
    world.declare("E", None).reply.unwrap();
    world.apply(Command::Leave(Leave { node: node("D"), now_ms: world.now_ms })).reply.unwrap();
    world.check_round("ppp-");

    let mut counts = Vec::new();
    for _ in 0..24 {
        let writes = world.check_round(&"pppf"[..world.state.members.queue.len()]).writes.into_iter();
        let mut records =
            writes.filter_map(|write| if let crate::RowWrite::Round(it) = write { Some(it) } else { None });
        let record = records.next().unwrap();
        assert_eq!(record.facts_of(world.state.members[&node("D")].profile.number), None);
        counts.push((record.network_conditions().get(Condition::Up), record.network_conditions().counted()));
    }
    assert_eq!((counts[0], counts[23]), ((3, 4), (3, 3)), "E has never served, and D not for a day");
}

#[test]
fn an_outage_of_all_members_is_counted_however_long_it_lasts() {
    let mut world = cluster("ABC");
    world.change_meta(|meta| meta.settings.interval_ms = 3_600_000);
    let writes = (0..30).map(|_| world.check_round("mmm").writes).last().unwrap();
    let record =
        writes.into_iter().find_map(|write| if let crate::RowWrite::Round(it) = write { Some(it) } else { None });
    assert_eq!(record.unwrap().network_conditions().doubtful, 3);
}

#[test]
fn an_excuse_has_one_stored_number() {
    // Reports and the store's columns use the position, so a new excuse must be the last one.
    for kind in ExcuseKind::ALL {
        assert_eq!(minicbor::to_vec(kind).unwrap(), [kind.code()], "{kind}");
    }
}

/// Settles a round in which the super doubts its link to A.
fn doubt_link(world: &mut World, letters: &str) -> String {
    let facts = vec![Indexed { index: 0, value: fact::LINK_DOUBTED }];
    world.settle_partial(PartialReport { facts, ..checked(0, letters) });
    summary(world)
}

#[test]
fn a_doubted_link_excuses_only_its_follower_and_leaves_it_time_to_reconnect() {
    let mut world = cluster("ABCD");
    (0..4).for_each(|_| drop(world.check_round("pppp")));
    assert_eq!(doubt_link(&mut world, "-mpp"), "not_seen doubtful cut_off");
    assert_eq!(world.state.members[&node("B")].hot.strikes, 1);

    for _ in 0..world.state.settings.active.grace_rounds {
        world.check_round("-ppp");
        assert_eq!(summary(&world), "not_seen doubtful cut_off");
    }

    world.check_round("-ppp");
    assert_eq!(summary(&world), "not_seen down -");
}

#[test]
fn the_excuse_of_a_doubted_link_ends_after_a_week_or_with_the_operators_decision() {
    for accepts in [false, true] {
        let mut world = cluster("ABCD");
        world.change_meta(|meta| meta.settings.interval_ms = MAX_EXCUSE_MS / 12);
        for _ in 0..if accepts { RECENT_ANSWER_ROUNDS } else { 12 } {
            assert_eq!(doubt_link(&mut world, "-ppp"), "not_seen doubtful cut_off");
        }
        if accepts {
            world.operate("", Operation::AcceptRound).reply.unwrap();
        }
        assert_eq!(doubt_link(&mut world, "-ppp"), "not_seen down -");
    }
}
