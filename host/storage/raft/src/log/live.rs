//! Decides which entries are live: those of the current term that are committed after this replica's first contact with
//! the leader. Only their events are reported to subscribers.
//!
//! The other entries are replayed after a start, or were left by an earlier leader. Subscribers would take their events
//! for current ones.

use store::LogPosition;

/// Where the live entries begin in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LiveEntries {
    /// The latest term in which a leader was known since this replica started; 0 = none.
    term: u64,
    /// Entries before this index were committed before the first contact with the leader.
    from: u64,
}

impl LiveEntries {
    /// Records that this replica leads: every entry of its term is live.
    pub(super) fn start_term(&mut self, term: u64) {
        if term > self.term {
            *self = Self { term, from: 0 };
        }
    }

    /// Records how far the leader of a term has committed the log.
    pub(super) fn observe_leader(&mut self, term: u64, committed: Option<LogPosition>) {
        if term > self.term {
            *self = Self { term, from: committed.map_or(0, |place| place.index.saturating_add(1)) };
        }
    }

    /// Whether an entry is live.
    pub(super) fn contains(&self, at: LogPosition) -> bool {
        at.term == self.term && at.index >= self.from
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(term: u64, index: u64) -> LogPosition {
        LogPosition { term, index }
    }

    #[test]
    fn entries_of_the_current_leader_are_live() {
        let mut live = LiveEntries::default();
        assert!(!live.contains(at(3, 9)), "no leader is known");

        live.observe_leader(3, Some(at(3, 8)));
        assert!(!live.contains(at(3, 8)) && live.contains(at(3, 9)), "entries committed before are old");
        live.observe_leader(3, Some(at(3, 20)));
        live.observe_leader(2, None);
        assert!(live.contains(at(3, 9)) && !live.contains(at(2, 9)), "messages of an older leader are ignored");

        live.observe_leader(4, Some(at(3, 12)));
        assert!(!live.contains(at(3, 13)) && live.contains(at(4, 14)), "entries of an earlier leader are old");
        live.start_term(5);
        assert!(live.contains(at(5, 0)) && !live.contains(at(4, 15)));
    }
}
