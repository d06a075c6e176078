use super::*;
use crate::model::checks::pool::PASS_ROUNDS;
use crate::model::checks::{CheckColumns, HostReason, Verdict};
use crate::model::rounds::Condition;
use crate::observe::checks::tests::{NOT_FOUND, PASSED, V4, checked};
use crate::rules::members::list::key_of;
use crate::rules::members::list::rows::{InputRow, prepare};
use crate::transcripts::world::{World, node, policy};
use crate::{Command, FeatureLevel, Operation};

fn row() -> NodeId {
    key_of("mirrors", "a")
}

fn sync(world: &mut World, urls: &[&str]) {
    let input = |url: &&str| InputRow { url: (*url).into(), id: Some("a".into()), labels: [].into() };
    let plan = world.state.plan_sync("mirrors", prepare(&urls.iter().map(input).collect::<Vec<_>>())).unwrap();
    for part in plan.parts() {
        world.operate("", Operation::ChangeList(part.into())).reply.unwrap();
    }
}

fn with_new_row() -> World {
    let mut world = World::with_checks("enforce", "");
    sync(&mut world, &["http://a.org"]);
    world
}

fn with_followers() -> World {
    let mut world = World::with_checks("enforce", "ABCDE");
    world.check_round("ppppp");
    world
}

fn settle_row(world: &mut World, verdict: Verdict) {
    let mut partial = checked(0, &"-".repeat(world.state.members.queue.len()));
    let mut columns = CheckColumns::unchecked(world.state.members.queue.len());
    columns.set(0, verdict.into());
    partial.checks.as_mut().unwrap().columns = columns;
    world.settle_partial(partial);
}

fn command(world: &World, node: NodeId, verdict: Verdict) -> Command {
    let endpoint = world.state.members[&node].profile.endpoint().unwrap();
    Command::SpotChecks(SpotChecks {
        via: Some(world.state.group.seats[0].holder.node),
        policy: policy("check"),
        results: vec![SpotResult { node, endpoint, result: verdict.into(), address: Some(V4), ipv6: None }],
        now_ms: world.now_ms,
    })
}

/// Returns whether the result counts.
fn check(world: &mut World, node: NodeId, verdict: Verdict) -> bool {
    world.apply(command(world, node, verdict)).reply.unwrap() == Reply::Changed { count: 1 }
}

fn due(world: &World) -> Vec<NodeId> {
    world.state.due_spot_checks().collect()
}

/// Whether a member is in the pool, its condition, and whether it has an outage.
fn shown(world: &World, node: NodeId) -> (bool, Condition, bool) {
    let member = &world.state.members[&node];
    (world.state.is_in_pool(member), world.state.facts_of(member).condition, member.lasting_outage().is_some())
}

const SERVING: (bool, Condition, bool) = (true, Condition::Up, false);
const BROKEN: (bool, Condition, bool) = (false, Condition::Down, true);

#[test]
fn a_new_changed_or_returned_row_is_due_once_and_stays_in_the_pool_until_the_rounds_take_over() {
    let mut world = World::with_checks("enforce", "");
    for (url, was_dropped) in [("http://a.org", false), ("https://a.org", false), ("https://a.org", true)] {
        if was_dropped {
            sync(&mut world, &[]);
            settle_row(&mut world, PASSED);
        }

        sync(&mut world, &[url]);
        assert_eq!(due(&world), [row()]);
        assert!(check(&mut world, row(), PASSED));
        assert_eq!(world.state.pool()[0].address, Some(V4));

        for _ in 0..3 {
            assert_eq!((shown(&world, row()), due(&world)), (SERVING, vec![]));
            settle_row(&mut world, PASSED);
        }
        assert_eq!(world.state.members[&row()].stored_spot_check(), None);
    }
}

#[test]
fn a_row_that_does_not_pass_is_left_to_the_rounds() {
    for (verdict, expected) in
        [(NOT_FOUND, BROKEN), (HostReason::AddressNotAllowed.into(), (false, Condition::Unobserved, false))]
    {
        let mut world = with_new_row();
        assert!(check(&mut world, row(), verdict));
        assert_eq!(shown(&world, row()), expected);
        for _ in 0..2 * PASS_ROUNDS {
            settle_row(&mut world, verdict);
            assert_eq!(due(&world), []);
        }
    }
}

#[test]
fn a_silent_row_is_tried_three_times_and_has_no_outage() {
    let mut world = with_new_row();
    for _ in 0..3 {
        assert_eq!(due(&world), [row()]);
        check(&mut world, row(), HostReason::NoAddress.into());
    }
    assert_eq!((shown(&world, row()), due(&world)), ((false, Condition::Doubtful, false), vec![]));
}

#[test]
fn a_pass_ends_with_its_url_or_its_row_and_expires_without_results() {
    let ends: [fn(&mut World); 3] = [
        |world| sync(world, &["http://b.org"]),
        |world| sync(world, &[]),
        |world| (0..=PASS_ROUNDS).for_each(|_| settle_row(world, HostReason::Busy.into())),
    ];
    for end in ends {
        let mut world = with_new_row();
        check(&mut world, row(), PASSED);
        end(&mut world);
        assert!(world.state.pool().is_empty());
    }
}

#[test]
fn a_result_for_a_previous_url_is_ignored() {
    let mut world = with_new_row();
    let late = command(&world, row(), PASSED);
    sync(&mut world, &["http://b.org"]);
    assert_eq!(world.apply(late).reply, Ok(Reply::Changed { count: 0 }));
}

#[test]
fn a_round_that_may_be_older_has_the_check_repeated_and_a_later_one_decides() {
    for (verdict, round, by_spot, by_round) in
        [(PASSED, "fpppp", SERVING, BROKEN), (NOT_FOUND, "ppppp", BROKEN, SERVING)]
    {
        let mut world = with_followers();
        world.check_round(round);
        assert!(check(&mut world, node("A"), verdict));
        assert_eq!(shown(&world, node("A")), by_spot);

        world.check_round(round);
        assert_eq!((shown(&world, node("A")), due(&world)), (by_spot, vec![node("A")]));
        check(&mut world, node("A"), verdict);
        world.check_round(round);
        assert_eq!((shown(&world, node("A")), due(&world)), (by_round, vec![]));
    }
}

#[test]
fn a_pass_ends_the_wait_after_a_relapse() {
    let mut world = with_followers();
    for round in ["fpppp", "ppppp", "fpppp"] {
        world.check_round(round);
    }

    check(&mut world, node("A"), PASSED);
    for _ in 0..6 {
        world.check_round("ppppp");
        assert_eq!(world.pooled(), "ABCDE");
    }
}

#[test]
fn a_void_check_a_silence_a_shared_failure_and_the_last_failure_take_no_place() {
    let mut world = with_followers();
    assert!(!check(&mut world, node("A"), HostReason::NoRoute.into()));
    assert!(!check(&mut world, node("A"), HostReason::Timeout.into()));
    for member in ["A", "B", "C", "D", "E"] {
        check(&mut world, node(member), NOT_FOUND);
    }
    assert_eq!(world.pooled(), "E");

    let mut world = with_followers();
    world.check_round("fffff");
    assert!(!check(&mut world, node("A"), NOT_FOUND));
}

#[test]
fn strikes_and_pay_are_the_same_with_and_without_spot_checks_and_no_penalty_is_bypassed() {
    let mut plain = with_followers();
    let mut world = with_followers();
    while world.state.members.queue.len() == 5 {
        for world in [&mut plain, &mut world] {
            world.check_round("fpppp");
        }
        check(&mut world, node("A"), PASSED);
        check(&mut world, node("B"), NOT_FOUND);

        let rows = |world: &World| world.state.members.values().map(|member| member.hot.clone()).collect::<Vec<_>>();
        assert_eq!(rows(&world), rows(&plain));
        assert_eq!(shown(&world, node("A")).0, world.state.members[&node("A")].hot.standing.is_paid());
        assert!(world.state.rounds.settled < RoundId(20), "the policy bans nobody");
    }
}

#[test]
fn an_earlier_feature_level_has_no_spot_checks() {
    let mut world = World::with_checks_at(FeatureLevel::SEVEN, "enforce", "");
    sync(&mut world, &["http://a.org"]);
    assert!(world.apply(command(&world, row(), PASSED)).reply.is_err());
}
