//! Rules for pay and bans that need only a config file.

use cluster::kit::strikes::kill_until_missed;
use cluster::kit::{
    Site, run, run_err, run_ok, start_super, until, wait_for_move, wait_for_rounds, wait_for_standing, wait_until_paid,
};
use rustix::process::Signal;
use serde_json::Value;

const RULES: &str = r#"
[policy.reward]
component = "builtin:reward-table"
config = { rules = [{ class = 2, max_rtt = "50ms", points = 20 }, { points = 10 }] }

[policy.ban]
component = "builtin:ban-uptime"
config = { window = "20s", warn_below = "90%", ban_below = "80%" }
"#;

#[test]
fn rules_are_configured_reloaded_and_explained() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), RULES);
    let _steady = Site::of_follower(folder.path(), "steady", &site).start();
    let victim = Site::of_follower(folder.path(), "victim", &site);
    let victim_process = victim.start();
    wait_until_paid(&site.api, "steady");
    wait_until_paid(&site.api, "victim");
    kill_until_missed(&site.api, &victim, victim_process);
    let explained = |name: &str, words: &str| {
        until(words, || run_ok(folder.path(), &["explain", name, "--api", &site.api]).contains(words).then_some(()));
    };
    explained("steady", "rule 2 pays 10 points for any answer");

    site.edit_config("points = 10", "points = 12");
    running.signal(Signal::HUP);
    explained("steady", "rule 2 pays 12 points for any answer");

    wait_for_standing(&site.api, "victim", "banned");
    explained("victim", "the limit is 80 %");
    explained("victim", "a policy measures over a window of its own");
}

#[test]
fn pay_follows_a_label_and_time_switched_off_counts_against_the_uptime() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _running) = start_super(folder.path(), RULES);
    let follower = Site::of_follower(folder.path(), "kiwi", &site);
    let kiwi = follower.start();
    wait_until_paid(&site.api, "kiwi");
    let operate = |arguments: &[&str]| {
        let done = run(&site.folder, &[arguments, &["--config", "node.toml"]].concat());
        let text = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
        assert!(done.status.success(), "{text}");
        text
    };
    let table = r#"{"rules":[{"labels":{"country":"NZ"},"points":30}]}"#;
    let staged = operate(&["policy", "stage", "reward", "--policy-config", table, "--activate", "--accept-warnings"]);
    assert!(staged.contains("would pay nobody"), "{staged}");
    operate(&["nodes", "set", "kiwi", "--label", "country=AU,NZ"]);
    until("the pay by label", || operate(&["explain", "kiwi"]).contains("got 30 points").then_some(()));

    kiwi.stop();
    wait_for_rounds(&site.api, 12);
    let _kiwi = follower.start();
    wait_for_move(&site.api, "kiwi", "banned");
    operate(&["audit"]);
}

#[test]
fn a_backtest_compares_two_limits_for_uptime() {
    let folder = tempfile::tempdir().unwrap();
    // The node `d` is down for six hours, which leaves it 75 % of a day.
    let trace = "node,up_from_hour,down_at_hour\na,0,48\nb,0,48\nc,0,48\nd,0,20\nd,26,48\n";
    std::fs::write(folder.path().join("t.csv"), trace).unwrap();
    let lenient = r#"builtin:ban-uptime={"ban_below":"70%"}"#;
    let arguments = ["policy", "backtest", "builtin:ban-uptime", lenient, "--trace", "t.csv", "-o", "json"];
    let result: Value = serde_json::from_str(&run_ok(folder.path(), &arguments)).unwrap();
    assert_eq!(
        [0, 1].map(|index| result["candidates"][index]["with_guard"]["bans"]["total"].as_u64()),
        [Some(1), Some(0)]
    );
}

#[test]
fn a_backtest_pays_by_the_readings_of_a_trace() {
    let folder = tempfile::tempdir().unwrap();
    let trace = "node,hour,reading.temp\na,0,21.4\nb,0,-3.5\na,1,85\nb,1,-3\na,2,\nb,2,-2.5\n";
    std::fs::write(folder.path().join("t.csv"), trace).unwrap();
    let arguments = ["policy", "backtest", "builtin:reward-readings", "--trace", "t.csv", "-o", "json"];
    let result: Value = serde_json::from_str(&run_ok(folder.path(), &arguments)).unwrap();
    assert_eq!(result["candidates"][0]["with_guard"]["points"], 40, "{result}");

    std::fs::write(folder.path().join("t.csv"), trace.replace("reading.temp", "reading.t")).unwrap();
    assert!(run_err(folder.path(), &arguments).1.contains("name a column `reading.temp`"));
}

#[test]
fn builtins_are_listed_without_a_cluster() {
    let folder = tempfile::tempdir().unwrap();
    let listed: Value = serde_json::from_str(&run_ok(folder.path(), &["policy", "builtins", "-o", "json"])).unwrap();
    let console = include_str!("../../../host/runtime/rest/assets/console/parts/policy-config.js");
    assert_eq!(listed["builtins"].as_array().unwrap().len(), config::builtin::ALL.len());
    for builtin in listed["builtins"].as_array().unwrap() {
        assert!(builtin["summary"].is_string(), "{builtin}");
        assert!(console.contains(&format!("{}:", builtin["name"])), "the console does not offer {}", builtin["name"]);
    }
    let shown = run_ok(folder.path(), &["policy", "builtins", "builtin:ban-uptime"]);
    assert!(shown.contains("ban_below (default \"80%\")"), "{shown}");
    assert!(run_err(folder.path(), &["policy", "builtins", "ban-uptim"]).1.contains("`builtin:ban-uptime`?"));
    assert!(run_err(folder.path(), &["policy", "check", "builtin:x"]).1.contains("pingward policy builtins"));
}
