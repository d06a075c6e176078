use super::*;

/// A cluster with rounds of 1 s, in which all members have passed.
fn cluster(members: &str, level: FeatureLevel) -> World {
    let mut world = World::with_checks_at(FeatureLevel::FIVE, "enforce", members);
    world.raise_level(level);
    world.measure_times();
    world.check_round(&"p".repeat(members.len()));
    world
}

#[test]
fn mirrors_get_no_strike_while_their_origin_stops_and_returns() {
    for level in [FeatureLevel::FIVE, FeatureLevel::SIX] {
        let mut world = cluster("ABCDEFGH", level);
        let mut synchronised = [0, -3, -6, -9, -12, -15, -18, -21];
        let mut all = String::new();
        let mut was_suspect = false;
        for now in 0..100 {
            // The origin returns after 60 s. Each mirror tries every 24 s.
            synchronised.iter_mut().filter(|at| now >= 60 && (now - **at) % 24 == 0).for_each(|at| *at = now);
            all += &world.struck_by_ages(synchronised.map(|at| now - at));
            was_suspect |= world.state.rounds.suspect;
        }

        if level == FeatureLevel::SIX {
            assert_eq!((all.as_str(), was_suspect, world.pooled().len()), ("", true, 8));
        } else {
            assert!(all.contains('H'));
        }
    }
}

#[test]
fn a_single_stale_mirror_is_struck_and_one_that_is_spared_is_not_in_the_pool() {
    assert_eq!(cluster("ABCD", FeatureLevel::SIX).struck_by_ages([31, 7, 0, 5]), "A");
    assert_eq!(cluster("ABCD", FeatureLevel::SIX).struck_by_ages([900, 31, 29, 28]), "A");
    assert_eq!(cluster("ABC", FeatureLevel::SIX).struck_by_ages([900, 900, 0]), "AB");

    // Among mirrors that are always old, it is spared until it is four times as old, and then has time to catch up.
    let mut world = cluster("ABCD", FeatureLevel::SIX);
    assert_eq!(world.struck_by_ages([31, 10, 10, 10]), "");
    assert_eq!(world.pooled(), "BCD");
    assert_eq!((32..99).find(|age| world.struck_by_ages([*age, 10, 10, 10]) == "A"), Some(41 + 31 + 1));
}

#[test]
fn the_error_of_a_supers_clock_excuses_only_offsets_in_its_direction() {
    for sign in [1, -1] {
        let offsets = [33, -33, 27, 27, 25, 21].map(|offset| measured(OFFSET, sign * offset));
        assert_eq!(cluster("ABCDEF", FeatureLevel::SIX).struck(offsets), "B");
    }
}

#[test]
fn a_timeout_is_excused_if_most_checks_are_slow() {
    let timeout = CheckResult { verdict: HostReason::Timeout.with(250_000), duration_us: 250_000 };
    for (duration_us, expected) in [(60_000, "A"), (70_000, "")] {
        let passed = CheckResult { verdict: PASSED, duration_us };
        assert_eq!(cluster("ABC", FeatureLevel::SIX).struck([timeout, passed, passed]), expected);
    }
}

#[test]
fn the_third_equal_failure_shows_a_common_cause_although_the_first_two_are_banned() {
    for (verdict, expected) in
        [(NOT_FOUND, ""), (HostReason::CertificateUntrusted.into(), ""), (HostReason::Refused.with(80), "C")]
    {
        let mut world = cluster("ABCDEFGH", FeatureLevel::SIX);
        for letters in ["x-------", "xx------"] {
            (0..4).for_each(|_| drop(world.struck_by(verdict, letters)));
        }
        assert_eq!(world.state.members[&node("B")].hot.standing, Standing::Banned);
        assert_eq!(world.struck_by(verdict, "xxx-----"), expected);
    }
}

#[test]
fn a_failure_is_forgotten_when_checks_are_turned_off() {
    let mut world = cluster("ABCDEFGH", FeatureLevel::SIX);
    world.struck_by(NOT_FOUND, "xxx-----");
    let has_failure =
        |world: &World| world.state.members[&node("A")].profile.service.as_ref().unwrap().legacy_failure.is_some();
    assert!(has_failure(&world));
    world.state.forget_checks();
    assert!(!has_failure(&world));
}

#[test]
fn an_excuse_ends_when_an_operator_accepts_or_after_a_week() {
    let mut world = cluster("ABCDEFGH", FeatureLevel::SIX);
    assert_eq!(world.struck_by(NOT_FOUND, "xxx-----"), "");
    world.operate("", Operation::AcceptRound).reply.unwrap();
    assert_eq!(world.struck_by(NOT_FOUND, "xxxx----"), "ABCD");

    let mut world = cluster("ABCDEFGH", FeatureLevel::SIX);
    world.change_meta(|meta| meta.settings.interval_ms = 3_600_000);
    assert_eq!((0..200).find(|_| world.struck_by(NOT_FOUND, "xxx-----") == "ABC"), Some(7 * 24));
}

#[test]
fn an_expired_certificate_is_excused_while_a_jump_of_the_only_clock_is_unconfirmed() {
    let mut world = cluster("ABC", FeatureLevel::SIX);
    let expired = HostReason::CertificateExpired.into();
    assert_eq!(world.struck_by(expired, "x--"), "A");

    let jump = crate::model::time::Jump { size_ms: 7_200_000, at_ms: world.now_ms, is_checked: false };
    world.change_meta(|meta| meta.time.get_or_insert_default().jumps.push(jump));
    assert_eq!(world.struck_by(expired, "x--"), "");
}

#[test]
fn a_common_cause_outlasts_the_upgrade() {
    let mut world = cluster("ABCD", FeatureLevel::SIX);
    assert_eq!(world.struck_by_ages([31, 10, 10, 10]), "");
    world.raise_level(FeatureLevel::NEWEST);
    assert_eq!(world.struck_by_ages([32, 1, 1, 1]), "");
    assert_eq!((0..9).map(|_| world.struck_by_ages([33, 1, 1, 1])).find(|struck| !struck.is_empty()).unwrap(), "A");
    world.check_consistency();
}
