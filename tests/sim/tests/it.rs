//! Short simulations. `long` has the runs with many seeds, and the other deliberate bugs.

use sim::{Options, PlantedBug, RunResult, S, Scenario, Script, run_seed};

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
    for (counter, minimum) in minimums.iter().chain(&[("working and listed", 150)]) {
        assert!(counts.get(counter) > Some(minimum), "{counter}: {counts:#?}");
    }
}

#[test]
fn blind_supers_keep_no_broken_service_in_the_pool() {
    check_script(Script::BlindSupers, &[("failed and not listed", 3), ("rounds with an old pool", 3)]);
}

#[test]
fn a_member_with_two_addresses_is_listed_at_the_one_that_serves() {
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

#[test]
fn rare_cases_of_the_scripts_keep_all_invariants() {
    // All listings move in one round; a member is displaced just after its other super has died.
    for (script, seed) in [(Script::TwoFamilies, 21), (Script::FullSupers, 29)] {
        let options = Options { scenario: Scenario::Scripted(script), ..Options::default() };
        assert_eq!(run_seed(seed, options).violation, None, "{script:?}");
    }
}

#[test]
fn the_oracle_detects_the_faults_of_feature_level_5() {
    for (script, fault) in [
        (Script::BlindSupers, "failed and passed nowhere, but is listed"),
        (Script::TwoFamilies, "works, but is not listed"),
        (Script::StoppingOrigin, "was up, and is down in round"),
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
