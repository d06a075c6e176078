use super::*;
use crate::checks::service::Endpoint;
use crate::checks::target::Targets;
use crate::checks::tests::{NOT_FOUND, PASSED, checked};
use crate::scripts::world::{SimulatedRound, World, node};
use crate::{FeatureLevel, Operation, SettingChange};

const OLD: Expiry = Expiry { until_ms: 4_000_000_000_000, kind: CertificateKind::Server };

fn cluster() -> World {
    let mut world = World::with_checks("observe", "A");
    world.check_round("p");
    world
}

/// Settles a round with one letter for each super. Its check passes with the `o`ld or a `n`ew certificate, `f`ails, finds
/// it e`x`pired, or is `v`oid. Returns the number of changes in the reports.
fn settle(world: &mut World, seats: &str) -> usize {
    let mut partials = Vec::new();
    let mut changes = 0;
    for (letter, seat) in seats.chars().zip(0..) {
        let (verdict, expiry) = match letter {
            'o' => (PASSED, Some(OLD)),
            'n' => (PASSED, None),
            'f' => (NOT_FOUND, None),
            'x' => (HostReason::CertificateExpired.into(), None),
            _ => (HostReason::Busy.into(), None),
        };
        let queue = &world.state.queue;
        let mut targets = Targets::of(&world.state, queue).with_certificates(&world.state, queue, Seat(seat));
        targets.note_conclusion(0, &Conclusion { result: verdict.into(), expiry, ..Conclusion::default() });

        let mut partial = checked(seat, "p");
        let columns = &mut partial.checks.as_mut().unwrap().columns;
        columns.set(0, verdict.into());
        columns.certificates = targets.certificate_changes();
        changes += columns.certificates.iter().flatten().count();
        partials.push(partial);
    }

    world.settle_partials(&partials);
    changes
}

fn is_warned(world: &World) -> bool {
    world.state.cluster_warning(&node("A")).is_some_and(|warning| warning.causes == [WarningCause::Certificate])
}

/// The number of equal rounds that end the warning; `None` if a hundred do not.
fn rounds_until_clear(world: &mut World, seats: &str) -> Option<usize> {
    assert!(is_warned(world));
    (1..=100).find(|_| {
        settle(world, seats);
        !is_warned(world)
    })
}

#[test]
fn a_lasting_warning_stores_nothing_even_if_the_supers_see_different_certificates() {
    for (seats, first_changes) in [("ooo", 3), ("onn", 1)] {
        let mut world = cluster();
        assert_eq!(settle(&mut world, seats), first_changes);
        let stored = world.state.members[&node("A")].expiring_certificate().cloned();
        for _ in 0..100 {
            assert_eq!(settle(&mut world, seats), 0);
            assert_eq!(world.state.members[&node("A")].expiring_certificate(), stored.as_ref());
        }
        assert_eq!(rounds_until_clear(&mut world, "nnn"), Some(6));
    }
}

#[test]
fn only_passes_end_the_warning_and_a_silent_super_delays_that() {
    for (seats, rounds) in [("fff", None), ("vvv", None), ("xnn", None), ("vnn", Some(60))] {
        let mut world = cluster();
        settle(&mut world, "ooo");
        assert_eq!(rounds_until_clear(&mut world, seats), rounds, "{seats}");
    }
}

#[test]
fn a_load_balancer_with_one_old_server_keeps_one_warning() {
    let mut world = cluster();
    for letter in ["onn", &"onnnnnnnnnnnnnnn".repeat(5), "o"].concat().chars() {
        settle(&mut world, &format!("{letter}"));
        assert!(is_warned(&world));
    }
    assert_eq!(rounds_until_clear(&mut world, "n"), Some(60));
}

#[test]
fn another_url_and_the_end_of_checks_end_the_warning() {
    let endpoint = Endpoint::parse("https://a.org", "").ok();
    let off = SettingChange { key: "checks.mode".into(), value: "off".into() };
    for operation in [Operation::ApproveEndpoint { node: node("A"), endpoint }, Operation::ChangeSettings([off].into())]
    {
        let mut world = cluster();
        settle(&mut world, "o");
        assert!(is_warned(&world));

        world.operate("", operation).reply.unwrap();
        (0..3).for_each(|_| drop(world.settle(&SimulatedRound::default())));
        assert_eq!(world.state.members[&node("A")].expiring_certificate(), None);
    }
}

#[test]
fn a_cluster_with_older_supers_reports_no_certificates() {
    let mut world = World::with_checks_at(FeatureLevel(12), "observe", "A");
    world.check_round("p");
    assert_eq!(settle(&mut world, "o"), 0);
    assert!(!is_warned(&world));
}
