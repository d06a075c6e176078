//! Finds and drops the stored replies to requests with an idempotency key.

use crate::model::access::AnsweredRequest;
use crate::{Digest, Effects, RowWrite, State};

impl State {
    /// The stored answer to the request with this key.
    pub fn answered_request(&self, key: &Digest) -> Option<&AnsweredRequest> {
        // Clients repeat recent requests.
        self.answered_requests.values().rev().find(|answered| answered.key == *key)
    }

    pub(crate) fn drop_expired_answers(&mut self, effects: &mut Effects) {
        let confirmed_ms = self.meta.confirmed_ms();
        self.drop_answered_requests(|oldest, _| oldest.has_expired(confirmed_ms), effects);
    }

    /// Drops the answers about changes that a restore undoes.
    pub(crate) fn drop_undone_requests(&mut self, effects: &mut Effects) {
        self.answered_requests.retain(|index, answered| {
            if answered.undone_by_restore {
                effects.writes.push(RowWrite::Answered(*index, None));
            }
            !answered.undone_by_restore
        });
    }

    /// Drops the oldest answer as long as `must_drop` returns `true` for it and the number of answers.
    pub(crate) fn drop_answered_requests(
        &mut self,
        must_drop: impl Fn(&AnsweredRequest, usize) -> bool,
        effects: &mut Effects,
    ) {
        while let Some((index, oldest)) = self.answered_requests.first_key_value() {
            let index = *index;
            if !must_drop(oldest, self.answered_requests.len()) {
                break;
            }
            self.answered_requests.remove(&index);
            effects.writes.push(RowWrite::Answered(index, None));
        }
    }
}
