//! The limit on the members of one IP network. See `protocol.md#joining`.
//!
//! A network has `guardrails.group_members` places. A member that has left frees its place, although its row and its
//! points stay. It needs a free place to return, because keys could otherwise exceed the limit by leaving in turn.

use super::remove::MIN_ROUNDS_ABSENT;
use crate::model::members::{Absence, Member, NetworkGroup, network};
use crate::{Feature, Ip, MemberNumber, Rejection, State};

/// A network whose members are limited: one network group, or all groups of a /48.
#[derive(Clone, Copy)]
pub(super) struct Network {
    name: &'static str,
    first: Ip,
    last: Ip,
}

impl Network {
    fn group(ip: &Ip) -> Self {
        Self { name: "the network group", first: network(ip), last: network(ip) }
    }

    /// One customer often has a whole /48, with 65,536 groups.
    fn site(ip: &Ip) -> Option<Self> {
        let Ip::V6(bytes) = ip else { return None };
        let address = u128::from_be_bytes(*bytes);
        let host_bits = u128::MAX >> 48;

        let first = Ip::V6((address & !host_bits).to_be_bytes());
        let last = Ip::V6((address | host_bits).to_be_bytes());
        Some(Self { name: "the /48 network", first, last })
    }

    fn contains(self, member: &Member) -> bool {
        (self.first..=self.last).contains(&network(&member.profile.ip))
    }
}

impl State {
    /// The limited networks around an address, the widest last. A closed cluster needs no limit for a /48.
    pub(super) fn limited_networks(&self, ip: &Ip, is_closed: bool) -> impl Iterator<Item = Network> {
        let networks = if is_loopback(ip) {
            [None, None]
        } else if self.has(Feature::SiteLimit) && !is_closed {
            [Some(Network::group(ip)), Network::site(ip)]
        } else {
            [Some(Network::group(ip)), None]
        };
        networks.into_iter().flatten()
    }

    /// The first address of the widest network around `ip` whose members are limited; `None` if there is no limit.
    pub(crate) fn limited_network(&self, ip: &Ip, is_closed: bool) -> Option<Ip> {
        self.limited_networks(ip, is_closed).last().map(|network| network.first)
    }

    pub(super) fn groups_in(&self, network: Network) -> impl Iterator<Item = &NetworkGroup> + Clone {
        self.members.network_groups.range(network.first..=network.last).map(|(_, group)| group)
    }

    /// Whether a member counts towards the limit of its network.
    pub(crate) fn holds_place(&self, member: &Member) -> bool {
        if !self.has(Feature::LongTermLimits) || !member.hot.queue_state.is_out() {
            return true;
        }

        // The absence counts from the end of a ban, so a ban frees no place for a new key.
        let rounds_absent = member.rounds_absent(self.rounds.settled);
        if member.hot.absence == Absence::RemovedBySupers {
            // The member did not choose to leave, and may need time to find the supers again.
            return rounds_absent <= self.settings.active.rounds_in_days(1);
        }
        rounds_absent < MIN_ROUNDS_ABSENT
    }

    /// Checks that a joining key has a place in a network, or that one is free. `existing` is the key's member.
    pub(super) fn check_place(&self, network: Network, existing: Option<&Member>) -> Result<(), Rejection> {
        let resident = existing.filter(|member| network.contains(member));
        if resident.is_some_and(|member| self.holds_place(member)) {
            return Ok(());
        }

        let settings = &self.settings.active;
        let places = settings.group_members;
        if self.has_at_least(network, places, |member| self.holds_place(member)) {
            return Err(Rejection::Full { what: format!("{}: {places} members", network.name) });
        }

        // Keys that join and leave must not fill the table of members. Rows that only wait for a payout do not count,
        // because they can stay for years.
        let rows = places.saturating_mul(settings.rows_factor);
        let keep_rounds = settings.rounds_in_days(settings.forget_days);
        let is_recent =
            |member: &Member| self.holds_place(member) || member.rounds_absent(self.rounds.settled) <= keep_rounds;
        if resident.is_none() && self.has_at_least(network, rows, is_recent) {
            let what = format!("{}: {rows} keys within guardrails.forget_days", network.name);
            return Err(Rejection::Full { what });
        }
        Ok(())
    }

    fn has_at_least(&self, network: Network, limit: u64, counts: impl Fn(&Member) -> bool) -> bool {
        // Most networks are far below the limit, so their members need not be read.
        if self.groups_in(network).map(|group| u64::from(group.members)).sum::<u64>() < limit {
            return false;
        }

        let range = (network.first, MemberNumber(0))..=(network.last, MemberNumber(u32::MAX));
        let nodes =
            self.members.network_members.range(range).filter_map(|(_, number)| self.members.numbers.get(number));
        let members = nodes.filter_map(|node| self.members.get(node));
        members.filter(|member| counts(member)).count() as u64 >= limit
    }
}

pub(super) fn is_loopback(ip: &Ip) -> bool {
    match ip {
        Ip::V4([first, ..]) => *first == 127,
        Ip::V6(bytes) => *bytes == [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1],
    }
}

#[cfg(test)]
mod tests;
