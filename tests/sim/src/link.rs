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
            LinkFault::Cut => true,
            LinkFault::Lossy => false,
            LinkFault::LostFamily => self.is_ipv6_only(member),
            LinkFault::LostRoute => member.is_multiple_of(4),
        }
    }

    /// Whether the link of any super does not reach a member.
    pub(crate) fn is_cut_off(&self, member: usize) -> bool {
        self.net.link_faults.iter().any(|(_, fault)| self.cuts_off(*fault, member))
    }

    /// Begins or ends a fault of a super's link.
    pub(crate) fn set_link_fault(&mut self, id: Id, fault: LinkFault, begins: bool) {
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

    fn is_lossy(&self, id: Id) -> bool {
        self.net.link_faults.contains(&(id, LinkFault::Lossy))
    }

    /// The time that a super's link adds to a round trip to a service; `None` if no packet arrives.
    pub(crate) fn link_delay_us(&mut self, id: Id, member: usize) -> Option<Micros> {
        if self.net.link_faults.iter().any(|(other, fault)| *other == id && self.cuts_off(*fault, member)) {
            return None;
        }
        Some(if self.is_lossy(id) { self.retransmission_us(id) + self.retransmission_us(id) } else { 0 })
    }
}
