//! Whether a member is refused, away or in maintenance.

use crate::model::members::{AdmissionError, KeyStatus, Member, Window};
use crate::{Feature, NodeId, Rejection, RoundId, State};

impl State {
    /// The members of the queue with their rows, in ascending order of key.
    pub fn queued(&self) -> impl Iterator<Item = (&NodeId, &Member)> {
        self.members.iter().filter(|(_, member)| member.hot.queue_state.is_queued())
    }

    pub fn key_status(&self, key: &NodeId) -> Option<&KeyStatus> {
        self.ledger.wallets.get(key)?.status.as_deref()
    }

    /// Checks that a key is not refused for good.
    pub fn check_key(&self, key: &NodeId) -> Result<(), AdmissionError> {
        match self.key_status(key) {
            Some(KeyStatus::Expelled { .. }) => Err(AdmissionError::Expelled),
            Some(KeyStatus::Replaced { by, .. }) => Err(AdmissionError::Replaced(*by)),
            Some(KeyStatus::Admitted(_)) | None => Ok(()),
        }
    }

    /// A member's time away since it first joined.
    pub fn away_ms(&self, member: &Member) -> u64 {
        let away = member.hot.away;
        if away.is_running { away.toggled(self.members.away_clock_ms.unwrap_or(0)).ms } else { away.ms }
    }

    /// Whether a member still belongs to the network: it is neither retired, expelled nor dropped from its list.
    pub fn may_return(&self, node: &NodeId, member: &Member) -> bool {
        member.retirement().is_none() && !member.is_dropped() && self.check_key(node).is_ok()
    }

    /// Estimated end of a round, ms since 1970. Rounds can be late.
    pub fn round_end_ms(&self, round: RoundId) -> u64 {
        let rounds = round.since(self.rounds.settled);
        self.rounds.settled_ms.saturating_add(rounds.saturating_mul(self.settings.active.interval_ms))
    }

    /// Whether a member has maintenance between the start of the first unsettled round and `until_ms`.
    pub fn is_in_maintenance(&self, member: &Member, until_ms: u64) -> bool {
        let of_owner = member.windows();
        let operators_end_ms = member.profile.summary().operator_windows_end_ms;
        if of_owner.is_empty() && operators_end_ms == 0 {
            return false;
        }

        self.clock.possible_offsets_ms().any(|offset_ms| {
            let from_ms = self.unsettled_since_ms().saturating_add_signed(offset_ms);
            let until_ms = until_ms.saturating_add_signed(offset_ms);
            let covers = |window: &Window| window.end_ms > from_ms && window.start_ms < until_ms;

            let next = of_owner.get(of_owner.partition_point(|window| window.end_ms <= from_ms));
            // The cached end spares each round a look at the profiles whose windows are over.
            next.is_some_and(covers)
                || operators_end_ms > from_ms && member.operator_windows().iter().any(|it| covers(&it.window))
        })
    }

    /// The start of the first unsettled round. It opens up to one ping timeout before the round before it is settled.
    pub(crate) fn unsettled_since_ms(&self) -> u64 {
        self.rounds.settled_ms.saturating_sub(self.settings.active.timeout_ms())
    }

    /// Whether a member has maintenance within the next `rounds` unsettled rounds. Its silence is then no evidence of a
    /// fault of the supers.
    pub fn expects_maintenance(&self, member: &Member, rounds: u64) -> bool {
        self.is_in_maintenance(member, self.round_end_ms(self.rounds.settled.plus(rounds)))
    }

    /// Whether a failure of the member in the next round is planned work.
    pub(crate) fn expects_failure(&self, member: &Member) -> bool {
        self.has(Feature::PlannedWork) && self.expects_maintenance(member, 1)
    }

    /// The rejection for a key that is not a member's: `WrongRole` for the key of a super, otherwise `UnknownNode`.
    pub(crate) fn no_member(&self, node: &NodeId) -> Rejection {
        let is_super = self.group.has_seat(*node);
        if is_super { Rejection::WrongRole } else { Rejection::UnknownNode }
    }
}
