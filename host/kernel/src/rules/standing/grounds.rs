//! The grounds of a decision: one member's part of a settlement.
//!
//! They can be read from any stored settlement. Those of a ban are also stored with the ban, because a ban must be
//! explained long after history has deleted its round.

use crate::model::policies::Slot;
use crate::model::rounds::PartialReport;
use crate::model::standing::{BanRecord, Grounds, Hits};
use crate::{Effects, Feature, NodeId, RoundRecord, Seat, Settle, SlotRecord, Standing, State};

impl Settle {
    /// The seats and keys of the supers that reported. Another super may have the seat by now.
    pub fn observers(&self) -> Vec<(Seat, NodeId)> {
        let seat = |payload| minicbor::decode::<PartialReport>(payload).ok().map(|partial| partial.seat);
        self.partials.iter().filter_map(|signed| Some((seat(&signed.payload)?, signed.signer))).collect()
    }
}

impl RoundRecord {
    /// The part of a slot in this round.
    pub fn slot_record(&self, slot: Slot) -> Option<&SlotRecord> {
        self.slots.iter().find(|part| part.slot == slot)
    }
}

impl State {
    /// Adds a record for each ban of the command. For a settlement, call this before the queue changes.
    pub(crate) fn record_bans(&self, settle: Option<&Settle>, effects: &mut Effects) {
        if !self.has(Feature::BanGrounds) {
            return;
        }

        let mut hits = Hits::default();
        let mut bans = Vec::new();
        for moved in effects.moves() {
            hits.count(moved);
            if moved.to == Standing::Banned {
                bans.push(moved.clone());
            }
        }

        let others = Hits { banned: hits.banned.saturating_sub(1), ..hits };
        let seats = self.group.seats.iter().chain(&self.group.removed_seats);
        let observers: Vec<_> = seats.map(|row| (row.seat, row.holder.node)).collect();
        for moved in bans {
            let position = self.members.queue.binary_search(&moved.node).ok();
            let mut grounds = settle.zip(position).map(|(settle, at)| Grounds::of(settle, at, &observers));
            if let Some(checks) = grounds.as_mut().and_then(|grounds| grounds.checks.as_mut()) {
                let reasons = match self.active(Slot::Check) {
                    Some((_, row)) => row.description.reasons.as_slice(),
                    None => &[],
                };
                checks.texts = checks.results.iter().map(|(_, result)| result.verdict.text(reasons)).collect();
            }

            let last_up = self.members.get(&moved.node).map(|member| member.hot.last_up).unwrap_or_default();
            effects.add_ban(BanRecord { moved, last_up, others, grounds });
        }
    }
}
