//! The supers of the Raft group and their seats. See `protocol.md#identity`.
//!
//! A super gets the lowest free seat when it is promoted, and keeps it until it is removed. Raft changes the group, and
//! the leader submits the result as a command. A new super takes part only in rounds that open after the next
//! settlement, so that the seats do not change while a round is open.
//!
//! Followers are not to blame when their super is removed. The followers that it pinged last get a grace period to
//! reconnect. Until it ends, their super's seat stays reserved if possible, because members store the supers that
//! pinged them by seat.

use crate::base::limits::SEATS;
use crate::model::rounds::SeatRow;
use crate::{
    ChangeLogEntry, ChangeSubject, ClusterEvent, CreateCluster, Effects, Feature, Rejection, Reply, RoundId, RowWrite,
    Seat, StartTerm, State, Super, UpdateSupers, is_name,
};

impl State {
    pub(crate) fn update_supers(&mut self, roster: &UpdateSupers, effects: &mut Effects) -> Result<Reply, Rejection> {
        self.check_roster(roster)?;
        let now_ms = self.advance_time(roster.now_ms);
        self.meta.membership_index = roster.membership_index;

        let seats = core::mem::take(&mut self.meta.seats);
        let (mut remaining, removed): (Vec<SeatRow>, Vec<SeatRow>) =
            seats.into_iter().partition(|row| roster.supers.iter().any(|new| new.node == row.holder.node));
        for row in &removed {
            let reason = roster.reason.clone().filter(|_| self.has(Feature::SuperRemovalReason)).unwrap_or_default();
            let subject = ChangeSubject::SuperRemoved(row.holder.display_name());
            let seat = format!("seat {}", row.seat);
            effects.add_change(ChangeLogEntry { now_ms, reason, ..ChangeLogEntry::new(subject, seat, String::new()) });
            self.forget_readiness(row.seat, effects);
            self.forget_file(row.holder.node);
        }

        // The order of removal matters: if no other seat is free, the seat of the super that was removed first is
        // freed.
        self.meta.removed_seats.extend(removed);
        for row in &mut remaining {
            if let Some(new) = roster.supers.iter().find(|new| new.node == row.holder.node) {
                row.holder = new.clone();
            }
        }

        // Sort the new supers, so that seats do not depend on their order in the command.
        let mut new: Vec<&Super> =
            roster.supers.iter().filter(|new| !remaining.iter().any(|row| row.holder.node == new.node)).collect();
        new.sort_unstable_by_key(|new| new.node);
        let free_seats = usize::from(SEATS).saturating_sub(remaining.len() + new.len());
        let surplus = self.meta.removed_seats.len().saturating_sub(free_seats);
        let freed_seats: Vec<Seat> = self.meta.removed_seats.iter().take(surplus).map(|row| row.seat).collect();
        self.forget_seats(|row| freed_seats.contains(&row.seat), effects);

        for holder in new {
            let taken = |seat: u8| remaining.iter().chain(&self.meta.removed_seats).any(|row| row.seat.0 == seat);
            let Some(seat) = (0..SEATS).find(|seat| !taken(*seat)) else { break };
            let row = SeatRow {
                seat: Seat(seat),
                holder: holder.clone(),
                reported: false,
                open_since_ms: 0,
                grace_until: RoundId(0),
                load_rounds: 0,
                first_base: self.meta.settled.next(),
            };

            let subject = ChangeSubject::SuperPromoted(row.holder.display_name());
            let seat = format!("seat {}", row.seat);
            effects.add_change(ChangeLogEntry { now_ms, ..ChangeLogEntry::new(subject, String::new(), seat) });
            remaining.push(row);
            self.spend_permits(holder.node);
            self.note_rejoined(holder.node);
        }

        remaining.sort_unstable_by_key(|row| row.seat);
        self.meta.seats = remaining;
        if self.only_super().is_none() {
            self.meta.file_owner = None;
        }
        Ok(Reply::Done)
    }

    fn check_roster(&self, roster: &UpdateSupers) -> Result<(), Rejection> {
        let supers = &roster.supers;
        let last = self.meta.membership_index;
        if roster.membership_index < last {
            return Err(Rejection::OutOfBounds { what: "the change of the group".into(), min: last.0, max: u64::MAX });
        }
        if supers.is_empty() || supers.len() > usize::from(SEATS) {
            let what = "the number of supers".to_string();
            return Err(Rejection::OutOfBounds { what, min: 1, max: SEATS.into() });
        }

        let mut nodes: Vec<_> = supers.iter().map(|new| new.node).collect();
        nodes.sort_unstable();
        if nodes.windows(2).any(|pair| matches!(pair, [a, b] if a == b)) {
            return Err(Rejection::Malformed { what: "a super that is named twice".into() });
        }

        // A key has one role at a time.
        if nodes.iter().any(|node| self.members.get(node).is_some_and(|member| !member.hot.queue_state.is_out())) {
            return Err(Rejection::WrongRole);
        }
        Ok(())
    }

    /// Frees the seats of the removed supers that `selects` selects, and clears their bits in `last_pinged_by` of all
    /// members.
    pub(crate) fn forget_seats(&mut self, selects: impl Fn(&SeatRow) -> bool, effects: &mut Effects) {
        let forgotten = self.meta.removed_seats.extract_if(.., |row| selects(row));
        let bits = forgotten.filter(|row| row.seat.0 < SEATS).fold(0_u8, |bits, row| bits | 1 << row.seat.0);
        if bits == 0 {
            return;
        }

        for member in self.members.values_mut().filter(|member| member.hot.last_pinged_by & bits != 0) {
            member.hot.last_pinged_by &= !bits;
            effects.store_hot(member.profile.number);
        }
        self.forget_passes(bits, effects);
    }

    /// Deletes a removed super's reports that it can or cannot run policies. They do not apply to the next super on its
    /// seat.
    fn forget_readiness(&mut self, seat: Seat, effects: &mut Effects) {
        for (digest, row) in &mut self.policies {
            let before = row.ready_seats.len() + row.unready_seats.len();
            row.ready_seats.retain(|ready| *ready != seat);
            row.unready_seats.retain(|(unready, _)| *unready != seat);
            if row.ready_seats.len() + row.unready_seats.len() == before {
                continue;
            }
            effects.writes.push(RowWrite::Policy(*digest, Some(Box::new(row.clone()))));
        }
    }

    pub(crate) fn create_cluster(&mut self, create: &CreateCluster) -> Result<Reply, Rejection> {
        if !is_name(&create.cluster.id) || create.settings.check().is_err() {
            return Err(Rejection::Malformed { what: "the cluster's id or settings".into() });
        }

        self.advance_time(create.now_ms);
        self.meta.cluster = create.cluster.clone();
        self.meta.settings = create.settings.clone();
        self.meta.settings_version = 1;
        self.meta.seats = vec![SeatRow {
            seat: Seat(0),
            holder: create.founder.clone(),
            reported: true,
            open_since_ms: 0,
            grace_until: RoundId(0),
            load_rounds: 0,
            first_base: RoundId(0),
        }];
        self.meta.settled_ms = self.meta.stamp_ms;
        Ok(Reply::Done)
    }

    pub(crate) fn start_term(&mut self, start: &StartTerm, effects: &mut Effects) -> Result<Reply, Rejection> {
        if start.term <= self.meta.term {
            return Err(Rejection::StaleTerm { term: self.meta.term });
        }
        self.advance_time(start.now_ms);
        self.meta.term = start.term;
        self.meta.leader = Some(start.leader);
        effects.events.push(ClusterEvent::Leader { term: start.term, leader: start.leader });
        Ok(Reply::Done)
    }
}

#[cfg(test)]
mod tests;
