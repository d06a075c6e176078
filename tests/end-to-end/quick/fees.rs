//! Points buy storage, and everybody can see the price.

use std::fs;

use cluster::kit::{Site, get, run_err, seal_record, start_super, try_get, until, wait_for_more_than};
use serde_json::json;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[test]
fn earned_points_pay_for_records_and_every_step_names_the_fee() {
    let folder = tempfile::tempdir().unwrap();
    let signing = "[policy.signing]\ncomponent = \"builtin:sign-basic\"\nconfig = { max_bytes = 10 }\n";
    let (site, process) = start_super(folder.path(), signing);
    let validator = Site::of_validator(folder.path(), "validator", &site);
    let _validator = validator.start();
    site.add_validator(&validator);

    // The cluster has no member yet.
    let stage = r#"policy stage reward builtin:reward-table --policy-config {"record_fee":5,"record_fee_kib":2}"#;
    let staged = site.run_ok(&words(stage));
    assert!(staged.contains("from 0 points to 5 points plus 2 per KiB"), "{staged}");

    let follower = Site::of_follower(folder.path(), "follower", &site);
    let _follower = follower.start();
    seal_record(&follower, "free");
    site.run_ok(&words("policy activate reward-table --accept-warnings"));
    process.wait_for_line("the logged fee", |line| line.contains("has changed from 0 points to 5 points plus 2"));
    for node in [&site, &validator, &follower] {
        let fee = json!({ "each": 5, "per_kib": 2 });
        until("the fee", || try_get(&node.api, "/v1/status").filter(|status| status["record_fee"] == fee));
        assert!(node.run_ok(&["status"]).contains("5 points plus 2 per KiB"));
    }

    follower.run_ok(&words("key new author.key"));
    let author = follower.run_ok(&words("key show author.key")).trim().to_owned();
    let submit = words("record submit note.txt --key author.key");
    let (_, error) = run_err(&follower.folder, &submit);
    assert!(error.contains("the fee for this record is 7 points") && error.contains(&author), "{error}");

    wait_for_more_than(&site.api, "follower", 20);
    follower.run_ok(&words(&format!("claim --yes --key node.key --amount 20 --to {author} --api {}", site.api)));
    let receipt = follower.run_ok(&submit);
    assert!(receipt.lines().any(|line| line.starts_with("fee") && line.ends_with(" 7 points")), "{receipt}");

    fs::write(follower.folder.join("note.txt"), "longer than ten bytes").unwrap();
    let (_, error) = run_err(&follower.folder, &submit);
    assert!(error.contains("refused") && error.contains("its fee of 7 points is paid"), "{error}");
    assert_eq!(get(&site.api, &format!("/v1/accounts/{author}"))["wallet"], 5, "the new wallet cost 1");

    let staged = site.run_ok(&words("policy stage reward builtin:reward-flat"));
    assert!(staged.contains("records would be free"), "{staged}");
}
