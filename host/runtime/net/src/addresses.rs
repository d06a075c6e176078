//! Finds out which addresses belong to this machine, and to which it has a route.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use config::PeerAddress;
use kernel::NodeId;

/// Whether an address belongs to this super.
pub async fn is_own_address(address: &PeerAddress, node: NodeId, grpc: SocketAddr) -> bool {
    if let Some(key) = address.key {
        return key == node;
    }
    if address.port != grpc.port() {
        return false;
    }

    // A name that cannot be resolved does not belong to this super.
    let Ok(resolved) = crate::connect::resolve(&address.host, address.port).await else { return false };
    if !grpc.ip().is_unspecified() {
        return resolved.iter().any(|to| to.ip() == grpc.ip());
    }

    let interfaces = interface_ips().unwrap_or_else(|error| {
        tracing::warn!(
            %error,
            "cannot read the addresses of this machine; name this super with its key in cluster.supers"
        );
        Vec::new()
    });
    resolved.iter().any(|to| is_local_ip(to.ip(), &interfaces))
}

/// The addresses of this machine's interfaces.
pub fn interface_ips() -> std::io::Result<Vec<IpAddr>> {
    Ok(if_addrs::get_if_addrs()?.iter().map(if_addrs::Interface::ip).collect())
}

/// The IPv4 address of this machine, if it has exactly one that other machines can use.
pub fn only_ip() -> Option<IpAddr> {
    let interfaces = if_addrs::get_if_addrs().ok()?;
    let mut usable = interfaces.iter().filter(|it| it.ip().is_ipv4() && !it.is_loopback() && !it.is_link_local());
    usable.next().filter(|_| usable.next().is_none()).map(if_addrs::Interface::ip)
}

/// False if this machine knows that it cannot send to an address: it has no route, or the route's interface is down.
pub fn has_route(to: IpAddr) -> bool {
    let any: IpAddr = match to {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        // The system cannot look up such an address without the name of its interface.
        IpAddr::V6(ip) if ip.is_unicast_link_local() => return true,
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };

    // Connecting a UDP socket looks up the route and sends nothing, so the port does not matter.
    let source = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect((to, 9))?;
        socket.local_addr()
    });
    let Ok(source) = source.inspect_err(|error| tracing::debug!(%to, %error, "no route")) else { return false };

    // Linux keeps the routes of an interface whose cable is unplugged.
    match if_addrs::get_if_addrs() {
        Ok(interfaces) => {
            let mut owners = interfaces.iter().filter(|interface| interface.ip() == source.ip()).peekable();
            source.ip() == to || owners.peek().is_none() || owners.any(if_addrs::Interface::is_oper_up)
        }
        Err(error) => {
            tracing::warn!(%error, "cannot read whether the interfaces of this machine are up");
            true
        }
    }
}

/// Whether an address belongs to this machine. Binding it proves nothing: with `ip_nonlocal_bind` a process can bind
/// the address of another machine.
fn is_local_ip(ip: IpAddr, interfaces: &[IpAddr]) -> bool {
    ip.is_loopback() || interfaces.contains(&ip)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_belongs_to_this_machine_only_if_an_interface_has_it() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let interfaces = [ip("127.0.0.1"), ip("10.0.0.5")];
        for (text, here) in [("10.0.0.5", true), ("127.0.0.7", true), ("::1", true), ("10.0.0.6", false)] {
            assert_eq!(is_local_ip(ip(text), &interfaces), here, "{text}");
        }
    }
}
