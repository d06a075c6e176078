//! Network namespaces. Super N has the address 10.77.N.2, connected by a veth pair to 10.77.N.1 in this process's
//! namespace.
//!
//! This process must run in its own network and mount namespaces, which [`enter`] creates. Then its changes do not
//! affect the rest of the machine, and disappear when the process ends.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};

use super::{SUPERS, SuperAddresses};

/// Number of addresses from which followers connect.
const SOURCES: u8 = 16;
/// Environment variable of the process in its own namespaces.
const ENTERED: &str = "FAULTS_OWN_NETWORK";
/// Prepares the namespaces for `ip netns`, which stores names in `/run`, and enables forwarding.
const PREPARE: &str =
    "mount -t tmpfs tmpfs /run && ip link set lo up && echo 1 >/proc/sys/net/ipv4/ip_forward && exec \"$0\" \"$@\"";
/// Tests whether all needed operations are allowed.
const PROBE: &str = "mount -t tmpfs tmpfs /run && ip netns add a && ip link add v type veth peer name w netns a && \
                   ip rule add from 10.77.1.2 to 10.77.2.2 blackhole && echo 1 >/proc/sys/net/ipv4/ip_forward && \
                   nsenter --net=/run/netns/a true";

/// The network namespaces of all supers.
#[derive(Debug)]
pub struct Namespaces(());

/// Whether this process runs in its own namespaces.
pub fn in_own_namespaces() -> bool {
    std::env::var_os(ENTERED).is_some()
}

/// Restarts this program in its own namespaces. Returns if it already runs there, if the machine does not allow them,
/// or if the variable `FAULTS_NO_NETWORK` is set, which tests use to select proxies.
pub fn enter() -> Result<()> {
    if in_own_namespaces() || std::env::var_os("FAULTS_NO_NETWORK").is_some() {
        return Ok(());
    }
    let unshare_flags = if is_root() { "-nm" } else { "-rnm" };
    let probe = Command::new("unshare").args([unshare_flags, "sh", "-c", PROBE]).stdin(Stdio::null()).output();
    if !probe.is_ok_and(|output| output.status.success()) {
        return Ok(());
    }
    let program = std::env::current_exe().context("cannot find the path of this program")?;
    let mut command = Command::new("unshare");
    command.args([unshare_flags, "sh", "-c", PREPARE]).arg(program).args(std::env::args_os().skip(1)).env(ENTERED, "1");
    Err(command.exec()).context("starting in a network namespace")
}

/// Whether the user is the machine's real root, who may also mount disks. Other users are only root inside namespaces.
fn is_root() -> bool {
    let map = std::fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    rustix::process::geteuid().is_root() && map.split_whitespace().eq(["0", "0", "4294967295"])
}

fn ip(arguments: &str) -> Result<()> {
    let output = Command::new("ip").args(arguments.split(' ')).output().context("cannot run the command `ip`")?;
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success(), "ip {arguments}: {stderr}");
    Ok(())
}

impl Namespaces {
    pub(super) fn new() -> Result<Self> {
        for source in Self::sources() {
            ip(&format!("addr add {source}/32 dev lo"))?;
        }
        for at in 0..SUPERS {
            ip(&format!("netns add s{at}"))?;
            ip(&format!("link add r{at} type veth peer name e netns s{at}"))?;
            ip(&format!("addr add 10.77.{at}.1/24 dev r{at}"))?;
            ip(&format!("link set r{at} up"))?;
            ip(&format!("-n s{at} addr add 10.77.{at}.2/24 dev e"))?;
            ip(&format!("-n s{at} link set lo up"))?;
            ip(&format!("-n s{at} link set e up"))?;
            ip(&format!("-n s{at} route add default via 10.77.{at}.1"))?;
        }
        Ok(Self(()))
    }

    /// Several addresses, because a super limits the connections per address.
    pub(super) fn sources() -> Vec<IpAddr> {
        (1..=SOURCES).map(|last| Ipv4Addr::new(10, 78, 0, last).into()).collect()
    }

    pub(super) fn addresses(at: usize) -> Result<SuperAddresses> {
        let ip = Ipv4Addr::new(10, 77, u8::try_from(at)?, 2);
        let (grpc, rest) = (SocketAddr::from((ip, super::FIRST_PORT)), SocketAddr::from((ip, 8080)));
        Ok(SuperAddresses { grpc, rest, advertised: grpc })
    }

    pub(super) fn command(at: usize, program: &Path) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/run/netns/s{at}")).arg(program);
        command
    }

    pub(super) fn cut(from: usize, to: usize) -> Result<()> {
        ip(&format!("rule add from 10.77.{from}.2 to 10.77.{to}.2 blackhole"))
    }

    /// Disables the super's network interface.
    pub(super) fn isolate(at: usize) -> Result<()> {
        ip(&format!("link set r{at} down"))
    }

    pub(super) fn heal() -> Result<()> {
        // Each command deletes one rule, until none is left.
        while ip("rule del blackhole").is_ok() {}
        for at in 0..SUPERS {
            ip(&format!("link set r{at} up"))?;
        }
        Ok(())
    }
}
