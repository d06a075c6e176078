//! Short simulations. `slow` tests the oracle, and `long` has the runs with many seeds.

use sim::{Options, PlantedBug, RunResult, S, Scenario, Script, run_seed};

/// Runs a seed, which must keep all invariants.
fn check(options: Options) -> RunResult {
    let result = run_seed(0, options);
    assert_eq!(result.violation, None);
    assert!(result.counts.get("rounds settled") > Some(&10), "{:#?}", result.counts);
    result
}

/// A minute of random faults, and as little time to recover as a script has.
fn short(scenario: Scenario) -> Options {
    Options { scenario, length_us: 60 * S, recovery_rounds: 25, ..Options::default() }
}

#[test]
fn a_run_with_the_model_of_raft_repeats_and_keeps_all_invariants() {
    let options = short(Scenario::Randomized);
    assert_eq!(check(options).digest, check(options).digest);
}

#[test]
fn a_run_with_checks_of_services_keeps_all_invariants() {
    let result = check(Options { scenario: Scenario::Services, length_us: 60 * S, ..Options::default() });
    assert!(result.counts.get("checks passed") > Some(&1_000), "{:#?}", result.counts);
}

#[test]
fn a_mixed_pool_keeps_all_invariants_and_pays_only_claimed_rows() {
    let services = short(Scenario::Services);
    let counts = check(Options { listed: 8, closes_payouts: true, ..services }).counts;
    for counter in ["listed, claimed and up", "listed, unclaimed and up", "listed members returned", "rows paid out"] {
        assert!(counts.get(counter) > Some(&1), "{counter}: {counts:#?}");
    }
}

#[test]
fn a_run_with_the_real_raft_keeps_all_invariants_and_pays_every_point_once() {
    let result = check(Options { length_us: 160 * S, closes_payouts: true, ..short(Scenario::Real) });
    for counter in ["rows paid out", "payouts repeated", "stored payouts compared"] {
        assert!(result.counts.get(counter) > Some(&10), "{counter}: {:#?}", result.counts);
    }
    assert!(result.counts.contains_key("rows returned"), "{:#?}", result.counts);
}

#[test]
fn only_followers_with_an_invitation_join_a_closed_network() {
    let result = check(short(Scenario::Invitations));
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

#[test]
fn each_kind_of_broken_service_is_struck_among_healthy_ones() {
    for seed in 0..5 {
        let result = run_seed(seed, Options::scripted(Script::LoneFault, 2, 1));
        assert_eq!(result.violation, None, "seed {seed}");
        assert!(result.counts.contains_key("broken alone and struck"), "seed {seed}");
    }
}

#[test]
fn the_dead_rows_of_a_new_list_neither_trip_the_guard_nor_hide_a_broken_service() {
    let counts = check(Options::scripted(Script::NewList, 2, 1)).counts;
    assert_eq!(counts.get("rounds suspect"), None);
    for counter in ["broken alone and struck", "listed members returned"] {
        assert!(counts.contains_key(counter), "{counter}: {counts:#?}");
    }
}

#[test]
fn a_slow_uplink_and_a_skewed_clock_cause_no_strike() {
    for script in [Script::SlowUplink, Script::SkewedClock] {
        let counts = check(Options::scripted(script, 10, 1)).counts;
        assert!(counts.get("failures excused") > Some(&5), "{script:?}: {counts:#?}");
    }
}

#[test]
fn a_late_mirror_is_told_from_a_stopped_origin_with_cycles() {
    let options = Options { listed: 1, ..Options::scripted(Script::CyclicOrigin, 2, 1) };
    let counts = check(options).counts;
    for counter in ["broken alone and struck", "behind a stopped origin and in the pool"] {
        assert!(counts.contains_key(counter), "{counter}: {counts:#?}");
    }
    let violation = run_seed(0, Options { bug: PlantedBug::LevelSeven, ..options }).violation.unwrap_or_default();
    assert!(violation.contains("failed alone"), "{violation}");
}

#[test]
fn rounds_of_15_minutes_keep_all_invariants() {
    let counts =
        check(Options { has_long_rounds: true, listed: 1, ..Options::scripted(Script::LoneFault, 2, 1) }).counts;
    assert!(counts.contains_key("broken alone and struck"), "{counts:#?}");
}

#[test]
fn a_lossy_link_causes_no_ban() {
    let counts = check(Options { listed: 3, ..Options::scripted(Script::LossyLink, 5, 1) }).counts;
    assert!(counts.get("checks timed out") > Some(&3), "{counts:#?}");
}

#[test]
fn a_lost_address_family_causes_no_strike() {
    let options = Options { listed: 3, ..Options::scripted(Script::LostFamily, 5, 1) };
    check(options);
    let violation = run_seed(0, Options { bug: PlantedBug::LevelSeven, ..options }).violation.unwrap_or_default();
    assert!(violation.contains("was up, and is down"), "{violation}");
}

#[test]
fn a_lost_route_needs_three_supers() {
    check(Options { listed: 3, ..Options::scripted(Script::LostRoute, 4, 3) });
    let violation = run_seed(0, Options::scripted(Script::LostRoute, 4, 1)).violation.unwrap_or_default();
    assert!(violation.contains("was up, and is down"), "{violation}");
}

#[test]
fn a_super_without_a_network_does_not_strike_its_only_follower() {
    let counts = check(Options::scripted(Script::LostNetwork, 1, 1)).counts;
    assert!(counts.get("rounds suspect") > Some(&5), "{counts:#?}");
}

#[test]
fn stalled_streams_cause_no_strike() {
    let counts = check(Options::scripted(Script::StalledStreams, 8, 1)).counts;
    assert!(counts.get("healthy but unknown") > Some(&1), "{counts:#?}");
}

#[test]
fn a_round_that_is_shortened_still_pays_every_member() {
    let counts = check(short(Scenario::ChangedRounds)).counts;
    assert!(counts.get("long rounds") > Some(&1), "{counts:#?}");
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
