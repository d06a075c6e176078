//! A super that can see the loss of its own network does not blame its only follower.

use std::process::Command;

use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{
    Process, Site, in_own_network, program, until, wait_for_move, wait_for_rounds, wait_for_trusted_round,
};

/// The follower's namespace `home` reaches the super at 10.1.0.1.
const NETWORK: &str = "
    ip netns add home
    ip link add wan type veth peer name wan netns home
    ip addr add 10.1.0.1/24 dev wan
    ip link set wan up
    ip -n home addr add 10.1.0.2/24 dev wan
    ip -n home link set wan up
    ip -n home link set lo up
";

fn ip(arguments: &str) -> String {
    let output = Command::new("ip").args(arguments.split(' ')).output().unwrap();
    assert!(output.status.success(), "ip {arguments}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_only_follower_is_banned_for_its_silence_but_not_for_a_lost_route_or_cable() {
    in_own_network(NETWORK, || {
        let folder = tempfile::tempdir().unwrap();
        let site = Site::new(folder.path(), "super-1");
        let site = Site { grpc: site.grpc.replace("127.0.0.1", "10.1.0.1"), ..site };
        site.configure("super", std::slice::from_ref(&site.grpc));
        site.add_config("admission = \"open\"\n[round]\ninterval_ms = 1000\nping_timeout_ms = 500\n");
        let _super = site.start();

        let home = Site::of_follower(folder.path(), "home", &site);
        let mut nsenter = Command::new("nsenter");
        let _home = Process::run_node(&home.folder, nsenter.arg("--net=/run/netns/home").arg(program())).unwrap();
        wait_for_trusted_round(&site.api, 1);

        ip("route add unreachable 10.1.0.2");
        wait_for_rounds(&site.api, 6);
        ip("-n home link set wan down");
        // Linux can take a second to notice the lost cable. Until then, only the missing route is evidence.
        until("the lost cable", || ip("link show wan").contains("NO-CARRIER").then_some(()));
        ip("route del unreachable 10.1.0.2");
        wait_for_rounds(&site.api, 9);
        assert_no_strike(&site.api, "home", ..);

        // The super's link works again, and the follower's machine answers nothing, as after a loss of power.
        ip("-n home addr flush dev wan");
        ip("-n home link set wan up");
        wait_for_move(&site.api, "home", "banned");
    });
}
