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
    ChangeLogEntry, ChangeSubject, ClusterEvent, CreateCluster, Effects, Feature, Rejection, Reply, RoundId, Seat,
    StartTerm, State, Super, UpdateSupers, is_name,
};

impl State {
    pub(crate) fn update_supers(&mut self, roster: &UpdateSupers, effects: &mut Effects) -> Result<Reply, Rejection> {
        self.check_roster(roster)?;
        let now_ms = self.advance_time(roster.now_ms);

        let seats = self.group.seats.clone();
        let (mut remaining, removed): (Vec<SeatRow>, Vec<SeatRow>) =
            seats.into_iter().partition(|row| roster.supers.iter().any(|new| new.node == row.holder.node));
        for row in &removed {
            let reason = roster.reason.clone().filter(|_| self.has(Feature::SuperRemovalReason)).unwrap_or_default();
            let subject = ChangeSubject::SuperRemoved(row.holder.display_name());
            let seat = format!("seat {}", row.seat);
            effects.add_change(ChangeLogEntry { now_ms, reason, ..ChangeLogEntry::new(subject, seat, String::new()) });
            self.policies.forget_seat(row.seat);
            self.settings.forget_file(row.holder.node);
        }

        // The order of removal matters: if no other seat is free, the seat of the super that was removed first is
        // freed.
        self.group.keep_removed_seats(removed);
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
        let surplus = self.group.removed_seats.len().saturating_sub(free_seats);
        let freed_seats: Vec<Seat> = self.group.removed_seats.iter().take(surplus).map(|row| row.seat).collect();
        self.forget_seats(|row| freed_seats.contains(&row.seat));

        for holder in new {
            let taken = |seat: u8| remaining.iter().chain(&self.group.removed_seats).any(|row| row.seat.0 == seat);
            let Some(seat) = (0..SEATS).find(|seat| !taken(*seat)) else { break };
            let row = SeatRow::new(Seat(seat), holder.clone(), self.rounds.settled.next());

            let subject = ChangeSubject::SuperPromoted(row.holder.display_name());
            let seat = format!("seat {}", row.seat);
            effects.add_change(ChangeLogEntry { now_ms, ..ChangeLogEntry::new(subject, String::new(), seat) });
            remaining.push(row);
            self.access.spend_permits(holder.node);
            self.restores.note_rejoined(holder.node);
        }

        remaining.sort_unstable_by_key(|row| row.seat);
        self.group.assign_seats(remaining, roster.membership_index);
        if self.only_super().is_none() {
            self.settings.set_file_owner(None);
        }
        Ok(Reply::Done)
    }

    fn check_roster(&self, roster: &UpdateSupers) -> Result<(), Rejection> {
        let supers = &roster.supers;
        let last = self.group.membership_index;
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
            return Err(Rejection::malformed("a super that is named twice"));
        }

        // A key has one role at a time.
        if nodes.iter().any(|node| self.members.get(node).is_some_and(|member| !member.hot.queue_state.is_out())) {
            return Err(Rejection::WrongRole);
        }
        Ok(())
    }

    /// Frees the seats of the removed supers that `selects` selects, and clears their bits in `last_pinged_by` of all
    /// members.
    pub(crate) fn forget_seats(&mut self, selects: impl Fn(&SeatRow) -> bool) {
        let bits = self.group.free_seats(selects);
        if bits == 0 {
            return;
        }

        self.members.forget_pings(bits);
        self.forget_passes(bits);
    }

    pub(crate) fn create_cluster(&mut self, create: &CreateCluster) -> Result<Reply, Rejection> {
        if !is_name(&create.cluster.id) || create.settings.check().is_err() {
            return Err(Rejection::malformed("the cluster's id or settings"));
        }

        let now_ms = self.advance_time(create.now_ms);
        let founder = SeatRow { reported: true, ..SeatRow::new(Seat(0), create.founder.clone(), RoundId(0)) };
        self.group.create(create.cluster.clone(), founder);
        self.settings.activate(create.settings.clone());
        self.settings.count_version();
        self.rounds.skip_to(RoundId(0), now_ms);
        Ok(Reply::Done)
    }

    pub(crate) fn start_term(&mut self, start: &StartTerm, effects: &mut Effects) -> Result<Reply, Rejection> {
        if start.term <= self.group.term {
            return Err(Rejection::StaleTerm { term: self.group.term });
        }
        self.advance_time(start.now_ms);
        self.group.start_term(start.term, start.leader);
        effects.events.push(ClusterEvent::Leader { term: start.term, leader: start.leader });
        Ok(Reply::Done)
    }
}

#[cfg(test)]
mod tests;
