//! `pingward policy backtest` on a trace, and on the rounds and records of a running super.

use std::net::Ipv4Addr;
use std::path::Path;

use cluster::kit::strikes::kill_until_missed;
use cluster::kit::{
    Site, WebServer, get, last_round, repository_file, run, run_err, run_ok, start_super, until, wait_for_rounds,
    wait_for_standing, wait_until_paid,
};
use serde_json::{Value, json};

const STRICT: &str = r#"builtin:ban-strikes={"warn":1,"suspend":1,"ban":1,"ban_rounds":2}"#;

fn backtest(folder: &Path, arguments: &[&str]) -> Value {
    serde_json::from_str(&run_ok(folder, &[&["policy", "backtest", "-o", "json"], arguments].concat())).unwrap()
}

#[test]
fn a_trace_gives_the_same_report_with_any_number_of_threads() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    // One node misses hour 3, one dies in hour 5, and the monitor fails in hour 20.
    let row = |hour| format!("{hour},{},{},{2},{2}\n", hour != 3 && hour != 20, hour < 5, hour != 20);
    std::fs::write(folder.join("t.csv"), format!("hour,<script>,dead,a,b\n{}", (0..40).map(row).collect::<String>()))
        .unwrap();
    let failing = repository_file(r#"tests/support/misbehave/misbehave.wasm={"act":"panic"}"#);
    let [(result, page), second] = ["1", "3"].map(|threads| {
        let result =
            backtest(folder, &[STRICT, &failing, "--trace", "t.csv", "--html", "r.html", "--threads", threads]);
        (result, std::fs::read_to_string(folder.join("r.html")).unwrap())
    });
    assert_eq!((&result, &page), (&second.0, &second.1));
    assert!(page.contains("&lt;script&gt;") && !page.contains("<script") && page.contains("<svg"));
    let (strict, failing) = (&result["candidates"][0], &result["candidates"][1]["with_guard"]);
    assert_eq!(
        strict["with_guard"]["bans"],
        json!({ "total": 2, "back_soon": 1, "back_later": 0, "never_back": 1, "unknown": 0 })
    );
    assert_eq!(strict["without_guard"]["bans"]["back_soon"], 4);
    let changed = &strict["with_guard"]["changes"]["nodes"][0];
    assert_eq!((&changed["node"], &changed["change"]), (&json!("<script>"), &json!("newly_excluded")));
    assert_eq!((&changed["worst"]["standing"], &changed["worst"]["side"]), (&json!("banned"), &json!("candidate")));
    assert!(changed["worst"]["reason"].as_str().unwrap().starts_with("banned for 2 rounds"), "{changed}");
    assert_eq!((&failing["rollback_round"], &failing["changes"]), (&json!(3), &Value::Null));
    let (_, error) = run_err(folder, &["policy", "backtest", STRICT, "--trace", "t.csv", "--html", "t.csv"]);
    assert!(error.contains("is not the report of a backtest"), "{error}");
}

#[test]
fn policies_are_tried_on_the_rounds_and_records_of_a_super() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let (steady, validator) =
        (Site::of_follower(folder.path(), "steady", &site), Site::of_validator(folder.path(), "validator-1", &site));
    let victim = Site::of_follower(folder.path(), "victim", &site);
    let (_others, victim_process) = ([steady.start(), validator.start()], victim.start());
    site.add_validator(&validator);
    for name in ["steady", "victim"] {
        wait_until_paid(&site.api, name);
    }
    kill_until_missed(&site.api, &victim, victim_process);
    std::fs::write(steady.folder.join("note.txt"), "some text").unwrap();
    until("a sealed record", || {
        run(&steady.folder, &["record", "submit", "note.txt", "--config", "node.toml"]).status.success().then_some(())
    });
    wait_for_standing(&site.api, "victim", "banned");
    wait_for_rounds(&site.api, 1);

    let (mild, last) = (r#"{"warn":99,"suspend":99,"ban":99}"#, last_round(&site.api));
    let until = format!("--to={last}");
    let result = backtest(&site.folder, &["builtin:ban-strikes", &format!("builtin:ban-strikes={mild}"), &until]);
    let [real, same, milder] =
        [&result["baseline"], &result["candidates"][0], &result["candidates"][1]].map(|entry| &entry["with_guard"]);
    let rounds = get(&site.api, &format!("/v1/rounds?after=0&limit={last}"));
    let issued: i64 = rounds["rounds"].as_array().unwrap().iter().map(|round| round["issued"].as_i64().unwrap()).sum();
    assert_eq!((&real["points"], &real["bans"]["total"]), (&json!(issued), &json!(1)), "{result}");
    assert_eq!(same["changes"]["changed_nodes"], 0, "{result}");
    assert!(milder["changes"]["spared"].as_u64() > Some(0) && milder["unseen_ms"].as_u64() > Some(0), "{result}");

    let file = repository_file("plugins/prebuilt/ban-strikes.wasm");
    let text =
        site.run_ok(&["policy", "stage", "ban", &file, "--policy-config", mild, "--dry-run", "--from=3", &until]);
    assert!(text.contains(&format!("(3 to {last})")) && text.contains("+ unknown"), "{text}");

    let result = backtest(&site.folder, &[r#"builtin:sign-basic={"max_bytes":4}"#]);
    assert!(result["records"].as_u64() > Some(0), "{result}");
    assert_eq!(result["candidates"][0]["verdicts"]["newly_refused"], result["records"]);
}

#[test]
fn thresholds_of_a_policy_are_compared_on_the_stored_results_of_checks() {
    let folder = tempfile::tempdir().unwrap();
    let (site, file) = (
        Site::of_super(folder.path(), "super-1", 1_000, ""),
        repository_file("plugins/prebuilt/cookbook/rpc-lag.wasm"),
    );
    site.add_config(&format!(
        "[checks]\nmode = 'observe'\nallow_networks = ['127.0.0.1/32']\n\
         [policy.check]\ncomponent = 'builtin:check-http'\nconfig = {{ number = 'body' }}\n\
         [policy.reward]\ncomponent = '{file}'\nconfig = {{}}\n"
    ));
    let _super = site.start();
    let _followers = [("first", "1000"), ("second", "1000"), ("behind", "993")].map(|(name, height)| {
        let follower = Site::of_follower(folder.path(), name, &site);
        let service = WebServer::with_body(Ipv4Addr::LOCALHOST, "200 OK", height);
        follower.add_config(&format!("[service]\nport = {}\n", service.address.port()));
        follower.start()
    });
    let round = until("a round in which all passed", || {
        let rounds = get(&site.api, "/v1/rounds")["rounds"].as_array()?.clone();
        let is_complete = |round: &&Value| round["checks"]["passed"] == 3 && round["up"] == 3 && round["issued"] == 250;
        rounds.iter().find(is_complete)?["round"].as_u64()
    })
    .to_string();

    let [mild, strict] = [r#"{"grace":7}"#, r#"{"max_lag":6}"#].map(|config| format!("{file}={config}"));
    let result = backtest(&site.folder, &[&mild, &strict, "--from", &round, "--to", &round]);
    let points = [0, 1].map(|at| result["candidates"][at]["with_guard"]["points"].as_i64());
    assert_eq!(points, [Some(300), Some(200)], "{result}");

    for (from, is_before_history) in [("7d", true), (round.as_str(), false)] {
        let notes = run(&site.folder, &["policy", "backtest", &mild, "--from", from]).stderr;
        assert_eq!(String::from_utf8_lossy(&notes).contains("does not reach back"), is_before_history, "{from}");
    }

    // Both commands fail if a decision differs from the recorded one.
    site.run_ok(&["policy", "capture", "--slot", "reward", "--round", &round, "--component", &file]);
    let text =
        site.run_ok(&["explain", "behind", "--round", &round, "--reproduce", "decision.json", "--config", "node.toml"]);
    assert!(text.contains("super-1's check passed") && text.contains("993"), "{text}");
    assert!(run_ok(&site.folder, &["explain", "--replay", "decision.json"]).contains("50 points"));

    let (_, error) = run_err(&site.folder, &["policy", "backtest", "builtin:check-http"]);
    assert!(error.contains("which are not stored") && error.contains("`observe`"), "{error}");
}
