//! Pay for work as the manual describes it, and what protects the pay from a wrong swap.

use std::fs;
use std::process::Command;

use cluster::kit::{Site, get, program, repository_file, run, start_super, until, wait_until_paid};
use rustix::process::Signal;

/// The first code block of the manual's section that has this text.
fn block(text: &str) -> String {
    let page = fs::read_to_string(repository_file("host/docs/policies.md")).unwrap();
    let block = page.split("```").skip(1).step_by(2).find(|block| block.contains(text)).unwrap();
    block.split_once('\n').unwrap().1.into()
}

/// The exit code and all output of a command in the node's folder.
fn operate(site: &Site, line: &str) -> (i32, String) {
    let done = run(&site.folder, &line.split(' ').collect::<Vec<_>>());
    let text = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
    (done.status.code().unwrap(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

fn wait_for_explanation(site: &Site, node: &str, words: &str) {
    until(words, || operate(site, &format!("explain {node}")).1.contains(words).then_some(()));
}

fn wait_for_alert(site: &Site, is_open: bool) {
    let has_alert = || get(&site.api, "/v1/status")["alerts"].to_string().contains("pay_stopped");
    until("the alert about the pay", || (has_alert() == is_open).then_some(()));
    if is_open {
        let health = || get(&site.api, "/v1/followers/summary")["health"]["text"].to_string();
        until("the sentence about the pay", || health().contains("nobody is paid").then_some(()));
    }
}

#[test]
fn a_job_reports_bytes_and_the_pay_follows_them() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let _followers = ["a", "b"].map(|name| Site::of_follower(folder.path(), name, &site).start());
    for name in ["a", "b"] {
        wait_until_paid(&site.api, name);
    }
    let job = |log: &str| {
        fs::write(site.folder.join("last-hour.log"), log).unwrap();
        let script = format!("pingward() {{ \"$0\" \"$@\"; }}\n{}", block("last-hour.log"));
        let done = Command::new("sh").args(["-ec", &script]).arg(program()).current_dir(&site.folder).output().unwrap();
        assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    };
    job("a 4000000000\nb 2000000000\na 2000000000\n");
    site.add_config(&block("builtin:work-share"));
    running.signal(Signal::HUP);
    wait_for_explanation(&site, "a", "got 750 points");
    wait_for_explanation(&site, "b", "has about 25 % of the `bytes`");
    job("");
    let labelled = get(&site.api, "/v1/nodes?role=follower")["nodes"].to_string();
    assert!(!labelled.contains("\"bytes\""), "an hour without work ends the numbers of the hour before: {labelled}");
    fs::write(site.folder.join("work.json"), "[]").unwrap();
    let (code, text) = operate(&site, "nodes set --from work.json --remove-others --yes");
    assert!(code == 1 && text.contains("names no labels to remove"), "{text}");
    job("b 5\n");
    wait_for_explanation(&site, "b", "got 1000 points");
    assert!(operate(&site, "changes").1.contains("set bytes for 2 nodes"));

    let report = |text: &str| {
        fs::write(site.folder.join("work.csv"), text).unwrap();
        operate(&site, "nodes set --from work.csv --yes")
    };
    for row in ["b,6 GB", "b,1,200,000", "b:9100,7"] {
        let (code, text) = report(&format!("node,bytes\na,15\n{row}\n"));
        assert!(code == 1 && text.contains("(line 3)") && text.contains("all nodes keep their old labels"), "{text}");
    }
    let (code, text) = report("Node;Bytes\nA;18000.25\nb;6E+03\nnobody;1\n");
    assert!(code == 1 && text.contains("bytes: - → 18000") && text.contains("1 number is rounded"), "{text}");
    wait_for_explanation(&site, "b", "got 250 points");

    let (code, text) = operate(&site, "nodes set a --label bytes=32000000000000000000");
    assert!(code == 1 && text.contains("more than 18 digits"), "{text}");
    assert!(operate(&site, "nodes set a --label bytes=6,000.25").1.contains("note: 1 number is rounded"));
    wait_for_explanation(&site, "b", "got 500 points");
    wait_for_explanation(&site, "b", "is 6000, and a policy decides by that number");
    let (_, text) = operate(&site, "changes --node a");
    assert!(text.contains("this node: no bytes") && text.contains("this node: bytes=18000"), "{text}");

    assert_eq!(operate(&site, "nodes set a --label stake=much").0, 0);
    let (_, text) = operate(&site, r#"policy stage reward builtin:work-share --policy-config {"label":"stake"}"#);
    assert!(text.contains("1 node has no whole number"), "{text}");
    assert_eq!(operate(&site, "audit").0, 0);
}

#[test]
fn a_new_column_becomes_a_label_only_if_it_is_named_or_read() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _running) = start_super(folder.path(), "");
    let _follower = Site::of_follower(folder.path(), "a", &site).start();
    wait_until_paid(&site.api, "a");
    let labels = || get(&site.api, "/v1/nodes/a")["labels"].to_string();
    let report = |text: &str, options: &str| {
        fs::write(site.folder.join("work.csv"), text).unwrap();
        operate(&site, &format!("nodes set --from work.csv --yes{options}"))
    };

    let (code, text) = report("node,bytes\na,5\n", "");
    assert!(code == 1 && text.contains("left out `bytes`") && text.contains("--labels"), "{text}");
    assert!(report("node,bytes\na,5\n", " --labels byte").1.contains("has no column `byte`"));
    assert_eq!(report("node,bytes\na,5\n", " --labels Bytes").0, 0);

    let (code, text) = report("node,bytes,phone,E-Mail\na,7,555 0100,a@example.org\n", "");
    assert!(code == 1 && text.contains("`e_mail`, `phone`"), "{text}");
    assert_eq!(labels(), r#"{"bytes":"7"}"#);

    operate(
        &site,
        r#"policy stage reward builtin:work-share --policy-config {"label":"stake"} --activate --accept-warnings"#,
    );
    until("the policy's label", || (report("node,stake\na,9\n", "").0 == 0).then_some(()));
    assert_eq!(labels(), r#"{"bytes":"7","stake":"9"}"#);
}

#[test]
fn a_swap_that_pays_nobody_is_asked_about_cancelled_and_reported() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _running) = start_super(folder.path(), "");
    let _follower = Site::of_follower(folder.path(), "a", &site).start();
    wait_until_paid(&site.api, "a");
    let active = || get(&site.api, "/v1/policies")["slots"]["reward"]["active"]["name"].clone();

    let (_, text) = operate(&site, "policy stage reward builtin:work-share --activate --in 7d --accept-warnings");
    assert!(text.contains("would pay nobody"), "{text}");
    assert!(!text.contains("memory"), "{text}");
    let (_, text) = operate(&site, "policy rollback reward");
    assert!(text.contains("cancelled the activation of work-share") && text.contains("stays active"), "{text}");
    assert_eq!(active(), "reward-flat");

    let (_, text) = operate(&site, "policy activate work-share");
    assert!(text.contains("would pay nobody") && text.contains("because of a concern"), "{text}");
    assert_eq!(operate(&site, "policy activate work-share --accept-warnings").0, 0);
    wait_for_alert(&site, true);
    assert_eq!(operate(&site, "policy accept reward").0, 0);
    wait_for_alert(&site, false);

    let (code, text) = operate(&site, "policy accept ban");
    assert!(code == 0 && text.contains("no suspension or ban was paused") && !text.contains("accepted"), "{text}");
}

#[test]
fn the_words_about_memory_are_those_of_the_incoming_policy() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _running) = start_super(folder.path(), "");
    let _follower = Site::of_follower(folder.path(), "a", &site).start();
    wait_until_paid(&site.api, "a");
    let swap = |line: &str, words: &str| {
        let (code, text) = operate(&site, line);
        assert!(code == 0 && text.contains(words), "{text}");
        let slot = || get(&site.api, "/v1/policies")["slots"]["reward"].take();
        until("the swap", || slot()["scheduled"].is_null().then_some(()));
    };
    let stage = |policy: &str| format!("policy stage reward builtin:{policy} --activate --accept-warnings");
    swap(&stage("tor-flags"), "on; its memory starts empty");
    swap(&stage(r#"tor-flags --policy-config {"per_group":0}"#), "on; it takes over the memory");
    wait_until_paid(&site.api, "a");
    swap(&stage("reward-flat"), "does not take over the present memory");
    swap("policy rollback reward --accept-warnings", "its memory is restored");
    swap(&stage("reward-flat"), "decides the reward slot");
    let (_, text) = operate(&site, r#"policy stage reward builtin:ripe-atlas --policy-config {"post_secs":3600}"#);
    assert!(text.contains("rehearsed") && !text.contains("pay nobody"), "it waits for its pay day: {text}");
    swap(&stage("reward-table"), "decides the reward slot");
    swap(&stage(r#"tor-flags --policy-config {"per_group":0}"#), "on; its memory is restored as it was");
}
