//! The pool at feature level 6.

use super::*;
use crate::model::checks::damping::legacy::STEADY_ROUNDS;
use crate::model::checks::pool::PASS_ROUNDS;
use crate::{Genesis, Restore, Super};

impl World {
    /// A cluster whose pool had all members when its level rose.
    fn with_pool_of_level_6(mode: &str, members: &str) -> Self {
        let mut world = Self::with_checks_at(FeatureLevel::FIVE, mode, members);
        world.check_round(&"p".repeat(members.len()));
        world.raise_level(FeatureLevel::SIX);
        assert_eq!(world.pool_state(), (members.into(), None));
        world
    }
}

#[test]
fn a_failure_removes_a_member_at_once_even_if_doubt_spares_the_strike() {
    let mut world = World::with_pool_of_level_6("enforce", "ABC");
    world.check_by(&["pfp", "vvv"]);
    assert_eq!((world.pool_state(), world.state.members[&node("B")].hot.strikes), (("AC".into(), None), 0));
    world.check_round("ptp");
    world.check_round("ppt");
    assert_eq!(world.pooled(), "AB");
}

#[test]
fn no_unknown_keeps_a_member_for_long_and_a_steady_pool_writes_nothing() {
    for unknown in ["pvp", "psp"] {
        let mut world = World::with_pool_of_level_6("observe", "ABC");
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
        let mut world = World::with_pool_of_level_6(mode, "ABC");
        let since = world.state.rounds.settled;
        for (letters, cause) in [("vvv", OldCause::Unchecked), ("fff", OldCause::AllFailed)].repeat(3) {
            world.check_round(letters);
            assert_eq!(world.pool_state(), ("ABC".into(), Some(cause)));
        }
        assert_eq!(world.state.old_pool().unwrap().since, since);
        assert!(world.state.pool().iter().all(|entry| entry.is_old));

        world.check_round("fvp");
        assert_eq!(world.pool_state(), ("C".into(), None));
    }
}

#[test]
fn an_old_pool_loses_single_failures_and_those_that_an_operator_accepts() {
    let mut world = World::with_pool_of_level_6("enforce", "ABCD");
    world.check_round("uvvv");
    assert_eq!(world.pool_state(), ("BCD".into(), Some(OldCause::Unchecked)));
    world.check_round("ffff");
    world.operate("", Operation::AcceptRound).reply.unwrap();
    world.check_round("ffff");
    assert_eq!(world.pool_state(), (String::new(), None));
}

#[test]
fn a_new_member_enters_in_suspect_rounds_and_the_dead_ones_go() {
    let mut world = World::with_pool_of_level_6("enforce", "ABC");
    world.declare("D", service(9_000)).reply.unwrap();
    world.check_round("fff");
    world.check_round("fffp");
    assert!(world.state.rounds.suspect);
    assert_eq!(world.pool_state(), ("D".into(), None));
}

#[test]
fn a_member_that_misses_its_ping_or_has_left_must_pass_again() {
    let mut world = World::with_pool_of_level_6("observe", "ABCD");
    world.apply(Command::Leave(Leave { node: node("B"), now_ms: world.now_ms })).reply.unwrap();
    world.check_round("mppp");
    world.declare("B", service(8_001)).reply.unwrap();
    world.check_round("mvv");
    assert_eq!(world.pooled(), "CD");
}

#[test]
fn a_member_is_listed_at_an_address_that_passes() {
    let mut world = World::with_pool_of_level_6("enforce", "ABC");
    let address = |world: &World| world.state.pool()[0].endpoint.address();
    world.apply(Command::Join(Join { ip: V6, service: service(8_000), ..world.join("A") })).reply.unwrap();
    world.check_by(&["ppp", "fpp"]);
    assert_eq!(address(&world), "127.0.0.1:8000", "the last hello does not decide");
    world.check_by(&["ppp", "ppp"]);
    assert_eq!(address(&world), "127.0.0.1:8000");

    world.check_by(&["fpp", "ppp"]);
    assert_eq!(address(&world), "[101:101:101:101:101:101:101:101]:8000");
}

#[test]
fn a_failure_in_the_other_address_family_alone_gives_no_strike_for_a_week() {
    let mut world = World::with_pool_of_level_6("enforce", "ABC");
    let presence_after = |world: &mut World, seats: [&str; 2]| {
        world.check_by(&seats);
        assert_eq!(world.pooled(), "BC");
        world.state.members[&node("A")].hot.presence
    };

    for _ in 0..5 {
        assert_eq!(presence_after(&mut world, ["-pp", "fpp"]), Presence::Unknown);
    }
    assert_eq!(presence_after(&mut world, ["fpp", "fpp"]), Presence::Down);

    world.change_meta(|meta| meta.settings.interval_ms = 2 * 86_400_000);
    assert_eq!(presence_after(&mut world, ["-pp", "fpp"]), Presence::Down);
}

#[test]
fn a_member_with_wrong_replies_waits_longer_after_each_relapse() {
    let mut world = World::with_pool_of_level_6("observe", "ABC");
    let rounds_to_return = |world: &mut World| {
        world.check_round("fpp");
        (1..100).find(|_| world.check_round("ppp").reply.is_ok() && world.pooled() == "ABC").unwrap()
    };

    assert_eq!([(); 4].map(|()| rounds_to_return(&mut world)), [1, 4, 16, STEADY_ROUNDS]);
    world.check_round("ppp");
    assert_eq!(rounds_to_return(&mut world), 1, "old failures are forgotten");

    world.check_round("fpp");
    world.check_round("pvv");
    assert_eq!(world.pooled(), "BC");
    world.check_round("pff");
    assert_eq!(world.pooled(), "A", "it is better than an empty pool");
}

#[test]
fn a_restored_pool_stays_one_while_all_fail() {
    let mut world = World::with_pool_of_level_6("observe", "AB");
    let founder = Super { node: node("new"), name: "new".into(), address: "b:1".into() };
    let restore = Restore { genesis: Genesis([99; 16]), founder, now_ms: 0, level: FeatureLevel::SIX };
    world.apply(Command::Restore(Box::new(restore))).reply.unwrap();

    world.declare("A", service(8_000)).reply.unwrap();
    world.declare("B", service(8_001)).reply.unwrap();
    world.check_round("");
    world.check_round("ff");
    assert_eq!(world.pool_state(), ("AB".into(), Some(OldCause::Restored)));
}

#[test]
fn a_restore_keeps_the_pool_as_an_old_one() {
    let mut of_earlier_release = World::with_checks_at(FeatureLevel::FIVE, "enforce", "ABC");
    of_earlier_release.check_round("ppp");

    for mut world in [World::with_pool_of_level_6("enforce", "ABC"), of_earlier_release] {
        world.apply(Command::Leave(Leave { node: node("C"), now_ms: world.now_ms })).reply.unwrap();
        let founder = Super { node: node("new"), name: "new".into(), address: "b:1".into() };
        let restore = Restore { genesis: Genesis([99; 16]), founder, now_ms: 0, level: FeatureLevel::SIX };
        world.apply(Command::Restore(Box::new(restore))).reply.unwrap();
        assert_eq!(world.pool_state(), ("AB".into(), Some(OldCause::Restored)));

        world.declare("A", service(8_000)).reply.unwrap();
        world.check_round("");
        assert_eq!(world.pool_state(), ("AB".into(), Some(OldCause::Restored)));
        (1..PASS_ROUNDS).for_each(|_| drop(world.check_round("p")));
        assert_eq!(world.pool_state(), ("A".into(), None));
    }
}

#[test]
fn the_pool_and_its_waits_outlast_the_upgrade() {
    let mut world = World::with_pool_of_level_6("observe", "ABC");
    for letters in ["fpp", "ppp", "fpp", "ppp"] {
        world.check_round(letters);
    }

    world.raise_level(FeatureLevel::NEWEST);
    assert_eq!(world.pool_state(), ("BC".into(), None));
    let pools = [(); 3].map(|()| (world.check_round("ppp"), world.pooled()).1);
    assert_eq!(pools, ["BC", "BC", "ABC"]);
    world.check_consistency();
}

#[test]
fn at_level_5_the_pool_lists_only_the_endpoint_that_was_checked() {
    let mut world = World::with_checks_at(FeatureLevel::FIVE, "observe", "ABC");
    world.check_round("ppp");
    world.declare("A", service(9_000)).reply.unwrap();
    world.apply(Command::Join(Join { ip: crate::Ip::V4([127, 0, 0, 2]), service: service(8_001), ..world.join("B") }));
    assert_eq!(world.pooled(), "C");
    world.check_round("ppp");
    assert_eq!(world.pooled(), "C", "this round may have opened before the changes");

    let mut partial = checked(0, "ppp");
    partial.checks.as_mut().unwrap().unpublished = vec![1];
    world.settle_partial(partial);
    assert_eq!(world.pooled(), "AC");
}
