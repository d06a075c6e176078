//! Begins and ends the [`RoundRecord`], which history stores for each round. The steps of the settlement fill it in.

use crate::model::policies::Slot;
use crate::{
    Answer, ClusterEvent, Digest, Effects, Feature, Mode, Points, RoundRecord, Settle, SlotDecision, SlotRecord, State,
};

impl State {
    /// The round's record. The results are still empty; the settlement fills them in.
    pub(super) fn new_record(&self, settle: &Settle, now_ms: u64, effects: &Effects) -> RoundRecord {
        let members = self.members.queue.len();
        let is_simulated = effects.mode == Mode::Simulated;
        let (banned, left) = if is_simulated { (0, 0) } else { self.count_outside_queue() };
        let is_trusted = !settle.report.guard_result.is_suspect();
        let may_judge = is_trusted || self.has(Feature::RecoveryInSuspectRounds);

        RoundRecord {
            round: settle.round,
            term: settle.term,
            now_ms,
            index: effects.index,
            digest: if is_simulated { Digest::default() } else { settle.digest() },
            guard_result: settle.report.guard_result,
            counts: (0, 0, 0),
            slots: Vec::from([
                slot_record(Slot::Reward, &settle.reward, true),
                slot_record(Slot::Ban, &settle.ban, may_judge),
            ]),
            settings_version: settle.settings_version,
            issued: Points::ZERO,
            moves: 0,
            deferred: 0,
            held: 0,
            clamped: 0,
            members: Vec::with_capacity(members),
            presence: Vec::with_capacity(members),
            points: Vec::with_capacity(members),
            reasons: Vec::new(),
            exceptions: None,
            checks: None,
            failed_checks: None,
            banned: if banned > 0 { Some(banned) } else { None },
            left: if left > 0 && self.has(Feature::LeftCount) { Some(left) } else { None },
            facts: None,
        }
    }
}

/// Adds the finished record to the outcome of the settlement.
pub(super) fn store_record(mut record: RoundRecord, effects: &mut Effects) {
    // Only a stored round has readers that look members up by number.
    if effects.mode == Mode::Stored {
        sort_by_number(&mut record);
        effects.events.push(ClusterEvent::Round(Box::new(record.clone())));
    }
    effects.add_round(record);
}

/// Sorts a record's columns by member number. They were built in the order of the queue.
fn sort_by_number(record: &mut RoundRecord) {
    fn sorted<T: Copy>(column: &[T], order: &[u64]) -> Vec<T> {
        order.iter().filter_map(|at| column.get(*at as u32 as usize).copied()).collect()
    }

    // Number and position are one integer, which is sorted much faster than a pair.
    let mut order: Vec<u64> =
        record.members.iter().zip(0..).map(|(number, at)| u64::from(number.0) << 32 | at).collect();
    order.sort_unstable();

    record.members = sorted(&record.members, &order);
    record.presence = sorted(&record.presence, &order);
    record.points = sorted(&record.points, &order);
    record.reasons = sorted(&record.reasons, &order);
}

fn slot_record<T>(slot: Slot, decision: &SlotDecision<T>, may_call: bool) -> SlotRecord {
    let called = may_call && decision.policy.is_some() && !matches!(decision.answer, Answer::NotCalled);
    SlotRecord {
        slot,
        policy: decision.policy,
        input: if called { decision.input } else { None },
        fault: None,
        called,
        fuel: if called { decision.fuel } else { 0 },
    }
}
