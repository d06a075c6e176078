//! The command `demo`.

use cluster::kit::strikes::{assert_no_strike, is_missed, wait_for_result_of_kill};
use cluster::kit::{
    Process, get, run, run_err, run_ok, start_demo, stretched, try_get, until, wait_for_move, wait_for_round,
    wait_until_paid_again,
};

#[test]
fn demo_shows_ban_return_and_penalty() {
    let folder = tempfile::tempdir().unwrap();
    // A demo that lags gives no strikes, so this one has less work. `.ci/run demo` has the default settings.
    let (mut demo, api) = start_demo(folder.path(), &format!("--validators 1 --interval {}", stretched(2_000)));
    let mut from = 0;
    for word in ["-> warned", "-> suspended", "-> banned", "-> probation", "penalty"] {
        (_, from) = demo.wait_for_line_after(from, word, |line| line.contains(word) && line.contains("follower-"));
    }
    demo.wait_for_line("the payout", |line| line.contains("follower-5, follower-6, follower-7 got the payout"));
    assert_eq!(get(&api, "/v1/payouts/demo")["rows"], 3);
    assert!(get(&api, "/v1/page")["text"].as_str().unwrap().starts_with("Watch follower-8:"));
    type_and_wait(&mut demo, "overclaim follower-5", &["follower-5 claimed 50 more than it earned"]);
    demo.type_line("quit");
    let status = demo.wait_for_exit();
    let printed = demo.printed();
    assert!(status.success(), "{status}\n{}", printed.join("\n"));
    // A slow start adds warnings of the log, which is another stream.
    let first = printed.iter().find(|line| !line.contains(" WARN ")).unwrap();
    assert!(first.contains("http://127.0.0.1:"), "the address comes first: {first}");
    assert!(std::fs::read_dir(folder.path()).unwrap().next().is_none(), "the demo left a file");
}

#[test]
fn demo_with_a_duration_ends_with_a_summary() {
    let folder = tempfile::tempdir().unwrap();
    let arguments = ["demo", "--rest", "127.0.0.1:0", "--validators", "0", "--for", "1"];
    let printed = run_ok(folder.path(), &arguments);
    assert!(printed.lines().last().unwrap().starts_with("summary "), "{printed}");
}

#[test]
fn console_commands_work() {
    let folder = tempfile::tempdir().unwrap();
    let (mut demo, api) = start_demo(folder.path(), "--followers 4 --flaky 0 --validators 1");
    demo.wait_for_line("a round with all followers", |line| line.contains(" up 4,"));
    demo.type_and_expect("help", &["swap"]);
    demo.type_and_expect("dance", &["help"]);
    demo.type_and_expect("kill follower-9", &["follower-9"]);
    demo.type_and_expect("overclaim follower-2", &["shows the penalty"]);
    loop {
        demo.type_and_expect("kill follower-1", &["follower-1"]);
        if wait_for_result_of_kill(&api, "follower-1", is_missed).is_some() {
            break;
        }
        demo.type_and_expect("restart follower-1", &["follower-1"]);
        wait_until_paid_again(&api, "follower-1");
    }
    wait_for_move(&api, "follower-1", "suspended");
    demo.type_and_expect("restart follower-1", &["follower-1"]);
    let before = get(&api, "/v1/policies")["slots"]["ban"]["active"]["digest"].clone();
    demo.type_and_expect("swap ban nothing.wasm", &["nothing.wasm"]);
    demo.type_and_expect(
        r#"swap ban builtin:ban-strikes {"warn":5,"suspend":6,"ban":7,"ban_rounds":3}"#,
        &["ban", "round"],
    );
    until("the new policy to be active", || {
        (get(&api, "/v1/policies")["slots"]["ban"]["active"]["digest"] != before).then_some(())
    });
    // Killing a super causes no strikes, and its data is preserved.
    let round = get(&api, "/v1/status")["round"].as_u64().unwrap();
    demo.type_and_expect("kill super-1", &["super-1"]);
    demo.type_and_expect("restart super-1", &["super-1"]);
    wait_for_round(&api, round + 4);
    for name in ["follower-2", "follower-3", "follower-4"] {
        assert_no_strike(&api, name, round..);
    }
    demo.type_line("quit");
    assert!(demo.wait_for_exit().success());
}

#[test]
fn a_typed_reading_is_paid_until_it_is_removed() {
    let folder = tempfile::tempdir().unwrap();
    let options = "--followers 1 --flaky 0 --validators 0";
    let (mut demo, api) = start_demo(folder.path(), options);
    demo.wait_for_line("a round with the follower", |line| line.contains(" up 1,"));
    let wait_for_reason = |reason: &str| {
        until(reason, || get(&api, "/v1/nodes/follower-1/explain").to_string().contains(reason).then_some(()));
    };

    demo.type_and_expect("reading super-1 temp=1", &["reports no readings"]);
    type_and_wait(&mut demo, "reading follower-1 temp=-3.5", &["reports temp = -3.5", "readings.names = temp"]);
    type_and_wait(&mut demo, "swap reward builtin:reward-readings", &["decides from round"]);
    wait_for_reason("reported plausible readings");

    demo.type_line("reading follower-1 temp=none");
    wait_for_reason("reported no reading `temp`");
}

/// Types a command, and waits for lines with these texts, in any order.
fn type_and_wait(demo: &mut Process, typed: &str, wanted: &[&str]) {
    let from = demo.printed().len();
    demo.type_line(typed);
    for text in wanted {
        demo.wait_for_line_after(from, &format!("`{text}` after `{typed}`"), |line| line.contains(text));
    }
}

#[test]
fn the_pool_follows_break_and_repair_also_for_a_guest() {
    let folder = tempfile::tempdir().unwrap();
    let never_ban = r#"ban={"warn":1,"suspend":900,"ban":901}"#;
    let (mut demo, api) =
        start_demo(folder.path(), &format!("--followers 3 --flaky 0 --validators 0 --policy-config {never_ban}"));
    let wait_for_pool = |wanted: &[&str]| {
        until(&format!("the pool {wanted:?}"), || {
            let pool = try_get(&api, "/v1/pool")?;
            let mut names: Vec<_> = pool["entries"].as_array()?.iter().filter_map(|one| one["name"].as_str()).collect();
            names.sort_unstable();
            (names == wanted).then_some(())
        });
    };
    wait_for_pool(&["follower-1", "follower-2", "follower-3"]);

    let failure = "follower-2 failed: 3 days behind, limit 6 h";
    type_and_wait(&mut demo, "break follower-2", &[failure, "removed follower-2", "follower-2 good -> warned"]);
    wait_for_pool(&["follower-1", "follower-3"]);
    let node = get(&api, "/v1/nodes?name=follower-2")["nodes"][0].take();
    assert!(node["connected"] == true && node["in_pool"] == false, "{node}");
    let history = get(&api, "/v1/nodes/follower-2/rounds");
    let failed = history["rounds"].as_array().unwrap().iter().filter(|round| round["failed_check"] == true);
    assert_eq!(failed.map(|round| round["points"].as_i64().unwrap()).max(), Some(0), "{history}");
    type_and_wait(&mut demo, "pool", &["no: 3 days behind, limit 6 h"]);
    type_and_wait(&mut demo, "explain follower-2", &["more: pingward explain follower-2"]);
    type_and_wait(&mut demo, "break follower-2", &["is broken already"]);
    type_and_wait(&mut demo, "break super-1", &["super-1 has no mirror"]);
    type_and_wait(&mut demo, "repair follower-2", &["follower-2 passed", "added follower-2"]);

    // A follower without a service would fail the enforced check, if the demo gave it no mirror.
    let admin = demo.wait_for_line("the operator's token", |line| line.contains("token is "));
    std::fs::write(folder.path().join("admin.token"), admin.rsplit(' ').next().unwrap()).unwrap();
    let token = run_ok(folder.path(), &["token", "create", "follower", "--api", &api, "--token-file", "admin.token"]);
    let _guest =
        Process::start("guest", folder.path(), &["join", token.trim(), "--dir", "guest", "--rest", "127.0.0.1:0"]);
    wait_for_pool(&["follower-1", "follower-2", "follower-3", "guest"]);
    type_and_wait(&mut demo, "break guest", &["guest failed: 3 days behind", "removed guest"]);
    demo.type_line("quit");
    assert!(demo.wait_for_exit().success());
}

#[test]
fn listed_mirrors_have_a_country_and_follow_the_options_of_the_next_run() {
    let folder = tempfile::tempdir().unwrap();
    let start = |listed| {
        start_demo(folder.path(), &format!("--followers 2 --flaky 0 --validators 0 --data-dir data --listed {listed}"))
    };
    let wait_for_german = |api: &str, wanted: &[&str]| {
        until(&format!("the mirrors {wanted:?}"), || {
            let pool = try_get(api, "/v1/pool?label=country=de")?;
            let mut names: Vec<_> = pool["entries"].as_array()?.iter().filter_map(|one| one["name"].as_str()).collect();
            names.sort_unstable();
            (names == wanted).then_some(())
        });
    };
    let (mut demo, api) = start(3);
    wait_for_german(&api, &["mirror-1", "mirror-3"]);
    until("the page to group by country", || (get(&api, "/v1/page")["group_by"] == "country").then_some(()));
    type_and_wait(&mut demo, "kill mirror-1", &["runs no node"]);
    type_and_wait(&mut demo, "break mirror-1", &["mirror-1 failed: 3 days behind", "removed mirror-1"]);
    demo.type_line("quit");
    assert!(demo.wait_for_exit().success());

    let (_demo, api) = start(1);
    wait_for_german(&api, &["mirror-1"]);
}

#[test]
fn policy_config_applies_from_the_start_and_is_checked_before() {
    let folder = tempfile::tempdir().unwrap();
    let invalid = ["demo", "--rest", "127.0.0.1:0", "--policy-config", r#"ban={"warn":9,"suspend":3}"#];
    let output = run(folder.path(), &invalid);
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && text.contains("warn"), "{text}");
    assert!(output.stdout.is_empty(), "the demo started");
    let valid = r#"ban={"ban":7,"ban_rounds":3,"suspend":6,"warn":5}"#;
    let (mut demo, api) =
        start_demo(folder.path(), &format!("--followers 1 --flaky 0 --validators 0 --policy-config {valid}"));
    let active = until("the ban policy", || {
        let active = try_get(&api, "/v1/policies")?["slots"]["ban"]["active"].take();
        active.is_object().then_some(active)
    });
    assert!(active["config"]["warn"] == 5 && active["config"]["ban"] == 7, "{active}");
    demo.type_line("quit");
    assert!(demo.wait_for_exit().success());
}

#[test]
fn port_in_use_is_reported_with_a_hint() {
    let folder = tempfile::tempdir().unwrap();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let (code, text) = run_err(folder.path(), &["demo", "--rest", &address, "--for", "1"]);
    assert_eq!(code, 1);
    assert!(text.contains(&address) && text.contains("--rest"), "{text}");
}
