//! A certificate that will soon expire gives one warning, which its renewal ends.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, UNIX_EPOCH};

use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{
    Process, Site, Website, find_leader, get, heard, program, request, start_group_with, try_get, until,
    wait_for_rounds, wait_until_paid_again,
};
use kernel::base::format::format_utc;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use serde_json::{Value, json};

/// All supers append to one file. A check that times out would add a warning, so checks get all the time that a round allows.
const CONFIG: &str = "[checks]\nmode = \"enforce\"\ntimeout_ms = 500\nallow_networks = [\"127.0.0.1\"]\n\
                      [policy.check]\ncomponent = \"builtin:check-http\"\n\
                      [notify]\nkinds = [\"warning\", \"cleared\"]\ncommand = [\"tee\", \"-a\", \"../heard\"]\n";
const DAY: Duration = Duration::from_secs(86_400);

type Authority = CertifiedIssuer<'static, KeyPair>;

fn create_authority(file: &Path) -> Authority {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "authority");
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    fs::write(file, authority.pem()).unwrap();
    authority
}

/// Replaces a server's certificate. Returns its end, as people read it.
fn issue(authority: &Authority, file: &Path, days: u32, days_left: u32) -> String {
    let until = Duration::from_secs(UNIX_EPOCH.elapsed().unwrap().as_secs()) + DAY * days_left;
    let mut params = CertificateParams::new(["127.0.0.1".into(), "own.example".into()]).unwrap();
    params.not_after = date_time_ymd(1970, 1, 1) + until;
    params.not_before = params.not_after - DAY * days;

    let key = KeyPair::generate().unwrap();
    let new = file.with_extension("new");
    fs::write(&new, params.signed_by(&key, authority).unwrap().pem() + &key.serialize_pem()).unwrap();
    fs::rename(new, file).unwrap();
    format_utc(until.as_secs() * 1_000)
}

fn wait_for_metric(site: &Site, count: usize) {
    let line = format!("\npingward_check_certificates_expiring {count}\n");
    until(&line, || request(&site.api, "GET", "/metrics", &[], b"").ok().filter(|answer| answer.text.contains(&line)));
}

#[test]
fn a_certificate_is_reported_once_across_a_change_of_leader_and_cleared_by_its_renewal() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name);
    let authority = create_authority(&file("authority.pem"));
    let command = |arguments: &[&str]| {
        let mut command = Command::new(program());
        command.args(arguments).env("SSL_CERT_FILE", file("authority.pem"));
        command
    };
    let start = |site: &Site| Process::spawn(&site.name, &site.folder, &mut command(&["run"]), Stdio::piped());
    let (supers, mut running) = start_group_with(folder.path(), CONFIG, start);
    let node = |site: &Site, name: &str| get(&site.api, &format!("/v1/nodes/{name}"));

    // Neither is due, although the short one has less than 14 days left.
    let [long, short] = [("long", 90, 15), ("short", 6, 2)].map(|(name, days, days_left)| {
        issue(&authority, &file(name), days, days_left);
        let server = Website::fixed("200 OK", "").with_certificate_in(&file(name)).start(Ipv4Addr::LOCALHOST);
        format!("https://{}", server.address)
    });
    fs::write(supers[0].folder.join("list.csv"), format!("id,url\nlong,{long}\nshort,{short}\n")).unwrap();
    supers[0].run_ok(&["nodes", "sync", "list.csv", "--yes"]);
    let wait_for_pool = |site: &Site| {
        until("both in the pool", || try_get(&site.api, "/v1/pool").filter(|pool| pool["entries"][1].is_object()))
    };
    wait_for_pool(&supers[0]);
    wait_for_rounds(&supers[0].api, 3);
    assert_eq!(["long", "short"].map(|name| node(&supers[0], name)["warning"].clone()), [Value::Null, Value::Null]);
    wait_for_metric(&supers[0], 0);

    let leader = find_leader(&supers);
    let other = &supers[(leader + 1) % 3];
    let watch =
        ["notify", "watch", "long", "--api", &other.api, "--kinds", "warning,cleared", "--", "tee", "-a", "watched"];
    let _watcher = Process::start("the watcher", folder.path(), &watch);

    let end = issue(&authority, &file("long"), 90, 13);
    let warning = format!("the TLS certificate of its service expires at {end}; renew it");
    assert_eq!(heard(&file("heard"), 1), ["warning long"]);
    issue(&authority, &file("short"), 6, 1);
    assert_eq!(heard(&file("heard"), 2), ["warning long", "warning short"]);
    assert_eq!(heard(&file("watched"), 1), ["warning long"]);

    wait_for_metric(other, 2);
    assert_eq!(node(other, "long")["warning_causes"], json!(["certificate"]));
    let explained = other.run_ok(&["explain", "long", "--api", &other.api]);
    assert!(explained.split_whitespace().collect::<Vec<_>>().join(" ").contains(&warning), "{explained}");
    let checked = command(&["check", &long, "--json"]).output().unwrap();
    assert!(checked.status.success());
    assert_eq!(serde_json::from_slice::<Value>(&checked.stdout).unwrap()["warning"], warning);

    running.remove(leader).stop();
    wait_for_rounds(&other.api, 3);
    running.push(start(&supers[leader]));
    wait_for_metric(&supers[leader], 2);
    assert_eq!(node(&supers[leader], "long")["warning"], warning);
    wait_for_pool(other);

    // A follower's own hook gets the warning too, and the follower is paid meanwhile.
    issue(&authority, &file("own.pem"), 90, 12);
    let server = Website::fixed("200 OK", "").with_certificate_in(&file("own.pem"));
    let port = server.start(Ipv4Addr::LOCALHOST).address.port();
    let follower = Site::of_follower(folder.path(), "own", other);
    follower.add_config(&format!(
        "[service]\nport = {port}\ntls = true\nname = \"own.example\"\n\
         [notify]\nkinds = [\"warning\", \"cleared\"]\ncommand = [\"tee\", \"-a\", \"../followed\"]\n"
    ));
    let _follower = follower.start();
    assert_eq!(heard(&file("followed"), 1), ["warning own"]);
    wait_until_paid_again(&other.api, "own");

    // Another certificate that needs renewal is news.
    issue(&authority, &file("own.pem"), 90, 13);
    assert_eq!(heard(&file("followed"), 2), ["warning own"; 2]);
    assert_eq!(heard(&file("heard"), 4), ["warning long", "warning short", "warning own", "warning own"]);

    issue(&authority, &file("long"), 90, 90);
    issue(&authority, &file("short"), 6, 6);
    issue(&authority, &file("own.pem"), 90, 90);
    let mut ends = heard(&file("heard"), 7).split_off(4);
    ends.sort_unstable();
    assert_eq!(ends, ["cleared long", "cleared own", "cleared short"]);
    assert_eq!(heard(&file("watched"), 2), ["warning long", "cleared long"]);
    assert_eq!(heard(&file("followed"), 3), ["warning own", "warning own", "cleared own"]);
    wait_for_metric(other, 0);
    assert_no_strike(&other.api, "long", ..);
}
