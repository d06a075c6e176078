//! Short runs of the command `faults`, with few followers and few faults.

use std::process::{Command, Stdio};

use cluster::kit::program;

/// Exit code if all invariants hold, but writes resumed too late, for example on a busy machine.
const SLOW: i32 = 3;
/// The name of the network without namespaces, in the output.
const PROXIES: &str = "user-space proxies";

/// Runs the command and returns its output. All invariants must hold, but writes may resume late. Without
/// `own_network`, the command uses proxies instead of network namespaces.
fn run_faults(arguments: &str, own_network: bool) -> String {
    let mut command = Command::new(program());
    command.arg("faults").args(arguments.split(' ')).stdin(Stdio::null());
    if !own_network {
        command.env("FAULTS_NO_NETWORK", "1");
    }
    let output = command.output().unwrap();
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    let code = output.status.code();
    assert!(code == Some(0) || code == Some(SLOW), "{arguments:?} ended with {code:?}\n{out}\n{err}");
    assert!(out.contains("all histories are linearizable"), "{out}");
    if own_network && out.contains(PROXIES) {
        test_support::skip("the network was cut in proxies, because this machine allows no network namespaces");
    }
    for line in out.lines().filter(|line| line.contains("skipping ")) {
        test_support::skip(line);
    }
    out.to_string()
}

#[test]
fn kills_pauses_partitions_and_membership_changes_keep_all_invariants() {
    let stdout = run_faults("--kills 2 --pauses 1 --partitions 1 --followers 20 --most 4", true);
    for what in ["killed super-", "paused super-", "the leader was disconnected", "super-4 joined", "was removed"] {
        assert!(stdout.contains(what), "{what}: {stdout}");
    }
}

/// The tests in `tests/nodes` also kill supers during policy changes and records.
/// The integration tests have restores, lost disks and new addresses.
mod long {
    use super::*;

    #[test]
    fn policy_changes_under_kills_keep_all_invariants() {
        let stdout = run_faults("--kills 0 --pauses 0 --partitions 0 --swaps 3 --followers 10 --most 3", true);
        for what in
            ["ban policy activated", "ban policy rolled back", "3 policy changes: all supers used the same policy"]
        {
            assert!(stdout.contains(what), "{what}: {stdout}");
        }
    }

    #[test]
    fn records_are_sealed_once_under_kills() {
        let stdout = run_faults("--kills 0 --pauses 0 --partitions 0 --records 4 --followers 10 --most 3", true);
        for what in
            ["4 validators and 3 followers accept records", "records accepted during 4 kills: every node has each"]
        {
            assert!(stdout.contains(what), "{what}: {stdout}");
        }
    }

    #[test]
    fn operational_faults_keep_all_invariants() {
        let stdout = run_faults("--kills 0 --pauses 0 --partitions 0 --mishaps 1 --followers 20 --most 3", true);
        let restored = "the cluster was restored from a backup, and all followers reconnected automatically";
        for what in ["all supers had no network", "restarted with an old copy of its data: it was rejected", restored] {
            assert!(stdout.contains(what), "{what}: {stdout}");
        }
    }

    #[test]
    fn invariants_hold_with_proxies_as_the_network() {
        let stdout = run_faults("--kills 0 --pauses 0 --partitions 1 --followers 10 --most 3", false);
        assert!(stdout.contains(PROXIES), "{stdout}");
    }
}
