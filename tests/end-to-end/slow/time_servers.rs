//! A pool of time servers: three supers observe chrony, and the cookbook's `ntp-pool` scores the results.

use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::process::{Command, Stdio};

use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{
    Process, Site, find_member, find_program, free_port, repository, request, run, run_with_leader, start_group, until,
    until_event, wait_for_rounds, wait_until_paid,
};
use cluster::supers::FAKETIME;
use serde_json::Value;

fn output_of(command: &mut Command) -> String {
    String::from_utf8(command.output().unwrap().stdout).unwrap().trim().into()
}

fn free_udp_port() -> u16 {
    until("a free UDP port", || Some(free_port()).filter(|port| UdpSocket::bind((Ipv4Addr::LOCALHOST, *port)).is_ok()))
}

/// Serves the time that the process sees. It has no sources, and with `-x` it never touches the machine's clock.
fn start_chrony(command: &mut Command, site: &Site, port: u16) -> Process {
    let config = format!(
        "port {port}\nbindaddress 127.0.0.1\nallow 127.0.0.1\nlocal stratum 2\ncmdport 0\nbindcmdaddress /\npidfile {}\n",
        site.folder.join("chrony.pid").display()
    );
    std::fs::write(site.folder.join("chrony.conf"), config).unwrap();
    let user = output_of(Command::new("id").arg("-un"));
    command.args(["-x", "-d", "-4", "-U", "-u", &user, "-f", "chrony.conf"]);
    Process::spawn("chronyd", &site.folder, command, Stdio::piped())
}

fn start_supers(parent: &Path) -> ([Site; 3], Vec<Process>) {
    let config = format!(
        "observers = 3\n[checks]\nallow_networks = [\"127.0.0.1\"]\n\
         [policy.ban]\ncomponent = {:?}\nconfig = {{ observers = 3, listed = 3, start = 20 }}\n",
        repository().join("plugins/prebuilt/cookbook/ntp-pool.wasm").to_str().unwrap()
    );
    start_group(parent, &config)
}

/// Waits for a round in which all three supers report this outcome for a member, with `reason` in their texts.
fn wait_for_checks(api: &str, name: &str, outcome: &str, reason: &str) -> Value {
    until_event(api, &format!("three supers to report `{reason}` for {name}"), || {
        let member = find_member(api, name)?;
        let agrees = |check: &&Value| check["outcome"] == outcome && check["text"].to_string().contains(reason);
        (member["checks"]["supers"].as_array()?.iter().filter(agrees).count() == 3).then_some(member)
    })
}

/// Waits until the preview of enforced checks has this text. It counts only nodes that were up in a trusted round.
fn wait_for_preview(site: &Site, text: &str) {
    let token = std::fs::read_to_string(site.folder.join("data/admin.token")).unwrap();
    let bearer = format!("Bearer {}", token.trim());
    let headers = [("authorization", bearer.as_str()), ("content-type", "application/json")];
    let body = br#"{"settings":{"checks.mode":"enforce"},"reason":"test"}"#;
    until(text, || {
        request(&site.api, "POST", "/v1/settings/preview", &headers, body).ok()?.text.contains(text).then_some(())
    });
}

#[test]
fn only_the_right_time_server_is_paid_and_listed() {
    let Some(chronyd) = find_program(&["chronyd"]).filter(|_| Path::new(FAKETIME).exists()) else {
        test_support::skip("time servers were not checked, because chrony or faketime is missing: run .ci/install");
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let (supers, mut running) = start_supers(folder.path());
    let (site, api) = (&supers[1], &supers[1].api);
    let [right, wrong, missing] =
        ["right", "wrong", "missing"].map(|name| Site::of_follower(folder.path(), name, site));
    let ports = [(); 3].map(|()| free_udp_port());
    let _servers = [
        start_chrony(&mut Command::new(&chronyd), &right, ports[0]),
        start_chrony(Command::new(&chronyd).env("LD_PRELOAD", FAKETIME).env("FAKETIME", "+5"), &wrong, ports[1]),
    ];
    for (follower, port) in [&right, &wrong, &missing].into_iter().zip(ports) {
        follower.add_config(&format!("[service]\nport = {port}\n"));
        running.push(follower.start());
    }

    site.run_ok(&["policy", "stage", "check", "builtin:check-ntp", "--wait"]);
    let activated = site.run_ok(&["policy", "activate", "check-ntp"]);
    assert!(activated.contains("checks are off"), "{activated}");
    site.run_ok(&["cluster", "set", "checks.mode", "observe"]);
    wait_for_checks(api, "right", "passed", "");
    wait_for_checks(api, "missing", "failed", "refused");
    let offset_us = wait_for_checks(api, "wrong", "failed", "off, limit 100 ms")["check"]["value"].as_i64().unwrap();
    assert!((4_000_000..6_000_000).contains(&offset_us), "{offset_us}");

    // Observing changes no standing. Enforced checks would use up the patience and the score within these rounds.
    wait_for_rounds(api, 5);
    for name in ["right", "wrong", "missing"] {
        wait_until_paid(api, name);
        assert_no_strike(api, name, ..);
    }

    wait_for_preview(site, "2 of 3 nodes");
    let enforced = run_with_leader(&site.folder, &["cluster", "set", "checks.mode", "enforce", "--yes"]);
    let warning = String::from_utf8_lossy(&enforced.stderr);
    assert!(enforced.status.success() && warning.contains("2 of 3 nodes"), "{warning}");
    let earned = |name| until(name, || find_member(api, name)?["earned"].as_i64());
    for name in ["wrong", "missing"] {
        until_event(api, &format!("the suspension of {name}"), || {
            find_member(api, name).filter(|member| member["standing"] == "suspended")
        });
    }
    let before = ["right", "wrong", "missing"].map(earned);
    wait_for_rounds(api, 2);
    until_event(api, "more points for the right server", || (earned("right") > before[0]).then_some(()));
    assert_eq!(["wrong", "missing"].map(earned), before[1..]);
    assert!(site.run_ok(&["audit"]).contains("confirmed: no difference"));

    // The DNS server's file follows the pool, also after the loss of the super that it was read from.
    let apis = supers.each_ref().map(|site| format!("--api {}", site.api)).join(" ");
    let line = format!(
        "pool watch --out-file hosts --format hosts --name time.test --port {} --class 0 --min 0 {apis}",
        ports[0]
    );
    let _watch = Process::start("watch", folder.path(), &line.split(' ').collect::<Vec<_>>());
    let wait_for_hosts = |expected: &[&str]| {
        until(&format!("the hosts {expected:?}"), || {
            let text = std::fs::read_to_string(folder.path().join("hosts")).ok()?;
            text.lines().filter(|line| !line.starts_with('#')).eq(expected.iter().copied()).then_some(())
        });
    };
    wait_for_hosts(&["127.0.0.1 time.test # right"]);
    running.remove(0).kill();
    until("a change without the first super", || {
        run(&site.folder, &["nodes", "set", "right", "--class", "1"]).status.success().then_some(())
    });
    wait_for_hosts(&[]);
}
