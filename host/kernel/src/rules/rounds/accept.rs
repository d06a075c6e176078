//! An operator accepts a suspect round as the truth.

use crate::model::rounds::Presence;
use crate::{ChangeSubject, Decision, Effects, Rejection, Reply, RoundId, State};

impl State {
    /// Makes the presence of the last settled round the trusted one, and resets the count of suspect rounds.
    pub(crate) fn accept_round(&mut self, decision: Decision<'_>, effects: &mut Effects) -> Result<Reply, Rejection> {
        if self.rounds.settled == RoundId(0) {
            return Err(Rejection::NothingSettled);
        }

        let mut up = 0;
        for member in self.members.queued_mut() {
            let is_up = member.hot.presence == Presence::Up;
            up += u64::from(is_up);
            if member.hot.trusted_up != is_up {
                member.hot.trusted_up = is_up;
            }
        }
        self.accept_failures();

        let from = format!("round {}", self.rounds.trusted);
        self.rounds.trust_settled();
        let to = format!("round {}: {up} of {} up", self.rounds.settled, self.members.queue.len());
        decision.log_change(ChangeSubject::TrustedPresence, from, to, effects);
        Ok(Reply::Changed { count: up })
    }
}
