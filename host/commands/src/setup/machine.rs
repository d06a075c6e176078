//! What `init` and `join` find out about this machine, so that they need not ask.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use config::PeerAddress;
use futures_util::future::select_ok;
use kernel::is_name;
use net::joining::client::{Description, SetupClient, SetupError};
use net::keys::NodeKey;
use net::known_peers::KnownPeers;

/// The first part of the machine's name, if it is valid as the name of a node.
pub fn host_name() -> Option<String> {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").ok()?.trim().to_lowercase();
    name.split('.').next().filter(|name| is_name(name) && *name != "localhost").map(Into::into)
}

/// The first of a hundred ports from `first` on that no program listens on; `first` if there is none.
pub fn free_address(ip: IpAddr, first: u16) -> SocketAddr {
    let port = (first..first.saturating_add(100)).find(|port| TcpListener::bind((ip, *port)).is_ok());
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
