//! The group of supers, and its place in the log.

use super::Part;
use crate::base::limits::SEATS;
use crate::model::rounds::{SeatReport, SeatRow};
use crate::{ClusterId, Genesis, LogIndex, NodeId, Term};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Group {
    /// Name and genesis; empty before the cluster is created.
    pub cluster: ClusterId,
    /// The log index of the last command that was applied.
    pub applied: LogIndex,
    /// The term of the last leader.
    pub term: Term,
    /// The leader of that term; `None` until a new cluster or a restored one has a leader.
    pub leader: Option<NodeId>,
    /// The supers of the group, with their seats.
    pub seats: Vec<SeatRow>,
    /// Seats of removed supers, stored while their last followers may still be reconnecting to another super.
    pub removed_seats: Vec<SeatRow>,
    /// Log index of the latest change of the group's membership that the seats reflect.
    pub membership_index: LogIndex,
}

impl Group {
    /// Whether this key is that of a super of the group.
    pub(crate) fn has_seat(&self, node: NodeId) -> bool {
        self.seats.iter().any(|row| row.holder.node == node)
    }
}

impl Part<Group> {
    pub(crate) fn create(&mut self, cluster: ClusterId, founder: SeatRow) {
        self.0.cluster = cluster;
        self.0.seats = vec![founder];
    }

    /// Begins the next incarnation, whose only super is the one that restores the backup.
    pub(crate) fn create_again(&mut self, genesis: Genesis, founder: SeatRow) {
        self.0.cluster.genesis = genesis;
        self.0.leader = None;
        self.0.removed_seats.clear();
        self.assign_seats(vec![founder], LogIndex(0));
    }

    pub(crate) const fn note_applied(&mut self, index: LogIndex) {
        self.0.applied = index;
    }

    pub(crate) const fn start_term(&mut self, term: Term, leader: NodeId) {
        self.0.term = term;
        self.0.leader = Some(leader);
    }

    pub(crate) fn assign_seats(&mut self, seats: Vec<SeatRow>, membership_index: LogIndex) {
        self.0.seats = seats;
        self.0.membership_index = membership_index;
    }

    pub(crate) fn keep_removed_seats(&mut self, removed: Vec<SeatRow>) {
        self.0.removed_seats.extend(removed);
    }

    /// Frees the removed seats that `selects` accepts, and returns them with one bit for each.
    pub(crate) fn free_seats(&mut self, selects: impl Fn(&SeatRow) -> bool) -> u8 {
        let freed = self.0.removed_seats.extract_if(.., |row| selects(row));
        freed.filter(|row| row.seat.0 < SEATS).fold(0, |bits, row| bits | 1 << row.seat.0)
    }

    /// Stores what a round's report says about each seat.
    pub(crate) fn note_reports(&mut self, reports: &[SeatReport]) {
        for row in self.0.seats.iter_mut().chain(&mut self.0.removed_seats) {
            if let Some(report) = reports.iter().find(|report| report.seat == row.seat) {
                row.reported = report.reported;
                row.open_since_ms = report.open_since_ms;
                row.grace_until = report.grace_until;
                row.load_rounds = report.load_rounds;
            }
        }
    }
}
