//! The last settled round.

use super::Part;
use crate::{Digest, RoundId, RoundRecord, Term};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rounds {
    /// The last settled round; 0 = none.
    pub settled: RoundId,
    /// When the last round was settled, ms since 1970.
    pub settled_ms: u64,
    /// The term in which the last settled round was observed.
    pub settled_term: Term,
    /// SHA-256 of the last settlement; zero before the first.
    pub settled_digest: Digest,
    /// Whether the last settled round was suspect.
    pub suspect: bool,
    /// Number of suspect rounds in a row, up to the last settled round.
    pub suspect_rounds: u32,
    /// The last round that was trusted, or that an operator accepted; 0 = none yet.
    pub trusted: RoundId,
}

impl Part<Rounds> {
    pub(crate) fn settle(&mut self, record: &RoundRecord) {
        self.skip_to(record.round, record.now_ms);
        self.0.settled_term = record.term;
        self.0.settled_digest = record.digest;

        self.0.suspect = record.guard_result.is_suspect();
        if self.0.suspect {
            self.0.suspect_rounds = self.0.suspect_rounds.saturating_add(1);
        } else {
            self.trust_settled();
        }
    }

    /// Counts a round as settled without observing it, as a new cluster and a simulation do.
    pub(crate) const fn skip_to(&mut self, round: RoundId, now_ms: u64) {
        self.0.settled = round;
        self.0.settled_ms = now_ms;
    }

    pub(crate) const fn trust_settled(&mut self) {
        self.0.trusted = self.0.settled;
        self.0.suspect_rounds = 0;
    }

    pub(crate) fn rewind(&mut self, to_ms: u64) {
        self.0.settled_ms = self.settled_ms.min(to_ms);
    }
}
