//! Exit code 0 answers what was asked.

use std::net::Ipv4Addr;

use cluster::kit::{Site, Website, run, seal_record, start_super, until};
use serde_json::Value;

use super::{assert_none, errors, leaves, process, write_inputs};

/// The first waits for a super that is down, because it reports that too. The second needs sealed records, and has
/// tests of its own for failures.
const LEFT_OUT: [&str; 2] = ["notify watch", "record import"];

#[test]
fn no_command_succeeds_if_its_node_fails_or_a_web_page_answers() {
    let mut findings = Vec::new();

    for (head, body) in [("500 Internal Server Error", r#"{"code":"internal"}"#), ("200 OK", "<html>Sign in</html>")] {
        let folder = tempfile::tempdir().unwrap();
        write_inputs(folder.path());
        let (address, requests) = Website::fixed(head, body).start_thread(Ipv4Addr::LOCALHOST);
        let asked = || requests.load(std::sync::atomic::Ordering::SeqCst);

        for leaf in leaves().iter().filter(|leaf| leaf.has("api") && !LEFT_OUT.contains(&leaf.name.as_str())) {
            let words = leaf.line(None);
            let before = asked();
            let output = process(folder.path(), &address.to_string(), &words).output().unwrap();

            if output.status.success() {
                findings.push(format!("`{}` exits with 0 after {head}", words.join(" ")));
            } else if asked() == before {
                findings.push(format!(
                    "`{}` asks nothing; see `further_arguments`: {}",
                    words.join(" "),
                    errors(&output)
                ));
            }
        }
    }

    assert_none(&findings);
}

#[test]
fn a_refused_file_and_a_changed_body_fail() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "[policy.signing]\nconfig = { max_bytes = 10 }\n");
    let validator = Site::of_validator(folder.path(), "validator-1", &site);
    let _validator = validator.start();
    site.add_validator(&validator);
    let digest = seal_record(&validator, "short");

    let write = |name: &str, bytes: &[u8]| std::fs::write(validator.folder.join(name), bytes).unwrap();
    let try_run = |line: &str| run(&validator.folder, &line.split(' ').collect::<Vec<_>>());
    write("long.txt", b"a file that the policy refuses");
    let receipt = until("a refusal", || {
        let output = try_run("record submit long.txt --config node.toml --json");
        (serde_json::from_slice::<Value>(&output.stdout).ok()?["state"] == "refused").then_some(output.stdout)
    });
    write("receipt.json", &receipt);
    write("keys.json", site.run_ok(&["validators", "keys"]).as_bytes());

    let refused = try_run("verify receipt.json --file long.txt --any-author --keys keys.json --json");
    let failure: Value = serde_json::from_slice(&refused.stderr).unwrap();
    assert_eq!(
        (refused.status.code(), &failure["cause"], &failure["refused"]),
        (Some(1), &"refused".into(), &1.into())
    );

    // Without a position, an export has all records, and their summary names both verdicts.
    let export = validator.run_ok(&["record", "watch", "--once", "--json", "--config", "node.toml"]);
    write("all.jsonl", export.as_bytes());
    let summary: Value = serde_json::from_slice(&try_run("verify all.jsonl --keys keys.json --json").stdout).unwrap();
    assert!(summary["signed"].as_u64() > Some(0) && summary["refused"].as_u64() > Some(0), "{summary}");

    let record = validator.run_ok(&["record", "get", &digest, "--json", "--config", "node.toml"]);
    for (answer, asked, expected) in [
        (record.replace("c2hvcnQ=", "b3RoZXI="), digest.as_str(), "do not match its digest"),
        (record.clone(), "00000000", "another digest"),
    ] {
        let (address, _) = Website::fixed("200 OK", &answer).start_thread(Ipv4Addr::LOCALHOST);
        let output = try_run(&format!("record get {asked} --body --api {address}"));
        assert!(errors(&output).contains(expected) && output.stdout.is_empty(), "{}", errors(&output));
    }
}
