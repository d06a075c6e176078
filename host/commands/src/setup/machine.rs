//! What `init` and `join` find out about this machine, so that they need not ask.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::time::Duration;

use config::{Config, PeerAddress, Role};
use futures_util::future::select_ok;
use kernel::is_name;
use kernel::rules::group::elections::Timing;
use net::dial::free_port;
use net::joining::client::{Description, SetupClient, SetupError};
use net::keys::NodeKey;
use net::known_peers::KnownPeers;

/// The first part of the machine's name, if it is valid as the name of a node.
pub fn host_name() -> Option<String> {
    // A container may have no other program, and only Linux has the file.
    let name = if cfg!(target_os = "linux") {
        std::fs::read("/proc/sys/kernel/hostname").ok()?
    } else {
        std::process::Command::new("uname").arg("-n").output().ok()?.stdout
    };

    let name = String::from_utf8_lossy(&name).trim().to_lowercase();
    name.split('.').next().filter(|name| is_name(name) && *name != "localhost").map(Into::into)
}

/// The ports of the nodes in the folders beside `dir` and in their parent, which may not run yet. A config that cannot
/// be read is left out: it may be another user's, and a start reports a taken port.
pub(super) fn ports_of_neighbours(dir: &Path) -> BTreeSet<u16> {
    const MAX_FOLDERS: usize = 1_000;
    let mut ports = BTreeSet::new();
    let Ok(mut parent) = std::path::absolute(dir) else { return ports };
    parent.pop();

    let entries = std::fs::read_dir(&parent).into_iter().flatten().flatten().take(MAX_FOLDERS);
    for folder in entries.map(|entry| entry.path()).chain([parent]) {
        let file = folder.join("node.toml");
        if file.is_file()
            && let Ok(config) = config::load(&file, &[])
        {
            ports.insert(config.rest.port());
            ports.insert(if config.role == Role::Follower { config.connect_port } else { config.grpc.port() });
        }
    }
    ports
}

/// The first of a hundred ports from `first` on that is neither `reserved` nor in use; `first` if there is none.
pub fn free_address(ip: IpAddr, first: u16, reserved: &BTreeSet<u16>) -> SocketAddr {
    let is_free = |port: &u16| !reserved.contains(port) && TcpListener::bind((ip, *port)).is_ok();
    let port = (first..first.saturating_add(100)).find(is_free);
    SocketAddr::new(ip, port.unwrap_or(first))
}

/// The address to listen on, for a node that a super sees at `seen`. Behind NAT, no interface has that address.
pub fn listen_ip(seen: IpAddr) -> IpAddr {
    match seen {
        _ if seen.is_loopback() => seen,
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    }
}

/// Why the link to a super that has answered will not do for a new node, and what helps.
pub(crate) async fn assess_link(
    config: &Config,
    key: &NodeKey,
    client: &mut SetupClient,
    description: &Description,
) -> Option<String> {
    match config.role {
        Role::Super => assess_round_trip(config, client, description).await,
        Role::Follower if description.requires_declared_port => {
            let to = config.supers.iter().find(|to| to.key == Some(client.key))?;
            assess_source_port(key, to).await
        }
        Role::Follower | Role::Validator | Role::Bootstrap => None,
    }
}

async fn assess_round_trip(config: &Config, client: &mut SetupClient, description: &Description) -> Option<String> {
    // The first answer also waited for the connection.
    let round_trip = client.describe(None).await.ok()?.round_trip?.min(description.round_trip?);
    let needed = Timing::from_heartbeat(Duration::from_millis(config.heartbeat_ms)).heartbeat_needed_for(round_trip)?;

    Some(format!(
        "a round trip to the other super takes {} ms, so elections can fail. Before you start this super, set \
         cluster.heartbeat_ms = {} in the config of all supers, and restart them",
        round_trip.as_millis(),
        needed.as_millis()
    ))
}

async fn assess_source_port(key: &NodeKey, to: &PeerAddress) -> Option<String> {
    let port = free_port().ok()?;
    let mut client = SetupClient::connect(key, &KnownPeers::in_memory(), to, port).await.ok()?;
    let seen = client.describe(None).await.ok()?.seen_as.port();
    if seen == port {
        return None;
    }

    Some(format!(
        "a router changes this machine's port {port} to {seen}, so the supers will refuse this node. Let the \
         router keep source ports, or ask the operator to run: pingward cluster set \
         round.require_declared_port false"
    ))
}

/// Asks all supers at once, and returns the first one that answers and has a cluster. `invitation` may be empty.
pub(crate) async fn first_answer(
    key: &NodeKey,
    supers: &[PeerAddress],
    invitation: &[u8],
) -> Result<(SetupClient, Description), SetupError> {
    if supers.is_empty() {
        return Err(SetupError::Failed("no super is named".into()));
    }

    let ask = async |to| {
        let mut client = SetupClient::connect(key, &KnownPeers::in_memory(), to, 0).await?;
        let description = client.describe_with(None, invitation).await?;
        match description.cluster {
            Some(_) => Ok((client, description)),
            None => Err(SetupError::Failed("the super belongs to no cluster yet".into())),
        }
    };

    select_ok(supers.iter().map(|to| Box::pin(ask(to)))).await.map(|(first, _)| first)
}
