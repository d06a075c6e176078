//! The life of nodes under systemd or Kubernetes, played with processes.

use std::io::ErrorKind;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::{Command, Stdio};

use cluster::kit::{Process, Site, TIMEOUT, program, stretched, try_get, until, wait_for_rounds};
use rustix::process::Signal;
use serde_json::Value;

/// Three supers and a validator whose configs list each other. Each call gives them new addresses.
fn configure(folder: &Path) -> [Site; 4] {
    let sites = ["super-0", "super-1", "super-2", "validator-0"].map(|name| Site::new(folder, name));
    let addresses: Vec<&str> = sites.iter().map(|site| site.grpc.as_str()).collect();
    let (supers, validators) = addresses.split_at(3);
    for Site { name, folder, api, grpc } in &sites {
        let (role, rest) = (name.split('-').next().unwrap(), api.trim_start_matches("http://"));
        let mut text = format!(
            "[node]\nrole = {role:?}\nname = {name:?}\n[listen]\ngrpc = {grpc:?}\nadvertise = {grpc:?}\nrest = {rest:?}\n\
             [cluster]\nauto_join = true\nsupers = {supers:?}\n"
        );
        if role == "super" {
            text += &format!(
                "validators = {validators:?}\nheartbeat_ms = 100\n[round]\ninterval_ms = {}\n",
                stretched(1_000)
            );
        }
        std::fs::write(folder.join("node.toml"), text).unwrap();
    }
    sites
}

fn start(site: &Site) -> Process {
    Process::start(&site.name, &site.folder, &["run", "--watch-config"])
}

/// Waits until all nodes are ready and known at their addresses, and a round is settled. Returns the cluster.
fn wait_until_whole(sites: &[Site]) -> Value {
    for site in sites {
        until(&format!("{} to be ready", site.name), || try_get(&site.api, "/readyz"));
    }
    let is_current = |directory: &Value| sites.iter().all(|site| directory.to_string().contains(&site.grpc));
    let directory = until("all addresses", || try_get(&sites[0].api, "/v1/validators/keys").filter(is_current));
    wait_for_rounds(&sites[0].api, 1);
    directory["cluster"].clone()
}

#[test]
fn a_group_forms_itself_and_survives_new_addresses_a_lost_disk_and_a_rolling_restart() {
    let folder = tempfile::tempdir().unwrap();
    let sites = configure(folder.path());
    let first = start(&sites[0]);
    first.wait_for_line("that it waits", |line| line.contains("waiting for all supers"));
    let others: Vec<_> = sites[1..].iter().map(start).collect();
    let cluster = wait_until_whole(&sites);

    drop((first, others));
    let sites = configure(folder.path());
    let mut running: Vec<_> = sites.iter().map(start).collect();
    assert_eq!(wait_until_whole(&sites), cluster);

    // The super that has created the cluster must not create a second one.
    running.remove(0).kill();
    std::fs::remove_dir_all(sites[0].folder.join("data")).unwrap();
    running.insert(0, start(&sites[0]));
    assert_eq!(wait_until_whole(&sites), cluster);

    for at in (0..3).rev() {
        assert!(running.remove(at).stop().0.success());
        running.insert(at, start(&sites[at]));
        until("the restarted super", || try_get(&sites[at].api, "/readyz"));
    }

    for site in &sites[..3] {
        site.add_config("suspect_min = 777\n[policy.reward]\nconfig = { points_per_round = 432 }\n");
    }
    let api = &sites[1].api;
    until("the setting", || try_get(api, "/v1/settings").filter(|all| all["settings"]["round.suspect_min"] == 777));
    let is_active = |all: &Value| all["slots"]["reward"]["active"]["config"].to_string().contains("432");
    until("the policy", || try_get(api, "/v1/policies").filter(is_active));
}

#[test]
fn systemd_learns_of_start_reload_and_stop_and_its_watchdog_is_fed() {
    let folder = tempfile::tempdir().unwrap();
    let (site, path) = (Site::of_super(folder.path(), "super-1", 500, ""), folder.path().join("notify"));
    let systemd = UnixDatagram::bind(&path).unwrap();
    systemd.set_read_timeout(Some(TIMEOUT)).unwrap();
    let expect = |state: &str| {
        until(state, || {
            let mut message = [0; 256];
            match systemd.recv(&mut message) {
                // A read with a timeout is interrupted if this process is stopped and continued.
                Err(error) if error.kind() == ErrorKind::Interrupted => None,
                received => message[..received.unwrap()].starts_with(state.as_bytes()).then_some(()),
            }
        });
    };
    let mut command = Command::new("sh");
    command.args(["-c", "WATCHDOG_PID=$$ exec \"$0\" run"]).arg(program());
    command.env("NOTIFY_SOCKET", &path).env("WATCHDOG_USEC", "2000000");
    let node = Process::spawn("super-1", &site.folder, &mut command, Stdio::piped());
    expect("READY=1");
    assert!(try_get(&site.api, "/startupz").is_some());
    expect("WATCHDOG=1");
    node.signal(Signal::HUP);
    expect("RELOADING=1");
    expect("READY=1");
    node.signal(Signal::TERM);
    expect("STOPPING=1");
}
