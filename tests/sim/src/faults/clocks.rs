//! Wrong wall clocks.

use kernel::base::random::Random;

use crate::raft::Id;
use crate::random::Draw as _;
use crate::world::World;

/// By how much a wrong clock is off, ms: up to a minute in a quarter of the cases, and otherwise up to an hour.
pub(super) fn wrong_ms(random: &mut Random) -> i64 {
    let most_ms = random.one_of(&[60_000, 3_600_000, 3_600_000, 3_600_000]);
    random.between(1, most_ms) as i64
}

impl World {
    /// The clocks of a super and of a follower jump forward or back.
    pub(super) fn jump_clocks(&mut self, id: Id, at: usize) {
        let offset_ms = wrong_ms(&mut self.random) * self.random.one_of(&[-1, 1]);
        self.set_clock(id, offset_ms);
        self.followers[at].set_clock(offset_ms);
    }

    pub(super) fn correct_clocks(&mut self, id: Id, at: usize) {
        self.set_clock(id, 0);
        self.followers[at].set_clock(0);
    }

    pub(crate) fn set_all_clocks(&mut self, offset_ms: i64) {
        (0..self.supers.len() as Id).for_each(|id| self.set_clock(id, offset_ms));
    }

    pub(crate) fn correct_all_clocks(&mut self) {
        self.count("clocks corrected together");
        self.oracle.record_fault(self.now_us);
        self.set_all_clocks(0);
    }

    pub(super) fn set_clock(&mut self, id: Id, offset_ms: i64) {
        self.log_event(|_| format!("the clock of super {id} is off by {offset_ms} ms"));
        self.supers[usize::from(id)].clock_offset_ms = offset_ms;
        if let Some(real) = &self.real {
            real.set_clock(id, offset_ms);
        }
    }

    /// Whether the clocks of a majority of the supers are right. Otherwise the cluster cannot know the true time.
    pub(crate) fn has_right_clocks(&self) -> bool {
        let roster = self.roster();
        2 * roster.iter().filter(|id| self.supers[usize::from(**id)].clock_offset_ms == 0).count() > roster.len()
    }
}
