//! Followers recover from lifted bans, moved supers and outages without any action of their owners.

use cluster::kit::strikes::{LENIENT, assert_no_strike, kill_until};
use cluster::kit::{
    Site, find_member, free_address, free_port, get, last_round, repository, request, run, run_err, start_group,
    start_super, until, wait_for_more_than, wait_for_round, wait_for_rounds, wait_for_standing, wait_until_paid_again,
};
use rustix::process::Signal;

#[test]
fn follower_returns_automatically_after_a_lifted_ban() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let follower = Site::of_follower(folder.path(), "victim", &site);
    let process = follower.start();
    wait_until_paid_again(&site.api, "victim");
    // If nobody lifted the ban, it would last much longer than this test.
    site.run_ok(&["bans", "add", "victim", "--rounds", "100000", "--reason", "a mistake"]);
    process.wait_for_line("that it is banned", |line| line.contains("refused") && line.contains("a mistake"));
    wait_for_rounds(&site.api, 6);
    let refusals =
        process.printed().iter().filter(|line| line.contains("a mistake") && line.contains("refused")).count();
    assert_eq!(refusals, 1, "repeated rejections must be logged only once");
    site.run_ok(&["bans", "lift", "victim", "--reason", "it was the power"]);
    wait_until_paid_again(&site.api, "victim");
    wait_for_standing(&site.api, "victim", "good");
}

#[test]
fn owner_learns_why_the_health_command_or_the_service_fails() {
    let folder = tempfile::tempdir().unwrap();
    let checks = "[checks]\nmode = \"observe\"\nallow_networks = [\"127.0.0.1\"]\n\
                  [policy.check]\ncomponent = \"builtin:check-tcp\"\n";
    let (site, _super) = start_super(folder.path(), &format!("{checks}{LENIENT}"));
    let (follower, port) = (Site::of_follower(folder.path(), "mirror", &site), free_port());
    let service =
        format!("[service]\nport = {port}\n[follower]\nhealth_command = [\"cat\", \"ok\"]\nhealth_interval_ms = 100\n");
    follower.edit_config("[follower]\n", &service);
    let (process, ok) = (follower.start(), follower.folder.join("ok"));
    process.wait_for_line("why it waits", |line| line.contains("not connecting") && line.contains("code 1: cat"));
    std::fs::write(&ok, "812").unwrap();
    wait_until_paid_again(&site.api, "mirror");

    let refused = format!("connection refused on port {port} (super-1)");
    process.wait_for_line("the super's reason", |line| line.contains(&refused));
    until("the same findings from `doctor`", || {
        let findings = follower.doctor();
        (findings.contains("its data is 812") && findings.contains("hint: start the service")).then_some(())
    });
    let _service = std::net::TcpListener::bind(("127.0.0.1", port)).unwrap();
    until("the check to pass", || (get(&follower.api, "/v1/status")["checks"]["outcome"] == "passed").then_some(()));

    std::fs::remove_file(&ok).unwrap();
    process.wait_for_line("that it is silent", |line| line.contains("answering no pings"));
    until("`health` to fail", || (!run(&follower.folder, &["health"]).status.success()).then_some(()));
    assert!(run_err(&follower.folder, &["health"]).1.contains("the health command exited with code 1"));
    until("a miss", || find_member(&site.api, "mirror").filter(|m| m["presence"] == "down" && m["connected"] == true));
    std::fs::write(&ok, "").unwrap();
    wait_until_paid_again(&site.api, "mirror");
}

#[test]
fn duplicate_key_is_reported_and_one_machine_stays_connected() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let first = Site::of_follower(folder.path(), "first", &site);
    let first_process = first.start();
    wait_until_paid_again(&site.api, "first");
    let copy = Site::of_follower(folder.path(), "copy", &site);
    copy.edit_config("name = \"copy\"", "name = \"first\"");
    std::fs::copy(first.folder.join("node.key"), copy.folder.join("node.key")).unwrap();
    let copy_process = copy.start();
    let reports_duplicate = |line: &str| line.contains("the same key") && line.contains("connects from 127.0.0.1:");
    first_process.wait_for_line("that there is another machine", reports_duplicate);
    copy_process.wait_for_line("that there is another machine", reports_duplicate);
    _super
        .wait_for_line("that two machines use one key", |line| line.contains("two machines connect with the same key"));
    let shown = until("the other machine", || find_member(&site.api, "first").filter(|m| m["same_key"].is_string()));
    assert!(shown["same_key"] == "hidden" || shown["same_key"].as_str().unwrap().starts_with("127.0.0.1:"), "{shown}");
    for site in [&first, &copy] {
        assert_only_a_token_shows_the_other_machine(site);
    }
    // One of the two keeps its stream and is paid. A pause of the machine can cost it several rounds, but no strike.
    wait_for_rounds(&site.api, 4);
    let before = find_member(&site.api, "first").unwrap()["earned"].as_i64().unwrap();
    let from = last_round(&site.api);
    wait_for_round(&site.api, from + 4);
    wait_for_more_than(&site.api, "first", before);
    assert_no_strike(&site.api, "first", from + 1..);
}

/// The console shows what these routes return.
fn assert_only_a_token_shows_the_other_machine(site: &Site) {
    let token = std::fs::read_to_string(site.folder.join("data/admin.token")).unwrap();
    let read = |path: &str, token: &str| {
        let header = [("authorization", &*format!("Bearer {}", token.trim()))];
        request(&site.api, "GET", path, if token.is_empty() { &[] } else { &header }, b"").unwrap().text
    };

    let address = until("the address", || {
        let status = read("/v1/status", &token);
        let (_, rest) = status.split_once("connects from 127.0.0.1:")?;
        Some(format!("127.0.0.1:{}", rest.split(|c: char| !c.is_ascii_digit()).next()?))
    });
    until("the address in `status`", || site.run_ok(&["status", "--json"]).contains(&address).then_some(()));

    let mut public = vec![until("the warning", || Some(read("/v1/status", "")).filter(|it| it.contains("same key")))];
    public.extend(["/readyz", "/metrics", "/"].map(|path| read(path, "")));
    public.push(read("/v1/status", "a-token-of-another-node"));
    public.push(read("/v1/events?recent=100&follow=false", ""));
    assert!(public.iter().all(|text| !text.contains(&address)), "{address}: {public:#?}");
}

#[test]
fn a_follower_with_private_reads_names_no_super_in_its_readiness() {
    let folder = tempfile::tempdir().unwrap();
    let absent = Site::new(folder.path(), "absent");
    let follower = Site::of_follower(folder.path(), "private", &absent);
    follower.add_config("[rest]\npublic = false\n");
    let _follower = follower.start();

    until("the failure", || {
        let status = run(&follower.folder, &["status", "--json"]).stdout;
        serde_json::from_slice::<serde_json::Value>(&status).ok()?["failed"].as_str().map(drop)
    });
    let ready = request(&follower.api, "GET", "/readyz", &[], b"").unwrap();
    assert!(ready.status == 503 && !ready.text.contains(&absent.grpc), "{}", ready.text);
}

#[test]
fn follower_finds_a_moved_super_through_the_bootstrap_node() {
    let folder = tempfile::tempdir().unwrap();
    let (mut site, process) = start_super(folder.path(), "");
    let bootstrap = Site::new(folder.path(), "bootstrap");
    bootstrap.configure("bootstrap", std::slice::from_ref(&site.grpc));
    let bootstrap_process = bootstrap.start();
    let follower = Site::of_follower(folder.path(), "guest", &site);
    follower.edit_config(&format!("supers = [\"{}\"]", site.grpc), &format!("bootstrap = [\"{}\"]", bootstrap.grpc));
    let _follower = follower.start();
    wait_until_paid_again(&site.api, "guest");

    process.stop();
    let moved = free_address().to_string();
    site.edit_config(&site.grpc, &moved);
    let old = std::mem::replace(&mut site.grpc, moved.clone());
    let _process = site.start();
    let directory = get(&site.api, "/v1/directory").to_string();
    until("the super to publish its new address", || {
        let members = site.run_ok(&["cluster", "members"]);
        (members.contains(&moved) && !members.contains(&old)).then_some(())
    });
    assert!(!directory.is_empty());
    bootstrap_process.stop();
    bootstrap.edit_config(&old, &moved);
    let _bootstrap = bootstrap.start();
    wait_until_paid_again(&site.api, "guest");
}

#[test]
fn node_without_its_key_refuses_to_start() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let follower = Site::of_follower(folder.path(), "careless", &site);
    let process = follower.start();
    wait_until_paid_again(&site.api, "careless");
    process.stop();
    let (key, backup) = (follower.folder.join("node.key"), follower.folder.join("backup.key"));
    std::fs::rename(&key, &backup).unwrap();
    let (code, stderr) = run_err(&follower.folder, &["run", "--config", "node.toml"]);
    assert!(
        code == 1 && stderr.contains("node.key is missing") && stderr.contains("pingward key new"),
        "{code}: {stderr}"
    );
    std::fs::rename(&backup, &key).unwrap();
    // Other files can be replaced: an invalid `known.json` is renamed, and a new one is written.
    std::fs::write(follower.folder.join("data/known.json"), "").unwrap();
    // A follower needs no admin token.
    std::fs::write(follower.folder.join("data/admin.token"), "damaged").unwrap();
    let process = follower.start();
    process.wait_for_line("that the file was set aside", |line| {
        line.contains("known.json") && line.contains("invalid file renamed")
    });
    wait_until_paid_again(&site.api, "careless");
}

#[test]
fn paused_follower_logs_the_pause_and_recovers() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 2_000, LENIENT);
    let _super = site.start();
    let follower = Site::of_follower(folder.path(), "sleeper", &site);
    let process = follower.start();
    wait_until_paid_again(&site.api, "sleeper");
    process.signal(Signal::STOP);
    // The first round may be almost over, and the follower expects to sleep through another one.
    wait_for_rounds(&site.api, 6);
    process.signal(Signal::CONT);
    let line = process.wait_for_line("that it slept", |line| line.contains("this machine slept"));
    assert!(line.contains("slept=\""), "{line}");
    wait_until_paid_again(&site.api, "sleeper");
}

#[test]
fn with_the_ban_config_for_home_machines_a_power_cut_costs_only_its_own_time() {
    let page = std::fs::read_to_string(repository().join("host/docs/production.md")).unwrap();
    let command = page.lines().find(|line| line.starts_with("pingward policy stage ban")).unwrap();
    let config = command.split('\'').nth(1).unwrap();

    // The page's rounds last a minute. It promises a ban of ten minutes, and only after a day.
    let limits: serde_json::Value = serde_json::from_str(config).unwrap();
    assert!(page.contains("round.interval_ms=60000") && limits["ban"] == 24 * 60 && limits["ban_rounds"] == 10);

    let config = config.replace(':', "=");
    let folder = tempfile::tempdir().unwrap();
    let ([site, ..], _supers) =
        start_group(folder.path(), &format!("[policy.ban]\ncomponent = 'builtin:ban-strikes'\nconfig = {config}\n"));
    let [home, other] = ["home", "other"].map(|name| Site::of_follower(folder.path(), name, &site));
    let _other = other.start();
    let process = home.start();
    wait_until_paid_again(&site.api, "home");

    // A minute has six rounds of the default length.
    let before = kill_until(&site.api, &home, process, |member| member["strikes"].as_u64() >= Some(6));
    let _process = home.start();

    let after = until("an answer", || find_member(&site.api, "home").filter(|it| it["strikes"] == 0));
    assert!(after["standing"] == "good" && after["earned"].as_i64() > before["earned"].as_i64(), "{after}");
}
