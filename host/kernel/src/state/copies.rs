//! Copies of a state for simulations and caches.
//!
//! A copy lacks the rows that its user does not read. It shares the large tables until they change.

use super::State;
use crate::base::node_table::NodeTable;
use crate::model::members::{KeyStatus, Member};
use crate::model::policies::{PolicyRow, Slot};
use crate::{Digest, Meta};

impl State {
    /// A state with only these single values.
    fn of_meta(meta: Meta) -> Self {
        let mut state = Self::default();
        state.load_meta(meta);
        state
    }

    fn copy_of_queue(&self) -> Self {
        let mut copy = Self::of_meta(self.meta());
        copy.members.0.by_key = self.members.by_key.clone();
        copy.members.0.queue = self.members.queue.clone();
        copy.policies.0.by_digest = self.policies.by_digest.clone();
        copy
    }

    /// A copy with only what the policy of one slot needs.
    pub(crate) fn copy_for(&self, slot: Slot) -> Self {
        let mut copy = self.copy_of_queue();
        copy.members.0.numbers = self.members.numbers.clone();
        *copy.policies.0.unmarked_slot(slot) = self.slot(slot).clone();
        copy
    }

    /// A copy for the rehearsal of a policy that need not be staged. It has only the policy's own slot, and the limits
    /// that will apply when the policy decides.
    pub fn with_candidate(&self, policy: Digest, row: &PolicyRow) -> Self {
        let mut copy = self.copy_for(row.slot);
        copy.copy_limits(&self.latest_settings());
        copy.policies.0.by_digest.get_or_insert(policy, row.clone());
        copy
    }

    /// A copy with only what shadows read of the real cluster.
    pub(crate) fn copy_for_shadows(&self) -> Self {
        let mut copy = self.copy_of_queue();
        copy.attachments = self.attachments.clone();
        for slot in Slot::ALL {
            copy.policies.0.unmarked_slot(slot).row.clone_from(&self.slot(slot).row);
        }
        copy
    }

    /// A copy with the balances and the validators.
    pub(crate) fn copy_for_statement(&self) -> Self {
        let mut copy = Self::of_meta(self.meta());
        copy.members.0.by_key = self.members.by_key.clone();
        copy.ledger.0.wallets = self.ledger.wallets.clone();
        copy.records.0.validators = self.records.validators.clone();
        copy
    }

    /// A copy with these single values, and with the rows other than members that decide the pool.
    pub(crate) fn copy_for_pool(&self, meta: Meta) -> Self {
        let mut copy = Self::of_meta(meta);
        copy.members.0.numbers = self.members.numbers.clone();

        // A wallet says whether its key is expelled or replaced. An admitted key counts like any other until it joins.
        let barred = self.ledger.wallets.iter().filter(|(_, wallet)| {
            wallet.status.as_deref().is_some_and(|status| !matches!(status, KeyStatus::Admitted(_)))
        });
        copy.ledger.0.wallets = barred.map(|(key, wallet)| (*key, wallet.clone())).collect();

        let check = self.active(Slot::Check);
        copy.policies.0.by_digest = check.into_iter().map(|(digest, row)| (digest, row.clone())).collect();
        copy.policies.0.unmarked_slot(Slot::Check).row.active = self.slot(Slot::Check).row.active;
        copy
    }

    /// Completes a [copy for the pool](Self::copy_for_pool).
    pub(crate) fn with_members(mut self, members: NodeTable<Member>) -> Self {
        self.members.0.by_key = members;
        self
    }
}
