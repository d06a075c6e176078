//! `policy apply` takes a file of policies to a cluster.

use std::fs;

use cluster::kit::{
    Site, get, repository_file, run_with_leader, seal_record, slot_of_round, start_demo, start_followers, start_group,
    start_super, until, wait_for_round, wait_for_rounds, wait_until_paid_again,
};
use rustix::process::Signal;
use serde_json::{Value, json};

const REWARD: &str = "[policy.reward]\nconfig = { points_per_round = 12 }\n";
const BAN: &str = "[policy.ban]\ncomponent = 'builtin:ban-strikes'\nconfig = { ban = 40 }\n";

/// Applies a file in the super's folder. Returns the exit code and all output.
fn apply(site: &Site, file: &str, options: &[&str]) -> (i32, String) {
    fs::write(site.folder.join("policies.toml"), file).unwrap();
    let done = run_with_leader(&site.folder, &[&["policy", "apply", "policies.toml"], options].concat());
    (done.status.code().unwrap(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
}

#[track_caller]
fn assert_result((code, text): (i32, String), expected_code: i32, phrases: &[&str]) {
    assert_eq!(code, expected_code, "{text}");
    let unwrapped = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for phrase in phrases {
        assert!(text.contains(phrase) || unwrapped.contains(phrase), "{phrase}: {text}");
    }
}

fn slot(site: &Site, name: &str) -> Value {
    get(&site.api, "/v1/policies")["slots"][name].take()
}

/// The stagings and activations in the change log.
fn steps(site: &Site) -> Vec<Value> {
    let changes = get(&site.api, "/v1/changes?topic=policies")["changes"].take();
    let is_step = |change: &&Value| change["kind"] == "staged" || change["kind"] == "activation";
    changes.as_array().unwrap().iter().filter(is_step).map(|change| json!([change["kind"], change["to"]])).collect()
}

/// Writes a build of `ban-strikes` with a `revision`. As with an interpreter, each `build` gives another component.
fn write_build(site: &Site, revision: &str, build: &str) {
    let mut bytes = fs::read(repository_file("host/config/assets/policies/ban-strikes.wasm")).unwrap();
    for (name, text) in [("revision", revision), ("build", build)] {
        bytes.extend([0, (1 + name.len() + text.len()) as u8, name.len() as u8]);
        bytes.extend(name.bytes().chain(text.bytes()));
    }
    fs::write(site.folder.join("rule.wasm"), bytes).unwrap();
}

#[test]
fn a_token_changes_two_slots_of_three_supers_in_one_round_and_only_once() {
    let folder = tempfile::tempdir().unwrap();
    let (sites, _running) = start_group(folder.path(), "");
    let site = &sites[0];
    let _followers = start_followers(site, folder.path(), 1);
    let signing = slot(site, "signing")["active"]["digest"].take();

    // The machine of the job has only the file and the token.
    let job = Site::new(folder.path(), "job");
    fs::write(job.folder.join("ci.token"), site.run_ok(&["operators", "add", "ci", "--role", "admin"])).unwrap();
    let file = format!("{REWARD}{BAN}");
    let run = |options: &[&str]| {
        apply(&job, &file, &[&["--api", sites[1].api.as_str(), "--token-file", "ci.token"], options].concat())
    };

    assert_result(run(&["--check"]), 1, &["the cluster differs from the file in: reward, ban"]);
    let (code, text) = run(&["--yes", "--json"]);
    assert_eq!(code, 0, "{text}");
    let answer: Value = serde_json::Deserializer::from_str(&text).into_iter().next().unwrap().unwrap();
    let round = answer["round"].as_u64().unwrap();

    let changed = [("reward", &answer["slots"][0]["digest"]), ("ban", &answer["slots"][1]["digest"])];
    for (name, digest) in changed {
        assert_eq!(&slot(&sites[1], name)["active"]["digest"], digest, "the command ends when the policy decides");
    }
    for other in &sites {
        wait_for_round(&other.api, round);
        for (name, digest) in changed {
            assert_ne!(&slot_of_round(&other.api, round - 1, name)["policy"], digest);
            assert_eq!(&slot_of_round(&other.api, round, name)["policy"], digest);
        }
    }
    assert_eq!(slot(site, "ban")["active"]["config"], json!({ "ban": 40 }), "a section is the whole policy");
    assert_eq!(slot(site, "signing")["active"]["digest"], signing);

    let before = steps(site);
    assert_result(run(&[]), 0, &["reward   unchanged", "signing  not in the file", "nothing was changed"]);
    assert_result(run(&["--check"]), 0, &["ban      unchanged"]);
    assert_eq!(steps(site), before);
}

#[test]
fn a_dry_run_a_missing_answer_and_one_bad_section_change_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let followers = start_followers(&site, folder.path(), 1);
    let validator = Site::of_validator(folder.path(), "validator-1", &site);
    let _validator = validator.start();
    site.add_validator(&validator);
    seal_record(&followers[0].0, "no JSON");
    wait_for_rounds(&site.api, 2);
    wait_until_paid_again(&site.api, "f-1");
    let before = steps(&site);

    let others = "[policy.signing]\nconfig = { json = true }\n[policy.check]\ncomponent = 'builtin:check-http'\n";
    let lines = [
        "points_per_round: 10 → 12; in ",
        " past rounds: points ",
        "ban: 5 → 40",
        "1 newly refused",
        "a check cannot be tried on the past",
        "note: check: it has no effect, because checks are off",
        "nothing was changed",
    ];
    let all = format!("{REWARD}{BAN}{others}");
    assert_result(apply(&site, &all, &["--dry-run"]), 1, &["concern: signing: "]);
    assert_result(apply(&site, &all, &["--dry-run", "--accept-warnings"]), 0, &lines);

    assert_result(apply(&site, REWARD, &[]), 2, &["no terminal", "Apply the file"]);
    let unpaid = "[policy.reward]\ncomponent = 'builtin:work-share'\n";
    let lines = ["removes ", "points_per_round", "concern: reward: ", "would pay nobody", "--accept-warnings"];
    assert_result(apply(&site, &format!("{unpaid}{BAN}"), &["--yes"]), 1, &lines);
    let foreign = format!("{REWARD}[ban]\nconfig = {{ ban = 40 }}\n");
    assert_result(apply(&site, &foreign, &["--yes"]), 1, &["policies.toml:3", "did you mean [policy.ban]?"]);

    let misspelt = format!("{REWARD}[policy.ban]\nconfig = {{ bann = 40 }}\n");
    let lines = ["policies.toml, [policy.ban]", "bann", "without `component` means builtin:ban-strikes"];
    assert_result(apply(&site, &misspelt, &["--yes"]), 1, &lines);

    let own_config = format!("{}[policy.reward]\nconfig = {{ points_per_round = 10 }}\n", site.config());
    assert_result(apply(&site, &own_config, &["--check"]), 0, &["reward   unchanged", "not compared", "node.role"]);
    assert_eq!(steps(&site), before);
}

#[test]
fn a_setting_that_differs_stops_the_file_until_its_command_has_run() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    wait_for_round(&site.api, 1);
    let before = steps(&site);

    // The policy pays more than the cluster's present limit allows.
    let limit = "[guardrails]\npoints_member = 5_000\n";
    let file = format!("{limit}{}", REWARD.replace("12", "5000"));
    let command = "cluster set guardrails.points_member 5000";
    assert_result(apply(&site, &file, &["--yes"]), 1, &[&format!("`pingward {command}`"), "points: "]);
    let refused = format!("{limit}[policy.reward]\nconfig = {{ unknown = 1 }}\n");
    assert_result(apply(&site, &refused, &["--yes"]), 1, &["not_admitted", command]);
    let enforced = "[checks]\nmode = 'enforce'\n[policy.check]\ncomponent = 'builtin:check-http'\n";
    assert_result(apply(&site, enforced, &["--yes"]), 1, &["cluster set checks.mode enforce", "begin with `observe`"]);
    let only_the_limit = format!("{limit}{}", REWARD.replace("12", "10"));
    assert_result(apply(&site, &only_the_limit, &["--yes"]), 1, &["reward   unchanged", command]);
    assert_result(apply(&site, &only_the_limit, &["--check"]), 1, &["in: guardrails.points_member"]);
    assert_eq!(steps(&site), before);

    site.run_ok(&[command.split(' ').collect(), vec!["--yes"]].concat());
    assert_result(apply(&site, &only_the_limit, &["--check"]), 0, &[]);
    assert_result(apply(&site, &file, &["--yes"]), 0, &["active from round"]);
}

#[test]
fn a_preview_gives_past_rounds_the_limits_that_will_apply() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let _followers = start_followers(&site, folder.path(), 1);
    let file = REWARD.replace("12", "5000");
    assert_result(apply(&site, &file, &["--dry-run"]), 1, &["concern: reward: ", "guardrails.points_member"]);

    site.run_ok(&["cluster", "set", "guardrails.points_member", "5000", "--yes"]);
    let (code, text) = apply(&site, &file, &["--dry-run"]);
    assert!(code == 0 && text.contains(" past round") && !text.contains("fail"), "{text}");
}

#[test]
fn a_fault_in_a_past_round_is_a_concern_although_its_cause_is_gone() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let _followers = start_followers(&site, folder.path(), 1);
    for label in ["tier=gold", "tier=plain"] {
        site.run_ok(&["nodes", "set", "f-1", "--label", label]);
        wait_for_rounds(&site.api, 2);
        wait_until_paid_again(&site.api, "f-1");
    }

    let rules = "[{ labels = { tier = 'gold' }, points = 5000 }, { points = 10 }]";
    let file = format!(
        "[policy.reward]\ncomponent = 'builtin:reward-table'\nconfig = {{ max_points = 5000, rules = {rules} }}\n"
    );
    assert_result(
        apply(&site, &file, &["--yes"]),
        1,
        &[
            "concern: reward: the policy would have failed in round",
            "5000 points",
            "note: reward: the policy asks for `tier=gold`, but no node",
        ],
    );
}

#[test]
fn with_a_notice_period_the_command_ends_when_all_changes_are_scheduled() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "[guardrails]\nnotice_rounds = 100000\n");
    wait_for_round(&site.api, 1);

    // Alone, the first check would need no notice.
    let file = format!("{REWARD}[policy.check]\ncomponent = 'builtin:check-http'\n");
    assert_result(apply(&site, &file, &["--yes"]), 0, &["after the notice period: reward, check"]);
    let round = slot(&site, "reward")["scheduled"]["round"].as_u64().unwrap();
    assert!(round > 100_000 && slot(&site, "check")["scheduled"]["round"] == round);

    let before = steps(&site);
    let scheduled = format!("already scheduled for round {round}");
    assert_result(apply(&site, &file, &["--yes"]), 0, &[&scheduled, "nothing was changed"]);
    assert_result(apply(&site, &file, &["--check"]), 0, &[&scheduled]);
    assert_eq!(steps(&site), before);

    let split = format!("check would still change in round {round}, but without reward");
    let corrected = file.replace("12", "13");
    assert_result(apply(&site, &corrected, &[]), 2, &[&split, "This splits a joint change", "To keep that change"]);

    // The reverted file equals the active policy, but not the scheduled one.
    let reverted = REWARD.replace("12", "10");
    assert_result(apply(&site, &reverted, &["--check"]), 1, &["reward   differs"]);
    let cancels = format!("cancels the change scheduled for round {round}");
    assert_result(apply(&site, &reverted, &[]), 2, &[&cancels, "would stay active", "despite the warning?"]);
    assert_result(apply(&site, &reverted, &["--yes"]), 0, &[]);
    assert_result(apply(&site, &reverted, &["--check"]), 0, &["reward   unchanged"]);
}

#[test]
fn a_section_moves_from_the_config_file_to_a_file_of_policies_without_a_change() {
    let folder = tempfile::tempdir().unwrap();
    let (site, process) = start_super(folder.path(), REWARD);
    wait_for_round(&site.api, 1);
    let before = steps(&site);

    site.edit_config(REWARD, "");
    process.signal(Signal::HUP);
    process.wait_for_line("the reload", |line| line.contains("config file reloaded"));
    wait_for_rounds(&site.api, 3);
    assert_result(apply(&site, REWARD, &["--check"]), 0, &["reward   unchanged"]);
    assert_eq!(steps(&site), before);
}

#[test]
fn approvers_sign_one_build_and_labels_keep_later_builds_from_changing_anything() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    wait_for_round(&site.api, 1);
    let operate = |line: &str| site.run_ok(&line.split(' ').collect::<Vec<_>>());
    let alice = operate("key new alice.key");
    operate(&format!("policy approvers set --threshold 1 alice={} --key alice.key", alice.trim()));

    let file = format!("{REWARD}{}", BAN.replace("builtin:ban-strikes", "rule.wasm"));
    let requested = |build: &str| {
        write_build(&site, "first", build);
        let (code, text) = apply(&site, &file, &["--yes"]);
        assert!(code == 1 && text.contains("not_approved"), "{text}");
        let commands = text.split('`').filter(|part| part.starts_with("pingward policy approve "));
        commands.map(|command| command.replace("pingward ", "").replace("FILE", "alice.key")).collect::<Vec<_>>()
    };

    let commands = requested("a");
    assert_eq!(commands.len(), 2, "{commands:?}");
    operate(&commands[0]);
    assert_eq!(requested("b"), commands[1..], "the approvers are asked for the same build again");
    let reward = slot(&site, "reward");
    assert!(reward["scheduled"].is_null() && reward["active"]["config"]["points_per_round"] == 10, "{reward}");

    operate(&commands[1]);
    write_build(&site, "first", "c");
    assert_result(apply(&site, &file, &["--yes"]), 0, &["by its label `revision`", "active from round"]);
    assert!(commands[1].contains(slot(&site, "ban")["active"]["digest"].as_str().unwrap()));

    assert_result(apply(&site, &file, &[]), 0, &["ban      unchanged", "by its label `revision`"]);
    // The active component has the name and the config of this built-in policy, but no release has shipped it.
    assert_result(apply(&site, BAN, &["--check"]), 1, &["ban      differs"]);
    assert_result(apply(&site, &file.replace("40", "41"), &["--check"]), 1, &["ban      differs"]);
    write_build(&site, "second", "c");
    assert_result(apply(&site, &file, &["--check"]), 1, &["ban      differs"]);
}

#[test]
fn a_new_build_of_the_same_sources_does_not_undo_a_rollback() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    wait_for_round(&site.api, 1);
    let file = BAN.replace("builtin:ban-strikes", "rule.wasm");
    write_build(&site, "first", "a");
    assert_result(apply(&site, &file, &["--yes"]), 0, &["active from round"]);
    site.run_ok(&["policy", "rollback", "ban"]);
    until("the rollback", || slot(&site, "ban")["scheduled"].is_null().then_some(()));

    let before = steps(&site);
    write_build(&site, "first", "b");
    assert_result(apply(&site, &format!("{REWARD}{file}"), &["--yes"]), 1, &["has rolled this policy back"]);
    assert_eq!(steps(&site), before);
    let stage = ["policy", "stage", "ban", "rule.wasm", "--policy-config", "ban = 40", "--activate", "--yes"];
    assert_eq!(run_with_leader(&site.folder, &stage).status.code(), Some(1));

    assert_result(apply(&site, &file, &["--accept-warnings"]), 0, &["active from round"]);
    write_build(&site, "first", "c");
    site.run_ok(&stage);
}

#[test]
fn the_previous_build_does_not_undo_the_cancellation_of_a_newer_one() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    wait_for_round(&site.api, 1);
    let file = BAN.replace("builtin:ban-strikes", "rule.wasm");
    for (sources, build) in [("first", "a"), ("second", "b")] {
        write_build(&site, sources, build);
        assert_result(apply(&site, &file, &["--yes"]), 0, &["active from round"]);
    }

    site.run_ok(&["cluster", "set", "guardrails.notice_rounds", "100000", "--yes"]);
    wait_for_rounds(&site.api, 3);
    write_build(&site, "first", "c");
    assert_result(apply(&site, &file, &["--yes"]), 0, &["after the notice period"]);
    assert!(site.run_ok(&["policy", "rollback", "ban"]).contains("cancelled the activation"));

    for build in ["d", "a"] {
        write_build(&site, "first", build);
        assert_result(apply(&site, &file, &["--yes"]), 1, &["has rolled this policy back"]);
    }
    let rollback = run_with_leader(&site.folder, &["policy", "rollback", "ban", "--yes"]);
    let result = (rollback.status.code().unwrap(), String::from_utf8(rollback.stderr).unwrap());
    assert_result(result, 1, &["has rolled this policy back as its other build sha256:"]);
}

#[test]
fn the_demo_runs_the_same_file() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("policies.toml"), REWARD).unwrap();
    let (_demo, api) = start_demo(folder.path(), "--policies policies.toml --followers 1 --flaky 0 --validators 0");
    wait_for_round(&api, 1);

    let slots = get(&api, "/v1/policies")["slots"].take();
    assert_eq!(slots["reward"]["active"]["config"], json!({ "points_per_round": 12 }));
    assert_eq!(slots["ban"]["active"]["config"]["ban_rounds"], 5, "an omitted slot keeps the demo's policy");
}
