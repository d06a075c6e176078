//! The key that owns a member's points, and the replacement of the member's own key. See `protocol.md#owner-keys`.
//!
//! A node's key is on a server, so it can be stolen. Requests of the owner key have their own sequence and their own limit,
//! so that the thief cannot hold them up.
//!
//! The queue is sorted by key and changes only at a settlement, so that is when a key is replaced. Everything else is stored
//! by the member's number, which stays.

use crate::base::limits::{FORMER_KEYS, KEY_REPLACEMENTS_DAY, KEY_REPLACEMENTS_ROUND, SIGNED_EXPIRY_MS};
use crate::model::members::{Hot, KeyError, KeyStatus, Member, OwnerChange, OwnerKey, PastOwner, RequestSequence};
use crate::model::points::Account;
use crate::rules::members::remove::MIN_ROUNDS_ABSENT;
use crate::{
    ChangeLogEntry, ChangeSubject, ClusterEvent, Effects, Feature, LedgerLine, LineKind, NodeId, Outcome, Points,
    Rejection, State,
};

impl Member {
    /// Whether `key` is the member's own, which is `node`, or that of its owner.
    pub fn belongs_to(&self, node: &NodeId, key: NodeId) -> bool {
        *node == key || self.owner_key() == Some(key)
    }

    /// Its latest earlier keys, oldest first, each with the time of its replacement in ms since 1970.
    pub fn former_keys(&self) -> &[(NodeId, u64)] {
        self.profile.owner().and_then(|owner| owner.former_keys.as_deref()).unwrap_or_default()
    }
}

impl Outcome {
    /// The keys that a settlement has replaced, each with the new one.
    pub fn replaced_keys(&self) -> impl Iterator<Item = (NodeId, NodeId)> {
        self.events.iter().filter_map(|event| {
            let ClusterEvent::Owner { node, change: OwnerChange::KeyReplaced { old }, .. } = event else { return None };
            Some((*old, *node))
        })
    }
}

impl State {
    /// The key that replaces a member's key at the next settlement.
    pub fn next_key(&self, node: &NodeId) -> Option<NodeId> {
        self.members.key_replacements.iter().flatten().find(|(old, _)| old == node).map(|(_, new)| *new)
    }

    /// The last of a key's successors, or else the key itself.
    pub fn latest_key(&self, key: &NodeId) -> NodeId {
        self.key_chain(key).last().unwrap_or(*key)
    }

    /// A key and its successors.
    pub(crate) fn key_chain(&self, key: &NodeId) -> impl Iterator<Item = NodeId> + use<'_> {
        let successor = move |key: &NodeId| {
            if let Some(KeyStatus::Replaced { by, .. }) = self.key_status(key) { Some(*by) } else { None }
        };
        // A replaced key cannot be a new key, so the chain has no cycle. The limit only guards against a damaged state.
        core::iter::successors(Some(*key), successor).take(self.ledger.wallets.len() + 1)
    }

    /// Whether a key becomes that of a member at the next settlement.
    pub(crate) fn is_next_key(&self, key: &NodeId) -> bool {
        self.members.key_replacements.iter().flatten().any(|(_, new)| new == key)
    }

    /// The member with a key.
    pub(crate) fn signing_member(&self, node: &NodeId) -> Result<&Member, Rejection> {
        self.members.get(node).ok_or_else(|| match self.key_status(node) {
            Some(KeyStatus::Replaced { by, .. }) => {
                Rejection::Admission(crate::model::members::AdmissionError::Replaced(*by))
            }
            Some(KeyStatus::Admitted(_) | KeyStatus::Expelled { .. }) | None => Rejection::UnknownNode,
        })
    }

    pub(crate) fn is_free_key(&self, key: &NodeId) -> bool {
        !self.members.contains_key(key) && self.is_usable_key(key)
    }

    fn is_usable_key(&self, key: &NodeId) -> bool {
        self.check_key(key).is_ok() && !self.is_retired(key) && self.trusted_nodes().all(|(other, ..)| other != *key)
    }

    /// Whether `new` may be the node of `old`, which has joined as a second member because a restore undid the replacement.
    fn is_duplicate(&self, old: &NodeId, new: &NodeId) -> bool {
        let first = self.restores.history.as_ref().and_then(|restored| restored.first_new_member);
        let (Some(first), Some(member), Some(duplicate)) = (first, self.members.get(old), self.members.get(new)) else {
            return false;
        };
        member.profile.number < first
            && duplicate.profile.number >= first
            && duplicate.owner_key().is_none_or(|owner| Some(owner) == member.owner_key())
            && self.next_key(new).is_none()
            && self.is_usable_key(new)
    }

    /// Removes a duplicate once no settlement can name it any more. Its points go to the member that gets its key.
    fn remove_duplicate(&mut self, old: NodeId, new: NodeId, effects: &mut Effects) {
        let settled = self.rounds.settled;
        let is_gone = |hot: &Hot| hot.queue_state.is_out() && settled.since(hot.left_at) >= MIN_ROUNDS_ABSENT;
        let Some(duplicate) = self.members.get_mut(&new).filter(|duplicate| is_gone(&duplicate.hot)) else { return };

        let earned = duplicate.hot.earned;
        let points = self.ledger.take(&mut duplicate.hot, earned);
        if let Some(member) = self.members.get_mut(&old) {
            self.ledger.pass_on(&mut member.hot, points);
        }

        let from = Account::Earned(new);
        let to = Account::Earned(old);
        let line = self.ledger_line(LineKind::Transfer, from, to, points, self.clock.stamp_ms);
        effects.add_line(LedgerLine { reason: "the node had joined twice after a restore".into(), ..line });
        self.forget_member(new, effects);
    }

    pub(super) fn check_key_replacement(
        &self,
        node: &NodeId,
        member: &Member,
        new_key: &NodeId,
        now_ms: u64,
    ) -> Result<(), Rejection> {
        self.check_key(node).map_err(Rejection::Admission)?;
        let owner = member.owner_key().ok_or(Rejection::Key(KeyError::NoOwner))?;
        // The follower would bring back a server that the operator has taken off the list.
        if member.is_dropped() {
            return Err(Rejection::malformed(crate::rules::members::list::DROPPED));
        }

        if let Some(next) = self.next_key(node) {
            return Err(Rejection::Key(KeyError::Replacing(next)));
        }
        let is_available = self.is_free_key(new_key) || self.is_duplicate(node, new_key);
        if *new_key == owner || !is_available || self.is_next_key(new_key) {
            return Err(Rejection::Key(KeyError::KeyInUse));
        }

        // A new key has a grace period, so replacing it again and again would excuse every absence.
        let oldest = member.former_keys().iter().rev().nth(KEY_REPLACEMENTS_DAY - 1);
        if let Some(free_ms) = oldest.map(|(_, ms)| ms.saturating_add(SIGNED_EXPIRY_MS)).filter(|ms| *ms > now_ms) {
            return Err(Rejection::Key(KeyError::TooOften(free_ms)));
        }

        let pending = self.members.key_replacements.as_ref().map_or(0, Vec::len);
        if pending < KEY_REPLACEMENTS_ROUND { Ok(()) } else { Err(Rejection::SlowDown) }
    }

    pub(crate) fn set_owner(&mut self, node: NodeId, key: NodeId, effects: &mut Effects) {
        self.end_ownership(node, effects);
        let Some(member) = self.members.get_mut(&node) else { return };
        if member.owner_key().is_none() {
            // The node's key can no longer claim, so its sequence is free again, however high a thief has raised it.
            member
                .profile
                .claim
                .iter_mut()
                .for_each(|last| (last.sequence, last.request, last.receipts) = (0, None, None));
        }

        let owner = member.profile.owner.get_or_insert_default();
        // The former owner chose it, or a thief of the node's key.
        owner.payout_address = None;
        owner.key.get_or_insert(OwnerKey { is_accepted: true, ..OwnerKey::new(key) }).key = key;
    }

    /// Replaces the keys whose owners have asked for it. Call this before the queue is rebuilt.
    pub(crate) fn replace_keys(&mut self, effects: &mut Effects) {
        for (old, new) in self.members.take_announced_keys() {
            // Since the request, an operator may have expelled either key, dropped the row, or given the new key a role.
            let is_dropped = self.members.get(&old).is_some_and(Member::is_dropped);
            if self.check_key(&old).is_err() || self.is_retired(&old) || is_dropped {
                continue;
            }

            if self.is_free_key(&new) {
                self.replace_key(old, new, effects);
            } else if self.is_duplicate(&old, &new) {
                self.remove_duplicate(old, new, effects);
                self.members.announce_key(old, new);
            }
        }
    }

    pub(crate) fn replace_key(&mut self, old: NodeId, new: NodeId, effects: &mut Effects) {
        let Some(member) = self.members.replace_key_mut(&old, new) else { return };
        let time_ms = self.clock.stamp_ms;
        let number = member.profile.number;
        member.profile.leave_list();

        let owner = member.profile.owner.get_or_insert_default();
        let former = owner.former_keys.get_or_insert_default();
        former.drain(..(former.len() + 1).saturating_sub(FORMER_KEYS));
        former.push((old, time_ms));
        // Requests of the old key can no longer name this member.
        owner.set_node_sequence(RequestSequence::default());
        let takes_wallet = owner.key.as_ref().is_some_and(|owner| owner.is_accepted);

        // No super has pinged the new key, so its absence is excused while it connects. A dead member stays dead.
        if member.hot.trusted_up {
            member.hot.last_pinged_by = 0;
            member.hot.absence = crate::model::members::Absence::NONE;
        }

        self.inherit_usage(old, new);
        self.set_key_status(old, Some(KeyStatus::Replaced { time_ms, by: new }));
        if self.key_status(&new).is_some() {
            self.set_key_status(new, None);
        }
        if takes_wallet {
            self.move_wallet(old, new, effects);
        }

        let change = ChangeLogEntry::new(ChangeSubject::KeyReplaced(number.0), old.to_string(), new.to_string());
        effects.add_change(ChangeLogEntry { now_ms: time_ms, ..change });
        effects.events.push(ClusterEvent::Disconnect(Vec::from([old])));
        effects.events.push(ClusterEvent::Owner {
            node: new,
            now_ms: time_ms,
            change: OwnerChange::KeyReplaced { old },
        });
    }

    fn move_wallet(&mut self, old: NodeId, new: NodeId, effects: &mut Effects) {
        let now_ms = self.clock.stamp_ms;
        let points = self.wallet_balance(&old);
        if points <= Points::ZERO {
            return;
        }

        self.ledger.transfer(old, new, points, Points::ZERO, now_ms);
        let line = self.ledger_line(LineKind::Transfer, Account::Wallet(old), Account::Wallet(new), points, now_ms);
        effects.add_line(LedgerLine { reason: "the node's key was replaced".into(), ..line });
    }

    /// Records a member's owner key in history. Call it before the member loses that owner.
    pub(crate) fn end_ownership(&self, node: NodeId, effects: &mut Effects) {
        if self.has(Feature::PastOwners)
            && let Some(member) = self.members.get(&node)
            && let Some(owner) = member.owner_key()
        {
            let number = member.profile.number;
            let name = member.profile.name.clone();
            let row = PastOwner { owner, node, number, name, index: effects.index, now_ms: self.clock.stamp_ms };
            effects.add_past_owner(row);
        }
    }
}

#[cfg(test)]
mod tests;
