//! Tests of policies that need many followers, many rounds or much compiling.

use cluster::kit::ban_policy::{active_digest, check_faults, policy_config, policy_of_round, set_policy};
use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{
    Process, Site, get, get_round, last_round, program, repository_file, run_err, start_demo, start_followers,
    stretched, try_get, until, wait_for_round,
};
use guests::bombs;
use rustix::process::Signal;
use serde_json::Value;

#[test]
fn expensive_component_is_rejected_while_rounds_continue() {
    let folder = tempfile::tempdir().unwrap();
    let good = policy_config("builtin:ban-strikes", "{ warn = 1, suspend = 2, ban = 3, ban_rounds = 6 }");
    let site =
        Site::of_super(folder.path(), "super-1", 1_000, &format!("ping_timeout_ms = {}\n{good}", stretched(500)));
    let process = site.start();
    let _followers = start_followers(&site, folder.path(), 2);
    let running = active_digest(&site.api);
    // One component needs much time to compile, the other one much memory.
    std::fs::write(site.folder.join("slow.wasm"), bombs::one_huge_function(400_000)).unwrap();
    std::fs::write(site.folder.join("large.wasm"), bombs::loops_of_variables(1_000, 40_000)).unwrap();
    let (first, from) = (last_round(&site.api), process.printed().len());
    set_policy(&site, &policy_config("slow.wasm", "{}"));
    process.signal(Signal::HUP);
    // On a busy machine, the compiler may hit the timeout first.
    process.wait_for_line_after(from, "why the component is rejected", |line| {
        let ended = line.contains("compiling it needs more than ") || line.contains("compiling it timed out after ");
        ended && line.contains("fewer and smaller functions")
    });
    let last = last_round(&site.api) + 1;
    wait_for_round(&site.api, last);
    assert!(last > first + 1, "the component did not take long enough to compile");
    assert_eq!(active_digest(&site.api), running);
    for name in ["f-1", "f-2"] {
        assert_no_strike(&site.api, name, ..);
    }
    // The commands for authors have the same limits.
    let (code, text) = run_err(&site.folder, &["policy", "check", "large.wasm"]);
    assert!(code == 1 && text.contains("compile: compiling it needs more than 1024 MiB of memory"), "{text}");
}

#[test]
fn policies_run_under_a_limit_on_the_address_space() {
    let folder = tempfile::tempdir().unwrap();
    // A child process compiles this component, and the super itself compiles the builtin reward policy.
    let component = repository_file("plugins/prebuilt/cookbook/cosmos-window-c.wasm");
    let site = Site::of_super(folder.path(), "super-1", 500, &policy_config(&component, "{}"));
    let mut limited = std::process::Command::new("sh");
    limited.args(["-c", "ulimit -v 4000000 && exec \"$0\" run"]).arg(program());
    let _process = Process::spawn(&site.name, &site.folder, &mut limited, std::process::Stdio::piped());
    until("the super to be ready", || try_get(&site.api, "/readyz"));
    let _followers = start_followers(&site, folder.path(), 1);
    let ban = &get(&site.api, "/v1/policies")["slots"]["ban"];
    assert_eq!((ban["active"]["name"].as_str(), ban["faults_total"].as_u64()), (Some("cosmos-window-c"), Some(0)));
}

#[test]
fn a_node_with_too_few_open_files_names_the_limit() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "");
    for node in [&Site::of_follower(folder.path(), "home", &site), &site] {
        let mut limited = std::process::Command::new("sh");
        limited.args(["-c", "ulimit -n 32 && exec \"$0\" run"]).arg(program());
        let output = limited.current_dir(&node.folder).output().unwrap();
        let text = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success(), "{text}");
        assert!(text.contains("a limit of 32 open files") && text.contains("LimitNOFILE="), "{text}");
    }
}

/// `cargo test` has the same cases with fewer followers and fewer kinds of fault.
mod long {
    use super::*;

    #[test]
    fn policy_change_with_two_hundred_followers_loses_no_ping_and_no_stream() {
        let folder = tempfile::tempdir().unwrap();
        let (mut demo, api) = start_demo(
            folder.path(),
            &format!("--followers 200 --flaky 0 --validators 0 --interval {}", stretched(4_000)),
        );
        let all_up = |number: u64| {
            let round = get_round(&api, number);
            (round["up"].as_u64(), round["down"].as_u64(), round["unknown"].as_u64())
        };
        // On a busy machine the super is late at times, and some members are unknown then. So the change is repeated
        // until all its rounds are complete. No member may be down in any of them.
        let mut ban_rounds = 3;
        until("a change of the policy without unknown members", || {
            let start = until("all 200 followers to be up", || {
                Some(last_round(&api)).filter(|last| *last > 0 && all_up(*last).0 == Some(200))
            });
            let before = active_digest(&api);
            ban_rounds += 1;
            let config = format!(r#"{{"warn":5,"suspend":6,"ban":7,"ban_rounds":{ban_rounds}}}"#);
            demo.type_line(&format!("swap ban builtin:ban-strikes {config}"));
            until("the new policy", || (active_digest(&api) != before).then_some(()));
            let end = last_round(&api) + 3;
            wait_for_round(&api, end);
            let digests: Vec<Value> = (start..=end).map(|number| policy_of_round(&api, number)).collect();
            let changes = digests.windows(2).filter(|pair| pair[0] != pair[1]).count();
            assert_eq!(changes, 1, "the policy must change once: {digests:?}");
            let rounds: Vec<_> = (start..=end).map(all_up).collect();
            assert!(rounds.iter().all(|(_, down, _)| *down == Some(0)), "{rounds:?}");
            rounds.iter().all(|round| *round == (Some(200), Some(0), Some(0))).then_some(())
        });
        let nodes = get(&api, "/v1/nodes?limit=1000");
        assert!(nodes["nodes"].as_array().unwrap().iter().all(|node| node["connected"] == true));
        demo.type_line("quit");
        assert!(demo.wait_for_exit().success());
    }

    #[test]
    fn no_other_kind_of_fault_does_harm_until_the_rollback() {
        check_faults(&[
            ("loop", "fuel", "fuel"),
            ("grow", "memory", "memory"),
            ("recurse", "stack", "stack"),
            ("refuse", "refused", "it does not want to"),
        ]);
        // The policy fails only in a cluster's first 100 rounds.
        check_faults(&[("log", "log", "log"), ("length", "length", "memory"), ("huge", "output", "bytes")]);
    }
}
