//! What `policy stage` and changes of labels say before something is lost, in every slot.

use cluster::kit::strikes::kill_until_missed;
use cluster::kit::{
    Site, get, run, seal_record, start_super, until, wait_for_rounds, wait_for_standing, wait_until_paid,
};
use serde_json::{Value, json};

fn activate(site: &Site, slot: &str, component: &str, config: &Value) -> String {
    let text = config.to_string();
    let output =
        site.run_ok(&["policy", "stage", slot, component, "--policy-config", &text, "--activate", "--accept-warnings"]);
    until("the new config", || {
        (get(&site.api, "/v1/policies")["slots"][slot]["active"]["config"] == *config).then_some(())
    });
    output
}

#[test]
fn the_active_policy_differs_from_itself_in_nothing_in_any_slot() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let validator = Site::of_validator(folder.path(), "validator-1", &site);
    let [steady, victim] = ["steady", "victim"].map(|name| Site::of_follower(folder.path(), name, &site));
    let _others = [steady.start(), validator.start()];
    let victim_process = victim.start();
    site.add_validator(&validator);
    wait_until_paid(&site.api, "victim");

    // Each first policy decides something that its successor would not.
    seal_record(&steady, "no JSON");
    kill_until_missed(&site.api, &victim, victim_process);
    wait_for_standing(&site.api, "victim", "banned");
    activate(&site, "reward", "builtin:reward-flat", &json!({ "points_per_round": 7 }));
    activate(&site, "ban", "builtin:ban-strikes", &json!({ "warn": 50, "suspend": 60, "ban": 70 }));
    activate(&site, "signing", "builtin:sign-basic", &json!({ "json": true }));
    seal_record(&steady, "[1]");
    wait_for_rounds(&site.api, 2);

    for (slot, component) in
        [("reward", "builtin:reward-flat"), ("ban", "builtin:ban-strikes"), ("signing", "builtin:sign-basic")]
    {
        let answer: Value =
            serde_json::from_str(&site.run_ok(&["policy", "stage", slot, "--dry-run", "--json"])).unwrap();
        if slot == "signing" {
            let verdicts = json!({ "signed": 1, "refused": 1, "newly_signed": 0, "newly_refused": 0 });
            assert_eq!(answer["candidates"][0]["verdicts"], verdicts, "{answer}");
        } else {
            let differences = &answer["differences"];
            assert!(differences["rounds"].as_u64() > Some(0) && differences["rounds_otherwise"] == 0, "{answer}");
        }

        let text = site.run_ok(&["policy", "stage", slot, component, "--policy-config", "{}", "--dry-run"]);
        assert!(text.contains("the config leaves out `"), "{slot}: {text}");
    }
}

#[test]
fn a_dropped_key_config_or_label_gets_a_note() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let _follower = Site::of_follower(folder.path(), "gold", &site).start();
    wait_until_paid(&site.api, "gold");
    let all_output = |line: &str| {
        let output = run(&site.folder, &line.split(' ').collect::<Vec<_>>());
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap().replace('\n', " ")
    };

    all_output("nodes set gold --label tier=1 --label country=nz");
    let rules = json!([{ "labels": { "tier": 1, "country": "NZ" }, "points": 30 }, { "labels": { "contry": "DE" }, "points": 5 }]);
    let text = activate(
        &site,
        "reward",
        "builtin:reward-table",
        &json!({ "rules": rules, "record_fee": 0, "max_points": 99 }),
    );
    assert!(text.contains("note: the policy asks for `contry=DE`, but no node has such a label"), "{text}");

    std::fs::write(site.folder.join("tiers.csv"), "node,tier\ngold,1.5\n").unwrap();
    assert!(all_output("nodes set --from tiers.csv --labels tier --yes").contains("asks for `tier=1`"));
    assert!(all_output("nodes set gold --remove-label country").contains("asks for `country=NZ`, but"));
    assert!(!all_output("nodes set gold --label tier=2").contains("asks for"), "the value was missing before");

    std::fs::write(site.folder.join("list.csv"), "url,tier\nhttps://mirror.example/,1\n").unwrap();
    assert!(!all_output("nodes sync list.csv --list mirrors --yes").contains("asks for"));
    std::fs::write(site.folder.join("list.csv"), "url,tier\nhttps://mirror.example/,1.5\n").unwrap();
    assert!(all_output("nodes sync list.csv --list mirrors --yes").contains("asks for `tier=1`"));

    // A key that had its default does not change.
    let text = activate(&site, "reward", "builtin:reward-table", &json!({ "rules": [{ "points": 3 }] }));
    assert!(text.contains("note: the config leaves out `max_points`, so that key returns to its default"), "{text}");

    all_output("policy rollback reward --reason wrong --accept-warnings");
    until("the rollback", || {
        (get(&site.api, "/v1/policies")["slots"]["reward"]["active"]["config"]["max_points"] == 99).then_some(())
    });
    let text = all_output("policy stage reward builtin:reward-table");
    assert!(text.contains(r#"that was rolled back had the config {"rules":[{"points":3}]}"#), "{text}");
}
