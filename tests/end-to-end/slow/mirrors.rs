//! Types the tutorial `mirrors.md`. Meanwhile three useless members join, Prometheus discovers the pool, and a client
//! of the balancer watches for stale answers.
//!
//! The page uses fixed ports, so its shell has its own network namespace. The test asks everything through that shell.

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;

use cluster::kit::{find_program, in_network_namespace, program, repository, until};
use serde_json::Value;

use crate::manual::{Shell, blocks};

const FRESH: [&str; 3] = ["mirror-1", "mirror-2", "mirror-3"];
/// Members that answer pings, with their options for `join` and the reason why they fail.
const USELESS: [(&str, &str, &str); 3] = [
    ("stale", "--service-port 9004", "30 days behind, limit 6 h"),
    ("empty", "--service-port 9005", "answered 404"),
    ("none", "", "declares no service"),
];

const USELESS_MIRRORS: &str = r#"mkdir www/9004 www/9005
echo $(($(date +%s) - 30 * 86400)) >www/9004/lastsync && echo stale >www/9004/index.html
echo 'server { listen 127.0.0.1:9004; listen 127.0.0.1:9005; root www/$server_port; }' >sites/useless.conf
nginx -p . -c nginx.conf -s reload"#;
const PROMETHEUS: &str = r#"cat >prometheus.yml <<'END'
scrape_configs:
  - job_name: pool
    http_sd_configs: [{ url: "http://127.0.0.1:8080/v1/pool?format=http_sd", refresh_interval: 1s }]
END
prometheus --config.file prometheus.yml --storage.tsdb.path metrics --web.listen-address 127.0.0.1:9090 2>prometheus.log &"#;

/// Reads a URL with a JSON answer; null if there is none.
fn get(shell: &mut Shell, url: &str) -> Value {
    serde_json::from_str(&shell.run_line(&format!("curl -sf 'http://127.0.0.1:{url}'")).1).unwrap_or_default()
}

/// The texts at a JSON pointer in each element of a list, sorted.
fn texts(list: &Value, pointer: &str) -> Vec<String> {
    let all = list.as_array().into_iter().flatten().filter_map(|item| item.pointer(pointer)?.as_str());
    all.map(String::from).collect::<BTreeSet<_>>().into_iter().collect()
}

fn last_round(shell: &mut Shell) -> u64 {
    until("the last round", || get(shell, "8080/v1/pool")["round"].as_u64())
}

fn wait_for_pool(shell: &mut Shell, names: &[&str]) {
    until(&format!("the pool {names:?}"), || {
        (texts(&get(shell, "8080/v1/pool")["entries"], "/name") == names).then_some(())
    });
}

/// The mirrors that answer six requests to the balancer.
fn answering_mirrors(shell: &mut Shell) -> Vec<String> {
    let (_, answers) = shell.run_line("curl -s 'http://127.0.0.1:9000/?[1-6]'");
    answers.lines().map(String::from).collect::<BTreeSet<_>>().into_iter().collect()
}

fn wait_for_balancer(shell: &mut Shell, names: &[&str]) {
    until(&format!("answers of {names:?}"), || (answering_mirrors(shell) == names).then_some(()));
}

fn wait_for_output(shell: &mut Shell, line: &str, expected: &str) {
    until(&format!("`{line}` to print `{expected}`"), || shell.run_line(line).1.contains(expected).then_some(()));
}

fn add_useless_members(shell: &mut Shell) {
    shell.run_ok(USELESS_MIRRORS);
    for (name, options, _) in USELESS {
        shell.run_ok(&format!("pingward join \"$TOKEN\" --dir {name} {options} --rest 127.0.0.1:0 2>{name}.log &"));
    }
    for (name, _, reason) in USELESS {
        wait_for_output(shell, &format!("pingward explain {name}"), reason);
    }
}

/// Asks the balancer without a pause, from the moment at which a mirror broke until two rounds later and beyond.
///
/// The check of the round that is open at the break may be over already. So the next round must drop the mirror, and
/// the reload has until the end of the round after that. Rounds that a busy machine spoils do not count.
fn assert_no_stale_answer_after_two_rounds(shell: &mut Shell, broken: &str) {
    let open = last_round(shell) + 1;
    let key = shell.json(&format!("pingward nodes {broken}"))["node"].clone();
    let (mut seen, mut counted) = (open, 0);
    until("four rounds after the break", || {
        let pool = get(shell, "8080/v1/pool");
        for round in seen + 1..=pool["round"].as_u64()? {
            let is_trusted = !get(shell, &format!("8080/v1/rounds/{round}"))["suspect"].as_bool()?;
            let members = get(shell, &format!("8080/v1/rounds/{round}/members"));
            let has_result = |member: &Value| member["node"] == key && member["checks"]["outcome"] != "unknown";
            counted += u32::from(is_trusted && members["members"].as_array()?.iter().any(has_result));
            seen = round;
        }
        let is_listed = texts(&pool["entries"], "/name").contains(&broken.into());
        assert!(counted < 1 || !is_listed, "{broken} broke in round {open}, and is in the pool after round {seen}");
        let answers = answering_mirrors(shell);
        assert!(answers.iter().all(|name| FRESH.contains(&name.as_str())), "{answers:?}");
        assert!(
            counted < 2 || !answers.contains(&broken.into()),
            "{broken} broke in round {open}, and answers after {seen}"
        );
        (counted >= 4).then_some(())
    });
}

/// The second mirror has no owner.
fn assert_only_fresh_mirrors_with_owners_were_paid(shell: &mut Shell) {
    let rewards = get(shell, "8080/v1/rewards");
    let paid = rewards["rewards"].as_array().unwrap().iter().filter(|row| row["earned"].as_i64() > Some(0));
    assert_eq!(texts(&paid.cloned().collect(), "/name"), ["mirror-1", "mirror-3"]);
}

/// Waits until nginx serves a mirror list with the mirrors on these ports.
fn wait_for_mirror_list(shell: &mut Shell, ports: &[u16]) {
    let expected: BTreeSet<String> =
        ports.iter().map(|port| format!("Server = http://127.0.0.1:{port}/$repo/os/$arch")).collect();
    until(&format!("a mirror list with {ports:?}"), || {
        let (_, list) = shell.run_line("curl -s http://127.0.0.1:9010/mirrorlist");
        let lines: BTreeSet<String> = list.lines().filter(|line| !line.starts_with('#')).map(String::from).collect();
        (lines == expected).then_some(())
    });
}

/// Waits as a reader of the page would, and adds the steps of this test.
fn prepare_for(shell: &mut Shell, line: &str, is_broken: bool) {
    match line {
        _ if line.starts_with("pingward nodes sync") => {
            until("the first round", || get(shell, "8080/v1/pool")["round"].as_u64().filter(|round| *round > 0));
            shell.run_ok(PROMETHEUS);
        }
        _ if line.ends_with("9010/mirrorlist") => wait_for_mirror_list(shell, &[9001, 9002]),
        "pingward pool" => {
            wait_for_pool(shell, &FRESH);
            add_useless_members(shell);
        }
        _ if line.contains("curl") && !is_broken => {
            wait_for_balancer(shell, &FRESH);
            until("Prometheus to discover the fresh mirrors", || {
                let targets = texts(&get(shell, "9090/api/v1/targets")["data"]["activeTargets"], "/labels/instance");
                (targets == ["127.0.0.1:9001", "127.0.0.1:9002", "127.0.0.1:9003"]).then_some(())
            });
        }
        _ if line.contains("curl") => {
            assert_no_stale_answer_after_two_rounds(shell, "mirror-2");
            wait_for_mirror_list(shell, &[9001, 9003]);
        }
        _ if line.starts_with("pingward owner") => {
            wait_for_balancer(shell, &FRESH);
            until("points of the claimed mirror", || {
                (shell.json("pingward nodes mirror-1")["earned"].as_i64() > Some(0)).then_some(())
            });
            assert_only_fresh_mirrors_with_owners_were_paid(shell);
        }
        _ if line.starts_with("kill") => {
            let paid = shell.json("pingward earnings --owner owner.key")["payouts"].take();
            assert!(paid[0]["address"] == "account-1" && paid[0]["amount"].is_string(), "{paid}");
            assert!(shell.run_ok("pingward audit --config super-1/node.toml").contains("confirmed: no difference"));
        }
        _ => {}
    }
}

#[test]
fn the_tutorial_pays_and_balances_only_fresh_mirrors() {
    // All processes end with the shell, because it is the first one of their namespace. The page promises to need no root.
    let bash = in_network_namespace(&["--pid", "--kill-child"], "unshare --map-user=1000 --map-group=1000 bash --norc");
    let tools = ["nginx", "prometheus", "curl"].map(|name| find_program(&[name]));
    let (Some(bash), [Some(nginx), Some(prometheus), Some(_)]) = (bash, tools) else {
        test_support::skip(
            "the tutorial was not typed: it needs user namespaces, and nginx, Prometheus and curl from .ci/install",
        );
        return;
    };
    let (folder, programs) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    for (name, path) in [("pingward", program()), ("nginx", nginx), ("prometheus", prometheus)] {
        symlink(path, programs.path().join(name)).unwrap();
    }
    let mut shell = Shell::start(bash, folder.path(), programs.path());
    shell.run_ok("unset http_proxy all_proxy HTTP_PROXY ALL_PROXY");
    let page = std::fs::read_to_string(repository().join("host/docs/mirrors.md")).unwrap();
    let until_served = page.split("curl -sS").next().unwrap();
    assert!(until_served.lines().filter(|line| line.starts_with("pingward ")).count() <= 6);
    let mut is_broken = false;
    for line in blocks(&page).iter().filter(|block| block.language == "sh").flat_map(|block| &block.lines) {
        prepare_for(&mut shell, line, is_broken);
        if line.starts_with("pingward explain") {
            wait_for_output(&mut shell, line, "3 days behind, limit 6 h");
        } else if line.ends_with('&') {
            // A job must not write into the output of later commands.
            shell.run_ok(&format!("{{ {line} }} >>jobs.log 2>&1"));
        } else if line.starts_with("pingward check") {
            wait_for_output(&mut shell, line, "2 passed, 1 failed");
        } else if line.starts_with("pingward health --wait") {
            // Its own limit would need a quick machine.
            until("a ready super", || (shell.run_line(line).0 == 0).then_some(()));
        } else {
            shell.run_ok(line);
        }
        is_broken |= line.contains("3 * 86400");
    }
    assert!(is_broken, "the page no longer breaks a mirror");
    until("nginx to stop", || (shell.run_line("test -e nginx.pid").0 != 0).then_some(()));
}
