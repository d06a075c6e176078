//! Runs forty seeds, and checks that runs are deterministic and that the oracle detects deliberate bugs.

use crate::seeds::{assert_counts, assert_detected, assert_no_violation, run_seeds};
use sim::{Options, PlantedBug, S, Scenario, run_seed};

/// Number of seeds, and the shortest simulated time of each.
const SEEDS: u64 = 40;
const LEAST_US: u64 = 600 * S;

#[test]
fn random_clusters_keep_all_invariants() {
    let all = run_seeds(0..SEEDS, Options::default(), |_| false);
    assert_no_violation(&all, "");
    assert_eq!(all.len() as u64, SEEDS);
    assert!(all.iter().all(|run| run.simulated_us >= LEAST_US));
    // The result is only meaningful if all of these events happened.
    assert_counts(
        &all,
        &[
            ("kills", 150),
            ("power cuts", 130),
            ("pauses", 150),
            ("partitions", 120),
            ("one-way cuts", 80),
            ("bad networks", 60),
            ("slow disks", 30),
            ("clock jumps", 120),
            ("clocks corrected together", 1),
            ("outages", 50),
            ("addresses that drop packets", 120),
            ("groups changed", 50),
            ("deaths", 600),
            ("restarts of followers", 1_000),
            ("goodbyes accepted", 200),
            ("unresponsive followers", 900),
            ("path cuts", 500),
            ("policy swaps", 120),
            ("bits flipped in followers' files", 150),
            ("down in maintenance", 4_000),
            ("directories from the bootstrap node", 100),
            ("messages lost", 2_000),
            ("messages duplicated", 1_400),
            ("snapshots installed", 25),
            ("supers closed to followers", 250),
            ("leaders", 250),
            ("rounds trusted", 12_000),
            ("rounds suspect", 500),
            ("claims answered", 6_000),
            ("dead and suspended", 10),
            ("suspended and up in a suspect round", 2),
            ("healthy and up", 200_000),
            ("healthy but unknown", 500),
            ("healthy without other faults", 60_000),
        ],
    );
}

#[test]
fn supers_that_fail_in_quick_succession_cause_no_strike() {
    let all = run_seeds(0..6, Options { scenario: Scenario::Failovers, ..Options::default() }, |_| false);
    assert_no_violation(&all, "--failovers ");
    assert_counts(&all, &[("power cuts", 100), ("healthy but unknown", 300)]);
}

#[test]
fn a_broken_origin_a_wrong_check_and_a_faulty_super_cause_no_strike() {
    let options = Options { scenario: Scenario::Services, ..Options::default() };
    let all = run_seeds(0..12, options, |_| false);
    assert_no_violation(&all, "--services ");
    let faults = ["broken origins", "wrong checks", "supers without route", "clock jumps"].map(|name| (name, 5));
    assert_counts(&all, &faults);
    assert_counts(&all, &[("checks timed out", 500), ("failures excused", 50), ("failed and not in the pool", 500)]);
}

#[test]
fn every_script_keeps_all_invariants() {
    for (flag, scenario) in Scenario::FLAGS.into_iter().filter(|(_, it)| matches!(it, Scenario::Scripted(_))) {
        for (members, seeds) in [(2, 10), (3, 10), (10, 10), (100, 1)] {
            for supers in [1, 3].into_iter().filter(|supers| *supers > 1 || flag != "--lost-route") {
                let all = run_seeds(0..seeds, Options { scenario, members, supers, ..Options::default() }, |_| false);
                assert_no_violation(&all, &format!("{flag} --members {members} --supers {supers} "));
                assert_counts(&all, &[("working and in the pool", 5 * seeds * members as u64)]);
            }
        }
    }
}

#[test]
fn members_keep_everything_under_new_keys_and_no_thief_is_paid() {
    let all = run_seeds(0..8, Options { scenario: Scenario::Keys, ..Options::default() }, |_| false);
    assert_no_violation(&all, "--keys ");
    assert_counts(&all, &[("keys replaced", 100), ("keys replaced while excluded", 3)]);
    assert_counts(&all, &[("forged claims refused", 100), ("claims of former keys refused", 30)]);
}

#[test]
fn every_point_is_paid_out_once_while_supers_fail_and_keys_change() {
    let all =
        run_seeds(0..6, Options { scenario: Scenario::Keys, closes_payouts: true, ..Options::default() }, |_| false);
    assert_no_violation(&all, "--keys --payouts ");
    assert_counts(&all, &[("payouts closed", 100), ("payouts repeated", 100), ("rows paid out", 1_000)]);
    assert_counts(&all, &[("leaders", 10), ("keys replaced", 30)]);
}

#[test]
fn runs_are_deterministic() {
    for seed in [1, 8] {
        let options = Options { logs_events: true, length_us: 120 * S, ..Options::default() };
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
fn lossy_paths_cause_no_false_suspension_in_a_hundred_hours() {
    let all = run_seeds(0..1, Options { scenario: Scenario::Paths, ..Options::default() }, |_| false);
    let count = |name: &str| all.iter().filter_map(|run| run.counts.get(name)).sum::<u64>();
    assert!(all.iter().all(|run| run.violation.is_none()));
    assert!(count("member rounds") * 10 / 3_600 >= 100, "follower-hours");
    assert_eq!((count("false suspensions"), count("turns missed")), (0, 0));
}

#[test]
fn log_and_state_do_not_grow_with_rounds() {
    let result = run_seed(3, Options { scenario: Scenario::Long, length_us: 7_000 * S, ..Options::default() });
    assert_eq!(result.violation, None);
    assert!(result.counts["rounds settled"] > 6_500);
    // The state contains five members, their wallets, 32 receipts of claims for each, up to eight seats, and staged
    // policies for two slots. Only the members' uptime grows with the rounds, by an entry an hour for a week.
    let (log, state) = (result.counts["longest log"], result.counts["largest state, bytes"]);
    assert!(log <= 450 && state <= 18_000, "{log} entries, {state} bytes");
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
fn detects_a_follower_that_forgets_its_supers() {
    assert_detected(with_bug(PlantedBug::LostFiles), 1..20, &["after its restart", "is healthy, but not in the queue"]);
}

#[test]
fn detects_a_grace_period_that_ignores_reconnecting_members() {
    let options = Options { scenario: Scenario::Failovers, ..with_bug(PlantedBug::ShortGrace) };
    assert_detected(options, 0..30, &["was up, and is down in round"]);
}

#[test]
fn validators_that_lose_their_disks_keep_safety_and_progress() {
    let all = run_seeds(0..2 * SEEDS, Options { scenario: Scenario::Validators, ..Options::default() }, |_| false);
    assert_no_violation(&all, "--validators ");
    assert_counts(&all, &[("validators killed while they abstain", 40), ("hellos that a stale super refused", 40)]);
}
