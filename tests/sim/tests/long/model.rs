//! Runs two hundred seeds, and checks that runs are deterministic and that the oracle detects deliberate bugs.

use crate::seeds::{assert_counts, assert_detected, assert_no_violation, run_seeds};
use sim::{Options, PlantedBug, S, Scenario, run_seed};

/// Seeds that found bugs in the past.
const REGRESSION_SEEDS: [u64; 8] = [1_004, 1_162, 1_314, 1_329, 1_334, 1_347, 1_371, 1_554];
/// Number of seeds, and the shortest simulated time of each.
const SEEDS: u64 = 200;
const LEAST_US: u64 = 600 * S;

#[test]
fn random_clusters_keep_all_invariants() {
    let mut all = run_seeds(0..SEEDS, Options::default(), |_| false);
    all.extend(REGRESSION_SEEDS.map(|seed| run_seed(seed, Options::default())));
    assert_no_violation(&all, "");
    assert_eq!(all.len() as u64, SEEDS + REGRESSION_SEEDS.len() as u64);
    assert!(all.iter().all(|run| run.simulated_us >= LEAST_US));
    // The result is only meaningful if all of these events happened.
    assert_counts(
        &all,
        &[
            ("kills", 300),
            ("power cuts", 300),
            ("pauses", 300),
            ("partitions", 300),
            ("one-way cuts", 300),
            ("bad networks", 300),
            ("slow disks", 300),
            ("clock jumps", 300),
            ("group changes", 100),
            ("groups changed", 50),
            ("deaths", 1_000),
            ("unresponsive followers", 1_000),
            ("path cuts", 1_000),
            ("policy swaps", 300),
            ("messages lost", 10_000),
            ("messages duplicated", 10_000),
            ("snapshots installed", 50),
            ("supers closed to followers", 500),
            ("leaders", 1_000),
            ("streams lost", 10_000),
            ("rounds trusted", 60_000),
            ("rounds suspect", 1_000),
            ("claims answered", 10_000),
            ("dead and suspended", 100),
            ("healthy and up", 1_000_000),
            ("healthy but unknown", 1_000),
            ("healthy without other faults", 200_000),
        ],
    );
}

#[test]
fn runs_are_deterministic() {
    for seed in 0..6 {
        let options = Options { logs_events: true, length_us: 200 * S, ..Options::default() };
        let (first, again) = (run_seed(seed, options), run_seed(seed, options));
        assert!(first.lines.len() > 100 && first.lines == again.lines, "seed {seed}");
        assert_eq!((first.digest, first.events), (again.digest, again.events));
        // Recording events must not change the run.
        let quiet = run_seed(seed, Options { logs_events: false, ..options });
        assert_eq!((first.digest, first.counts), (quiet.digest, quiet.counts));
    }
    assert_ne!(run_seed(1, Options::default()).digest, run_seed(2, Options::default()).digest);
}

/// 1 % loss and 200 ms of jitter in each direction, two observers for each follower, and rounds of default length.
#[test]
fn lossy_paths_cause_no_false_suspension_in_a_thousand_hours() {
    let all = run_seeds(0..9, Options { scenario: Scenario::Paths, ..Options::default() }, |_| false);
    let count = |name: &str| all.iter().filter_map(|run| run.counts.get(name)).sum::<u64>();
    assert!(all.iter().all(|run| run.violation.is_none()));
    assert!(count("member rounds") * 10 / 3_600 >= 950, "follower-hours");
    assert_eq!((count("false suspensions"), count("turns missed")), (0, 0));
}

#[test]
fn log_and_state_do_not_grow_with_rounds() {
    let result = run_seed(3, Options { scenario: Scenario::Long, length_us: 7_000 * S, ..Options::default() });
    assert_eq!(result.violation, None);
    assert!(result.counts["rounds settled"] > 6_500);
    // The state contains five members, their wallets, up to eight seats, and staged policies for two slots. Its size
    // does not depend on the number of rounds, so 100,000 rounds (`--long`) stay below the same limits.
    let (log, state) = (result.counts["longest log"], result.counts["largest state, bytes"]);
    assert!(log <= 450 && state <= 6_000, "{log} entries, {state} bytes");
}

fn with_bug(bug: PlantedBug) -> Options {
    Options { bug, ..Options::default() }
}

#[test]
fn detects_commits_without_a_majority() {
    assert_detected(
        with_bug(PlantedBug::NoQuorum),
        0..60,
        &["was committed in term", "would truncate the committed entry"],
    );
}

#[test]
fn detects_a_settlement_applied_twice() {
    assert_detected(with_bug(PlantedBug::SettledTwice), 0..10, &["has a wrong state at entry"]);
}

#[test]
fn detects_strikes_in_suspect_rounds() {
    assert_detected(with_bug(PlantedBug::StrikesInSuspectRounds), 0..10, &["but its report gives"]);
}

#[test]
fn detects_absent_members_reported_as_unknown() {
    assert_detected(with_bug(PlantedBug::AbsentAsUnknown), 0..60, &["is dead but still", "after the faults, follower"]);
}

#[test]
fn detects_a_grace_period_that_ignores_reconnecting_members() {
    assert_detected(with_bug(PlantedBug::ShortGrace), 100..900, &["was up, and is down in round"]);
}
