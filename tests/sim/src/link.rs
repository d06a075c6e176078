//! A super's link to the members. Its faults hit pings and checks alike, and spare the connections between supers.

use std::net::IpAddr;

use kernel::Ip;

use crate::raft::Id;
use crate::random::Draw as _;
use crate::world::World;
use crate::{MS, Micros, Scenario, Script};

/// The share of packets that a lossy link loses in each direction, basis points.
const LOST_BP: u64 = 3_000;

/// How a super's link is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LinkFault {
    /// It drops all packets.
    Cut,
    /// It drops some packets.
    Lossy,
    /// It drops the packets of IPv6.
    LostFamily,
    /// It drops the packets of every fourth member.
    LostRoute,
    /// Its interface is down, so the super knows that it has no route.
    NoNetwork,
    /// The link works, but the tasks of every fourth follower's stream do not run. The super measures that delay.
    StalledStreams,
}

impl World {
    /// Whether all supers reach a member only by IPv6.
    fn is_ipv6_only(&self, member: usize) -> bool {
        self.options.scenario == Scenario::Scripted(Script::LostFamily) && member % 5 < 2
    }

    /// The address from which a follower connects to a super.
    pub(crate) fn source(&self, follower: usize, id: Id) -> Ip {
        let (network, machine) = ((follower / 8) as u8, follower as u8);
        if self.services.ipv6_super == Some(id) || self.is_ipv6_only(follower) {
            Ip::V6([0xfd, 0, 0, 0, 0, network, 0, machine, 0, 0, 0, 0, 0, 0, 0, 1])
        } else {
            Ip::V4([10, network, 0, machine])
        }
    }

    /// The address to which the name of a listed member resolves.
    pub(crate) fn address_of(&self, at: usize) -> IpAddr {
        if self.is_ipv6_only(at) {
            IpAddr::from([0xfdff, 0, 0, 0, 0, 0, 0, at as u16])
        } else {
            IpAddr::from([10, 255, (at / 256) as u8, at as u8])
        }
    }

    fn cuts_off(&self, fault: LinkFault, member: usize) -> bool {
        match fault {
            LinkFault::Cut | LinkFault::NoNetwork => true,
            LinkFault::Lossy => false,
            LinkFault::LostFamily => self.is_ipv6_only(member),
            LinkFault::LostRoute | LinkFault::StalledStreams => member.is_multiple_of(4),
        }
    }

    /// Whether the link of any super does not reach a member.
    pub(crate) fn is_cut_off(&self, member: usize) -> bool {
        self.net.link_faults.iter().any(|(_, fault)| self.cuts_off(*fault, member))
    }

    /// Begins or ends a fault of a super's link.
    pub(crate) fn set_link_fault(&mut self, id: Id, fault: LinkFault, begins: bool) {
        if fault == LinkFault::StalledStreams {
            let stall = self.net.stalls.entry(id).or_default();
            *stall = if begins { self.now_us..Micros::MAX } else { stall.start..self.now_us };
        }

        let faults = &mut self.net.link_faults;
        if begins {
            faults.push((id, fault));
        } else {
            faults.remove(faults.iter().position(|other| *other == (id, fault)).expect("it has begun"));
        }
        for at in 0..self.followers.len() {
            if self.cuts_off(fault, at) {
                self.cut_path(at, id, (true, true), begins);
            }
        }
    }

    /// The time that loss adds to one message. It is retransmitted after 200 ms, then after twice that time, and so on.
    pub(crate) fn retransmission_us(&mut self, id: Id) -> Micros {
        let lost_bp = if self.is_lossy(id) { LOST_BP } else { self.net.path_lost_bp };
        let (mut delay_us, mut retry_us) = (0, 200 * MS);
        while self.random.chance_bp(lost_bp) {
            self.count("packets lost");
            delay_us += retry_us;
            retry_us *= 2;
        }
        delay_us
    }

    pub(crate) fn has_network(&self, id: Id) -> bool {
        !self.net.link_faults.contains(&(id, LinkFault::NoNetwork))
    }

    /// For how long the task of a follower's stream was stalled while a ping that ends now was open.
    pub(crate) fn stream_lag_us(&self, id: Id, follower: usize, timeout_us: Micros) -> Micros {
        let stall = self.net.stalls.get(&id).filter(|_| self.cuts_off(LinkFault::StalledStreams, follower));
        let recent = stall.filter(|stall| self.now_us <= stall.end.saturating_add(timeout_us));
        recent.map_or(0, |stall| stall.end.min(self.now_us) - stall.start)
    }

    fn is_lossy(&self, id: Id) -> bool {
        self.net.link_faults.contains(&(id, LinkFault::Lossy))
    }

    /// The time that a super's link adds to a round trip to a service; `None` if no packet arrives.
    pub(crate) fn link_delay_us(&mut self, id: Id, member: usize) -> Option<Micros> {
        // Checks use no streams.
        let drops_packets = |fault| fault != LinkFault::StalledStreams && self.cuts_off(fault, member);
        if self.net.link_faults.iter().any(|(other, fault)| *other == id && drops_packets(*fault)) {
            return None;
        }
        Some(if self.is_lossy(id) { self.retransmission_us(id) + self.retransmission_us(id) } else { 0 })
    }
}
