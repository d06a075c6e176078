//! What the guide promises to owners and operators holds at each of three supers, with the default policies and
//! guardrails.

use std::fs;
use std::net::Ipv4Addr;

use cluster::kit::{
    Content, Process, Site, Website, find_leader, get, if_present, last_round, member_key, replace_super, run, run_err,
    seal_record, start_followers, start_group, try_get, until, wait_for_move, wait_for_round, wait_for_rounds,
    wait_until_paid, wait_until_paid_again,
};
use rustix::process::Signal;
use serde_json::Value;

const CHECKS: &str = "[checks]\nmode = \"enforce\"\nallow_networks = [\"127.0.0.1\"]\n\
                      [policy.check]\ncomponent = \"builtin:check-http\"\nconfig = { path = \"/status\" }\n";
/// All supers append to one file.
const ALERT_HOOK: &str = "[notify]\nkinds = [\"alert\", \"resolved\"]\ncommand = [\"tee\", \"-a\", \"../heard\"]\n";
const LISTED: [&str; 3] = ["a", "b", "c"];

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn node(site: &Site, name: &str) -> Value {
    get(&site.api, &format!("/v1/nodes/{name}"))
}

/// The rows of a node's history in which its check failed.
fn failed_rounds(site: &Site, name: &str) -> Vec<Value> {
    rounds_of(site, name).into_iter().filter(|round| round["failed_check"] == true).collect()
}

fn rounds_of(site: &Site, name: &str) -> Vec<Value> {
    let (mut rounds, mut after) = (Vec::new(), "0".to_owned());
    loop {
        let page = get(&site.api, &format!("/v1/nodes/{name}/rounds?after={after}"));
        rounds.extend_from_slice(page["rounds"].as_array().unwrap());
        let Some(next) = page["next"].as_str() else { return rounds };
        next.clone_into(&mut after);
    }
}

/// Runs a command in a follower's folder, and sends it to a super.
#[track_caller]
fn ask(follower: &Site, to: &Site, line: &str) -> String {
    follower.run_ok(&words(&format!("{line} --api {}", to.api)))
}

/// Like [`ask`], for a command that must fail. Returns its error.
#[track_caller]
fn refusal(follower: &Site, to: &Site, line: &str) -> String {
    run_err(&follower.folder, &words(&format!("{line} --api {}", to.api))).1
}

#[test]
fn no_super_lets_a_point_be_paid_twice_or_to_a_thief() {
    let folder = tempfile::tempdir().unwrap();
    let (supers, _running) = start_group(folder.path(), "");
    let (follower, process) = start_followers(&supers[0], folder.path(), 1).remove(0);

    compensate_a_new_line_at_each_super(&supers);
    claim_all_and_object_during_a_ban(&supers, &follower);
    claim_only_with_the_owner_key(&supers, &follower);

    ask(&follower, &supers[2], "retire --node f-1 --owner-key owner.key --yes");
    process.kill();
    for site in &supers {
        // Without its data, the follower must learn of its retirement from this super.
        fs::remove_dir_all(follower.folder.join("data")).unwrap();
        follower.configure("follower", std::slice::from_ref(&site.grpc));
        let error = run_err(&follower.folder, &["run"]).1;
        assert!(error.contains("the owner has retired this node"), "{error}");
    }
}

fn compensate_a_new_line_at_each_super(supers: &[Site; 3]) {
    wait_for_round(&supers[0].api, 3);

    let mut file = String::from("node,points,round,reason\n");
    for (round, site) in (1..).zip(supers) {
        let points = 1_000 * round;
        file += &format!("f-1,{points},{round},banned by mistake\n");
        fs::write(site.folder.join("lost.csv"), &file).unwrap();

        let printed = site.run_ok(&words("compensate lost.csv --yes"));
        assert!(printed.contains(&format!("paid {points} points in 1 line")), "{printed}");
    }
}

/// A banned node earns nothing, so the later claims find no points.
fn claim_all_and_object_during_a_ban(supers: &[Site; 3], follower: &Site) {
    let [first, second, third] = supers;
    first.run_ok(&words("bans add f-1 --for 1h --reason test"));
    ask(follower, second, "object --reason unfair --key node.key");
    wait_for_rounds(&second.api, 2);

    ask(follower, first, "claim --yes --amount all --key node.key");
    for site in supers {
        let error = refusal(follower, site, "claim --yes --amount all --key node.key");
        assert!(error.contains("[nothing_to_pay]"), "{error}");
        assert_eq!(get(&site.api, "/v1/rewards?keys=f-1")["rewards"][0]["penalties"], 0);
        assert_eq!(node(site, "f-1")["standing"], "banned");
    }

    third.run_ok(&words("objections accept f-1 --reason sorry"));
    wait_until_paid(&first.api, "f-1");
}

fn claim_only_with_the_owner_key(supers: &[Site; 3], follower: &Site) {
    let owner = follower.run_ok(&words("key new owner.key"));
    ask(follower, &supers[0], "owner set --key node.key --owner-key owner.key --yes");
    ask(follower, &supers[1], "owner payout-address account-1 --owner-key owner.key");

    // The thief signs offline, so that the supers refuse the request, and not the command.
    let cluster = get(&supers[0].api, "/v1/status")["cluster"].take();
    let offline = format!("--key node.key --cluster {} --sign-only", cluster.as_str().unwrap());
    let thefts = ["claim --yes --amount all", "owner payout-address account-2", "retire --yes"];
    for (number, theft) in thefts.iter().enumerate() {
        follower.run_ok(&words(&format!("{theft} {offline} theft-{number}.json")));
        for site in supers {
            let error = refusal(follower, site, &format!("submit theft-{number}.json --yes"));
            assert!(error.contains("[wrong_signer]"), "{theft}: {error}");
        }
    }
    assert!(supers[2].run_ok(&["nodes", "f-1", "--json"]).contains("account-1"));

    ask(follower, &supers[0], "claim --owner-key owner.key --amount 5 --node f-1 --sign-only claim.json");
    for site in supers {
        ask(follower, site, "submit claim.json --yes");
        assert_eq!(get(&site.api, &format!("/v1/accounts/{}", owner.trim()))["wallet"], 5);
    }
}

#[test]
fn a_replacement_that_does_not_know_the_leader_makes_the_network_healthy_again() {
    let folder = tempfile::tempdir().unwrap();
    let (supers, mut running) = start_group(folder.path(), "");
    let leader = find_leader(&supers);
    let lost = (leader + 1) % 3;
    let working = &supers[(leader + 2) % 3];
    let _follower = start_followers(working, folder.path(), 1);
    let wait_for_status =
        |text: &str| until(text, || Some(working.run_ok(&["status"])).filter(|status| status.contains(text)));

    running.remove(lost).kill();
    wait_for_status("The network is degraded: the supers tolerate no failure");
    wait_for_status("2 of 3 answer; tolerates no failure");

    let _replacement = replace_super(&supers[lost], working);
    until("three voters", || {
        let status = try_get(&supers[lost].api, "/v1/status")?;
        (status["voters"] == 3 && status["voters_answering"] == 3).then_some(())
    });
    wait_for_status("The network is healthy");
}

#[test]
fn a_decision_at_one_super_binds_the_others() {
    let folder = tempfile::tempdir().unwrap();
    let (supers, running) = start_group(folder.path(), "");
    let [first, second, third] = &supers;
    let (follower, _follower) = start_followers(first, folder.path(), 1).remove(0);

    let token = first.run_ok(&words("operators add dana --role admin"));
    fs::write(follower.folder.join("dana.token"), &token).unwrap();
    for site in &supers {
        let list = ask(&follower, site, "operators list --json --token-file dana.token");
        assert!(list.contains("dana") && !list.contains(token.trim()), "{list}");
    }
    ask(&follower, second, "operators revoke dana --reason left --yes --token-file dana.token");
    for site in &supers {
        let error = refusal(&follower, site, "cluster page --title Mine --token-file dana.token");
        assert!(error.contains("[bad_token]"), "{error}");
    }

    third.run_ok(&words("cluster set cluster.admission invited"));
    for site in &supers {
        let stranger = Site::of_follower(folder.path(), &format!("stranger-of-{}", site.name), site);
        stranger.start().wait_for_line("the refusal", |line| line.contains("not_invited"));
        assert_eq!(member_key(&site.api, &stranger.name), None);
    }

    let validator = Site::of_validator(folder.path(), "validator", second);
    let signing = validator.start();
    signing.wait_for_line("the refusal", |line| line.contains("is not in the set"));
    fs::write(follower.folder.join("early.txt"), "early").unwrap();
    let error = refusal(&follower, &follower, "record submit early.txt --key node.key");
    assert!(error.contains("[no_validators]"), "{error}");
    third.add_validator(&validator);
    seal_record(&validator, "in time");

    // Only the follower is judged.
    wait_until_paid_again(&first.api, "f-1");
    for (path, rows) in [("/v1/followers/queue", "queue"), ("/v1/rewards", "rewards")] {
        let page = get(&first.api, path);
        assert!(page[rows].as_array().unwrap().iter().all(|row| row["name"] == "f-1"), "{page}");
    }

    second.add_config("[policy.ban]\nconfig = { warn = 4 }\n");
    running[1].signal(Signal::HUP);
    for (site, reason) in [(second, "is above `suspend`"), (first, "of super-2 has not applied")] {
        until(&format!("`{reason}` in the status of {}", site.name), || {
            let status = String::from_utf8(run(&site.folder, &words("status --config node.toml")).stdout).unwrap();
            status.find(reason)
        });
    }
}

#[test]
fn a_failing_service_earns_nothing_and_a_broken_check_leaves_the_mirror_list() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (supers, _running) = start_group(folder, &format!("{CHECKS}{ALERT_HOOK}"));
    let site = &supers[1];

    let files = folder.join("files");
    let server = Website::new(Content::Files(files.clone())).start(Ipv4Addr::LOCALHOST);
    let mut list = String::from("id,url\n");
    for name in LISTED {
        fs::create_dir_all(files.join(name)).unwrap();
        fs::write(files.join(name).join("status"), "").unwrap();
        list += &format!("{name},http://{}/{name}/\n", server.address);
    }
    fs::write(site.folder.join("list.csv"), list).unwrap();
    site.run_ok(&words("nodes sync list.csv --yes"));

    let follower = Site::of_follower(folder, "mine", site);
    let service = Website::new(Content::Files(follower.folder.clone())).start(Ipv4Addr::LOCALHOST);
    fs::write(follower.folder.join("status"), "").unwrap();
    follower.add_config(&format!("[service]\nport = {}\n", service.address.port()));
    let _follower = follower.start();
    wait_until_paid(&site.api, "mine");

    let apis = supers.each_ref().map(|site| format!("--api {}", site.api)).join(" ");
    let _watch = Process::start("watch", folder, &words(&format!("pool watch --format urls --out-file urls {apis}")));
    let listed_mirrors = || {
        let text = if_present(fs::read_to_string(folder.join("urls"))).unwrap_or_default();
        text.lines().filter(|line| line.starts_with("http")).count()
    };
    until("the listed mirrors in the file", || (listed_mirrors() >= LISTED.len()).then_some(()));

    fail_until_banned(site, &follower);

    // Without an owner, a listed node earns nothing in the rounds in which it is up.
    for name in LISTED {
        until("a passed round", || rounds_of(site, name).into_iter().find(|round| round["presence"] == "up"));
        assert_eq!(node(site, name)["earned"], 0);
    }

    let broken = r#"{"path":"/missing"}"#;
    site.run_ok(&["policy", "stage", "check", "--policy-config", broken, "--activate", "--accept-warnings"]);
    for name in LISTED {
        // That many failures would suspend a node that had no other excuse than the first two.
        until("five failed checks", || (failed_rounds(site, name).len() >= 5).then_some(()));
    }
    assert_ne!(listed_mirrors(), 0);

    let kinds = until("an alert about the check", || {
        let heard = if_present(fs::read_to_string(folder.join("heard")))?;
        // A hook may still be writing the last message.
        let messages = serde_json::Deserializer::from_str(&heard).into_iter::<Value>().map_while(Result::ok);
        let notifications = messages.flat_map(|message| message["notifications"].as_array().unwrap().clone());
        let kinds: Vec<_> = notifications.map(|notification| notification["kind"].clone()).collect();
        (!kinds.is_empty()).then_some(kinds)
    });
    assert!(kinds.iter().all(|kind| kind == "alert" || kind == "resolved"), "{kinds:?}");
}

fn fail_until_banned(site: &Site, follower: &Site) {
    fs::remove_file(follower.folder.join("status")).unwrap();
    // Two rounds can be open, whose checks may have passed already.
    let last_passable = last_round(&site.api) + 2;
    wait_for_move(&site.api, "mine", "banned");

    for round in rounds_of(site, "mine").iter().filter(|round| round["round"].as_u64() > Some(last_passable)) {
        assert!(round["presence"] != "up" && round["points"].as_i64() < Some(1), "{round}");
    }

    // The excuse lasts two rounds, although several supers check the service in each. An excused round has no presence.
    let failed = failed_rounds(site, "mine");
    assert!(failed[..2].iter().all(|round| round["presence"].is_null()), "{failed:?}");

    // `pool watch` drops a node that is no candidate even from its last list.
    let pool = get(&site.api, "/v1/pool");
    let key = node(site, "mine")["node"].take();
    assert!(pool["candidates"].as_array().unwrap().iter().all(|candidate| candidate["node"] != key), "{pool}");
}
