//! The members, their queue, and the networks from which they come.
//!
//! A member's row has the fields of several subjects, because its layout is stored. So the rules of members, standing,
//! checks, points and rounds each change their own fields in it, and every such access marks the row.

use core::ops::Deref;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use self::changes::Changes;
use self::index::MemberIndex;
use super::Part;
use super::table::Table;
use crate::base::marks::Marks;
use crate::base::node_table::NodeTable;
use crate::base::shared::Shared;
use crate::model::members::{Calendar, Member, NetworkGroup, PastBlock, Profile, network};
use crate::{Ip, MemberNumber, NodeId};

mod changes;
mod index;

/// It can be read as the map of the members by key.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Members {
    /// All known members, by key.
    pub by_key: NodeTable<Member>,
    /// The key of each member, by its number.
    pub numbers: Shared<BTreeMap<MemberNumber, NodeId>>,
    /// The number that the next new member gets.
    pub next_number: MemberNumber,
    /// The queue since the last settlement, in ascending order of key.
    pub queue: Arc<[NodeId]>,
    /// Joins since the last settlement.
    pub joins: u32,
    /// Joins since the last settlement by network group: the index of the group and the number of its joins.
    pub group_joins: Vec<(u32, u32)>,
    /// The keys of members that are replaced at the next settlement, each with its successor; `None` if there are none.
    pub key_replacements: Option<Vec<(NodeId, NodeId)>>,
    /// The uptime and failures of the members in the last month, by member number / 256.
    pub pasts: Table<u32, Arc<PastBlock>>,
    /// The trusted rounds of the last month; `None` before the first settlement with `Feature::Reliability`.
    pub calendar: Option<Calendar>,
    /// The clock that measures the members' time [`away`](crate::rules::members::away), ms.
    pub away_clock_ms: Option<u64>,
    /// Network groups, derived from the members.
    pub network_groups: BTreeMap<Ip, NetworkGroup>,
    /// The indexes of these groups, so that a new group finds the highest one without a search.
    pub group_indexes: BTreeSet<u32>,
    /// Each member with its network group, so that a join counts the places of a network without reading all members.
    pub network_members: Shared<BTreeSet<(Ip, MemberNumber)>>,
    /// The members by owner, name and endpoint.
    pub index: MemberIndex,
    pub(crate) changes: Marks<Changes>,
}

impl Deref for Members {
    type Target = NodeTable<Member>;

    fn deref(&self) -> &Self::Target {
        &self.by_key
    }
}

/// Rows.
impl Part<Members> {
    pub(crate) fn get_mut(&mut self, node: &NodeId) -> Option<&mut Member> {
        self.0.changes.0.note_access(*node, self.0.by_key.len());
        self.0.by_key.get_mut(node)
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&NodeId, &mut Member)> {
        self.0.changes.0.note_access_to_all();
        self.0.by_key.iter_mut()
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut Member> {
        self.iter_mut().map(|(_, member)| member)
    }

    pub(crate) fn queued_mut(&mut self) -> impl Iterator<Item = &mut Member> {
        self.values_mut().filter(|member| member.hot.queue_state.is_queued())
    }

    /// Adds a member whose profile has the next number, and a group from [`Self::enter_network`].
    pub(crate) fn add(&mut self, node: NodeId, profile: Profile) {
        self.0.next_number = MemberNumber(profile.number.0.saturating_add(1));
        self.0.network_members.insert((network(&profile.ip), profile.number));
        self.insert_row(node, Member::new(profile));
    }

    /// Deletes a member, and returns it.
    pub(crate) fn forget(&mut self, node: &NodeId) -> Option<Member> {
        let member = self.remove_row(node)?;
        self.0.numbers.remove(&member.profile.number);
        self.leave_network(network(&member.profile.ip), member.profile.number);
        Some(member)
    }

    /// Moves a member to another key, and returns its row.
    pub(crate) fn replace_key_mut(&mut self, old: &NodeId, new: NodeId) -> Option<&mut Member> {
        let member = self.remove_row(old)?;
        self.insert_row(new, member);
        self.0.by_key.get_mut(&new)
    }

    /// Clears the marks of these supers, which have one bit each in `seats`.
    pub(crate) fn forget_pings(&mut self, seats: u8) {
        for member in self.values_mut().filter(|member| member.hot.last_pinged_by & seats != 0) {
            member.hot.last_pinged_by &= !seats;
        }
    }

    pub(crate) fn end_holds(&mut self) {
        self.values_mut().filter(|member| member.hot.is_held).for_each(|member| member.hot.is_held = false);
    }

    pub(crate) fn drop_pending_bans(&mut self) {
        for member in self.values_mut().filter(|member| member.hot.pending_ban.is_some()) {
            member.hot.pending_ban = None;
        }
    }

    /// Gives the members, in order of key, the strikes of another ban policy.
    pub(crate) fn replace_strikes(&mut self, all: Vec<u16>) {
        for (member, strikes) in self.values_mut().zip(all).filter(|(member, strikes)| member.hot.strikes != *strikes) {
            member.hot.strikes = strikes;
        }
    }

    /// Moves all later times back to this one.
    pub(crate) fn rewind(&mut self, to_ms: u64) {
        if let Some(calendar) = &mut self.0.calendar {
            calendar.rewind(to_ms);
        }
        for member in self.values_mut() {
            let mut profile = (*member.profile).clone();
            if profile.rewind(to_ms) {
                *member.profile = profile;
            }
        }
    }
}

/// The queue and the networks.
impl Part<Members> {
    pub(crate) fn replace_queue(&mut self, queue: Vec<NodeId>) {
        self.0.queue = queue.into();
    }

    /// Counts a member that enters the queue.
    pub(crate) const fn note_join(&mut self) {
        self.0.joins = self.0.joins.saturating_add(1);
    }

    /// Counts a join in the network group with this index.
    pub(crate) fn note_group_join(&mut self, index: u32) {
        match self.0.group_joins.iter_mut().find(|(group, _)| *group == index) {
            Some((_, joins)) => *joins = joins.saturating_add(1),
            None => self.0.group_joins.push((index, 1)),
        }
    }

    /// Takes back both counts of a member in the network group with this index.
    pub(crate) fn undo_join(&mut self, index: u32) {
        self.0.joins = self.0.joins.saturating_sub(1);
        if let Some((_, joins)) = self.0.group_joins.iter_mut().find(|(group, _)| *group == index) {
            *joins = joins.saturating_sub(1);
        }
    }

    /// For a simulation whose first members have entered the queue without a settlement.
    pub(crate) const fn count_all_as_entered(&mut self) {
        self.0.joins = 0;
    }

    pub(crate) fn forget_joins(&mut self) {
        self.0.joins = 0;
        self.0.group_joins.clear();
    }

    /// Counts a node in the network group of this address, and no longer in its former one. Returns the group's index.
    pub(crate) fn enter_network(&mut self, node: &NodeId, ip: &Ip) -> u32 {
        let to = network(ip);
        if let Some(member) = self.get(node) {
            let from = network(&member.profile.ip);
            if from == to {
                return member.profile.network_group;
            }
            let number = member.profile.number;
            self.leave_network(from, number);
            self.0.network_members.insert((to, number));
        }

        let next_index = self.group_indexes.last().map_or(0, |index| index.saturating_add(1));
        let group = self.0.network_groups.entry(to).or_insert(NetworkGroup { index: next_index, members: 0 });
        group.members += 1;
        self.0.group_indexes.insert(group.index);
        group.index
    }

    fn leave_network(&mut self, network: Ip, number: MemberNumber) {
        self.0.network_members.remove(&(network, number));
        if let Some(group) = self.0.network_groups.get_mut(&network) {
            group.members -= 1;
            if group.members == 0 {
                self.0.group_indexes.remove(&group.index);
                self.0.network_groups.remove(&network);
            }
        }
    }

    /// The next settlement replaces this key.
    pub(crate) fn announce_key(&mut self, old: NodeId, new: NodeId) {
        self.0.key_replacements.get_or_insert_default().push((old, new));
    }

    pub(crate) fn take_announced_keys(&mut self) -> Vec<(NodeId, NodeId)> {
        self.0.key_replacements.take().unwrap_or_default()
    }
}

/// Uptime and time away.
impl Part<Members> {
    /// Returns the calendar so far.
    pub(crate) const fn replace_calendar(&mut self, calendar: Option<Calendar>) -> Option<Calendar> {
        core::mem::replace(&mut self.0.calendar, calendar)
    }

    pub(crate) const fn pasts_mut(&mut self) -> &mut Table<u32, Arc<PastBlock>> {
        &mut self.0.pasts
    }

    pub(crate) fn advance_away_clock(&mut self, passed_ms: u64) {
        self.0.away_clock_ms = Some(self.away_clock_ms.unwrap_or(0).saturating_add(passed_ms));
    }
}
