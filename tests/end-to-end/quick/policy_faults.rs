//! A reward policy that fails and cannot be replaced: nobody is paid, and the alert leads to the missing pay.

use cluster::kit::{
    Site, assert_accounts_balance, find_member, get, slot_of_round, start_super, until, wait_until_paid,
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
    let outcome = ["it stays active, because there is no policy to return to", "decide nothing and pay nobody"];
    assert_contains(failing["summary"].as_str().unwrap(), &outcome);
    let hint = failing["hint"].as_str().unwrap();
    let steps = ["`pingward policy list`", "raise guardrails.points_member", "`pingward rounds`", "compensate FILE"];
    assert_contains(hint, &steps);
    assert!(!hint.contains("rollback"), "{hint}");

    let digest = reward()["active"]["digest"].take();
    until("more faults than a rollback needs", || (reward()["faults"].as_array()?.len() >= 6).then_some(()));
    assert_eq!((&reward()["active"]["digest"], earned()), (&digest, 0));
    assert_eq!(reward()["staged"], Value::Array(Vec::new()), "no super stages a policy on its own");
    assert_contains(&site.run_ok(&["policy", "list"]), &outcome);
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
