//! A follower behind a slow router with a long queue answers its pings while it downloads and forwards records.

use std::process::Command;

use cluster::kit::strikes::{STRICT, assert_no_strike};
use cluster::kit::{
    Process, Site, get, in_own_network, program, request, start_followers, try_get, until, wait_for_rounds,
    wait_until_paid,
};

/// The follower's namespace `home` reaches the cluster at 10.1.0.1 through a router with 256 kbit/s and a queue of 4 s.
/// The test reaches the follower's API at 10.1.2.2 over a link of its own. Reno fills every queue.
const NETWORK: &str = "
    echo reno >/proc/sys/net/ipv4/tcp_congestion_control
    ip netns add router
    ip netns add home
    ip link add wan type veth peer name wan netns router
    ip -n router link add lan type veth peer name lan netns home
    ip link add api type veth peer name api netns home
    up() { ip $3 addr add $2/24 dev $1; ip $3 link set $1 gso_max_segs 1 up; }
    up wan 10.1.0.1; up wan 10.1.0.2 '-n router'
    up lan 10.1.1.1 '-n router'; up lan 10.1.1.2 '-n home'
    up api 10.1.2.1; up api 10.1.2.2 '-n home'
    ip route add 10.1.1.0/24 via 10.1.0.2
    ip -n home route add default via 10.1.1.1
    nsenter --net=/run/netns/router sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
    for link in wan lan; do tc -n router qdisc add dev $link root tbf rate 256kbit burst 4k limit 128k; done
";
const OPEN_RECORDS: &str = "[records]\nraw = \"open\"\n";

#[test]
fn records_cost_a_follower_on_a_slow_line_no_strike() {
    in_own_network(NETWORK, download_and_forward);
}

fn download_and_forward() {
    let folder = tempfile::tempdir().unwrap();
    let site_at_router = |name| {
        let site = Site::new(folder.path(), name);
        Site { grpc: site.grpc.replace("127.0.0.1", "10.1.0.1"), ..site }
    };
    let (site, validator) = (site_at_router("super-1"), site_at_router("validator"));
    let supers = [site.grpc.clone()];
    site.configure("super", &supers);
    site.add_config(&format!("admission = \"open\"\n[round]\ninterval_ms = 4000\nping_timeout_ms = 2000\n{STRICT}"));
    validator.configure("validator", &supers);
    validator.add_config(OPEN_RECORDS);
    let _cluster = [site.start(), validator.start()];
    site.add_validator(&validator);
    // If most followers miss a ping, the round is suspect and nobody gets a strike.
    let _others = start_followers(&site, folder.path(), 3);
    for number in 0..32 {
        until("a sealed record", || (submit(&validator, "?wait=sealed", number) == 201).then_some(()));
    }

    let home = Site { api: "http://10.1.2.2:8080".into(), ..Site::new(folder.path(), "home") };
    home.configure("follower", &supers);
    home.add_config(OPEN_RECORDS);
    let mut nsenter = Command::new("nsenter");
    let _home = Process::run_node(&home.folder, nsenter.arg("--net=/run/netns/home").arg(program())).unwrap();
    wait_until_paid(&site.api, "home");
    std::thread::scope(|scope| {
        for number in 100..106 {
            let home = &home;
            scope.spawn(move || assert_eq!(submit(home, "", number), 202));
        }
    });
    wait_for_rounds(&site.api, 1);
    assert_no_strike(&site.api, "home", ..);
    let member = get(&site.api, "/v1/nodes/home");
    assert_eq!(member["uptime_hour_percent"], 100.0, "{member}");
    let status = try_get(&home.api, "/v1/status").unwrap();
    assert!(status["records_kept"].as_u64() > Some(0), "{status}");
}

/// Submits a record of 64 KiB, and returns the status of the answer.
fn submit(to: &Site, query: &str, filler: u8) -> u16 {
    let (path, headers) = (format!("/v1/records{query}"), [("content-type", "application/octet-stream")]);
    request(&to.api, "POST", &path, &headers, &vec![filler; 64 << 10]).unwrap().status
}
