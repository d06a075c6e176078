//! What followers and listed members have in common. Members are numbered from 0, and the followers come first.

use kernel::NodeId;

use crate::Micros;
use crate::world::World;

/// The faults of one member: of its service, of its follower and that one's paths, or of its row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnFaults {
    /// Number of current faults.
    count: u32,
    /// Time since which it has none; `None` during a fault.
    pub(crate) healthy_since_us: Option<Micros>,
}

impl OwnFaults {
    /// A follower that is not installed yet, or a row that is not synced yet.
    pub(crate) const NOT_STARTED: Self = Self { count: 1, healthy_since_us: None };
}

impl World {
    pub(crate) const fn member_count(&self) -> usize {
        self.followers.len() + self.rows.len()
    }

    /// Whether a member comes from the list, and so has no follower.
    pub(crate) const fn is_row(&self, at: usize) -> bool {
        at >= self.followers.len()
    }

    pub(crate) fn node_of(&self, at: usize) -> NodeId {
        if self.is_row(at) { self.rows[at - self.followers.len()].node } else { self.followers[at].node }
    }

    /// How events and violations call a member.
    pub(crate) fn name_of(&self, at: usize) -> String {
        if self.is_row(at) { format!("listed member {at}") } else { format!("follower {at}") }
    }

    /// Marks a member as faulty. The oracle then does not expect that it is up.
    pub(crate) fn mark_faulty(&mut self, at: usize) {
        let faults = &mut self.own_faults[at];
        if faults.count > 0 {
            self.oracle.strikes.note_second_fault(at);
        }
        *faults = OwnFaults { count: faults.count + 1, healthy_since_us: None };
        if let Some(follower) = self.followers.get_mut(at) {
            (follower.restarted_us, follower.goodbye) = (None, None);
        }
    }

    pub(crate) fn unmark_faulty(&mut self, at: usize) {
        let faults = &mut self.own_faults[at];
        faults.count -= 1;
        if faults.count == 0 {
            faults.healthy_since_us = Some(self.now_us);
        }
    }
}
