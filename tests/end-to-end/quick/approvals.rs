//! A policy decides only after enough approvers have signed it on the command line.

use cluster::kit::{Site, get, run_err, run_ok, start_super, until, until_event, wait_for_round};
use serde_json::Value;

const STRICT: &str = r#"builtin:ban-strikes --policy-config {"ban_rounds":77}"#;

#[test]
fn a_policy_and_a_rollback_wait_for_two_of_three_approvers() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _process) = start_super(folder.path(), "");
    let api = &site.api;
    let run = |line: &str| site.run_ok(&line.split(' ').collect::<Vec<_>>());
    let refused = |line: &str| run_err(&site.folder, &line.split(' ').collect::<Vec<_>>()).1;
    let active = || get(api, "/v1/policies")["slots"]["ban"]["active"]["digest"].as_str().unwrap().to_owned();
    wait_for_round(api, 1);
    let first = active();

    let entry = |name| format!("{name}={}", run(&format!("key new {name}.key")).trim());
    let set = format!("policy approvers set --threshold 2 {}", ["alice", "bob", "carol"].map(entry).join(" "));
    let error = refused(&format!("{set} --key alice.key"));
    assert!(error.contains("not signed by bob, carol") && error.contains("pingward sign"), "{error}");
    run(&format!("{set} --key alice.key --sign-only list.json"));
    run("sign list.json --key bob.key --yes");
    run("submit list.json --yes");
    assert!(run(&format!("policy approvers --api {api}")).contains("carol"));

    let staged: Value = serde_json::from_str(&run(&format!("policy stage ban {STRICT} --wait -o json"))).unwrap();
    let digest = staged["digest"].as_str().unwrap();
    let error = refused(&format!(
        "policy approve ban builtin:ban-strikes --policy-config {{\"ban\":9}} --key alice.key --api {api}"
    ));
    assert!(error.contains(r#"another config, {"ban_rounds":77}"#), "{error}");
    let error = refused(&format!("policy approve ban {STRICT} --key node.key --api {api}"));
    assert!(error.contains("not_an_approver"), "{error}");
    run(&format!("policy approve ban {STRICT} --key alice.key --api {api}"));
    let list = run(&format!("policy list --api {api}"));
    assert!(list.contains("1 of 2 approvals, by alice; missing: bob, carol"), "{list}");
    let swap = format!("policy stage ban {STRICT} --activate");
    for error in [refused(&format!("policy activate {digest} --emergency")), refused(&swap)] {
        assert!(error.contains(&format!("`pingward policy approve ban {digest} --key FILE`")), "{error}");
    }

    run(&format!("policy approve ban {digest} --key carol.key --sign-only approval.json --api {api}"));
    run(&format!("submit approval.json --yes --api {api}"));
    assert!(run(&swap).contains(&format!("{digest} decides the ban slot")));
    assert!(run(&format!("policy activate {digest}")).ends_with("approved by alice, carol\n"));
    until_event(api, "the approved policy to be active", || (active() == digest).then_some(()));

    let error = refused("policy rollback ban");
    assert!(error.contains(&format!("`pingward policy approve ban {first} --key FILE`")), "{error}");
    let cause = format!("cannot return to ban-strikes: the ban policy {first} has too few approvals: 0 of 2");
    assert!(error.contains(&cause), "{error}");
    assert!(refused("policy approvers none --key bob.key").contains("not_approved"));
    run("policy approvers none --key bob.key --key carol.key");
    assert!(run("policy rollback ban").starts_with("the previous ban policy decides"));

    let audit: Value = serde_json::from_str(&run("audit -o json")).unwrap();
    assert_eq!((audit["signed_requests"].as_u64(), audit["forgeries"].as_u64()), (Some(2), Some(0)), "{audit}");
}

#[test]
fn an_approver_of_a_private_network_sees_the_rows_and_a_changed_row_waits() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _process) = start_super(folder.path(), "[rest]\npublic = false\n");
    let followers = ["steady", "restless"].map(|name| Site::of_follower(folder.path(), name, &site));
    let _nodes = followers.each_ref().map(Site::start);
    let run = |line: &str| site.run_ok(&line.split(' ').collect::<Vec<_>>());
    let json = |line: &str| serde_json::from_str::<Value>(&run(&format!("{line} -o json --config node.toml"))).unwrap();
    let set_address = |node: &Site, address| node.run_ok(&["owner", "payout-address", address, "--api", &site.api]);
    until("both nodes to have points", || {
        let rewards = json("rewards")["rewards"].as_array()?.clone();
        (rewards.iter().filter(|row| row["earned"] != 0).count() == 2).then_some(())
    });
    set_address(&followers[0], "account-1");
    set_address(&followers[1], "account-2");
    let alice = run("key new alice.key");
    run(&format!("policy approvers set --threshold 1 alice={} --require payouts --key alice.key", alice.trim()));
    let request = |name: &str| {
        assert!(
            run_err(&site.folder, &["payout", "close", name, "--after", "none", "--yes"]).1.contains("not_approved")
        );
        json("policy approvers")["requests"].as_array().unwrap().last().unwrap()["number"].to_string()
    };
    let (first, second) = (request("march"), request("march-b"));

    // The approver has no config and no token.
    std::fs::rename(site.folder.join("alice.key"), folder.path().join("alice.key")).unwrap();
    let approve =
        |number: &str, key, option| ["approve", number, "--key", key, option, "--api", &site.api].map(String::from);
    let shown = run_ok(folder.path(), &approve(&first, "alice.key", "--dry-run").each_ref().map(String::as_str));
    assert!(["steady", "account-1", "account-2", "0 of 1"].iter().all(|part| shown.contains(part)), "{shown}");
    let (_, error) =
        run_err(folder.path(), &approve(&first, "steady/node.key", "--dry-run").each_ref().map(String::as_str));
    assert!(error.contains("only approvers and operators"), "{error}");
    run_ok(folder.path(), &approve(&first, "alice.key", "--yes").each_ref().map(String::as_str));

    set_address(&followers[1], "account-3");
    let closed = run("payout close march --after none --yes");
    assert!(closed.contains("not paid, because they have changed") && closed.contains("to 1 node;"), "{closed}");
    let rows = json("payout show march")["rows"].as_array().unwrap().clone();
    let paid: Vec<_> = rows.iter().filter(|row| row["returned"] == false).map(|row| &row["address"]).collect();
    assert_eq!(paid, ["account-1"]);
    let (_, error) = run_err(folder.path(), &approve(&second, "alice.key", "--yes").each_ref().map(String::as_str));
    assert!(error.contains("is void, because another payout was closed"), "{error}");
}
