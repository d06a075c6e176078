//! Operators, permits, and what the cluster remembers about requests.

use super::table::Table;
use super::{Part, State, remove_from};
use crate::base::limits::FORGERIES;
use crate::model::access::{AnsweredRequest, Forgery, NamedOperator, Permit};
use crate::{ChangeLogEntry, ChangeSubject, Digest, Effects, LogIndex, NodeId, Rejection};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Access {
    /// The named operators, in order of name; `None` if there are none.
    pub operators: Option<Vec<NamedOperator>>,
    /// The permits of join tokens; `None` if there are none, as always before `Feature::Permits`.
    pub permits: Option<Vec<Permit>>,
    /// The supers that have proposed forged commands, the latest first; `None` if none has.
    pub forgeries: Option<Vec<Forgery>>,
    /// The latest requests with an idempotency key, by log index.
    pub answered: Table<LogIndex, AnsweredRequest>,
}

impl Part<Access> {
    /// Adds an operator, or replaces the one with its name.
    pub(crate) fn add_operator(&mut self, operator: NamedOperator) {
        let all = self.0.operators.get_or_insert_default();
        all.retain(|other| other.name != operator.name);
        all.push(operator);
        all.sort_by(|a, b| a.name.cmp(&b.name));
    }

    pub(crate) fn revoke_operator(&mut self, name: &str) {
        remove_from(&mut self.0.operators, |operator| operator.name == name);
    }

    pub(crate) fn add_permit(&mut self, permit: Permit) {
        self.0.permits.get_or_insert_default().push(permit);
    }

    /// Ends a permit's validity; `false` if it is unknown.
    pub(crate) fn expire_permit(&mut self, digest: Digest) -> bool {
        self.find_permit(digest).map(|permit| permit.expires_ms = 0).is_some()
    }

    pub(crate) fn drop_expired_permits(&mut self, now_ms: u64) {
        remove_from(&mut self.0.permits, |permit| permit.expires_ms <= now_ms);
    }

    /// Binds a permit to the only node that may use it.
    pub(crate) fn use_permit(&mut self, digest: Digest, node: NodeId, is_spent: bool) {
        if let Some(permit) = self.find_permit(digest) {
            permit.used_by = Some(node);
            permit.is_spent |= is_spent;
        }
    }

    pub(crate) fn use_invitation(&mut self, digest: Digest, node: NodeId) {
        if let Some(Permit { invitation: Some(invitation), used_by, is_spent, .. }) = self.find_permit(digest) {
            invitation.used += 1;
            *used_by = Some(node);
            *is_spent = invitation.used == invitation.uses;
        }
    }

    /// Spends the permits of a super that has got its seat.
    pub(crate) fn spend_permits(&mut self, node: NodeId) {
        for permit in self.0.permits.iter_mut().flatten() {
            permit.is_spent |= permit.used_by == Some(node) && permit.invitation.is_none();
        }
    }

    pub(crate) fn rewind_permits(&mut self, size_ms: u64) {
        for permit in self.0.permits.iter_mut().flatten() {
            permit.expires_ms = permit.expires_ms.saturating_sub(size_ms);
        }
    }

    fn find_permit(&mut self, digest: Digest) -> Option<&mut Permit> {
        self.0.permits.iter_mut().flatten().find(|permit| permit.digest == digest)
    }

    pub(crate) fn remember_answer(&mut self, index: LogIndex, answer: AnsweredRequest) {
        self.0.answered.insert(index, answer);
    }

    /// Drops the oldest answer as long as `must_drop` returns `true` for it and the number of answers.
    pub(crate) fn drop_answers(&mut self, must_drop: impl Fn(&AnsweredRequest, usize) -> bool) {
        while let Some((&index, oldest)) = self.answered.first_key_value()
            && must_drop(oldest, self.answered.len())
        {
            self.0.answered.remove(&index);
        }
    }

    /// Forgets what a restore must not bring back: tokens that may have been revoked since the backup, and the answers
    /// about changes that it undoes.
    pub(crate) fn reset(&mut self) {
        self.0.operators = None;
        self.0.permits = None;
        self.0.forgeries = None;
        self.0.answered.remove_if(|_, answer| answer.undone_by_restore);
    }
}

impl State {
    /// Stores a forgery, and returns its rejection. The change log gets at most one line for each super and round.
    pub(crate) fn note_forgery(&mut self, kind: &str, via: Option<NodeId>, effects: &mut Effects) -> Rejection {
        let leader = self.group.leader.unwrap_or(NodeId([0; 32]));
        let via = via.filter(|via| self.group.has_seat(*via)).unwrap_or(leader);
        let time_ms = self.clock.stamp_ms;
        let round = self.rounds.settled;

        let all = self.access.0.forgeries.get_or_insert_default();
        let before = all.iter().position(|forgery| forgery.via == via).map(|at| all.remove(at));
        all.truncate(FORGERIES - 1);
        let count = before.as_ref().map_or(0, |before| before.count).saturating_add(1);
        all.insert(0, Forgery { via, leader, count, time_ms, round, kind: kind.into() });

        if before.is_none_or(|before| before.round != round) {
            let change = ChangeLogEntry::new(ChangeSubject::Forgery(kind.into(), via), String::new(), "refused".into());
            effects.add_change(ChangeLogEntry { now_ms: time_ms, ..change });
        }
        Rejection::Forged
    }
}
