use super::*;
use crate::model::checks::{CertificateKind, Conclusion, Endpoint, HostReason};
use crate::model::members::WarningCause;
use crate::observe::checks::target::Targets;
use crate::observe::checks::tests::{NOT_FOUND, PASSED, checked};
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{FeatureLevel, Operation, Seat, SettingChange};

const DAY_MS: u64 = 24 * 3_600_000;

fn in_days(world: &World, days: u64) -> Expiry {
    Expiry {
        until_ms: world.state.members[&node("A")].profile.joined_ms + days * DAY_MS,
        kind: CertificateKind::Server,
    }
}

fn cluster() -> World {
    let mut world = World::with_checks("observe", "A");
    world.check_round("p");
    world
}

/// Settles a round with one letter for each super. Its check passes with the `o`ld, a `s`econd or a `n`ew certificate, gets
/// 404 with the old (`O`) or the new one (`N`), ends after a `h`andshake with the new one, `f`ails before that, finds it
/// e`x`pired, or is `v`oid. The digits are impossible ends. Returns the number of changes in the reports.
fn settle(world: &mut World, seats: &str) -> usize {
    let mut partials = Vec::new();
    let mut changes = 0;
    for (letter, seat) in seats.chars().zip(0..) {
        let (verdict, expiry) = match letter {
            'o' => (PASSED, Some(in_days(world, 10))),
            's' => (PASSED, Some(in_days(world, 12))),
            '0' => (PASSED, Some(Expiry { until_ms: 0, kind: CertificateKind::Server })),
            '9' => (PASSED, Some(in_days(world, 99))),
            'O' => (NOT_FOUND, Some(in_days(world, 10))),
            'N' => (NOT_FOUND, None),
            'n' => (PASSED, None),
            'f' | 'h' => (HostReason::Timeout.into(), None),
            'x' => (HostReason::CertificateExpired.into(), None),
            _ => (HostReason::Busy.into(), None),
        };
        let queue = &world.state.members.queue;
        let mut targets = Targets::of(&world.state, queue).with_certificates(&world.state, queue, Seat(seat));
        targets.note_conclusion(
            0,
            &Conclusion { result: verdict.into(), expiry, has_handshake: letter == 'h', ..Conclusion::default() },
        );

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
        let stored = world.state.members[&node("A")].profile.clone();
        for _ in 0..100 {
            assert_eq!(settle(&mut world, seats), 0);
            assert!(core::ptr::eq(&*world.state.members[&node("A")].profile, &*stored), "the profile was copied");
        }
        assert_eq!(rounds_until_clear(&mut world, "nnn"), Some(6));
    }
}

#[test]
fn only_checks_that_see_the_renewal_end_the_warning_and_a_silent_super_delays_that() {
    for (seats, rounds) in [
        ("fff", None),
        ("vvv", None),
        ("xnn", None),
        ("OOO", None),
        ("NNN", Some(6)),
        ("hhh", Some(6)),
        ("vnn", Some(60)),
    ] {
        let mut world = cluster();
        settle(&mut world, "ooo");
        assert_eq!(rounds_until_clear(&mut world, seats), rounds, "{seats}");
    }
}

#[test]
fn a_load_balancer_with_one_old_server_keeps_one_warning_and_stores_little() {
    for turns in [&["ono", "non"][..], &["oso", "sos"], &[&["ooo"; 1][..], &["nnn"; 15]].concat()] {
        let mut world = cluster();
        let mut changes = settle(&mut world, "ooo") + settle(&mut world, turns[1]) + settle(&mut world, "ooo");
        for seats in turns.iter().cycle().take(300) {
            changes += settle(&mut world, seats);
            assert_eq!(warned_about(&world), Some(in_days(&world, 10).until_ms));
        }

        // Each super reports three changes at first, and then two in 60 rounds.
        assert!(changes <= 3 * (3 + 2 * 5), "{changes} for {turns:?}");
        assert!((1..=120).any(|_| {
            settle(&mut world, "nnn");
            !is_warned(&world)
        }));
    }
}

fn warned_about(world: &World) -> Option<u64> {
    world.state.cluster_warning(&node("A"))?.certificate_until_ms()
}

#[test]
fn the_warning_passes_to_a_later_certificate_after_the_renewal_and_to_an_earlier_one_at_once() {
    let mut world = cluster();
    let [old, second] = [10, 12].map(|days| Some(in_days(&world, days).until_ms));
    let named = ["ooo", "sss", "sss", "sss", "sss", "sss", "sss", "sso"].map(|seats| {
        settle(&mut world, seats);
        warned_about(&world)
    });
    assert_eq!(named, [old, old, old, old, old, old, second, old]);
}

#[test]
fn an_end_that_no_check_can_see_is_ignored() {
    let mut world = World::with_checks("observe", "A");
    world.now_ms += 2 * DAY_MS;
    world.check_round("p");
    for seats in ["0nn", "9nn"] {
        settle(&mut world, seats);
        assert!(!is_warned(&world), "{seats}");
    }
}

#[test]
fn the_warning_changes_no_pay() {
    let [warned, other] = ["ooo", "nnn"].map(|seats| {
        let mut world = cluster();
        assert!((0..10).map(|_| settle(&mut world, seats)).sum::<usize>() <= 3);
        world.state.members[&node("A")].hot.earned
    });
    assert!(warned == other && warned.0 > 0, "{warned:?} {other:?}");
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
fn below_level_13_the_merge_ignores_certificates() {
    let mut world = World::with_checks_at(FeatureLevel(12), "observe", "A");
    world.check_round("p");
    assert_eq!(settle(&mut world, "o"), 1);
    assert!(!is_warned(&world));
}
