//! Bans, returns and claims of followers.

use cluster::kit::strikes::{assert_no_strike, kill_until};
use cluster::kit::{
    Site, find_member, get, get_round, last_round, start_super, stretched, until, wait_for_more_than, wait_for_move,
    wait_for_rounds, wait_until_paid, wait_until_paid_again,
};
use serde_json::Value;

/// A ban lasts until the test lifts it.
const POLICY: &str = "[policy.ban]\ncomponent = \"builtin:ban-strikes\"\n\
                    config = { warn = 2, suspend = 3, ban = 4, ban_rounds = 100000 }\n";

/// A member's changes of standing from the super's log, as (round, new standing).
fn standing_changes(log: &[String], key: &str) -> Vec<(u64, String)> {
    let field = |line: &str, name: &str| {
        let (_, rest) = line.split_once(&format!(" {name}="))?;
        Some(rest.split(' ').next()?.trim_matches('"').to_string())
    };
    log.iter()
        .filter(|line| line.contains(": standing ") && field(line, "node").as_deref() == Some(key))
        .map(|line| (field(line, "round").unwrap().parse().unwrap(), field(line, "to").unwrap()))
        .collect()
}

/// A member's presence in a round: `up`, `down`, or null if no super could observe the member.
fn presence(api: &str, number: u64, name: &str) -> Value {
    let members = get(api, &format!("/v1/rounds/{number}/members?limit=1000"));
    let member = members["members"].as_array().unwrap().iter().find(|member| member["name"] == name).cloned();
    member.map(|member| member["presence"].clone()).unwrap_or_default()
}

#[test]
fn killed_follower_is_banned_by_its_policy_and_learns_it_at_its_return() {
    let folder = tempfile::tempdir().unwrap();
    let site =
        Site::of_super(folder.path(), "super-1", 1_000, &format!("ping_timeout_ms = {}\n{POLICY}", stretched(500)));
    let (steady, victim) =
        (Site::of_follower(folder.path(), "steady", &site), Site::of_follower(folder.path(), "victim", &site));
    let super_process = site.start();
    let _steady = steady.start();
    let victim_process = victim.start();
    wait_until_paid(&site.api, "victim");

    let died = last_round(&site.api);
    let banned = kill_until(&site.api, &victim, victim_process, |member| member["standing"] == "banned");
    wait_for_move(&site.api, "victim", "warned");
    wait_for_move(&site.api, "victim", "suspended");
    let until_round = banned["ban"]["until_round"].as_u64().unwrap();
    let changes = until("the ban in the log", || {
        let moves = standing_changes(&super_process.printed(), banned["node"].as_str().unwrap());
        moves.iter().any(|(_, to)| to == "banned").then_some(moves)
    });
    let at =
        |wanted: &str| changes.iter().find(|(_, s)| s == wanted).unwrap_or_else(|| panic!("{wanted}: {changes:?}")).0;
    // Rounds in which the super itself was late do not count as missed.
    let missed: Vec<u64> = (died + 1..=at("banned"))
        .filter(|number| {
            let round = get_round(&site.api, *number);
            round["suspect"] == false && presence(&site.api, *number, "victim") == "down"
        })
        .collect();
    let expected = [("warned", missed[1]), ("suspended", missed[2]), ("banned", missed[3])];
    assert_eq!(changes, expected.map(|(standing, round)| (round, standing.to_string())), "missed {missed:?}");
    assert_eq!(until_round, at("banned") + 100_000);

    // The follower restarts during its ban. It is rejected, logs the end of the ban, and waits.
    let victim_process = victim.start();
    victim_process
        .wait_for_line("that it is banned, and until when", |line| line.contains("banned") && line.contains("round"));
    assert_eq!(find_member(&site.api, "victim").unwrap()["standing"], "banned");
    let status = until("the ban in the follower's own status", || {
        Some(get(&victim.api, "/v1/status")).filter(|status| status["standing"] == "banned")
    });
    assert!(status["earliest_return"].is_number(), "{status}");

    site.run_ok(&["bans", "lift", "victim", "--reason", "it runs again"]);
    until("the follower's own status to change", || {
        (get(&victim.api, "/v1/status")["standing"] == "good").then_some(())
    });

    // Since its first payment, the other follower was paid for every round in which its presence is known.
    let last = last_round(&site.api);
    let steady_key = find_member(&site.api, "steady").unwrap()["node"].as_str().unwrap().to_string();
    let paid = get(&site.api, &format!("/v1/accounts/{steady_key}/entries?limit=1000"));
    let rounds: Vec<u64> = paid["entries"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|entry| entry["kind"] == "reward")
        .map(|entry| entry["round"].as_u64().unwrap())
        .collect();
    let first = *rounds.iter().min().unwrap();
    for number in first..=last {
        let unseen = presence(&site.api, number, "steady") == Value::Null;
        assert!(unseen || rounds.contains(&number), "no pay for round {number}: {}", get_round(&site.api, number));
    }
    assert_no_strike(&site.api, "steady", first..=last);
}

#[test]
fn regular_shutdown_and_return_cause_no_strikes() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), POLICY);
    let leaver = Site::of_follower(folder.path(), "leaver", &site);
    let process = leaver.start();
    wait_until_paid(&site.api, "leaver");
    let from = last_round(&site.api);
    let (status, printed) = process.stop();
    assert!(status.success(), "{status}\n{}", printed.join("\n"));
    wait_for_rounds(&site.api, 7);
    let _process = leaver.start();
    wait_until_paid_again(&site.api, "leaver");
    assert_no_strike(&site.api, "leaver", from..);
}

#[test]
fn repeated_claim_is_paid_once() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let claimer = Site::of_follower(folder.path(), "claimer", &site);
    let _claimer = claimer.start();
    wait_for_more_than(&site.api, "claimer", 5);
    for _ in 0..2 {
        claimer.run_ok(&[
            "claim",
            "--yes",
            "--key",
            "node.key",
            "--amount",
            "3",
            "--sequence",
            "1",
            "--api",
            &site.api,
        ]);
        assert_eq!(find_member(&site.api, "claimer").unwrap()["wallet"], 3);
    }
}

#[test]
fn a_ban_has_its_length_while_longer_rounds_are_scheduled() {
    let ban = until("a ban before the longer rounds begin", ban_before_longer_rounds);
    let length_ms = ban["until_ms"].as_u64().unwrap() - ban["time_ms"].as_u64().unwrap();
    assert_eq!((length_ms + 1_800_000) / 3_600_000, 24, "{ban}");
    // The time above is the estimate from the start of the ban, so it would not show a missing conversion.
    let rounds = ban["until_round"].as_u64().unwrap() - ban["round"].as_u64().unwrap();
    assert_eq!((rounds + 30) / 60, 24, "{ban}");
}

/// Schedules longer rounds in a new cluster, and bans a follower for a day. Returns the ban after the longer rounds
/// begin, or `None` if they began before the command had ended.
fn ban_before_longer_rounds() -> Option<Value> {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 3_000, "");
    let _super = site.start();
    let _follower = Site::of_follower(folder.path(), "a", &site).start();
    wait_until_paid(&site.api, "a");

    site.run_ok(&["cluster", "set", "round.interval_ms", "1m", "--yes"]);
    site.run_ok(&["bans", "add", "a", "--for", "1d", "--reason", "test"]);
    if get(&site.api, "/v1/settings")["next"].is_null() {
        return None;
    }

    until("the longer rounds", || get(&site.api, "/v1/settings")["next"].is_null().then_some(()));
    Some(get(&site.api, "/v1/bans")["bans"][0].take())
}
