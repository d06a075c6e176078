//! Short simulations. `long` has the runs with many seeds, and the other deliberate bugs.

use sim::{ExcuseKind, Options, PlantedBug, RunResult, S, Scenario, Script, run_seed};

/// Runs a seed, which must keep all invariants.
fn check(options: Options) -> RunResult {
    let result = run_seed(0, options);
    assert_eq!(result.violation, None);
    assert!(result.counts.get("rounds settled") > Some(&10), "{:#?}", result.counts);
    result
}

#[test]
fn a_run_with_the_model_of_raft_repeats_and_keeps_all_invariants() {
    let options = Options { length_us: 60 * S, ..Options::default() };
    assert_eq!(check(options).digest, check(options).digest);
}

#[test]
fn a_run_with_checks_of_services_keeps_all_invariants() {
    let result = check(Options { scenario: Scenario::Services, length_us: 60 * S, ..Options::default() });
    assert!(result.counts.get("checks passed") > Some(&1_000), "{:#?}", result.counts);
}

#[test]
fn a_mixed_pool_keeps_all_invariants_and_pays_only_claimed_rows() {
    let services = Options { scenario: Scenario::Services, length_us: 60 * S, ..Options::default() };
    let counts = check(Options { listed: 8, closes_payouts: true, ..services }).counts;
    for counter in ["listed, claimed and up", "listed, unclaimed and up", "listed members returned", "rows paid out"] {
        assert!(counts.get(counter) > Some(&1), "{counter}: {counts:#?}");
    }
}

#[test]
fn a_run_with_the_real_raft_keeps_all_invariants_and_pays_every_point_once() {
    let result =
        check(Options { scenario: Scenario::Real, length_us: 160 * S, closes_payouts: true, ..Options::default() });
    for counter in ["rows paid out", "payouts repeated", "stored payouts compared"] {
        assert!(result.counts.get(counter) > Some(&10), "{counter}: {:#?}", result.counts);
    }
    assert!(result.counts.contains_key("rows returned"), "{:#?}", result.counts);
}

#[test]
fn only_followers_with_an_invitation_join_a_closed_network() {
    let result = check(Options { scenario: Scenario::Invitations, length_us: 60 * S, ..Options::default() });
    for counter in ["joins with an invitation", "refusals without an invitation", "refusals of false invitations"] {
        assert!(result.counts.get(counter) > Some(&1), "{counter}: {:#?}", result.counts);
    }
}

/// Runs a script, in which the counters must exceed these numbers.
fn check_script(script: Script, minimums: &[(&str, u64)]) {
    let counts = check(Options { scenario: Scenario::Scripted(script), ..Options::default() }).counts;
    for (counter, minimum) in minimums.iter().chain(&[("working and in the pool", 150)]) {
        assert!(counts.get(counter) > Some(minimum), "{counter}: {counts:#?}");
    }
}

#[test]
fn blind_supers_keep_no_broken_service_in_the_pool() {
    check_script(Script::BlindSupers, &[("failed and not in the pool", 3), ("rounds with an old pool", 3)]);
}

#[test]
fn a_member_with_two_addresses_is_published_at_the_one_that_serves() {
    check_script(Script::TwoFamilies, &[("checks refused", 10)]);
}

#[test]
fn an_origin_that_stops_causes_no_strike() {
    check_script(Script::StoppingOrigin, &[("failures excused", 3)]);
}

#[test]
fn a_goodbye_during_an_outage_causes_no_strike() {
    check_script(Script::Goodbyes, &[("stops of followers", 2)]);
}

#[test]
fn full_supers_make_room_for_every_member() {
    check_script(Script::FullSupers, &[("followers displaced", 0)]);
}

/// A script with a small cluster, which runs faster.
fn small(script: Script, members: usize, supers: u8) -> Options {
    Options { scenario: Scenario::Scripted(script), members, supers, ..Options::default() }
}

#[test]
fn each_kind_of_broken_service_is_struck_among_healthy_ones() {
    for seed in 0..5 {
        let result = run_seed(seed, small(Script::LoneFault, 2, 1));
        assert_eq!(result.violation, None, "seed {seed}");
        assert!(result.counts.contains_key("broken alone and struck"), "seed {seed}");
    }
}

#[test]
fn the_dead_rows_of_a_new_list_neither_trip_the_guard_nor_hide_a_broken_service() {
    let counts = check(small(Script::NewList, 2, 1)).counts;
    assert_eq!(counts.get("rounds suspect"), None);
    for counter in ["broken alone and struck", "listed members returned"] {
        assert!(counts.contains_key(counter), "{counter}: {counts:#?}");
    }
}

#[test]
fn a_slow_uplink_and_a_skewed_clock_cause_no_strike() {
    for script in [Script::SlowUplink, Script::SkewedClock] {
        let counts = check(small(script, 10, 1)).counts;
        assert!(counts.get("failures excused") > Some(&5), "{script:?}: {counts:#?}");
    }
}

#[test]
fn a_late_mirror_is_told_from_a_stopped_origin_with_cycles() {
    let options = Options { listed: 1, ..small(Script::CyclicOrigin, 2, 1) };
    let counts = check(options).counts;
    for counter in ["broken alone and struck", "behind a stopped origin and in the pool"] {
        assert!(counts.contains_key(counter), "{counter}: {counts:#?}");
    }
    let violation = run_seed(0, Options { bug: PlantedBug::LevelSeven, ..options }).violation.unwrap_or_default();
    assert!(violation.contains("failed alone"), "{violation}");
}

#[test]
fn rounds_of_15_minutes_keep_all_invariants() {
    let counts = check(Options { has_long_rounds: true, listed: 1, ..small(Script::LoneFault, 2, 1) }).counts;
    assert!(counts.contains_key("broken alone and struck"), "{counts:#?}");
}

#[test]
fn a_lossy_link_causes_no_ban() {
    let counts = check(Options { listed: 3, ..small(Script::LossyLink, 5, 1) }).counts;
    assert!(counts.get("checks timed out") > Some(&3), "{counts:#?}");
}

#[test]
fn a_lost_address_family_causes_no_strike() {
    let options = Options { listed: 3, ..small(Script::LostFamily, 5, 1) };
    check(options);
    let violation = run_seed(0, Options { bug: PlantedBug::LevelSeven, ..options }).violation.unwrap_or_default();
    assert!(violation.contains("was up, and is down"), "{violation}");
}

#[test]
fn a_lost_route_needs_three_supers() {
    check(Options { listed: 3, ..small(Script::LostRoute, 4, 3) });
    let violation = run_seed(0, small(Script::LostRoute, 4, 1)).violation.unwrap_or_default();
    assert!(violation.contains("was up, and is down"), "{violation}");
}

#[test]
fn every_excuse_has_a_scenario_that_needs_it() {
    let failovers = Options { scenario: Scenario::Failovers, length_us: 40 * S, ..Options::default() };
    for kind in ExcuseKind::ALL {
        let (options, seed, expected) = match kind {
            ExcuseKind::NoResult => (small(Script::BlindSupers, 3, 1), 2, "was up, and is down"),
            ExcuseKind::Leaving => (small(Script::FullSupers, 4, 1), 0, "said goodbye, and counts as down"),
            ExcuseKind::Reconnecting => (failovers, 0, "was up, and is down"),
            ExcuseKind::CutOff => (small(Script::LostFamily, 5, 1), 0, "was up, and is down"),
            ExcuseKind::Outage => (small(Script::Goodbyes, 4, 3), 2, "said goodbye, and counts as down"),
            ExcuseKind::OtherSuper => (small(Script::TwoFamilies, 8, 3), 0, "was up, and is down"),
            ExcuseKind::CommonCause => (small(Script::StoppingOrigin, 3, 1), 0, "was up, and is down"),
            ExcuseKind::Patience => (small(Script::ShortOutages, 3, 1), 0, "was up, and is down"),
            ExcuseKind::NeverPassed => (small(Script::NewList, 2, 1), 0, "is not suspended"),
            // The guard and the ban policy give these, so the merge cannot leave them out.
            ExcuseKind::SuspectRound | ExcuseKind::Maintenance => continue,
        };
        assert_eq!(run_seed(seed, options).violation, None, "with {kind}");
        let violation = run_seed(seed, Options { without: Some(kind), ..options }).violation.unwrap_or_default();
        assert!(violation.contains(expected), "without {kind}: {violation}");
    }
}

#[test]
fn the_oracle_detects_an_endless_excuse_and_an_excused_member_that_is_shown_as_up() {
    for (bug, expected) in [(PlantedBug::EndlessExcuse, "got no strike"), (PlantedBug::ExcusedAsUp, "did not serve")] {
        let violation = run_seed(0, Options { bug, ..small(Script::LoneFault, 3, 1) }).violation.unwrap_or_default();
        assert!(violation.contains(expected), "{bug:?}: {violation}");
        let options = Options { bug, listed: 3, ..small(Script::NewList, 2, 1) };
        let violation = run_seed(0, options).violation.unwrap_or_default();
        assert!(violation.contains(expected) && violation.contains("listed member"), "{bug:?}: {violation}");
    }
}

#[test]
fn rare_cases_of_the_scripts_keep_all_invariants() {
    // All places move in one round; a member is displaced just after its other super has died.
    for (script, seed) in [(Script::TwoFamilies, 21), (Script::FullSupers, 29)] {
        let options = Options { scenario: Scenario::Scripted(script), ..Options::default() };
        assert_eq!(run_seed(seed, options).violation, None, "{script:?}");
    }
}

#[test]
fn the_oracle_detects_the_faults_of_feature_level_5() {
    for (script, fault) in [
        (Script::BlindSupers, "failed and passed nowhere, but is in the pool"),
        (Script::TwoFamilies, "works, but is not in the pool"),
        (Script::StoppingOrigin, "kept up with the stopped origin, but is not in the pool"),
    ] {
        let options =
            Options { scenario: Scenario::Scripted(script), bug: PlantedBug::LevelFive, ..Options::default() };
        let mut violations = (0..4).filter_map(|seed| run_seed(seed, options).violation);
        assert!(violations.any(|violation| violation.contains(fault)), "{script:?}");
    }
}

#[test]
fn the_oracle_detects_a_deliberate_bug() {
    let options = Options { bug: PlantedBug::SettledTwice, ..Options::default() };
    let mut violations = (0..10).filter_map(|seed| run_seed(seed, options).violation);
    assert!(violations.any(|violation| violation.contains("has a wrong state at entry")));
}

#[test]
fn records_are_sealed_although_validators_lose_their_disks() {
    for seed in 0..2 {
        let result = run_seed(seed, Options { scenario: Scenario::Validators, ..Options::default() });
        assert_eq!(result.violation, None);
        assert_eq!(result.counts["batches sealed"], result.counts["records submitted"]);
        for counter in ["disks lost while records wait", "attempts renewed", "second roots offered"] {
            assert!(result.counts.get(counter) > Some(&3), "{counter}: {:#?}", result.counts);
        }
    }
}

#[test]
fn a_lost_disk_needs_the_abstention_a_current_state_and_a_new_attempt() {
    for (bug, expected) in [
        (PlantedBug::NoAbstention, "signs two roots"),
        (PlantedBug::LocalRead, "signs two roots"),
        (PlantedBug::NoRenewal, "is not sealed"),
    ] {
        let options = Options { scenario: Scenario::Validators, bug, ..Options::default() };
        let violation = (0..4).find_map(|seed| run_seed(seed, options).violation).unwrap_or_default();
        assert!(violation.contains(expected), "{bug:?}: {violation}");
    }
}
