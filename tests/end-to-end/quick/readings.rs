//! A number that a health command prints reaches the operator, or its owner learns why not.

use cluster::kit::strikes::LENIENT;
use cluster::kit::{Site, run, start_super, until, wait_for_round};
use serde_json::{Value, json};

#[test]
fn a_printed_reading_is_listed_once_the_cluster_keeps_its_name() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), LENIENT);
    let station = Site::of_follower(folder.path(), "station", &site);
    let sensor = station.folder.join("sensor");
    std::fs::write(&sensor, "21.4").unwrap();
    station.add_config("health_command = [\"cat\", \"sensor\"]\nhealth_interval_ms = 100\n");
    let _station = station.start();

    let is_explained = |why: &str| station.run_ok(&["status"]).contains(why) && station.doctor().contains(why);
    let listed = || {
        let list: Value = serde_json::from_str(&site.run_ok(&["nodes", "--json"])).unwrap();
        let node = list["nodes"].as_array().unwrap().iter().find(|node| node["name"] == "station");
        node.map(|node| json!([node["readings"], node["data"]]))
    };
    until("0 instead of the uptime", || listed().filter(|reported| *reported == json!([{}, "0"])));
    until("the warning about the number", || is_explained("the output is not sent").then_some(()));

    std::fs::write(&sensor, r#"{"temp":-3.5,"pm25":7,"wind":2}"#).unwrap();
    until("the warning about all names", || is_explained("not kept: pm25, temp, wind").then_some(()));

    site.run_ok(&["cluster", "set", "readings.names", "temp,pm25"]);
    let expected = json!([{ "temp": -3.5, "pm25": 7 }, "0"]);
    until("the readings", || listed().filter(|reported| *reported == expected));
    until("the warning about the other name", || is_explained("not kept: wind").then_some(()));
}

#[test]
fn staging_and_apply_ask_about_a_reading_that_the_cluster_does_not_keep() {
    const QUESTION: &str = "pingward cluster set readings.names pm25,temp";

    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "[readings]\nnames = [\"pm25\"]\n");
    let policy = "[policy.reward]\ncomponent = \"builtin:reward-readings\"\nconfig = { points = 10, readings.temp = { max = \"50\" } }\n";
    std::fs::write(site.folder.join("policies.toml"), policy).unwrap();

    let config = r#"{"points":10,"readings":{"temp":{"max":"50"}}}"#;
    let stage = ["policy", "stage", "reward", "builtin:reward-readings", "--policy-config", config, "--activate"];
    for arguments in [&stage[..], &["policy", "apply", "policies.toml"]] {
        let output = run(&site.folder, arguments);
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        let printed = printed.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(!output.status.success() && printed.contains(QUESTION), "{printed}");
    }

    site.run_ok(&["cluster", "set", "readings.names", "pm25,temp"]);
    let output = site.run_ok(&["policy", "apply", "policies.toml", "--accept-warnings"]);
    assert!(!output.contains("readings.names"), "{output}");
    assert!(output.contains("readings.temp.max") && !output.contains("max_deviation"), "{output}");
}

#[test]
fn a_label_or_a_reading_that_no_node_has_gets_a_note() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "[readings]\nnames = [\"pm25\"]\n");
    wait_for_round(&site.api, 2);
    let printed = |arguments: &[&str]| {
        let output = run(&site.folder, arguments);
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        printed.split_whitespace().collect::<Vec<_>>().join(" ")
    };

    let config = r#"{"label":"cel","readings":{"pm25":{"max_deviation":"5"}}}"#;
    let staged = printed(&["policy", "stage", "reward", "builtin:reward-readings", "--policy-config", config]);
    assert!(staged.contains("asks for `cel`, but no node has such a label"), "{staged}");

    let backtest = printed(&["policy", "backtest", "builtin:reward-readings"]);
    assert!(backtest.contains("needs the reading `temp`, but readings.names lacked it in"), "{backtest}");
}
