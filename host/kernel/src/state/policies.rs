//! The slots, and the policies that are staged or in use.

use core::ops::Deref;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Part;
use super::table::Table;
use crate::base::marks::Marks;
use crate::model::policies::{MemoryPlace, PolicyRow, ScheduledActivation, Slot, SlotRow, SlotState, Tariff};
use crate::{Digest, Effects, NodeId, PolicyUsage, RoundId, RowWrite, Seat};

mod memory;
mod uploads;

/// It can be read as the map of the policies by digest.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Policies {
    /// Policies that are staged or in use.
    pub by_digest: Table<Digest, PolicyRow>,
    /// Slots, in the order of [`Slot::ALL`].
    pub slots: [SlotState; Slot::ALL.len()],
    /// Complete components, by digest.
    pub components: Table<Digest, Arc<[u8]>>,
    /// Incomplete uploads: size of the component, and the bytes so far.
    pub uploads: BTreeMap<Digest, (u32, Vec<u8>)>,
    /// Components that no policy uses yet, complete or not: the latest first, each with the last settled round when a
    /// piece of it arrived.
    pub unused_components: Vec<(Digest, RoundId)>,
    /// The active penalty and fees.
    pub tariff: Tariff,
    /// The reward policy that set the tariff; `None` = the default tariff applies.
    pub tariff_policy: Option<Digest>,
    /// Resources that the policies last needed.
    pub usage: Option<PolicyUsage>,
    pub(crate) changes: Marks<Changes>,
}

/// What has changed beside the tables.
#[derive(Clone, Debug, Default)]
pub(crate) struct Changes {
    rows_before: BTreeMap<Slot, SlotRow>,
    /// The slots whose memories are replaced as a whole.
    memories_before: BTreeMap<Slot, SlotState>,
    memory_blocks: BTreeSet<(Slot, MemoryPlace, u32)>,
    /// The rows of uploads, by their offsets.
    upload_rows: BTreeSet<(Digest, u32)>,
}

impl Deref for Policies {
    type Target = Table<Digest, PolicyRow>;

    fn deref(&self) -> &Self::Target {
        &self.by_digest
    }
}

impl Policies {
    pub const fn slot(&self, slot: Slot) -> &SlotState {
        let [reward, ban, signing, check] = &self.slots;
        match slot {
            Slot::Reward => reward,
            Slot::Ban => ban,
            Slot::Signing => signing,
            Slot::Check => check,
        }
    }

    /// Records no change: the caller marks what must be stored.
    pub const fn unmarked_slot(&mut self, slot: Slot) -> &mut SlotState {
        let [reward, ban, signing, check] = &mut self.slots;
        match slot {
            Slot::Reward => reward,
            Slot::Ban => ban,
            Slot::Signing => signing,
            Slot::Check => check,
        }
    }
}

/// Slots.
impl Part<Policies> {
    pub(crate) fn row_mut(&mut self, slot: Slot) -> &mut SlotRow {
        if !self.changes.0.rows_before.contains_key(&slot) {
            let before = self.slot(slot).row.clone();
            self.0.changes.0.rows_before.insert(slot, before);
        }
        &mut self.0.unmarked_slot(slot).row
    }

    /// Notes whether a guardrail holds moves of the ban policy.
    pub(crate) fn set_hold(&mut self, is_holding: bool) {
        self.row_mut(Slot::Ban).has_held_moves = is_holding;
    }

    /// The exclusions through this round no longer use the guardrails' limit.
    pub(crate) fn accept_moves(&mut self, slot: Slot, through: RoundId) {
        self.row_mut(slot).moves_accepted = through;
    }

    pub(crate) fn forget_file_policies(&mut self) {
        for slot in Slot::ALL {
            self.row_mut(slot).file_policy = None;
        }
    }

    pub(crate) const fn set_tariff(&mut self, tariff: Tariff, policy: Option<Digest>) {
        self.0.tariff = tariff;
        self.0.tariff_policy = policy;
    }

    pub(crate) fn usage_mut(&mut self) -> &mut PolicyUsage {
        self.0.usage.get_or_insert_default()
    }

    /// Lets a simulation schedule a policy that need not be staged.
    pub(crate) fn assume_scheduled(&mut self, policy: Digest, row: &PolicyRow, round: RoundId) {
        self.0.by_digest.get_or_insert(policy, row.clone());
        self.row_mut(row.slot).scheduled = Some(ScheduledActivation::activation(round, policy));
    }
}

/// Staged policies.
impl Part<Policies> {
    pub(crate) fn stage(&mut self, policy: Digest, row: PolicyRow) {
        self.0.by_digest.insert(policy, row);
    }

    pub(crate) fn unstage(&mut self, policy: &Digest) -> Option<PolicyRow> {
        self.0.by_digest.remove(policy)
    }

    pub(crate) fn policy_mut(&mut self, policy: &Digest) -> Option<&mut PolicyRow> {
        self.0.by_digest.get_mut(policy)
    }

    /// Stores who has approved a policy. It then waits as long as a newly staged one.
    pub(crate) fn note_approvals(&mut self, policy: &Digest, signers: Vec<NodeId>, settled: RoundId) {
        if let Some(row) = self.policy_mut(policy) {
            row.approvals = Some(signers);
            row.unused_since = settled;
        }
    }

    /// Stores that a validator can run a policy, or why it cannot. Returns whether that is news.
    pub(crate) fn note_readiness(&mut self, policy: &Digest, validator: NodeId, error: Option<&str>) -> bool {
        let Some(mut row) = self.get(policy).cloned() else { return false };
        row.ready_validators.retain(|node| *node != validator);
        row.unready_validators.retain(|(node, _)| *node != validator);
        match error {
            None => row.ready_validators.push(validator),
            Some(why) => row.unready_validators.push((validator, why.into())),
        }
        row.ready_validators.sort_unstable();
        row.unready_validators.sort_unstable();

        let is_news = self.get(policy) != Some(&row);
        if is_news {
            self.stage(*policy, row);
        }
        is_news
    }

    /// Forgets what a removed super has reported, because the next holder of its seat must compile each policy itself.
    pub(crate) fn forget_seat(&mut self, seat: Seat) {
        self.0.by_digest.update(PolicyRow::is_acknowledged, |row| {
            row.ready_seats.retain(|ready| *ready != seat);
            row.unready_seats.retain(|(unready, _)| *unready != seat);
        });
    }

    pub(crate) fn forget_validator(&mut self, node: NodeId) {
        self.0.by_digest.update(
            |row| row.slot == Slot::Signing,
            |row| {
                row.ready_validators.retain(|ready| *ready != node);
                row.unready_validators.retain(|(unready, _)| *unready != node);
            },
        );
    }

    /// Forgets the reports of all supers and validators, which a restored cluster has lost.
    pub(crate) fn forget_readiness(&mut self) {
        self.0.by_digest.update(PolicyRow::is_acknowledged, |row| {
            row.ready_seats.clear();
            row.unready_seats.clear();
            row.ready_validators.clear();
            row.unready_validators.clear();
        });
    }

    pub(super) fn store_changes(&mut self, effects: &mut Effects) {
        let Changes { rows_before, memories_before, mut memory_blocks, upload_rows } =
            core::mem::take(&mut self.0.changes.0);
        for (slot, before) in rows_before {
            let row = &self.slot(slot).row;
            if *row != before {
                effects.store(|| RowWrite::Slot(slot, Box::new(row.clone())));
            }
        }

        for (slot, before) in memories_before {
            memory_blocks.extend(self.slot(slot).changed_blocks(&before).map(|(place, block)| (slot, place, block)));
        }
        for (slot, place, block) in memory_blocks {
            effects.store(|| RowWrite::Memory {
                slot,
                place,
                block,
                bytes: self.slot(slot).block(place, block).cloned(),
            });
        }

        for (component, offset) in upload_rows {
            effects.store(|| RowWrite::Upload(component, offset, self.upload_row(&component, offset)));
        }
        self.0.by_digest.store_changes(effects, |policy, row| RowWrite::Policy(policy, row.map(Box::new)));
        self.0.components.store_changes(effects, RowWrite::Component);
    }
}
