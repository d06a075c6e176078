//! The addresses and ports that a super may dial for a check. See `protocol.md#checks`.
//!
//! The exceptions are settings of one node, not of the cluster, so that a stolen token cannot open a super's own network.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use core::ops::RangeInclusive;

use crate::model::checks::{HostReason, Verdict};

/// DNS, HTTP, NTP, HTTPS, and all ports that need no privileges.
pub const DEFAULT_PORTS: [RangeInclusive<u16>; 5] = [53..=53, 80..=80, 123..=123, 443..=443, 1_024..=u16::MAX];

/// A range of addresses, such as 10.0.0.0/8.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network {
    pub address: IpAddr,
    /// Number of leading bits that all its addresses share.
    pub prefix: u8,
}

impl Network {
    const fn v4(a: u8, b: u8, c: u8, d: u8, prefix: u8) -> Self {
        Self { address: IpAddr::V4(Ipv4Addr::new(a, b, c, d)), prefix }
    }

    const fn v6(a: u16, b: u16, prefix: u8) -> Self {
        Self { address: IpAddr::V6(Ipv6Addr::new(a, b, 0, 0, 0, 0, 0, 0)), prefix }
    }

    fn contains(&self, ip: IpAddr) -> bool {
        let shared_bits = match (self.address, ip) {
            (IpAddr::V4(own), IpAddr::V4(ip)) => (own.to_bits() ^ ip.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(ip)) => (own.to_bits() ^ ip.to_bits()).leading_zeros(),
            (IpAddr::V4(_), IpAddr::V6(_)) | (IpAddr::V6(_), IpAddr::V4(_)) => return false,
        };
        shared_bits >= self.prefix.into()
    }
}

/// All public addresses of IPv6 are in this range. Loopback, link-local, private, multicast and translated ones are not.
const GLOBAL_V6: Network = Network::v6(0x2000, 0, 3);

/// The other ranges that are not public, from IANA's registries of special-purpose addresses.
const SPECIAL: [Network; 19] = [
    Network::v4(0, 0, 0, 0, 8),
    Network::v4(10, 0, 0, 0, 8),
    Network::v4(100, 64, 0, 0, 10),
    Network::v4(127, 0, 0, 0, 8),
    // Azure serves the settings of its machines at this public address.
    Network::v4(168, 63, 129, 16, 32),
    Network::v4(169, 254, 0, 0, 16),
    Network::v4(172, 16, 0, 0, 12),
    Network::v4(192, 0, 0, 0, 24),
    Network::v4(192, 0, 2, 0, 24),
    Network::v4(192, 88, 99, 0, 24),
    Network::v4(192, 168, 0, 0, 16),
    Network::v4(198, 18, 0, 0, 15),
    Network::v4(198, 51, 100, 0, 24),
    Network::v4(203, 0, 113, 0, 24),
    // Multicast, reserved and broadcast.
    Network::v4(224, 0, 0, 0, 3),
    // Teredo is part of this range. Like 6to4, it embeds an address of IPv4.
    Network::v6(0x2001, 0, 23),
    Network::v6(0x2001, 0xdb8, 32),
    Network::v6(0x2002, 0, 16),
    Network::v6(0x3fff, 0, 20),
];

/// The rules of one super.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filter {
    /// `checks.allow_networks`: exceptions to the special ranges and to `own`.
    pub networks: Vec<Network>,
    /// `checks.allow_ports`.
    pub ports: Vec<RangeInclusive<u16>>,
    /// The addresses of the super's own machine.
    pub own: Vec<IpAddr>,
}

impl Default for Filter {
    fn default() -> Self {
        Self { networks: Vec::new(), ports: DEFAULT_PORTS.into(), own: Vec::new() }
    }
}

impl Filter {
    /// Tests an address just before it is dialled. Returns the address to dial.
    ///
    /// # Errors
    /// The verdict for the check. A refused address is not the member's failure, because a load balancer before the super
    /// can make every source address private.
    pub fn permit(&self, address: SocketAddr) -> Result<SocketAddr, Verdict> {
        let ip = address.ip().to_canonical();
        let port = address.port();
        let is_special = ip.is_ipv6() && !GLOBAL_V6.contains(ip)
            || SPECIAL.iter().any(|network| network.contains(ip))
            || self.own.iter().any(|own| own.to_canonical() == ip);
        if is_special && !self.networks.iter().any(|network| network.contains(ip)) {
            return Err(HostReason::AddressNotAllowed.into());
        }

        if !self.ports.iter().any(|ports| ports.contains(&port)) {
            return Err(HostReason::PortNotAllowed.with(port.into()));
        }
        Ok(SocketAddr::new(ip, port))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn permits(filter: &Filter, ip: &str) -> bool {
        filter.permit(SocketAddr::new(ip.parse().unwrap(), 80)).is_ok()
    }

    #[test]
    fn special_addresses_are_refused_and_their_public_neighbours_are_not() {
        let special = "0.0.0.0 0.255.255.255 10.0.0.1 100.64.0.0 100.127.255.255 127.0.0.1 168.63.129.16 169.254.169.254 \
            172.16.0.0 172.31.255.255 192.0.0.8 192.0.2.1 192.88.99.1 192.168.1.1 198.19.255.255 198.51.100.1 203.0.113.1 \
            224.0.0.1 240.0.0.1 255.255.255.255 :: ::1 ::10.0.0.1 ::ffff:127.0.0.1 ::ffff:169.254.169.254 64:ff9b::a00:1 \
            64:ff9b:1::1 100::1 2001::1 2001:db8::1 2002:a00:1::1 3fff::1 fc00::1 fd00:ec2::254 fe80::1 fec0::1 ff02::1";
        let public = "1.0.0.0 9.255.255.255 11.0.0.0 100.63.255.255 100.128.0.0 126.255.255.255 128.0.0.0 169.253.255.255 \
            172.15.255.255 172.32.0.0 192.167.255.255 198.20.0.0 223.255.255.255 ::ffff:11.0.0.0 2001:200::1 2003::1 2a00::1";

        for (addresses, expected) in [(special, false), (public, true)] {
            for ip in addresses.split_whitespace() {
                assert_eq!(permits(&Filter::default(), ip), expected, "{ip}");
            }
        }
    }

    #[test]
    fn an_exception_opens_only_its_network() {
        let own = Vec::from(["11.0.0.1".parse().unwrap()]);
        let mut filter = Filter { networks: [Network::v4(10, 1, 0, 0, 16)].into(), own, ..Filter::default() };
        let addresses = ["10.1.2.3", "::ffff:10.1.2.3", "10.2.0.0", "11.0.0.1", "11.0.0.2"];
        assert_eq!(addresses.map(|ip| permits(&filter, ip)), [true, true, false, false, true]);
        filter.networks.push(Network::v4(11, 0, 0, 1, 32));
        assert!(permits(&filter, "11.0.0.1"));
    }

    #[test]
    fn a_port_outside_the_list_is_the_members_failure() {
        let permit = |port| Filter::default().permit(SocketAddr::new([11, 0, 0, 0].into(), port));
        assert!([53, 80, 123, 443, 1_024, 65_535].into_iter().all(|port| permit(port).is_ok()));
        for port in [0, 22, 25, 1_023] {
            assert_eq!(permit(port), Err(HostReason::PortNotAllowed.with(port.into())));
        }
    }
}
