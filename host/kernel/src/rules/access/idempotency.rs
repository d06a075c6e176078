//! Finds and drops the stored replies to requests with an idempotency key.

use crate::model::access::AnsweredRequest;
use crate::{Digest, State};

impl State {
    /// The stored answer to the request with this key.
    pub fn answered_request(&self, key: &Digest) -> Option<&AnsweredRequest> {
        // Clients repeat recent requests.
        self.access.answered.values().rev().find(|answered| answered.key == *key)
    }

    pub(crate) fn drop_expired_answers(&mut self) {
        let confirmed_ms = self.clock.confirmed_ms();
        self.access.drop_answers(|oldest, _| oldest.has_expired(confirmed_ms));
    }
}
