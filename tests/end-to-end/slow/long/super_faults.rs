//! Faults of supers that last for many seconds. No follower may get a strike for them.

use std::time::Duration;

use cluster::kit::strikes::{STRICT, assert_no_strike};
use cluster::kit::{
    Site, assert_accounts_balance, get, start_demo, start_followers, stretched, until, wait_for_rounds,
};
use rustix::process::Signal;

/// Pauses the super for five seconds, up to four times, until there are two suspect rounds. No follower may get a
/// strike.
fn check_paused_super(interval_ms: u64) {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", interval_ms, STRICT);
    let process = site.start();
    let followers = start_followers(&site, folder.path(), 3);
    let suspect = || {
        let rounds = get(&site.api, "/v1/rounds?limit=1000");
        rounds["rounds"].as_array().unwrap().iter().filter(|round| round["suspect"] == true).count()
    };
    for _ in 0..4 {
        // With three followers, the last one is pinged after about half to four fifths of a round. The round is settled
        // directly after its answer, and the next one begins after the full interval. So a pause that begins 3/10 of an
        // interval after a settlement usually overlaps pings of the next round. If it does not, try another pause.
        wait_for_rounds(&site.api, 1);
        std::thread::sleep(Duration::from_millis(stretched(interval_ms) * 3 / 10));
        process.signal(Signal::STOP);
        // The pause must have a fixed length, so there is no condition to wait for.
        std::thread::sleep(Duration::from_millis(stretched(5_000)));
        process.signal(Signal::CONT);
        wait_for_rounds(&site.api, 3);
        if suspect() >= 2 {
            break;
        }
    }

    for (follower, _) in &followers {
        assert_no_strike(&site.api, &follower.name, ..);
    }
    assert!(suspect() >= 2, "pauses did not cause suspect rounds");
    assert_accounts_balance(&site.api);
}

#[test]
fn paused_super_causes_no_strikes_with_two_second_rounds() {
    check_paused_super(2_000);
}

#[test]
fn paused_super_causes_no_strikes_with_ten_second_rounds() {
    check_paused_super(10_000);
}

#[test]
fn faults_in_a_group_of_three_cause_no_strikes() {
    let folder = tempfile::tempdir().unwrap();
    let (mut demo, _) =
        start_demo(folder.path(), &format!("--supers 3 --followers 4 --flaky 0 --interval {}", stretched(2_000)));
    demo.wait_for_line("a round with all followers", |line| line.contains(" up 4,"));
    demo.type_and_expect("kill super-1", &["killed super-1", "2 of 3 supers continue"]);
    // The status contains the address of a running super.
    let line = demo.type_and_expect("status", &["http://", "followers running"]);
    let api = line.split_whitespace().find(|word| word.starts_with("http://")).unwrap().to_string();
    let round = || get(&api, "/v1/status?read=local")["round"].as_u64().unwrap();
    let wait_four_rounds = || {
        let goal = round() + 4;
        until("four more rounds", || (round() >= goal).then_some(()));
    };
    wait_four_rounds();
    demo.type_and_expect("restart super-1", &["restarted super-1"]);
    wait_four_rounds();
    demo.type_and_expect(
        "partition super-1|super-2,super-3",
        &["network partitioned into super-1 | super-2, super-3", "continues"],
    );
    wait_four_rounds();
    demo.type_and_expect("status", &["super-1", "unreachable"]);
    demo.type_and_expect("heal", &["the network is whole again"]);
    demo.type_and_expect("lag super-1 100ms", &["delayed by 100 ms"]);
    wait_four_rounds();
    demo.type_and_expect("heal", &["the network is whole again"]);
    wait_four_rounds();

    for number in 1..=4 {
        assert_no_strike(&api, &format!("follower-{number}"), ..);
    }
    demo.type_line("quit");
    assert!(demo.wait_for_exit().success());
}
