//! A policy decides only after enough approvers have signed it on the command line.

use cluster::kit::{get, run_err, start_super, until_event, wait_for_round};
use serde_json::Value;

const STRICT: &str = r#"builtin:ban-strikes --config {"ban_rounds":77}"#;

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
    run("sign list.json --key bob.key");
    run("submit list.json");
    assert!(run(&format!("policy approvers --api {api}")).contains("carol"));

    let staged: Value = serde_json::from_str(&run(&format!("policy stage ban {STRICT} --wait -o json"))).unwrap();
    let digest = staged["digest"].as_str().unwrap();
    let error =
        refused(&format!("policy approve ban builtin:ban-strikes --config {{\"ban\":9}} --key alice.key --api {api}"));
    assert!(error.contains(r#"another config, {"ban_rounds":77}"#), "{error}");
    let error = refused(&format!("policy approve ban {STRICT} --key node.key --api {api}"));
    assert!(error.contains("not_an_approver"), "{error}");
    run(&format!("policy approve ban {STRICT} --key alice.key --api {api}"));
    let list = run(&format!("policy list --api {api}"));
    assert!(list.contains("1 of 2 approvals, by alice; missing: bob, carol"), "{list}");
    let error = refused(&format!("policy activate {digest} --emergency"));
    assert!(error.contains(&format!("`pingward policy approve ban {digest} --key FILE`")), "{error}");

    run(&format!("policy approve ban {digest} --key carol.key --sign-only approval.json --api {api}"));
    run(&format!("submit approval.json --api {api}"));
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
