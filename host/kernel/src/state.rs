//! The state of a cluster and `apply`, the only way to change it.
//!
//! `apply` is total: it never fails, waits, logs or reads a clock. A rejection is a reply. `apply` reads only the state
//! and the command. Settings are in the state, and time is a field that the leader sets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use self::members::index::MemberIndex;
use crate::base::node_table::NodeTable;
use crate::base::shared::Shared;
use crate::model::access::{AnsweredRequest, Attachment};
use crate::model::members::{Member, NetworkGroup, PastBlock};
use crate::model::points::{Payout, Wallet};
use crate::model::policies::{PolicyRow, Slot, SlotState};
use crate::model::records::{Batch, BatchContents, RecordIndex, UsageTable, Validators};
use crate::{Digest, Ip, LogIndex, MemberNumber, Meta, NodeId};

pub mod canonical;
pub mod decision;
pub(crate) mod effects;
pub mod group;
mod load;
pub mod members;
pub mod policies;
pub mod queries;
pub mod settings;
pub mod time;

/// The replicated state. Any code may read its fields, but only [`State::apply`] changes them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    /// Cluster-wide values.
    pub meta: Meta,
    /// All known members, by key.
    pub members: NodeTable<Member>,
    /// The key of each member, by its number.
    pub numbers: Shared<BTreeMap<MemberNumber, NodeId>>,
    /// The queue since the last settlement, in ascending order of key.
    pub queue: Arc<[NodeId]>,
    /// The uptime and failures of the members in the last month, by member number / 256.
    pub pasts: BTreeMap<u32, Arc<PastBlock>>,
    pub wallets: BTreeMap<NodeId, Wallet>,
    /// Slots, in the order of [`Slot::ALL`].
    pub slots: [SlotState; Slot::ALL.len()],
    /// Policies that are staged or in use.
    pub policies: BTreeMap<Digest, PolicyRow>,
    /// Complete components, by digest.
    pub components: BTreeMap<Digest, Arc<[u8]>>,
    /// Incomplete uploads: size of the component, and the bytes so far.
    pub uploads: BTreeMap<Digest, (u32, Vec<u8>)>,
    /// Network groups, derived from the members.
    pub network_groups: BTreeMap<Ip, NetworkGroup>,
    /// The indexes of these groups, so that a new group finds the highest one without a search.
    pub group_indexes: BTreeSet<u32>,
    /// Each member with its network group, so that a join counts the places of a network without reading all members.
    pub network_members: Shared<BTreeSet<(Ip, MemberNumber)>>,
    /// The validators, which sign records.
    pub validators: Validators,
    /// Batches of records that are still needed.
    pub batches: BTreeMap<u64, Arc<Batch>>,
    /// The records of unsealed batches.
    pub contents: BTreeMap<u64, Arc<BatchContents>>,
    /// Indexes that are derived from the batches.
    pub record_index: RecordIndex,
    /// The records of each author in a day; empty before [`Feature::AuthorFacts`](crate::Feature::AuthorFacts).
    pub usage: UsageTable,
    /// The members by owner, name and endpoint.
    pub member_index: MemberIndex,
    /// The latest requests with an idempotency key, by log index.
    pub answered_requests: BTreeMap<LogIndex, AnsweredRequest>,
    /// The summaries of all payouts, by number.
    pub payouts: Shared<BTreeMap<u32, Payout>>,
    /// The details of requests for approvals and of the last restore, and the keys of paid compensations.
    pub attachments: Shared<BTreeMap<LogIndex, Arc<Attachment>>>,
}

impl State {
    /// Whether the cluster has been created.
    pub const fn is_created(&self) -> bool {
        !self.meta.cluster.id.is_empty()
    }

    pub fn slot(&self, slot: Slot) -> &SlotState {
        let [reward, ban, signing, check] = &self.slots;
        match slot {
            Slot::Reward => reward,
            Slot::Ban => ban,
            Slot::Signing => signing,
            Slot::Check => check,
        }
    }

    pub(crate) fn slot_mut(&mut self, slot: Slot) -> &mut SlotState {
        let [reward, ban, signing, check] = &mut self.slots;
        match slot {
            Slot::Reward => reward,
            Slot::Ban => ban,
            Slot::Signing => signing,
            Slot::Check => check,
        }
    }

    /// The members of the queue with their rows, in ascending order of key.
    pub fn queued(&self) -> impl Iterator<Item = (&NodeId, &Member)> {
        self.members.iter().filter(|(_, member)| member.hot.queue_state.is_queued())
    }

    /// The sum of all accounts: zero, always.
    pub fn sum(&self) -> i128 {
        let earned: i128 = self.members.values().map(|m| i128::from(m.hot.earned.0)).sum();
        let wallets: i128 = self.wallets.values().map(|w| i128::from(w.balance.0)).sum();
        i128::from(self.meta.treasury.0) + earned + wallets + i128::from(self.paid_points().0)
    }
}
