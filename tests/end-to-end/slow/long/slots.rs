//! The same mistakes go through all four slots. The operator learns of each one, and can undo it.

use std::fs;
use std::net::Ipv4Addr;

use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{
    Process, Site, WebServer, find_program, get, run, run_ok, seal_record, start_super, stretched, until,
    wait_for_round, wait_for_rounds,
};
use kernel::model::policies::Slot;
use serde_json::{Value, json};

/// The kind of each fault, and words of its message.
const MISTAKES: [(&str, &str); 4] = [("trap", "no currency"), ("fuel", "fuel"), ("stack", "stack"), ("code", "9")];
/// The record and the page on which the policies fail.
const INPUT: &str = "an order";
/// With little fuel, an endless loop ends before the time limit on a busy machine too.
const CONFIG: &str = r#"
[policy_limits]
fuel_base = 20000000

[checks]
mode = "enforce"
timeout_ms = TIMEOUT
allow_networks = ["127.0.0.1"]

[policy.check]
component = "builtin:check-http"
"#;

fn build(site: &Site, slot: Slot) {
    let name = format!("my-{slot}");
    run_ok(&site.folder, &["policy", "new", &name, "--slot", slot.name(), "--lang", "c"]);
    let source = format!("#define SLOT_{slot}\n{}", include_str!("slots/mistakes.c"));
    fs::write(site.folder.join(&name).join("rule.c"), source).unwrap();
    run_ok(&site.folder, &["policy", "build", &name, "--out-file", &format!("{slot}.wasm")]);
}

fn stage(site: &Site, slot: Slot, mistake: &str, option: &str) -> Value {
    let file = format!("{slot}.wasm");
    let config = json!({ "mistake": mistake }).to_string();
    let printed = site.run_ok(&[
        "policy",
        "stage",
        slot.name(),
        &file,
        "--policy-config",
        &config,
        option,
        "--accept-warnings",
        "--json",
    ]);
    serde_json::from_str(&printed).unwrap()
}

fn view(site: &Site, slot: Slot) -> Value {
    get(&site.api, "/v1/policies")["slots"][slot.name()].take()
}

fn wait_until_active(site: &Site, slot: Slot, digest: &Value) {
    until(&format!("{digest} in the {slot} slot"), || (view(site, slot)["active"]["digest"] == *digest).then_some(()));
}

/// Waits for the policy's own line and its fault in the node's log, and for the alert.
fn expect_reports(site: &Site, node: &Process, slot: Slot, (kind, words): (&str, &str)) {
    let own = format!("about to make the mistake {kind}");
    node.wait_for_line(&format!("{slot}: {own}"), |line| line.contains(slot.name()) && line.contains(&own));
    node.wait_for_line(&format!("{slot}: the fault {kind}"), |line| {
        [slot.name(), "failed", kind, words].iter().all(|part| line.contains(part))
    });

    let alert = format!("the {slot} policy my-{slot}");
    until(&alert, || get(&site.api, "/v1/status")["alerts"].to_string().contains(&alert).then_some(()));
}

#[test]
fn the_same_mistakes_are_reported_and_undone_in_all_four_slots() {
    if find_program(&["clang"]).is_none() || find_program(&["wasm-ld"]).is_none() {
        test_support::skip("the mistakes were not built: run apt-get install clang lld");
        return;
    }

    let folder = tempfile::tempdir().unwrap();
    let (site, leader) = start_super(folder.path(), &CONFIG.replace("TIMEOUT", &stretched(250).to_string()));
    let validator = Site::of_validator(folder.path(), "validator-1", &site);
    let signer = validator.start();
    site.add_validator(&validator);
    wait_for_round(&site.api, 1);

    let service = WebServer::with_body(Ipv4Addr::LOCALHOST, "200 OK", INPUT);
    fs::write(site.folder.join("list.csv"), format!("id,url\nshop,http://{}\n", service.address)).unwrap();
    site.run_ok(&["nodes", "sync", "list.csv", "--yes"]);
    wait_for_rounds(&site.api, 1);
    seal_record(&validator, INPUT);
    for slot in Slot::ALL {
        build(&site, slot);
    }
    wait_for_rounds(&site.api, 2);

    assert_eq!(stage(&site, Slot::Signing, "none", "--wait")["warnings"], json!([]));
    let dry_run = stage(&site, Slot::Signing, "trap", "--dry-run");
    assert!(dry_run["notes"].to_string().contains("no currency"), "{dry_run}");

    for slot in Slot::ALL {
        let good = view(&site, slot)["active"]["digest"].take();
        for (kind, words) in MISTAKES {
            let staged = stage(&site, slot, kind, "--activate");
            // Supers store no replies, so a check has no rehearsal. Its faults count against no member.
            let warnings = staged["warnings"].to_string();
            let has_warned = warnings.contains(&format!("{kind}: ")) && warnings.contains(words);
            assert!(has_warned || slot == Slot::Check, "{slot}, {kind}: {warnings}");

            if slot == Slot::Signing {
                wait_until_active(&site, slot, &staged["digest"]);
                assert!(
                    !run(&validator.folder, &["record", "submit", "note.txt", "--config", "node.toml"])
                        .status
                        .success()
                );
                expect_reports(&site, &signer, slot, (kind, words));
            } else {
                expect_reports(&site, &leader, slot, (kind, words));
            }
            assert!(view(&site, slot)["scheduled"].is_null(), "a fault has caused a rollback");

            site.run_ok(&["policy", "activate", good.as_str().unwrap(), "--accept-warnings"]);
            // On a busy machine, the good policy can exceed the time limit, and then has a failure of its own.
            until("the failures of the mistake to be cleared", || {
                let failures = view(&site, slot)["failures"].take();
                let is_from_load = |failure: &Value| failure["digest"] == good && failure["kind"] == "deadline";
                failures.as_array()?.iter().all(is_from_load).then_some(())
            });
            wait_until_active(&site, slot, &good);
        }
    }

    assert_no_strike(&site.api, "shop", ..);
    seal_record(&validator, INPUT);
}
