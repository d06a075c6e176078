//! A policy that fails stays active, and the alert leads back and to the missing pay. Another alert comes before the fuel
//! runs out.

use cluster::kit::ban_policy::{misbehave, policy_config};
use cluster::kit::{
    Site, assert_accounts_balance, find_member, get, last_round, run, run_err, run_ok, slot_of_round, start_followers,
    start_super, until, wait_until_paid,
};
use serde_json::Value;

/// More points than `guardrails.points_member` allows, which is a fault in each round with a member that is up.
const RATE: i64 = 5_000;

fn alert(site: &Site, code: &str, words: &str) -> Value {
    until(code, || {
        let alerts = get(&site.api, "/v1/status")["alerts"].take();
        let is_wanted = |alert: &&Value| alert["code"] == code && alert["summary"].as_str().unwrap().contains(words);
        alerts.as_array()?.iter().find(is_wanted).cloned()
    })
}

fn assert_contains(text: &str, phrases: &[&str]) {
    for phrase in phrases {
        assert!(text.contains(phrase), "{phrase}: {text}");
    }
}

#[test]
fn an_only_reward_policy_stays_after_faults_and_the_hint_leads_to_the_missing_pay() {
    let folder = tempfile::tempdir().unwrap();
    let config = format!("[policy.reward]\nconfig = {{ points_per_round = {RATE} }}\n");
    let (site, _process) = start_super(folder.path(), &config);
    let _follower = Site::of_follower(folder.path(), "home", &site).start();
    let reward = || get(&site.api, "/v1/policies")["slots"]["reward"].take();
    let earned = || find_member(&site.api, "home").unwrap()["earned"].as_i64().unwrap();

    let failing = alert(&site, "policy_failing", "of the kind `points`");
    let outcome = ["it stays active", "Nobody was paid in"];
    assert_contains(failing["summary"].as_str().unwrap(), &outcome);
    let hint = failing["hint"].as_str().unwrap();
    let steps = ["`pingward policy list`", "raise guardrails.points_member", "`pingward rounds`", "compensate FILE"];
    assert_contains(hint, &steps);
    assert!(!hint.contains("rollback"), "{hint}");

    let digest = reward()["active"]["digest"].take();
    until("several faults", || (reward()["faults"].as_array()?.len() >= 6).then_some(()));
    assert_eq!((&reward()["active"]["digest"], earned()), (&digest, 0));
    assert_eq!(reward()["staged"], Value::Array(Vec::new()), "no super stages a policy on its own");
    assert_contains(&site.run_ok(&["policy", "list"]), &outcome);
    assert_contains(&site.run_ok(&["policy", "apply", "node.toml", "--check"]), &outcome);
    let explained = || Some(site.run_ok(&["explain", "home", "--evidence"]));
    until("explain to name the fault", || explained().filter(|text| text.contains("It failed (points)")));

    site.run_ok(&["cluster", "set", "guardrails.points_member", &RATE.to_string(), "--yes"]);
    wait_until_paid(&site.api, "home");
    assert_eq!(earned() % RATE, 0, "only the operator's rate was paid");

    let listed: Value = serde_json::from_str(&site.run_ok(&["rounds", "--json"])).unwrap();
    let is_unpaid = |round: &&Value| round["up"] == 1 && round["issued"] == 0;
    let unpaid: Vec<u64> =
        listed["rounds"].as_array().unwrap().iter().filter(is_unpaid).map(|it| it["round"].as_u64().unwrap()).collect();
    assert!(unpaid.len() >= 6, "{listed}");
    assert!(unpaid.iter().all(|round| slot_of_round(&site.api, *round, "reward")["fault"].is_object()));

    let lines: String = unpaid.iter().map(|round| format!("home,{RATE},{round},the policy failed\n")).collect();
    std::fs::write(site.folder.join("unpaid.csv"), format!("node,points,round,reason\n{lines}")).unwrap();
    let before = earned();
    site.run_ok(&["compensate", "unpaid.csv", "--yes"]);
    assert!(earned() >= before + RATE * unpaid.len() as i64);
    assert_accounts_balance(&site.api);

    site.run_ok(&["policy", "activate", digest.as_str().unwrap(), "--yes"]);
    // On a busy machine, a timeout may follow.
    until("the report to be cleared", || (!reward()["failures"].to_string().contains("\"points\"")).then_some(()));
}

#[test]
fn a_failing_policy_stays_although_there_is_a_previous_one_and_the_hint_leads_back() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _process) = start_super(folder.path(), "");
    let _followers = start_followers(&site, folder.path(), 1);
    let reward = || get(&site.api, "/v1/policies")["slots"]["reward"].take();
    let good = reward()["active"]["digest"].take();

    let config = format!("points_per_round = {RATE}");
    site.run_ok(&["policy", "stage", "reward", "--policy-config", &config, "--activate", "--accept-warnings"]);
    until("several faults", || (reward()["faults"].as_array()?.len() >= 6).then_some(()));
    assert!(reward()["active"]["digest"] != good && reward()["scheduled"].is_null());

    let failures = reward()["failures"].take();
    let failure = failures.as_array().unwrap().iter().find(|failure| failure["kind"] == "points").unwrap();
    let first = &failure["faulty_rounds"]["first"];
    let failing = alert(&site, "policy_failing", failure["message"].as_str().unwrap());
    assert_contains(failing["summary"].as_str().unwrap(), &[&format!("rounds from {first} to ")]);
    let back = "`pingward policy rollback reward` goes back to reward-flat";
    assert_contains(
        failing["hint"].as_str().unwrap(),
        &[back, r#"{"points_per_round":10}"#, &format!("from {first} on")],
    );

    assert_contains(
        &site.run_ok(&["policy", "rollback", "reward", "--yes"]),
        &[&format!("faults from round {first} to ")],
    );
    until("the previous policy", || (reward()["active"]["digest"] == good).then_some(()));
}

#[test]
fn an_alert_comes_before_the_fuel_runs_out_and_a_higher_limit_ends_it() {
    let folder = tempfile::tempdir().unwrap();
    let costly = policy_config(&misbehave(), "{ act = 'slow', always = true }");
    // A call may take half a round. On a busy machine, this policy needs more than the usual rounds allow.
    let site =
        Site::of_super(folder.path(), "super-1", 4_000, &format!("[policy_limits]\ndeadline_ms = 2000\n{costly}"));
    let _process = site.start();
    let _followers = start_followers(&site, folder.path(), 1);
    let has_alert = || get(&site.api, "/v1/status")["alerts"].to_string().contains("policy_fuel_high");
    let fuel = until("a call without a fault", || {
        let call = slot_of_round(&site.api, last_round(&site.api), "ban");
        call["fuel"].as_u64().filter(|fuel| *fuel > 1_000_000 && call["fault"].is_null())
    });
    assert!(!has_alert());

    site.run_ok(&["cluster", "set", "policy_limits.fuel_base", &(fuel / 9 * 10).to_string(), "--yes"]);
    let high = alert(&site, "policy_fuel_high", "the ban policy misbehave needed ");
    assert_contains(high["hint"].as_str().unwrap(), &["policy_limits.fuel_base", "`pingward cluster set"]);

    site.run_ok(&["cluster", "set", "policy_limits.fuel_base", &(fuel * 2).to_string(), "--yes"]);
    until("the end of the alert", || (!has_alert()).then_some(()));
}

#[test]
fn a_fault_in_the_rehearsal_fails_the_commands_of_authors() {
    let folder = tempfile::tempdir().unwrap();
    let config = format!("{{ points_per_round = {RATE} }}");
    let check = ["policy", "check", "builtin:reward-flat", "--policy-config", &config];
    let (code, text) = run_err(folder.path(), &check);
    assert!(code == 1 && text.contains("points_member"), "{text}");
    run_ok(folder.path(), &[check.as_slice(), &["--set", "guardrails.points_member=5000"]].concat());

    // The case passes, because its only member is down.
    let case = format!("[[case]]\nname = 'down'\nconfig = {config}\nrounds = ['-']\nexpect.points = [0]\n");
    let test = ["policy", "test", "builtin:reward-flat", "--cases", "cases.toml"];
    std::fs::write(folder.path().join("cases.toml"), &case).unwrap();
    let (code, text) = run_err(folder.path(), &test);
    assert!(code == 1 && text.contains("the policy failed after"), "{text}");
    assert!(run(folder.path(), &[test.as_slice(), &["--json"]].concat()).stdout.is_empty(), "no report claims a pass");
    std::fs::write(folder.path().join("cases.toml"), case + "settings = { 'guardrails.points_member' = 5000 }\n")
        .unwrap();
    run_ok(folder.path(), &test);
}
