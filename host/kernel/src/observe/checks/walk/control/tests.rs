use super::*;
use crate::model::checks::Service;
use crate::model::checks::pool::PASS_ROUNDS;
use crate::model::rounds::{ExcuseKind, PartialReport};
use crate::observe::checks::target::Targets;
use crate::observe::checks::tests::{PASSED, V4, V6, checked};
use crate::observe::checks::walk::CheckWalk;
use crate::transcripts::world::{World, node};
use crate::{FeatureLevel, Operation};

/// The report of a walk with a letter per member: it `p`asses, is `d`ead, or is checked during a `c`ut of the super.
fn walked(world: &World, letters: &str) -> PartialReport {
    let state = &world.state;
    let open = world.next_round();
    // As in long rounds, no two checks run at the same time.
    let mut plan = state.check_plan(open.round).unwrap();
    plan.interval_us = 3_600_000_000;
    let timeout_us = plan.timeout_us;
    let mut walk =
        CheckWalk::new(plan, &open, state.members.queue.clone(), Targets::of(state, &state.members.queue), [1; 16], 0);

    let letter = |position: u32| letters.as_bytes()[position as usize];
    let mut silent = None;
    let mut now_us = 0;
    while !walk.is_over(now_us) {
        now_us = walk.next_due_us();
        for check in walk.tick(now_us) {
            walk.begin(check.position, Some(V4.into())).unwrap();
            if letter(check.position) == b'p' {
                walk.record(check.position, CheckResult { verdict: PASSED, duration_us: 900 });
            } else {
                silent = Some((check.position, now_us + timeout_us));
            }
        }

        for control in walk.take_controls() {
            let answers = letter(silent.unwrap().0) != b'c' && letter(control.position) != b'd';
            walk.end_control(control.id, answers.then_some(now_us + 300));
        }
        if let Some((position, _)) = silent.filter(|(_, end_us)| *end_us <= now_us) {
            walk.record(position, CheckResult { verdict: HostReason::Timeout.into(), duration_us: timeout_us as u32 });
        }
    }

    PartialReport { checks: Some(walk.finish(now_us, |_| true)), ..checked(0, &"p".repeat(letters.len())) }
}

/// Settles such a round, and returns the excuse of A.
fn settle(world: &mut World, letters: &str) -> Option<ExcuseKind> {
    world.settle_partial(walked(world, letters));
    excuse(world)
}

fn excuse(world: &World) -> Option<ExcuseKind> {
    world.state.facts_of(&world.state.members[&node("A")]).excuse.map(|excuse| excuse.kind)
}

#[test]
fn a_timeout_during_a_cut_is_neither_a_strike_nor_a_relapse() {
    let mut world = World::with_pool("enforce", "ABCD");
    for _ in 0..3 {
        for round in 1..=PASS_ROUNDS + 1 {
            assert_eq!(settle(&mut world, "cppp"), Some(ExcuseKind::CutOff));
            assert_eq!(world.pooled(), if round < PASS_ROUNDS { "ABCD" } else { "BCD" });
        }
        settle(&mut world, "pppp");
        assert_eq!(world.pooled(), "ABCD");
    }
}

#[test]
fn a_dead_service_leaves_the_pool_at_once_and_a_later_cut_does_not_hide_it() {
    let mut world = World::with_pool("enforce", "ABCD");
    assert_eq!((settle(&mut world, "dppp"), world.pooled()), (Some(ExcuseKind::Patience), "BCD".into()));
    let excuses = ["dppp", "dppp", "cppp"].map(|letters| settle(&mut world, letters));
    assert_eq!(excuses, [Some(ExcuseKind::Patience), None, None]);
}

#[test]
fn a_chance_pass_evicts_nobody_but_the_survivor_of_a_real_outage_does() {
    for (letters, pooled) in [("cccccp", "ABCDEF"), ("dddddp", "F")] {
        let mut world = World::with_pool("enforce", "ABCDEF");
        settle(&mut world, letters);
        assert_eq!(world.pooled(), pooled);
    }
}

#[test]
fn the_operator_can_end_the_doubt() {
    let mut world = World::with_pool("enforce", "ABCD");
    settle(&mut world, "cppp");
    let opened_before = walked(&world, "cppp");
    world.operate("", Operation::AcceptRound).reply.unwrap();
    world.settle_partial(opened_before);
    assert_eq!((excuse(&world), world.pooled()), (None, "BCD".into()));
}

#[test]
fn a_super_with_a_working_link_ends_the_doubt_of_another() {
    let mut world = World::with_pool("enforce", "ABCD");
    world.settle_partials(&[checked(0, "pppp"), checked(1, "pppp")]);
    world.settle_partials(&[walked(&world, "cppp"), checked(1, "fppp")]);
    assert_eq!(excuse(&world), Some(ExcuseKind::Patience));
}

#[test]
fn nothing_is_doubted_below_feature_level_8() {
    let mut world = World::with_checks_at(FeatureLevel::SEVEN, "enforce", "ABCD");
    world.check_round("pppp");
    assert_eq!(settle(&mut world, "cppp"), Some(ExcuseKind::Patience));
}

#[test]
fn a_failure_is_compared_with_the_others_on_its_own_path() {
    use HostReason::{NoAddress, NoSuchName, Refused, Unreachable};
    for (addresses, reason, lost, is_doubted) in [
        (&[V6, V6, V4, V4][..], Unreachable, Path::Ipv6, true),
        (&[V6, V6, V4, V4], Unreachable, Path::Ipv4, false),
        (&[V6, V6, V4, V4], Refused, Path::Ipv6, false),
        (&[V6, V4], Unreachable, Path::Ipv6, false),
        (&[V6, V4], Unreachable, Path::Ipv4, true),
        (&[V4, V4], NoAddress, Path::Names, true),
        (&[V4, V4], NoSuchName, Path::Names, true),
        (&[V4, V4], NoAddress, Path::Ipv6, false),
        (&[V4], NoAddress, Path::Ipv6, true),
        (&[V4], NoSuchName, Path::Ipv6, false),
    ] {
        let mut controls = Controls::default();
        for (position, address) in (0..).zip(addresses.iter().copied()) {
            controls.add(position, named(address));
        }

        controls.note_result(0, Verdict::from(reason).into(), false);
        for control in controls.begin(0, 1_000, u64::from, |_| false) {
            assert!(controls.is_waiting());
            controls.end(control.id, (control.id.path() != lost).then_some(1));
        }

        assert!(!controls.is_waiting());
        assert_eq!(controls.doubted(|_| true).0 == [0], is_doubted, "{addresses:?} {reason:?} {lost:?}");
    }
}

fn named(address: Ip) -> Witness {
    let endpoint = Endpoint { host: Host::Name("example.org".into()), service: Service::default() };
    Witness { endpoint, address, ipv6: None, family: Path::of(address) }
}

#[test]
fn names_with_both_families_are_witnesses_for_one_that_serves_only_over_ipv6() {
    let mut controls = Controls::default();
    controls.add(0, named(V6));
    controls.add(1, Witness { ipv6: Some(V6), ..named(V4) });
    controls.note_result(0, HostReason::Refused.with(80).into(), true);
    let [control] = controls.begin(0, 1_000, u64::from, |_| false).try_into().unwrap();
    assert_eq!(control.endpoint.host, Host::Ip(V6));
    assert_eq!(controls.doubted(|_| true).0, [0]);
}

#[test]
fn a_slow_resolver_does_not_excuse_a_name_that_is_gone() {
    for (lookup_us, doubted) in [(10, 1), (2_000, 0)] {
        let mut controls = Controls::default();
        (0..2).for_each(|position| controls.add(position, named(V4)));
        controls.note_resolved(lookup_us, 1_000);
        controls.note_result(0, Verdict::from(HostReason::NoSuchName).into(), false);
        controls.begin(0, 1_000, u64::from, |_| false);
        assert_eq!(controls.doubted(|_| true).0.len(), doubted);
    }
}

#[test]
fn a_cut_after_a_pass_at_another_super_evicts_nobody() {
    let mut world = World::with_pool("enforce", "ABCD");
    let cut_off = PartialReport { checks: walked(&world, "cppp").checks, ..checked(0, "mmmp") };
    world.settle_partials(&[cut_off, checked(1, "mmmp")]);
    assert_eq!((world.state.rounds.suspect, world.pooled()), (true, "ABCD".into()));
}

#[test]
fn the_check_of_a_follower_that_has_just_returned_is_doubted_too() {
    let mut world = World::with_pool("enforce", "ABCD");
    world.check_round("mppp");
    assert_eq!((settle(&mut world, "cppp"), world.pooled()), (Some(ExcuseKind::CutOff), "BCD".into()));
}
