//! Applies a planned sync as one decision.
//!
//! The command has only the difference, so that a small edit of a long list stays small in the history. It also has a tag of
//! the rows from which the difference was computed. `apply` makes all of its changes or none, so a list never mixes two files.

use std::collections::{BTreeMap, BTreeSet};

use super::banned_servers::BannedServers;
use super::sync::{Neighbours, RowEffect, SyncPlan};
use super::{key_of, placeholder_ip};
use crate::base::limits::{LIST_CHANGE_ROWS, SYNC_ROWS};
use crate::model::members::list::ListEntry;
use crate::model::members::{Absence, ListChange, ListRow, ListSync, Member, QueueState};
use crate::model::points::receipts::content_digest;
use crate::{
    ChangeSubject, ClusterEvent, Decision, Digest, Effects, Feature, NodeId, Operation, Rejection, Reply, State,
};

/// A member that changes, with its new row unless it is dropped.
type RowChange<'a> = (RowEffect, NodeId, Option<&'a ListRow>);

impl State {
    /// The operation that carries out a plan which was made with this state; `None` if nothing changes.
    pub fn sync_operation(&self, plan: &SyncPlan) -> Option<Operation> {
        if plan.changes.is_empty() {
            return None;
        }

        let change = ListChange::of(&plan.list, &plan.changes);
        let sync = ListSync { tag: self.list_tag(&plan.list), change, summary: plan.summary() };
        Some(Operation::SyncList(Box::new(sync)))
    }

    /// A digest of the rows of a list, also of the dropped ones.
    fn list_tag(&self, list: &str) -> Digest {
        let mut rows = BTreeMap::new();
        for (node, member) in self.members.iter() {
            if let Some(entry) = member.list_entry().filter(|entry| entry.list == list) {
                rows.insert(node, (entry, member.profile.approved_endpoint()));
            }
        }
        content_digest(&rows)
    }

    pub(crate) fn sync_list(
        &mut self,
        sync: &ListSync,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let change = &sync.change;
        let tag = self.list_tag(&change.list);
        if tag != sync.tag && effects.checks_tags() {
            return Err(Rejection::Changed { tag });
        }

        let changes = self.possible_changes(change, SYNC_ROWS)?;
        // A claim, a ban, an expulsion or another list has blocked a row since the plan.
        let is_blocked =
            changes.len() < change.size() || self.has(Feature::SafeDefaults) && self.conflicts_with_ban(&changes);
        if is_blocked && effects.checks_tags() {
            return Err(Rejection::Changed { tag });
        }

        self.change_rows(&change.list, &changes, decision, effects);
        // Listed members have no connection, and one event for each dropped one would crowd out other events.
        effects.events.retain(|event| !matches!(event, ClusterEvent::Disconnect(_)));
        Ok(Reply::Synced(sync.summary))
    }

    fn conflicts_with_ban(&self, changes: &[RowChange<'_>]) -> bool {
        let banned = BannedServers::of(self);
        changes.iter().any(|(_, node, row)| row.is_some_and(|row| banned.check(node, row).is_err()))
    }

    /// Applies a step of a restore, or a part of a sync below feature level 8. A row that no longer fits is left out.
    /// Returns the number of members that changed.
    pub(crate) fn change_list(
        &mut self,
        change: &ListChange,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let changes = self.possible_changes(change, LIST_CHANGE_ROWS)?;
        self.change_rows(&change.list, &changes, decision, effects);
        Ok(Reply::Changed { count: changes.len() as u64 })
    }

    /// Tests each row and the cluster's capacity again, and returns the changes that still have an effect.
    fn possible_changes<'a>(&self, change: &'a ListChange, limit: usize) -> Result<Vec<RowChange<'a>>, Rejection> {
        let ListChange { list, dropped, rows } = change;
        let ids: BTreeSet<&str> = rows.iter().map(|row| row.id.as_str()).collect();
        if change.size() > limit
            || ids.len() < rows.len()
            || !rows.iter().all(|row| row.is_valid() && row.check_level(self.settings.level).is_ok())
        {
            return Err(Rejection::malformed("the rows of the list"));
        }

        let is_on_list = |node: &&NodeId| {
            let entry = self.members.get(node).and_then(Member::list_entry);
            entry.is_some_and(|entry| entry.list == *list && !entry.is_dropped)
        };
        let dropped: BTreeSet<NodeId> = dropped.iter().filter(is_on_list).copied().collect();
        let neighbours = Neighbours::of(self, list, &dropped)?;
        let mut changes: Vec<_> = dropped.into_iter().map(|node| (RowEffect::Dropped, node, None)).collect();

        let updates = rows.iter().filter_map(|row| {
            neighbours.effect_of(key_of(list, &row.id), row).ok().map(|(effect, node)| (effect, node, Some(row)))
        });
        changes.extend(updates.filter(|(effect, ..)| *effect != RowEffect::Unchanged));

        self.check_list_capacity(&changes)?;
        Ok(changes)
    }

    fn change_rows(&mut self, list: &str, changes: &[RowChange<'_>], decision: Decision<'_>, effects: &mut Effects) {
        // Other labels, such as a score, may change with each sync, and would fill the change log.
        let keys = self.deciding_labels();
        let labels_of = |state: &Self, node| state.members.get(node).map(|member| member.labels_among(&keys));

        for (_, node, row) in changes {
            let before = labels_of(self, node);
            match row {
                Some(row) => self.put_row(list, *node, row),
                None => self.drop_row(*node, effects),
            }
            if let Some((before, after)) = before.zip(labels_of(self, node))
                && before != after
            {
                decision.log_change(ChangeSubject::Labels(*node), before.to_string(), after.to_string(), effects);
            }
        }

        let counts =
            RowEffect::ALL.map(|wanted| (changes.iter().filter(|(effect, ..)| *effect == wanted).count(), wanted));
        let counts: Vec<_> =
            counts.iter().filter(|(count, _)| *count > 0).map(|(count, effect)| format!("{count} {effect}")).collect();
        if !changes.is_empty() {
            decision.log_change(ChangeSubject::List(list.into()), String::new(), counts.join(", "), effects);
        }
    }

    /// The member enters the queue with the next settlement.
    fn put_row(&mut self, list: &str, node: NodeId, row: &ListRow) {
        let settled = self.rounds.settled;
        if !self.members.contains_key(&node) {
            // A forgotten member does not get its owner back, because its id may now stand for another server.
            self.add_absent_member(node, String::new(), placeholder_ip(&node));
        }

        let Some(member) = self.members.get_mut(&node) else { return };
        let entry = ListEntry { list: list.into(), id: row.id.clone(), is_dropped: false, labels: row.labels.clone() };
        // The row is back before its removal took effect.
        if member.is_dropped() && member.hot.queue_state == QueueState::Leaving {
            member.hot.queue_state = QueueState::Queued;
        }

        let was_dropped = member.is_dropped();
        member.profile.list_entry = Some(Box::new(entry));
        if was_dropped {
            member.note_restriction_change(self.settings.level, self.clock.stamp_ms);
        }

        member.profile.name = row.name();
        member.profile.change_service(settled, |_, data| data.approved = Some(row.endpoint.clone()));
    }

    fn drop_row(&mut self, node: NodeId, effects: &mut Effects) {
        self.dequeue(node, effects);
        let Some(member) = self.members.get_mut(&node) else { return };
        member.note_restriction_change(self.settings.level, self.clock.stamp_ms);
        member.profile.list_entry.iter_mut().for_each(|entry| entry.is_dropped = true);
        // A member that a restore has taken out of the queue would otherwise keep its place in the pool.
        member.hot.absence = Absence::NONE;
    }
}
