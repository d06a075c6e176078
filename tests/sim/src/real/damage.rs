//! Flips bits in the files of a super. The super must refuse the damaged data or be unaffected: the oracle compares its
//! state and its history as it does for every super. The operator then replaces it.

use crate::raft::Id;
use crate::world::World;

/// A row's value ends within this number of bytes after its key.
const ROW_BYTES: usize = 96;

impl World {
    /// Flips one bit in the state or the log of a super that is down. Most of a file is unused or never read again, so
    /// half of the flips hit the bytes after a member's key, where its rows are.
    pub(crate) fn damage_super(&mut self, id: Id) {
        let node = self.followers[self.random.index(self.followers.len())].node;
        let machine = self.real.as_ref().expect("it is real").machine(id);
        let is_log = self.random.below(4) == 0;
        let disk = if is_log { &machine.log } else { &machine.state };
        let (random, mut flipped) = (&mut self.random, 0);
        disk.damage(|bytes| {
            let keys = bytes.windows(node.0.len()).enumerate().filter(|(_, bytes)| *bytes == node.0);
            let mut places: Vec<usize> = Vec::new();
            if random.coin() {
                places.extend(keys.flat_map(|(at, _)| at..(at + node.0.len() + ROW_BYTES).min(bytes.len())));
            }
            if places.is_empty() {
                places.extend((0..bytes.len()).filter(|at| bytes[*at] != 0));
            }
            flipped = places[random.index(places.len())];
            (flipped, 1 << random.below(8))
        });
        self.count("bits flipped in supers' files");
        self.log_event(|_| format!("super {id}: a bit of byte {flipped} flips; in the log: {is_log}"));
    }

    /// Handles an error that ends a super's process. That is right only for the super with a flipped bit.
    pub(crate) fn handle_failure(&mut self, id: Id, error: &str) {
        if self.operator.damaged != Some(id) {
            return self.oracle.report_violation(format!("super {id} failed: {error}"));
        }
        self.count("damaged files refused");
        self.log_event(|_| format!("super {id} refuses its files: {error}"));
        self.oracle.record_fault(self.now_us);
        self.crash(id, false, false);
        self.supers[usize::from(id)].process_state = crate::supers::ProcessState::Retired;
    }
}
