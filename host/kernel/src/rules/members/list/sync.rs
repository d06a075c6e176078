//! Plans a sync: the changes that make the members of a list equal to its rows.
//!
//! A super plans with the whole list, outside of the log. [`apply`](super::apply) tests that the plan is still true.

use std::collections::{BTreeMap, BTreeSet};

use super::histories::Histories;
use super::key_of;
use super::rows::{Prepared, Skip};
use crate::base::limits::LIST_CHANGE_ROWS;
use crate::model::checks::Endpoint;
use crate::model::checks::service::EndpointKey;
use crate::model::members::{AdmissionError, ListChange, ListRow, Member, QueueState, SyncSummary};
use crate::model::points::receipts::content_digest;
use crate::{Feature, NodeId, Rejection, State, is_name};

/// A sync that drops more than the list's members divided by this is probably a mistake.
const SHRINK_DIVISOR: usize = 5;

impl ListChange {
    pub(super) fn of(list: &str, changes: &[(RowEffect, NodeId, ListRow)]) -> Self {
        let mut change = Self { list: list.into(), dropped: Vec::new(), rows: Vec::new() };
        for (effect, node, row) in changes {
            if *effect == RowEffect::Dropped {
                change.dropped.push(*node);
            } else {
                change.rows.push(row.clone());
            }
        }
        change
    }
}

crate::named_enum! {
    /// What a sync does to a member.
    pub enum RowEffect {
        Added = "added",
        /// Its row was dropped, and is back.
        Returned = "returned",
        /// It gets another URL or other labels.
        Changed = "changed",
        Unchanged = "unchanged",
        Dropped = "dropped",
    }
}

/// What a sync would do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncPlan {
    pub list: String,
    /// The number of members on the list before and after.
    pub members_before: usize,
    pub members_after: usize,
    /// The members that change, each with its row. A dropped one has its last row, and comes first, because it makes
    /// room in the queue.
    pub changes: Vec<(RowEffect, NodeId, ListRow)>,
    pub unchanged: usize,
    /// By position in the input, ascending.
    pub skipped: Vec<(usize, Skip)>,
    /// The ids of the members that keep their last row, because their new one is skipped.
    pub not_updated: Vec<String>,
}

impl SyncPlan {
    pub fn count(&self, effect: RowEffect) -> usize {
        self.changes.iter().filter(|(own, ..)| *own == effect).count()
    }

    /// Whether the list becomes empty or much shorter, as it would by a file that was cut off.
    pub fn shrinks(&self) -> bool {
        let lost = self.members_before.saturating_sub(self.members_after);
        let dropped = self.count(RowEffect::Dropped);
        // One of four members is an ordinary change, although it is a large share.
        lost > 0 && self.members_after == 0 || dropped > 1 && dropped * SHRINK_DIVISOR > self.members_before
    }

    /// The changes in the parts from which the digest is computed.
    pub fn parts(&self) -> Vec<ListChange> {
        self.changes.chunks(LIST_CHANGE_ROWS).map(|changes| ListChange::of(&self.list, changes)).collect()
    }

    pub fn summary(&self) -> SyncSummary {
        let count = |effect| self.count(effect) as u64;
        SyncSummary {
            members: self.members_after as u64,
            added: count(RowEffect::Added),
            returned: count(RowEffect::Returned),
            changed: count(RowEffect::Changed),
            dropped: count(RowEffect::Dropped),
            unchanged: self.unchanged as u64,
            digest: content_digest(&self.parts()),
        }
    }
}

/// The members with which a row of one list can conflict.
pub(super) struct Neighbours<'a> {
    state: &'a State,
    /// The approved endpoints outside of the list.
    taken: BTreeSet<EndpointKey<'a>>,
    /// The claimed members of all lists, by the place of their endpoints.
    claimed: BTreeMap<String, NodeId>,
}

impl<'a> Neighbours<'a> {
    /// `dropped` are the members that the same sync drops.
    pub(super) fn of(state: &'a State, list: &str, dropped: &BTreeSet<NodeId>) -> Result<Self, Rejection> {
        if !is_name(list) {
            return Err(Rejection::malformed(format!("the list's name: {}", crate::ParseIdError::Name)));
        }

        let mut all = Self { state, taken: BTreeSet::new(), claimed: BTreeMap::new() };
        for (node, member) in state.members.iter() {
            let Some(endpoint) = member.profile.approved_endpoint() else { continue };
            let is_released = state.has(Feature::ReleasedUrls) && (member.is_dropped() || dropped.contains(node));
            if member.is_claimed() && !is_released {
                all.claimed.insert(endpoint.place(), *node);
            }
            if member.list_entry().is_none_or(|entry| entry.list != list && !entry.is_dropped) {
                all.taken.insert(endpoint.key());
            }
        }
        Ok(all)
    }

    /// The places of the rows that the cluster refuses.
    fn refused_places(&self, list: &str, rows: &[(usize, ListRow)], histories: &Histories<'_>) -> BTreeSet<String> {
        let refused =
            rows.iter().filter(|(_, row)| self.planned_effect(key_of(list, &row.id), row, histories).is_err());
        refused.map(|(_, row)| row.endpoint.place()).collect()
    }

    /// Like [`Self::effect_of`], but with the [`Histories`]. A restore repeats syncs without that test, because the bans
    /// in a backup may have ended before them.
    fn planned_effect(
        &self,
        node: NodeId,
        row: &ListRow,
        histories: &Histories<'_>,
    ) -> Result<(RowEffect, NodeId), Skip> {
        let effect = self.effect_of(node, row);
        // Only the expelled server's own row is left out on purpose.
        if matches!(effect, Ok(_) | Err(Skip::Expelled)) {
            histories.check(&node, row)?;
        }
        effect
    }

    /// `node` is the [key](key_of) of the row.
    pub(super) fn effect_of(&self, node: NodeId, row: &ListRow) -> Result<(RowEffect, NodeId), Skip> {
        let member = self.state.members.get(&node).filter(|member| member.is_listed());
        match self.state.check_key(&node) {
            Err(AdmissionError::Replaced(_)) => return Err(Skip::TakenOver),
            Err(_) => return Err(Skip::Expelled),
            Ok(()) if self.state.is_retired(&node) => return Err(Skip::Retired),
            // The return of a payout's row has brought a forgotten member back, without its URL.
            Ok(()) if member.is_none() && !self.state.is_free_key(&node) => return Err(Skip::IdInUse),
            Ok(()) => {}
        }

        row.check_level(self.state.settings.level)?;
        if member.is_some_and(|member| member.is_claimed() && !self.claim_covers(member, &row.endpoint)) {
            return Err(Skip::MovesClaimed);
        }
        if self.claimed.get(&row.endpoint.place()).is_some_and(|holder| *holder != node) {
            return Err(Skip::ClaimedElsewhere);
        }
        if self.taken.contains(&row.endpoint.key()) {
            return Err(Skip::EndpointTaken);
        }

        let effect = match member {
            None => RowEffect::Added,
            Some(member) if member.is_dropped() => RowEffect::Returned,
            Some(member) if member.list_row().as_ref() == Some(row) => RowEffect::Unchanged,
            Some(_) => RowEffect::Changed,
        };
        Ok((effect, node))
    }

    /// An owner proves a claim at the root of the server, so the claim holds for each path there.
    fn claim_covers(&self, member: &Member, wanted: &Endpoint) -> bool {
        let Some(old) = member.profile.approved_endpoint() else { return false };
        if self.state.has(Feature::ClaimCoversServer) {
            old.server() == wanted.server()
        } else {
            old.place() == wanted.place()
        }
    }
}

/// The ids of the rows that want the endpoint of a member whose own row is skipped. `endpoints` has the present endpoint
/// of each member that stays on the list, by id.
fn blocked_rows<'a>(
    rows: impl Iterator<Item = &'a ListRow>,
    endpoints: impl Iterator<Item = (&'a str, &'a Endpoint)>,
) -> BTreeSet<&'a str> {
    let wanted: BTreeMap<EndpointKey<'a>, &str> = rows.map(|row| (row.endpoint.key(), row.id.as_str())).collect();
    let has_row: BTreeSet<&str> = wanted.values().copied().collect();

    let kept = endpoints.filter(|(id, _)| !has_row.contains(id));
    kept.filter_map(|(_, endpoint)| wanted.get(&endpoint.key()).copied()).collect()
}

impl Member {
    /// The row from which a listed member was last synced.
    pub fn list_row(&self) -> Option<ListRow> {
        let entry = self.list_entry()?;
        let endpoint = self.profile.approved_endpoint()?;
        Some(ListRow { id: entry.id.clone(), endpoint: endpoint.clone(), labels: entry.labels.clone() })
    }
}

impl State {
    /// What a sync of a list with these rows would do. A member whose row is skipped for a typo or for a reason of the cluster stays as it is.
    pub fn plan_sync(&self, list: &str, prepared: Prepared) -> Result<SyncPlan, Rejection> {
        let entries = self.members.iter().filter_map(|(node, member)| Some((member.list_entry()?, (*node, member))));
        let own: BTreeMap<&str, _> =
            entries.filter(|(entry, _)| entry.list == list).map(|(entry, it)| (entry.id.as_str(), it)).collect();
        let members_before = own.values().filter(|(_, member)| !member.is_dropped()).count();

        let mut ids: BTreeSet<&str> = prepared.rows.iter().map(|(_, row)| row.id.as_str()).collect();
        let mut missing: Vec<_> =
            own.iter().filter(|(id, (_, member))| !ids.contains(*id) && !member.is_dropped()).collect();

        let histories = Histories::of(self, &prepared);
        // A row that is skipped must not drop the member that has its id or its URL.
        let all_missing = missing.iter().map(|(_, (node, _))| *node).collect();
        let mut kept = Neighbours::of(self, list, &all_missing)?.refused_places(list, &prepared.rows, &histories);
        kept.extend(prepared.kept.iter().cloned());
        for (id, (_, member)) in &missing {
            if kept.contains(**id) || member.profile.approved_endpoint().is_some_and(|it| kept.contains(&it.place())) {
                ids.insert(id);
            }
        }
        missing.retain(|(id, _)| !ids.contains(*id));

        let neighbours = Neighbours::of(self, list, &missing.iter().map(|(_, (node, _))| *node).collect())?;
        let dropped =
            missing.iter().filter_map(|(_, (node, member))| Some((RowEffect::Dropped, *node, member.list_row()?)));
        let mut changes: Vec<_> = dropped.collect();
        let mut skipped = prepared.skipped.clone();
        let mut unchanged = 0;

        let mut accepted = Vec::new();
        for (at, row) in &prepared.rows {
            let node = own.get(row.id.as_str()).map_or_else(|| key_of(list, &row.id), |(node, _)| *node);
            match neighbours.planned_effect(node, row, &histories) {
                Ok((effect, node)) => accepted.push((*at, effect, node, row)),
                Err(skip) => skipped.push((*at, skip)),
            }
        }

        let staying = own.iter().filter(|(id, (_, member))| ids.contains(*id) && !member.is_dropped());
        let endpoints =
            staying.clone().filter_map(|(id, (_, member))| Some((*id, member.profile.approved_endpoint()?)));
        let blocked = blocked_rows(accepted.iter().map(|(.., row)| *row), endpoints);

        // No edit of its row would change an expelled or retired member.
        let active = staying.filter(|(_, (node, member))| member.is_on_list() && self.check_key(node).is_ok());
        let mut not_updated: BTreeSet<&str> = active.map(|(id, _)| *id).collect();
        for (at, effect, node, row) in accepted {
            if blocked.contains(row.id.as_str()) {
                skipped.push((at, Skip::EndpointTaken));
                continue;
            }
            not_updated.remove(row.id.as_str());
            if effect == RowEffect::Unchanged {
                unchanged += 1;
            } else {
                changes.push((effect, node, row.clone()));
            }
        }

        skipped.sort_unstable();
        let not_updated = not_updated.into_iter().map(Into::into).collect();
        let mut plan =
            SyncPlan { list: list.into(), members_before, members_after: 0, changes, unchanged, skipped, not_updated };
        let entering = plan.count(RowEffect::Added) + plan.count(RowEffect::Returned);
        plan.members_after = members_before + entering - plan.count(RowEffect::Dropped);
        self.check_list_capacity(&plan.changes)?;
        Ok(plan)
    }

    pub(super) fn check_list_capacity<T>(&self, changes: &[(RowEffect, NodeId, T)]) -> Result<(), Rejection> {
        let count = |wanted| changes.iter().filter(|(effect, ..)| *effect == wanted).count() as u64;
        let added = count(RowEffect::Added);
        let settings = &self.settings.active;
        let entering = added + count(RowEffect::Returned);

        // A banned member of a list returns without a hello, so it keeps its place.
        let has_place = |member: &&Member| {
            member.is_on_list() || matches!(member.hot.queue_state, QueueState::Queued | QueueState::Entering)
        };
        let places = (self.members.values().filter(has_place).count() as u64 + entering)
            .saturating_sub(count(RowEffect::Dropped));
        let rows = self.members.len() as u64 + added;

        let what = if entering > 0 && places > settings.members {
            format!("the queue: this list needs {places} members, and `guardrails.members` is {}", settings.members)
        } else if added > 0 && rows > settings.known_members() {
            format!("the table of members: this list needs {rows} rows, and there are {}", settings.known_members())
        } else {
            return Ok(());
        };
        Err(Rejection::Full { what })
    }
}
