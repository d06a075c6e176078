//! A node that stops answering is warned early, and its owner can read and reproduce the reasons of its ban.

use cluster::kit::strikes::{LONG_BAN, kill_until};
use cluster::kit::{Site, get, repository_file, run_err, run_ok, stretched, until, wait_until_paid};
use serde_json::{Value, json};

#[test]
fn a_follower_that_stops_answering_is_warned_until_it_answers_again() {
    let folder = tempfile::tempdir().unwrap();
    // A busy super may skip the outlook of some rounds, so the ban is many rounds away.
    let site = Site::of_super(folder.path(), "super-1", 1_000, "[policy.ban]\nconfig = { suspend = 19, ban = 20 }\n");
    let _running = site.start();
    let _steady = Site::of_follower(folder.path(), "steady", &site).start();
    wait_until_paid(&site.api, "steady");

    // An unhealthy follower still reads its statuses. A stopped process would discard them after a long pause.
    let victim_site = Site::of_follower(folder.path(), "victim", &site);
    let broken = victim_site.folder.join("broken");
    let health_command = json!(["test", "!", "-e", broken]);
    victim_site.add_config(&format!("health_command = {health_command}\nhealth_interval_ms = 200\n"));
    let victim = victim_site.start();
    let route = format!("/v1/nodes/{}", wait_until_paid(&site.api, "victim")["node"].as_str().unwrap());

    std::fs::write(&broken, "").unwrap();
    victim.wait_for_line("the warning in the follower's log", |line| line.contains("if it stays away it is"));
    std::fs::remove_file(&broken).unwrap();

    until("the event", || {
        let events = run_ok(folder.path(), &["events", "--kinds", "warning", "--api", &site.api]);
        events.lines().any(|line| line.contains("victim") && line.contains("if it stays away it is")).then_some(())
    });
    until("the end of the warning", || {
        let node = get(&site.api, &route);
        (node["presence"] == "up" && node["warning"].is_null()).then_some(())
    });
}

#[test]
fn a_ban_is_foreseen_explained_and_derived_again_offline() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 1_000, LONG_BAN);
    let running = site.start();
    let _steady = Site::of_follower(folder.path(), "steady", &site).start();
    let victim_site = Site::of_follower(folder.path(), "victim", &site);
    let victim = victim_site.start();
    wait_until_paid(&site.api, "steady");
    wait_until_paid(&site.api, "victim");
    let explain = |arguments: &[&str]| run_ok(folder.path(), &[&["explain", "--api", &site.api], arguments].concat());
    let [warned, suspended, banned] =
        [2, 3, 5].map(|rounds| format!("after {rounds} rounds ({} s)", stretched(rounds)));
    let limits = format!("warned {warned}, suspended {suspended} and banned {banned}.");
    until("the thresholds", || explain(&["steady"]).contains(&limits).then_some(()));

    kill_until(&site.api, &victim_site, victim, |member| member["standing"] == "banned");
    let text = explain(&["victim"]);
    for words in ["victim is banned", "The node was down.", "super-1", "ban-strikes", "banned, with 5 strikes"] {
        assert!(text.contains(words), "{words}: {text}");
    }

    let (_, refused) = run_err(folder.path(), &["explain", "victim", "--reproduce", "--api", &site.api]);
    assert!(refused.contains("rest.public_inputs"), "{refused}");
    run_ok(folder.path(), &["explain", "victim", "--reproduce", "ban.json", "--config", "super-1/node.toml"]);
    drop(running);
    let replayed = run_ok(folder.path(), &["explain", "--replay", "ban.json"]);
    assert!(replayed.contains("banned for 100000 rounds, 5 strikes") && replayed.contains("0 points"), "{replayed}");
    let file: Value = serde_json::from_slice(&std::fs::read(folder.path().join("ban.json")).unwrap()).unwrap();
    for (field, words) in [("strikes", "input digest mismatch"), ("answer/strikes", "but the policy decides")] {
        let mut forged = file.clone();
        *forged.pointer_mut(&format!("/calls/0/inputs/members/0/{field}")).unwrap() = 77.into();
        std::fs::write(folder.path().join("forged.json"), forged.to_string()).unwrap();
        let (code, error) = run_err(folder.path(), &["explain", "--replay", "forged.json"]);
        assert!(code == 1 && error.contains(words), "{error}");
    }
}

#[test]
fn a_call_of_wasi_that_was_a_fault_in_an_earlier_release_is_reproduced() {
    let folder = tempfile::tempdir().unwrap();
    let recorded = repository_file("host/wasm/policy/tests/fixtures/0.10.0/wasi-fault.json");
    std::fs::copy(recorded, folder.path().join("decision.json")).unwrap();

    let replayed = run_ok(folder.path(), &["explain", "--replay", "decision.json"]);
    assert!(replayed.contains("it fails (trap: it called `wasi:clocks/monotonic-clock"), "{replayed}");
}
