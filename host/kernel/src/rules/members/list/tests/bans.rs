//! Bans and expulsions of listed members.

use super::*;
use crate::FeatureLevel;
use crate::transcripts::world::policy;

/// The ban of `a` for six rounds has just begun. The policy keeps its misses, so it asks for the ban in every round.
fn banned(level: FeatureLevel) -> World {
    let mut world = World::with_checks_at(level, "enforce", "");
    world.sync_letters("abcd");
    world.stage("keeps:3,6", true).reply.unwrap();
    world.operate("", Operation::Activate { slot: Slot::Ban, policy: policy("keeps:3,6"), round: None }).reply.unwrap();
    world.check_listed(5, "");
    world.check_listed(5, "a");
    assert_eq!(standing(&world), Standing::Suspended);
    world
}

fn standing(world: &World) -> Standing {
    world.listed("a").hot.standing
}

#[test]
fn a_ban_has_the_policys_length_and_ends_with_a_fresh_start() {
    let mut world = banned(FeatureLevel::NEWEST);
    assert_eq!(world.listed("a").hot.until, world.state.rounds.settled.plus(6));
    assert_eq!(world.listed("a").profile.reason, "too many misses");

    world.check_listed(5, "");
    assert_eq!((standing(&world), world.pool_names().as_str()), (Standing::Suspended, "bcd"));
    world.check_listed(1, "");
    assert_eq!((standing(&world), world.pool_names().as_str()), (Standing::Probation, "abcd"));

    world.check_listed(10, "");
    assert_eq!((standing(&world), world.listed("a").hot.strikes), (Standing::Good, 0));
}

#[test]
fn a_dead_member_is_banned_once_and_returns_with_its_first_pass() {
    let mut world = banned(FeatureLevel::NEWEST);
    let until = world.listed("a").hot.until;
    world.check_listed(20, "a");
    assert_eq!((standing(&world), world.listed("a").hot.until), (Standing::Suspended, until));
    world.check_listed(1, "");
    assert_eq!(standing(&world), Standing::Probation);
}

#[test]
fn leaving_the_list_does_not_end_a_ban_but_an_operator_can() {
    let mut world = banned(FeatureLevel::NEWEST);
    for letters in ["bcd", "abcd"] {
        world.sync_letters(letters);
        world.check_listed(2, "");
    }
    assert_eq!(world.listed("a").imposed_standing(), Standing::Banned);

    world.operate("", Operation::LiftNodes(vec![key("a")])).reply.unwrap();
    world.check_listed(3, "");
    assert_eq!(world.listed("a").imposed_standing(), Standing::Good);
}

#[test]
fn at_level_7_the_suspension_has_no_end_until_the_level_rises() {
    let mut world = banned(FeatureLevel::SEVEN);
    world.check_listed(20, "");
    assert_eq!((standing(&world), world.listed("a").hot.until.0), (Standing::Suspended, 0));
    world.raise_level(FeatureLevel::EIGHT);
    world.check_listed(7, "");
    assert_eq!(standing(&world), Standing::Probation);
}

#[test]
fn the_only_member_is_banned_unless_its_origin_or_the_supers_link_may_be_the_cause() {
    use crate::model::checks::{HostReason, Verdict};
    use crate::model::rounds::fact::LINK_DOUBTED;

    let timeout = Verdict::from(HostReason::Timeout);
    for (verdict, facts, is_banned) in [(timeout, 0, true), (timeout, LINK_DOUBTED, false), (NOT_FOUND, 0, false)] {
        let mut world = World::with_list("enforce", "a");
        for _ in 0..15 {
            let mut partial = checked(0, "-");
            partial.checks.as_mut().unwrap().columns.set(0, verdict.into());
            partial.facts.push(Indexed { index: 0, value: facts });
            world.settle_partial(partial);
        }
        assert_eq!(standing(&world).is_excluded(), is_banned, "{verdict:?}, {facts}");
    }
}

/// Lists in which `a` is banned by a policy, banned by an operator, or expelled.
fn excluded() -> [World; 3] {
    let [by_operator, expelled] =
        [Operation::Ban { node: key("a"), rounds: 6 }, Operation::Expel(key("a"))].map(|operation| {
            let mut world = World::with_list("enforce", "abcd");
            world.operate("", operation).reply.unwrap();
            world
        });
    [banned(FeatureLevel::NEWEST), by_operator, expelled]
}

#[test]
fn no_id_path_or_list_brings_a_banned_server_back() {
    for row in ["new http://a.org", "- http://a.org/pub", "new https://a.org/pub", "d http://a.org/pub"] {
        for mut world in excluded() {
            // The second sync may find the member dropped.
            for _ in 0..2 {
                let plan = world.sync(&[row, "b http://b.org", "c http://c.org"]);
                assert_eq!(plan.skipped, [(0, Skip::BannedServer)], "{row}");
                world.check_listed(2, "");
            }
            assert!(world.state.pool().iter().all(|entry| entry.endpoint.server() != "a.org"), "{row}");

            let other = world.state.plan_sync("other", prepare(&rows(&["x http://a.org/x"]))).unwrap();
            assert_eq!(other.skipped, [(0, Skip::BannedServer)]);
        }
    }
}

#[test]
fn renumbered_rows_give_a_ban_to_no_other_server() {
    for mut world in excluded() {
        let plan = world.sync(&["a http://b.org", "b http://a.org", "c http://c.org", "d http://d.org"]);
        assert_eq!((plan.skipped, plan.changes), (vec![(0, Skip::MovesBanned), (1, Skip::BannedServer)], vec![]));
    }
}

#[test]
fn a_banned_mirror_that_has_moved_keeps_its_ban() {
    let mut world = banned(FeatureLevel::NEWEST);
    let plan = world.sync(&["a http://moved.org", "b http://b.org", "c http://c.org", "d http://d.org"]);
    assert_eq!((plan.skipped, plan.changes.len()), (vec![], 1));
    assert_eq!(standing(&world), Standing::Suspended);
}

#[test]
fn a_ban_leaves_other_services_alone_and_blocks_its_server_only_while_it_lasts() {
    let mut world = World::with_list("enforce", "a");
    world.sync(&["a http://a.org", "b http://a.org/b"]);
    world.operate("", Operation::Ban { node: key("a"), rounds: 6 }).reply.unwrap();
    let plan = world.sync(&["a http://a.org/pub", "b https://a.org/b", "c http://a.org:8080"]);
    assert_eq!((plan.skipped, world.listed("a").hot.standing), (vec![], Standing::Banned));

    world.check_listed(8, "");
    assert_eq!(world.sync(&["new http://a.org"]).skipped, []);
}

#[test]
fn an_expelled_server_is_not_forgotten_from_level_15_on() {
    for (level, skipped) in [(FeatureLevel(14), vec![]), (FeatureLevel::NEWEST, vec![(0, Skip::BannedServer)])] {
        let mut world = World::with_checks_at(level, "enforce", "");
        world.sync_letters("ab");
        world.operate("", Operation::Expel(key("a"))).reply.unwrap();
        world.sync_letters("b");

        world.change_meta(|meta| (meta.settings.forget_days, meta.settings.interval_ms) = (1, 3_600_000));
        world.check_listed(30, "");
        assert_eq!(world.sync(&["new http://a.org", "b http://b.org"]).skipped, skipped);
    }
}

#[test]
fn an_operator_cannot_remove_an_expelled_server() {
    let mut world = World::with_list("enforce", "ab");
    world.operate("", Operation::Expel(key("a"))).reply.unwrap();
    world.sync_letters("b");
    world.check_listed(30, "");

    let refusal = world.operate("", Operation::RemoveMember(key("a"))).reply.unwrap_err();
    assert!(format!("{refusal:?}").contains("admit it first"), "{refusal:?}");
}
