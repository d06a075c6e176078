//! Helpers for faults of supers, for which no follower may get a strike.

use std::time::Duration;

use rustix::process::Signal;

use super::{Site, assert_accounts_balance, find_member, get, start_followers, wait_for_rounds};

/// A ban policy that warns after the first missed ping, so that every wrong strike is detected.
pub const STRICT: &str = "[policy.ban]\ncomponent = \"builtin:ban-strikes\"\n\
                      config = { warn = 1, suspend = 2, ban = 3, ban_rounds = 10 }\n";

/// Names of followers with strikes or without a good standing.
pub fn followers_with_strikes(api: &str) -> Vec<String> {
    let nodes = get(api, "/v1/nodes?limit=1000");
    let followers = nodes["nodes"].as_array().unwrap().iter().filter(|node| node["role"] == "follower");
    followers
        .map(|node| node["name"].as_str().unwrap().to_string())
        .filter(|name| {
            let member = find_member(api, name).unwrap();
            member["standing"] != "good" || member["strikes"] != 0
        })
        .collect()
}

/// Pauses the super for five seconds, up to four times, until there are two suspect rounds. No follower may get a
/// strike.
pub fn check_paused_super(interval_ms: u64) {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", interval_ms, STRICT);
    let process = site.start();
    let _followers = start_followers(&site, folder.path(), 3);
    let suspect = || {
        let rounds = get(&site.api, "/v1/rounds?limit=1000");
        rounds["rounds"].as_array().unwrap().iter().filter(|round| round["suspect"] == true).count()
    };
    for pause in 1..=4 {
        // With three followers, the last one is pinged after about half to four fifths of a round. The round is settled
        // directly after its answer, and the next one begins after the full interval. So a pause that begins 3/10 of an
        // interval after a settlement usually overlaps pings of the next round. If it does not, try another pause.
        wait_for_rounds(&site.api, 1);
        std::thread::sleep(Duration::from_millis(interval_ms * 3 / 10));
        process.signal(Signal::STOP);
        // The pause must have a fixed length, so there is no condition to wait for.
        std::thread::sleep(Duration::from_secs(5));
        process.signal(Signal::CONT);
        wait_for_rounds(&site.api, 3);
        assert_eq!(followers_with_strikes(&site.api), Vec::<String>::new(), "after pause {pause}");
        if suspect() >= 2 {
            break;
        }
    }
    assert!(suspect() >= 2, "pauses did not cause suspect rounds");
    assert_accounts_balance(&site.api);
}
