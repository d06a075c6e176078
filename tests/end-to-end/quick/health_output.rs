//! What a health command prints is for the node's owner alone.

use std::io::{BufRead as _, BufReader};

use cluster::kit::strikes::LENIENT;
use cluster::kit::{
    Site, get, request, run_err, send_request, start_super, until, wait_for_rounds, wait_until_paid_again,
};

const FAILURE: &str = "the health command exited with code 3";

#[test]
fn only_a_token_shows_what_the_health_command_printed() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), LENIENT);
    let follower = Site::of_follower(folder.path(), "mirror", &site);
    let command = serde_json::json!(["sh", "-c", "test ! -e broken || { echo SECRET >&2; exit 3; }"]);
    follower.add_config(&format!("health_command = {command}\nhealth_interval_ms = 100\n"));
    // This key of supers must have no effect here.
    follower.add_config("[rest]\npublic_addresses = true\n");
    let process = follower.start();
    wait_until_paid_again(&site.api, "mirror");

    std::fs::write(follower.folder.join("broken"), "").unwrap();
    process.wait_for_line("the output in the log", |line| line.contains("code 3: SECRET"));
    until("the failure", || (get(&follower.api, "/v1/status")["health"]["why"] == FAILURE).then_some(()));
    assert!(follower.run_ok(&["status"]).contains("code 3: SECRET"));
    assert!(run_err(&follower.folder, &["health"]).1.contains(FAILURE));
    wait_for_rounds(&site.api, 2);

    let key = get(&follower.api, "/v1/status")["node"].as_str().unwrap().to_owned();
    let description = get(&site.api, "/openapi.json");
    let described = description["paths"].as_object().unwrap().keys().map(|path| path.replace("{node}", &key));
    let paths: Vec<_> = described
        .filter(|path| !path.contains('{') && !path.ends_with("/events") && !path.ends_with("/watch"))
        .chain(["/metrics", "/readyz", "/readyz?verbose", "/livez", "/startupz"].map(String::from))
        .collect();

    let wrong_token = format!("Bearer {}", "0".repeat(64));
    for api in [&follower.api, &site.api] {
        for path in &paths {
            for headers in [[].as_slice(), &[("authorization", wrong_token.as_str())]] {
                let text = request(api, "GET", path, headers, b"").unwrap().text;
                assert!(!text.contains("SECRET"), "{path}: {text}");
            }
        }

        let events = BufReader::new(send_request(api, "GET", "/v1/events", &[], b"").unwrap());
        for event in events.lines().map(Result::unwrap).filter(|line| line.starts_with("data:")).take(3) {
            assert!(!event.contains("SECRET"), "{event}");
        }
    }
}

#[test]
fn doctor_shows_unusable_output_before_its_advice_and_no_route_does() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "[readings]\nnames = [\"temp\", \"pm25\"]\n");
    let follower = Site::of_follower(folder.path(), "station", &site);
    let script = r#"echo '{"temp": -.5, "pm25": SECRET}'; printf 'no \033sensor\n' >&2"#;
    follower.add_config(&format!("health_command = {}\n", serde_json::json!(["sh", "-c", script])));
    let _station = follower.start();
    until("the reading", || site.run_ok(&["nodes", "--json"]).contains("-0.5").then_some(()));

    let findings = follower.doctor();
    let parts =
        [r#"stdout: {"temp": -.5, "pm25": SECRET}"#, "stderr: no \\u001bsensor", "not sent: pm25", "hint: change what"];
    assert!(parts.map(|part| findings.find(part).expect(&findings)).is_sorted(), "{findings}");
    for text in [follower.run_ok(&["status", "--json"]), site.run_ok(&["explain", "station", "--json"])] {
        assert!(!text.contains("SECRET") && !text.contains("sensor"), "{text}");
    }
}
