//! Which members get traffic.

use super::*;
use crate::model::checks::pool::PASS_ROUNDS;
use crate::{Genesis, Restore, Super};

impl World {
    /// A cluster with rounds of 1 s, whose members have passed.
    pub(crate) fn with_pool(mode: &str, members: &str) -> Self {
        let mut world = Self::with_checks(mode, members);
        world.measure_times();
        world.check_round(&"p".repeat(members.len()));
        assert_eq!(world.pool_state(), (members.into(), None));
        world
    }

    /// The number of passes after which all members are in the pool.
    pub(crate) fn rounds_to_return(&mut self) -> u64 {
        let members = self.state.members.queue.len();
        (1..100)
            .find(|_| self.check_round(&"p".repeat(members)).reply.is_ok() && self.pooled().len() == members)
            .unwrap()
    }

    fn restore_own_state(&mut self) {
        let founder = Super { node: node("new"), name: "new".into(), address: "b:1".into() };
        let restore = Restore { genesis: Genesis([99; 16]), founder, now_ms: 0, level: FeatureLevel::NEWEST };
        self.apply(Command::Restore(Box::new(restore))).reply.unwrap();
    }
}

fn refused() -> CheckResult {
    HostReason::Refused.with(80).into()
}

#[test]
fn a_failure_removes_a_member_at_once_even_if_it_is_excused() {
    let mut world = World::with_pool("enforce", "ABC");
    world.check_by(&["pfp", "vvv"]);
    assert_eq!((world.pool_state(), world.state.members[&node("B")].hot.strikes), (("AC".into(), None), 0));
}

#[test]
fn no_unknown_keeps_a_member_for_long_and_a_steady_pool_writes_nothing() {
    for unknown in ["pvp", "psp", "ptp"] {
        let mut world = World::with_pool("observe", "ABC");
        let profiles = |outcome: Outcome| outcome.writes.iter().filter(|w| matches!(w, RowWrite::Profile(..))).count();
        assert_eq!(["ppp", "vvv", "ppp"].map(|letters| profiles(world.check_round(letters))), [0; 3]);

        for _ in 1..PASS_ROUNDS {
            world.check_round(unknown);
            assert_eq!(world.pooled(), "ABC");
        }

        world.check_round(unknown);
        assert_eq!(world.pool_state(), ("AC".into(), None));
        world.check_consistency();
    }
}

#[test]
fn the_last_pool_stays_as_an_old_one_only_until_somebody_passes() {
    for mode in ["observe", "enforce"] {
        let mut world = World::with_pool(mode, "ABC");
        let since = world.state.rounds.settled;
        for (letters, cause) in [("vvv", OldCause::Unchecked), ("fff", OldCause::AllFailed)].repeat(3) {
            world.check_round(letters);
            assert_eq!(world.pool_state(), ("ABC".into(), Some(cause)));
        }
        assert_eq!(world.state.old_pool().unwrap().since, since);

        world.check_round("fvp");
        assert_eq!(world.pool_state(), ("BC".into(), Some(OldCause::Unchecked)));
        world.check_round("ffp");
        assert_eq!(world.pool_state(), ("C".into(), None));
    }
}

#[test]
fn an_old_pool_loses_the_failures_that_an_operator_accepts() {
    let mut world = World::with_pool("enforce", "ABCD");
    world.check_round("ffff");
    world.operate("", Operation::AcceptRound).reply.unwrap();
    world.check_round("ffff");
    assert_eq!(world.pool_state(), (String::new(), None));
}

#[test]
fn a_lone_failure_leaves_a_pool_that_nobody_else_could_check() {
    let mut world = World::with_pool("enforce", "ABCD");
    world.check_round("fvvv");
    assert_eq!(world.pool_state(), ("BCD".into(), Some(OldCause::Unchecked)));
}

#[test]
fn mirrors_that_kept_up_stay_while_their_origin_stops_and_one_that_refuses_leaves() {
    for mode in ["observe", "enforce"] {
        let mut world = World::with_pool(mode, "ABCD");
        for now in 0..60 {
            world.struck_by_ages([now, now + 5, now + 10, now + 15]);
            assert_eq!(world.pool_state(), ("ABCD".into(), (now > 15).then_some(OldCause::AllFailed)), "{now}");
            let old = world.state.pool().iter().filter(|entry| entry.is_old).count();
            assert_eq!(old, [0, 5, 10, 15].iter().filter(|lag| now + *lag > LIMIT).count());
        }

        world.struck([refused(), measured(AGE, 65), measured(AGE, 70), measured(AGE, 75)]);
        assert_eq!(world.pooled(), "BCD");
        world.struck_by_ages([900, 66, 71, 76]);
        assert_eq!(world.pooled(), "BCD", "a mirror that is far behind has not kept up");
        world.check_consistency();
    }
}

#[test]
fn a_mirror_that_refuses_does_not_outvote_those_behind_a_stopped_origin() {
    for (members, expected) in [("AB", "B"), ("ABC", "BC")] {
        let mut world = World::with_pool("enforce", members);
        for _ in 0..5 {
            assert!(!world.struck([refused(), measured(AGE, 31), measured(AGE, 31)]).contains(['B', 'C']));
            assert_eq!(world.pool_state(), (expected.into(), Some(OldCause::AllFailed)));
        }
    }
}

#[test]
fn a_super_that_fails_everybody_does_not_empty_the_pool_while_the_others_cannot_check() {
    let mut world = World::with_pool("enforce", "ABC");
    for _ in 0..5 {
        world.check_by(&["vvv", "fff"]);
        assert_eq!(world.pool_state(), ("ABC".into(), Some(OldCause::AllFailed)));
    }
}

#[test]
fn a_port_that_flaps_while_the_origin_is_stopped_is_damped() {
    let mut world = World::with_pool("enforce", "ABCD");
    let stale = measured(AGE, 31);
    world.struck([stale; 4]);
    let pools = [(); 3].map(|()| {
        world.struck([refused(), stale, stale, stale]);
        world.struck([stale; 4]);
        world.pooled()
    });
    assert_eq!(pools, ["ABCD", "BCD", "BCD"]);
}

#[test]
fn a_mirror_that_moves_while_the_origin_is_stopped_does_not_keep_its_old_address() {
    let mut world = World::with_pool("enforce", "ABC");
    let mut partial = checked(0, "fff");
    let addresses = [V6, V4, V4].into_iter().zip(0..).map(|(value, index)| Indexed { index, value });
    partial.checks.as_mut().unwrap().columns.addresses = Some(addresses.collect());
    world.settle_partial(partial);
    assert_eq!(world.pool_state(), ("BC".into(), Some(OldCause::AllFailed)));
}

#[test]
fn a_pass_that_is_too_early_for_a_new_endpoint_is_no_failure_beside_another_address_family() {
    let mut world = World::with_pool("enforce", "ABC");
    world.declare("A", service(9_000)).reply.unwrap();
    world.check_by(&["ppp", "fpp"]);
    assert_eq!((world.pooled().as_str(), world.rounds_to_return()), ("BC", 1));
    world.check_round("fpp");
    assert_eq!(world.rounds_to_return(), 1, "this was its first failure");
}

#[test]
fn services_that_never_passed_have_no_common_cause_and_hide_none() {
    let mut world = World::with_checks("enforce", "ABCDEF");
    world.measure_times();
    world.check_round("ppvvvv");
    let struck = [(); 3].map(|()| world.struck_by(NOT_FOUND, "--xxxx"));
    assert_eq!(struck, ["", "", "CDEF"], "suspect: {}", world.state.rounds.suspect);

    let stale = measured(AGE, 31);
    let wrong = NOT_FOUND.into();
    world.struck([stale, stale, wrong, wrong, wrong, wrong]);
    assert_eq!(world.pooled(), "AB");
}

#[test]
fn an_outage_that_begins_within_a_round_does_not_shrink_the_pool() {
    let mut world = World::with_pool("enforce", "ABCD");
    world.check_round("fffp");
    assert_eq!(world.pooled(), "D");
    world.check_round("ffff");
    assert_eq!(world.pool_state(), ("ABCD".into(), Some(OldCause::AllFailed)));
}

#[test]
fn services_without_a_reply_stay_only_while_none_replies() {
    let mut world = World::with_pool("enforce", "ABCD");
    world.struck([refused(); 4]);
    assert_eq!(world.pool_state(), ("ABCD".into(), Some(OldCause::AllFailed)));
    world.struck([refused(), refused(), refused(), NOT_FOUND.into()]);
    assert_eq!(world.pooled(), "");
}

#[test]
fn a_service_that_was_broken_before_an_outage_does_not_return_with_it() {
    let mut world = World::with_pool("observe", "ABCD");
    for letters in ["fppp", "fppp", "fppp", "ffff"] {
        world.check_round(letters);
    }
    assert_eq!(world.pooled(), "BCD");
}

#[test]
fn a_new_member_enters_in_suspect_rounds_and_the_dead_ones_go() {
    let mut world = World::with_pool("enforce", "ABC");
    world.declare("D", service(9_000)).reply.unwrap();
    world.check_round("fff");
    world.check_round("fffp");
    assert!(world.state.rounds.suspect);
    assert_eq!(world.pool_state(), ("D".into(), None));
}

#[test]
fn a_member_that_misses_its_ping_or_has_left_must_pass_again() {
    let mut world = World::with_pool("observe", "ABCD");
    world.apply(Command::Leave(Leave { node: node("B"), now_ms: world.now_ms })).reply.unwrap();
    world.check_round("mppp");
    world.declare("B", service(8_001)).reply.unwrap();
    world.check_round("mvv");
    assert_eq!(world.pooled(), "CD");
}

#[test]
fn a_member_is_listed_at_an_address_that_passes() {
    let mut world = World::with_pool("enforce", "ABC");
    let address = |world: &World| world.state.pool()[0].endpoint.address();
    world.apply(Command::Join(Join { ip: V6, service: service(8_000), ..world.join("A") })).reply.unwrap();
    world.check_by(&["ppp", "fpp"]);
    assert_eq!(address(&world), "127.0.0.1:8000", "the last hello does not decide");
    world.check_by(&["ppp", "ppp"]);
    assert_eq!(address(&world), "127.0.0.1:8000");

    // A refused connection is no wrong sample.
    let mut partials = [checked(0, "fpp"), checked(1, "ppp")];
    partials[0].checks.as_mut().unwrap().columns.set(0, refused());
    let checks = partials[1].checks.as_mut().unwrap();
    checks.unpublished = vec![0];
    checks.columns.addresses = Some(vec![Indexed { index: 0, value: V6 }]);
    world.settle_partials(&partials);
    assert_eq!(address(&world), "[101:101:101:101:101:101:101:101]:8000");
}

#[test]
fn a_report_names_the_addresses_of_failures_and_of_passes_elsewhere() {
    let world = World::with_pool("enforce", "ABCD");
    let mut targets = Targets::of(&world.state, &world.state.members.queue);
    let mut results = CheckColumns::unchecked(4);
    let checks = [(PASSED, V4), (PASSED, V6), (NOT_FOUND, V4), (HostReason::Busy.into(), V6)];
    for (at, (verdict, ip)) in checks.into_iter().enumerate() {
        targets.note_tried(at, ip);
        results.set(at, verdict.into());
    }

    results.addresses = targets.tried_addresses(&results);
    assert_eq!([0, 1, 2, 3].map(|at| results.address(at)), [None, Some(V6), Some(V4), None]);
}

#[test]
fn a_member_waits_after_repeated_failures_of_any_kind() {
    let failures: [fn(&mut World); 4] = [
        |world| drop(world.check_round("fpp")),
        |world| drop(world.struck([refused()])),
        |world| drop(world.check_round("mpp")),
        // Another super's sample passes, so each of the two rounds is half a failure.
        |world| (0..2).for_each(|_| drop(world.settle_partials(&[checked(0, "ppp"), checked(1, "fpp")]))),
    ];

    for fail in failures {
        let mut world = World::with_pool("observe", "ABC");
        let wait = |world: &mut World| {
            fail(world);
            world.rounds_to_return()
        };
        assert_eq!([(); 2].map(|()| wait(&mut world)), [1, 14]);
    }
}

#[test]
fn a_failure_that_all_share_is_no_relapse() {
    let mut world = World::with_pool("enforce", "ABCDEF");
    for _ in 0..4 {
        // The first and the last failures are alone in their rounds.
        for letters in ["fppppp", "ffffff", "ffffff", "pppppf"] {
            world.check_round(letters);
        }
        assert_eq!(world.rounds_to_return(), 1);

        world.settle_partials(&[checked(0, "pppppp"), checked(1, "ffffff")]);
        assert_eq!(world.pooled(), "ABCDEF", "one super with wrong replies only");
    }
}

#[test]
fn one_steady_member_does_not_displace_those_that_wait() {
    let mut world = World::with_pool("observe", "ABC");
    for letters in ["fpp", "pfp", "fpp", "pfp", "fpp", "pfp", "ppp"] {
        world.check_round(letters);
    }
    assert_eq!(world.pooled(), "ABC");
}

#[test]
fn a_restored_pool_stays_one_until_its_services_reply() {
    let mut world = World::with_pool("observe", "AB");
    world.restore_own_state();
    world.declare("A", service(8_000)).reply.unwrap();
    world.declare("B", service(8_001)).reply.unwrap();
    world.check_round("");
    world.struck([refused(); 2]);
    assert_eq!(world.pool_state(), ("AB".into(), Some(OldCause::Restored)));

    world.check_round("ff");
    assert_eq!(world.pool_state(), ("AB".into(), Some(OldCause::AllFailed)));
}

#[test]
fn a_pass_from_before_a_restore_is_not_current() {
    let mut of_earlier_release = World::with_checks_at(FeatureLevel::FIVE, "enforce", "ABC");
    of_earlier_release.check_round("ppp");
    for mut world in [World::with_pool("enforce", "ABC"), of_earlier_release] {
        world.apply(Command::Leave(Leave { node: node("C"), now_ms: world.now_ms })).reply.unwrap();
        world.restore_own_state();
        world.declare("A", service(8_000)).reply.unwrap();
        world.check_round("");

        for _ in 0..PASS_ROUNDS {
            assert_eq!(world.pool_state(), ("AB".into(), Some(OldCause::Restored)));
            world.check_round("p");
        }
        assert_eq!(world.pool_state(), ("A".into(), None));
    }
}

#[test]
fn a_pass_from_before_a_restart_is_not_current() {
    let mut world = World::with_pool("enforce", "ABC");
    let after_restart = |world: &mut World, letters| {
        world.settle_partial(PartialReport { open_since_ms: 77, ..checked(0, letters) });
        world.pool_state()
    };
    assert_eq!(after_restart(&mut world, "p--"), ("ABC".into(), Some(OldCause::Unchecked)));
    assert_eq!(after_restart(&mut world, "pp-"), ("ABC".into(), Some(OldCause::Unchecked)));
    assert_eq!(after_restart(&mut world, "ppp"), ("ABC".into(), None));
}

#[test]
fn a_member_that_gets_no_traffic_does_not_make_the_pool_old() {
    let mut world = World::with_pool("enforce", "ABC");
    world.settle_partial(PartialReport { open_since_ms: 77, ..checked(0, "-pp") });
    assert_eq!(world.pool_state(), ("ABC".into(), Some(OldCause::Unchecked)));
    world.state.members.get_mut(&world.state.members.queue[0].clone()).unwrap().hot.standing = Standing::Suspended;
    assert_eq!(world.pool_state(), ("BC".into(), None));
}
