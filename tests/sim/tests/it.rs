//! Short simulations. `long` has the runs with many seeds, and the other deliberate bugs.

use sim::{Options, PlantedBug, RunResult, S, Scenario, run_seed};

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
fn a_run_with_the_real_raft_keeps_all_invariants() {
    check(Options { scenario: Scenario::Real, length_us: 160 * S, ..Options::default() });
}

#[test]
fn a_run_with_checks_of_services_keeps_all_invariants() {
    let result = check(Options { scenario: Scenario::Services, length_us: 60 * S, ..Options::default() });
    assert!(result.counts.get("checks passed") > Some(&1_000), "{:#?}", result.counts);
}

#[test]
fn a_run_with_payouts_pays_every_point_once() {
    let result =
        check(Options { scenario: Scenario::Real, length_us: 160 * S, closes_payouts: true, ..Options::default() });
    for counter in ["rows paid out", "payouts repeated", "stored payouts compared"] {
        assert!(result.counts.get(counter) > Some(&10), "{counter}: {:#?}", result.counts);
    }
}

#[test]
fn only_followers_with_an_invitation_join_a_closed_network() {
    let result = check(Options { scenario: Scenario::Invitations, length_us: 60 * S, ..Options::default() });
    for counter in ["joins with an invitation", "refusals without an invitation", "refusals of false invitations"] {
        assert!(result.counts.get(counter) > Some(&1), "{counter}: {:#?}", result.counts);
    }
}

#[test]
fn the_oracle_detects_a_deliberate_bug() {
    let options = Options { bug: PlantedBug::SettledTwice, ..Options::default() };
    let mut violations = (0..10).filter_map(|seed| run_seed(seed, options).violation);
    assert!(violations.any(|violation| violation.contains("has a wrong state at entry")));
}
