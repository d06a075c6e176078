//! Activates policies in several slots with one log entry, so that policies that belong together switch together.

use super::Activation;
use crate::{Decision, Digest, Effects, Rejection, Reply, RoundId, State};

impl State {
    /// The first round that these policies would decide after an [`ActivateAll`](crate::Operation::ActivateAll), or why it would be rejected.
    pub fn activation_round(
        &self,
        policies: &[Digest],
        round: Option<RoundId>,
        emergency: bool,
    ) -> Result<RoundId, Rejection> {
        let activations = self.activations(policies, round, emergency)?;
        self.common_round(&activations)
    }

    pub(crate) fn activate_all(
        &mut self,
        policies: &[Digest],
        round: Option<RoundId>,
        emergency: bool,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let activations = self.activations(policies, round, emergency)?;
        let round = self.common_round(&activations)?;

        // Each activation has been checked for this round, and changes only its own slot. So none can fail here.
        let mut memory_empty = 0;
        let mut strikes_reset = 0;
        for activation in activations {
            let reply =
                self.activate_by_operator(Activation { round: Some(round), ..activation }, decision, effects)?;
            if let Reply::From { memory_empty: empty, strikes_reset: reset, .. } = reply {
                memory_empty += empty;
                strikes_reset += reset;
            }
        }
        Ok(Reply::From { round, memory_empty, strikes_reset })
    }

    fn activations(
        &self,
        policies: &[Digest],
        round: Option<RoundId>,
        emergency: bool,
    ) -> Result<Vec<Activation>, Rejection> {
        let mut activations: Vec<Activation> = Vec::new();
        for &policy in policies {
            let slot = self.policies.get(&policy).ok_or(Rejection::UnknownPolicy)?.slot;
            if activations.iter().any(|other| other.slot == slot) {
                let what = format!("digests: two policies are for the {slot} slot; name one");
                return Err(Rejection::malformed(what));
            }
            activations.push(Activation { slot, policy, round, emergency });
        }
        Ok(activations)
    }

    /// The round that each activation would get alone, if that is the same for all, as in a repeated request. Otherwise
    /// the latest of their earliest rounds.
    fn common_round(&self, activations: &[Activation]) -> Result<RoundId, Rejection> {
        let mut rounds = Vec::new();
        let mut latest = RoundId(0);
        for activation in activations {
            rounds.push(self.first_round(*activation)?);
            latest = latest.max(self.earliest_activation(activation.slot, activation.emergency)?);
        }

        let Some(&first) = rounds.first() else {
            return Err(Rejection::malformed("digests: name at least one policy"));
        };
        if rounds.iter().all(|round| *round == first) {
            return Ok(first);
        }

        for activation in activations {
            self.first_round(Activation { round: Some(latest), ..*activation })?;
        }
        Ok(latest)
    }
}

#[cfg(test)]
mod tests;
