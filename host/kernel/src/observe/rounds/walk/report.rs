//! Builds a super's partial report when its walk is over.

use super::{Carry, PingState, ScheduledPing, Walk};
use crate::base::limits::REPORT_ADDRESSES;
use crate::model::rounds::partial::rtt_code;
use crate::model::rounds::{Bits, Indexed, PartialReport, fact};
use crate::observe::rounds::link::Doubts;
use crate::{FeatureLevel, NodeId};

impl Walk {
    /// Builds the partial report. Call this when the walk is over: pings that have no result yet are reported as void.
    /// `is_known(node, address)` returns whether the state already contains this address of the member.
    pub fn build_partial(&mut self, is_known: impl Fn(&NodeId, &str) -> bool) -> PartialReport {
        self.is_reported = true;
        let len = self.queue.len();
        let mut partial = PartialReport {
            cluster: self.cluster.clone(),
            open: self.open,
            seat: self.seat,
            pinged: Bits::zeros(len),
            answered: Bits::zeros(len),
            void: Bits::zeros(len),
            facts: Vec::new(),
            rtt: Vec::with_capacity(len),
            data: Vec::new(),
            addresses: Vec::new(),
            return_requests: self.return_requests.clone(),
            lag_ms: self.worst_lag_us.max(self.repeated_lag_us) / 1_000,
            open_since_ms: self.open_since_ms,
            open_all_round: self.was_open_at_start,
            refused: self.refused,
            secret: self.secret,
            spread_ms: self.spread_ms,
            level: FeatureLevel::NEWEST,
            holdings_digest: self.holdings_digest,
            checks: None,
            readings: self.readings.clone(),
        };

        let link = self.link.results();
        let mut doubts = Doubts::default();
        for (position, (member, node)) in self.members.iter().zip(self.queue.iter()).enumerate() {
            let at = position as u32;
            let (mut result, late) = combine_pings(self.pings_of(member));
            // After a change of address, this super may still ping the member's dead stream.
            if member.refused && matches!(result, PingState::Absent | PingState::Missed) {
                result = PingState::Void;
            }

            match result {
                PingState::Answered => {
                    partial.pinged.set(position);
                    partial.answered.set(position);
                }
                PingState::Missed => partial.pinged.set(position),
                PingState::Absent => {}
                PingState::Void | PingState::Waiting | PingState::Live => partial.void.set(position),
            }

            // The facts let the merge tell why a member was silent, and whether this super may be the cause.
            let late = if late { fact::LATE } else { 0 };
            let rejected = if member.refused && result == PingState::Void { fact::REJECTED } else { 0 };
            let facts = member.facts | late | rejected | self.doubt_silence(member, result, &link, &mut doubts);
            if facts != 0 {
                partial.facts.push(Indexed { index: at, value: facts });
            }

            // During a cut, followers may close their streams unnoticed. The next walk must allow for that.
            let is_unconfirmed = facts & fact::UNCONFIRMED != 0;
            self.carry.had_cut |= result == PingState::Missed && is_unconfirmed;

            partial.rtt.push(if member.rtt_us == 0 { 0 } else { rtt_code(member.rtt_us) });
            if member.data != 0 {
                partial.data.push(Indexed { index: at, value: member.data });
            }
            if !member.address.is_empty() && !is_known(node, &member.address) {
                partial.addresses.push(Indexed { index: at, value: member.address.clone() });
            }
        }

        self.doubts = doubts;
        self.limit_addresses(&mut partial.addresses);
        partial
    }

    /// Keeps [`REPORT_ADDRESSES`] from a random position on, so that no members can always displace the others.
    fn limit_addresses(&self, addresses: &mut Vec<Indexed<String>>) {
        if addresses.len() > REPORT_ADDRESSES {
            let first = u128::from_le_bytes(self.secret) % addresses.len() as u128;
            addresses.rotate_left(first as usize);
            addresses.truncate(REPORT_ADDRESSES);
            addresses.sort_unstable_by_key(|address| address.index);
        }
    }

    /// Takes the data that arrived after [`Walk::build_partial`]. Pass it to the next walk.
    pub fn carry(&mut self) -> Carry {
        core::mem::take(&mut self.carry)
    }
}

/// Combines the results of a member's pings. Also returns whether the member answered a missed ping too late.
///
/// One missed ping makes the result missed, because a member must stay online after its first answer. Otherwise,
/// one absence makes it absent. But an absence and a void ping
/// together are void, because one delay of this super may have caused both. An answer and a void ping count as
/// answered.
pub(super) fn combine_pings<'a>(pings: impl Iterator<Item = &'a ScheduledPing>) -> (PingState, bool) {
    let mut missed = false;
    let mut void = false;
    let mut absent = false;
    let mut answered = false;
    let mut late = false;
    for ping in pings {
        match ping.state {
            PingState::Missed => {
                missed = true;
                late |= ping.late;
            }
            PingState::Answered => answered = true,
            PingState::Absent => absent = true,
            PingState::Void | PingState::Waiting | PingState::Live => void = true,
        }
    }

    let result = if missed {
        PingState::Missed
    } else if absent && void {
        PingState::Void
    } else if absent {
        PingState::Absent
    } else if answered {
        PingState::Answered
    } else {
        PingState::Void
    };
    (result, late)
}
