use super::*;
use crate::model::rounds::{Report, cause};
use crate::observe::rounds::fixture::presence_letters;

fn merged(mode: &str, seats: &[&str]) -> Report {
    let partials: Vec<_> = seats.iter().zip(0..).map(|(letters, seat)| checked(seat, letters)).collect();
    merged_at(FeatureLevel::FIVE, mode, &partials)
}

#[test]
fn a_void_check_outweighs_a_failure() {
    assert_eq!(presence_letters(&merged("enforce", &["pffffvsm-", "-pvf-v-m-"])), "uu?dd??dd");
}

#[test]
fn a_super_that_fails_most_checks_makes_the_round_suspect_only_where_no_other_decides() {
    for (seats, causes) in [
        (["fff-------", "---ppppppp"], cause::CHECKS),
        (["ffffffffff", "pppppppppp"], 0),
        (["ffffffffff", "fppppppppp"], 0),
        (["ffffffffff", "-ppppppppp"], cause::CHECKS),
        (["ffp-------", "---ppppppp"], 0),
        (["f---------", "-ppppppppp"], 0),
        (["ffffffffff", "ffffffffff"], cause::CHECKS | cause::MISSING),
    ] {
        assert_eq!(merged("enforce", &seats).guard_result.causes, causes, "{seats:?}");
        assert_eq!(merged("observe", &seats).guard_result.causes, 0, "{seats:?}");
    }
    assert_eq!(merged("enforce", &["ffffff", "f-----", "-ppppp"]).guard_result.causes, cause::CHECKS);
}

#[test]
fn unconfirmed_failures_leave_the_pool_and_are_excused_twice() {
    let mut world = World::with_checks_at(FeatureLevel::FIVE, "enforce", "ABC");
    world.check_round("ppp");
    let rounds = ["upp", "uuu", "upp", "upp", "ppp", "upp", "fpp", "upp"].map(|letters| {
        world.check_round(letters);
        (world.state.members[&node("A")].hot.presence.code(), world.state.rounds.suspect, world.pooled().len())
    });

    let down = (0, false, 2);
    let unknown = (2, false, 2);
    assert_eq!(rounds, [unknown, (0, true, 2), unknown, down, (1, false, 3), unknown, down, down]);
}

#[test]
fn an_unconfirmed_failure_is_always_excused_after_a_suspect_round() {
    let mut world = World::with_checks_at(FeatureLevel::FIVE, "enforce", "ABCDEF");
    world.check_round("pppppp");
    let rounds = ["fppppp", "uuuuuu", "uppppp", "uppppp"].map(|letters| {
        world.check_round(letters);
        (world.state.members[&node("A")].hot.presence.code(), world.state.rounds.suspect)
    });
    assert_eq!(rounds, [(0, false), (0, true), (2, false), (0, false)]);
}

#[test]
fn a_reply_that_cannot_be_judged_gives_no_strike_and_no_place_in_the_pool() {
    let mut world = World::with_checks_at(FeatureLevel::FIVE, "enforce", "ABC");
    world.check_round("ppp");
    world.check_round("tpp");
    assert_eq!((world.pooled(), world.state.members[&node("A")].hot.strikes), ("BC".into(), 0));
}
