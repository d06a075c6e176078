//! A reward policy takes the points of most nodes. The alert leads to a refund, which is paid only once.

use std::fs;

use cluster::kit::{
    Site, assert_accounts_balance, find_program, get, run_err, start_followers, start_super, until, wait_for_rounds,
};
use serde_json::Value;

const PAY: &str = "if (row->presence != PW_UP) return (pw_pay){0};";
/// Nodes of class 1 lose three points in each round.
const DEDUCTION: &str = "if (row->class_ == 1) return (pw_pay){.points = -3};";

fn alert(site: &Site) -> Option<Value> {
    let alerts = get(&site.api, "/v1/status")["alerts"].take();
    alerts.as_array()?.iter().find(|alert| alert["code"] == "large_deductions").cloned()
}

fn total(site: &Site, field: &str) -> i64 {
    let answer: Value = serde_json::from_str(&site.run_ok(&["rewards", "--json"])).unwrap();
    answer["rewards"].as_array().unwrap().iter().map(|row| row[field].as_i64().unwrap()).sum()
}

#[test]
fn the_hint_of_the_alert_gives_all_deductions_back_once() {
    if find_program(&["clang"]).is_none() || find_program(&["wasm-ld"]).is_none() {
        test_support::skip("the policy with deductions was not built: run apt-get install clang lld");
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let (site, process) = start_super(folder.path(), "");
    let followers = start_followers(&site, folder.path(), 6);
    site.run_ok(&["policy", "new", "forfeit", "--slot", "reward", "--lang", "c"]);
    let source = site.folder.join("forfeit/rule.c");
    fs::write(&source, fs::read_to_string(&source).unwrap().replace(PAY, &format!("{DEDUCTION}\n{PAY}"))).unwrap();
    site.run_ok(&["policy", "stage", "reward", "forfeit", "--activate", "--accept-warnings"]);
    wait_for_rounds(&site.api, 5);
    assert_eq!((alert(&site), total(&site, "deductions")), (None, 0));

    for (follower, _) in &followers {
        site.run_ok(&["nodes", "set", &follower.name, "--class", "1"]);
        wait_for_rounds(&site.api, 2);
    }
    until("the alert", || alert(&site));
    wait_for_rounds(&site.api, 2);

    // From here on, only the refund changes a balance.
    let nothing = ["policy", "stage", "reward", "builtin:work-share", "--activate", "--accept-warnings"];
    site.run_ok(&nothing);
    wait_for_rounds(&site.api, 3);
    process.stop();
    let _process = site.start();
    let hint = until("the alert after a restart", || alert(&site))["hint"].take();
    let (taken, left) = (total(&site, "deductions"), total(&site, "earned"));
    assert!(taken >= 3 * 6 * 2, "{taken}");
    assert!(site.run_ok(&["rewards"]).contains("deductions"));

    let commands: Vec<&str> = hint.as_str().unwrap().split('`').filter_map(|it| it.strip_prefix("pingward ")).collect();
    let [_, refund, accept] = commands[..] else { panic!("{hint}") };
    let refund: Vec<&str> = refund.split(' ').collect();
    let with = |option| [refund.as_slice(), &[option]].concat();
    assert!(site.run_ok(&with("--dry-run")).contains(" points in 6 lines"));
    assert_eq!((run_err(&site.folder, &refund).0, total(&site, "earned")), (2, left));

    assert_eq!(run_err(&site.folder, &["compensate", "--policy", "forfeit", "--yes"]).0, 2, "a name is ambiguous");

    site.run_ok(&with("--yes"));
    let (code, text) = run_err(&site.folder, &with("--yes"));
    assert!(code == 1 && text.contains("nothing was paid"), "{text}");

    // The first nodes have lost points before the round that the alert names.
    site.run_ok(&[&refund[..3], &["--yes"]].concat());
    assert_eq!(total(&site, "earned"), left + taken);
    assert_accounts_balance(&site.api);

    site.run_ok(&accept.split(' ').collect::<Vec<_>>());
    until("the end of the alert", || alert(&site).is_none().then_some(()));
}
