//! The totals by which an operator recognises the right backup.

use crate::{Points, State};

/// What a backup or a restored cluster has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contents {
    /// Followers and listed members.
    pub members: usize,
    /// All points that were ever issued, also those that were paid out since.
    pub points: Points,
    /// Closed payouts.
    pub payouts: usize,
}

impl Contents {
    pub fn of(state: &State) -> Self {
        Self { members: state.members.len(), points: state.ledger.issued, payouts: state.ledger.payouts.len() }
    }

    /// Whether this is what a super creates on an empty disk.
    pub const fn is_empty(self) -> bool {
        self.members == 0 && self.points.0 == 0 && self.payouts == 0
    }
}
