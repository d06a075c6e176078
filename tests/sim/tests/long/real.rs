//! The tests of `model.rs` with the program's real Raft: ten seeds, determinism, and deliberate bugs.

use crate::seeds::{assert_counts, assert_detected, assert_no_violation, run_seeds};
use sim::{Options, PlantedBug, S, Scenario, run_seed};

/// Number of seeds, and the shortest simulated time of each.
const SEEDS: u64 = 10;
const LEAST_US: u64 = 600 * S;

const REAL: Options = Options {
    bug: PlantedBug::Nothing,
    logs_events: false,
    scenario: Scenario::Real,
    length_us: 0,
    recovery_rounds: 0,
    closes_payouts: false,
    members: 0,
    listed: 0,
    supers: 0,
    has_long_rounds: false,
    without: None,
};

#[test]
fn random_clusters_with_the_real_raft_keep_all_invariants() {
    let all = run_seeds(0..SEEDS, REAL, |_| false);
    assert_no_violation(&all, "--real ");
    assert_eq!(all.len() as u64, SEEDS);
    assert!(all.iter().all(|run| run.simulated_us >= LEAST_US));
    // The result is only meaningful if all of these events happened.
    assert_counts(
        &all,
        &[
            ("leaders", 30),
            ("restarts", 70),
            ("kills", 14),
            ("power cuts", 14),
            ("pauses", 25),
            ("partitions", 5),
            ("one-way cuts", 8),
            ("bad networks", 15),
            ("clock jumps", 10),
            ("outages", 8),
            ("addresses that drop packets", 15),
            ("bits flipped in supers' files", 7),
            ("damaged files refused", 4),
            ("groups changed", 25),
            ("memberships applied", 100),
            ("snapshots installed", 15),
            ("rounds settled", 1_000),
            ("claims answered", 450),
            ("reads", 1_200),
            ("healthy and up", 3_000),
        ],
    );
}

#[test]
fn every_store_keeps_the_rows_of_every_payout() {
    let all = run_seeds(0..3, Options { closes_payouts: true, ..REAL }, |_| false);
    assert_no_violation(&all, "--real --payouts ");
    assert_counts(&all, &[("rows paid out", 200), ("snapshots installed", 3), ("stored payouts compared", 200)]);
}

#[test]
fn runs_are_deterministic() {
    for seed in 0..2 {
        let options = Options { logs_events: true, length_us: 160 * S, ..REAL };
        let (first, again) = (run_seed(seed, options), run_seed(seed, options));
        assert!(first.lines.len() > 50 && first.lines == again.lines, "seed {seed}");
        assert_eq!((first.digest, first.events), (again.digest, again.events));
        // Recording events must not change the run.
        let quiet = run_seed(seed, Options { logs_events: false, ..options });
        assert_eq!((first.digest, first.counts), (quiet.digest, quiet.counts));
    }
}

fn with_bug(bug: PlantedBug) -> Options {
    Options { bug, ..REAL }
}

#[test]
fn detects_a_disk_that_does_not_sync() {
    assert_detected(with_bug(PlantedBug::LyingDisk), 0..20, &["lost applied entries"]);
}

#[test]
fn detects_a_stale_linearizable_read() {
    assert_detected(with_bug(PlantedBug::LocalRead), 0..20, &["a read on super"]);
}

#[test]
fn detects_an_answer_before_the_commit() {
    assert_detected(with_bug(PlantedBug::EarlyAnswer), 0..20, &["was acknowledged and is lost"]);
}

#[test]
fn detects_a_settlement_applied_twice_on_disk() {
    assert_detected(with_bug(PlantedBug::SettledTwice), 8..28, &["has a wrong state at entry"]);
}
