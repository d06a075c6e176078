//! An operator accepts a suspect round as the truth.

use crate::model::rounds::Presence;
use crate::{ChangeSubject, Decision, Effects, Rejection, Reply, RoundId, State};

impl State {
    /// Makes the presence of the last settled round the trusted one, and resets the count of suspect rounds.
    pub(crate) fn accept_round(&mut self, decision: Decision<'_>, effects: &mut Effects) -> Result<Reply, Rejection> {
        if self.meta.settled == RoundId(0) {
            return Err(Rejection::NothingSettled);
        }

        let mut up = 0;
        for (_, member) in self.members.iter_mut().filter(|(_, member)| member.hot.queue_state.is_queued()) {
            let is_up = member.hot.presence == Presence::Up;
            up += u64::from(is_up);
            if member.hot.trusted_up != is_up {
                member.hot.trusted_up = is_up;
                effects.store_hot(member.profile.number);
            }
        }
        self.accept_failures(effects);

        let from = format!("round {}", self.meta.trusted);
        self.meta.trusted = self.meta.settled;
        self.meta.suspect_rounds = 0;
        let to = format!("round {}: {up} of {} up", self.meta.settled, self.queue.len());
        decision.log_change(ChangeSubject::TrustedPresence, from, to, effects);
        Ok(Reply::Changed { count: up })
    }
}
