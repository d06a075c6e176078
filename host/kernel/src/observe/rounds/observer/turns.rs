//! Recognises a follower that pings or pongs on a timer of its own. See `protocol.md#rounds`.
//!
//! A walk knows only the nonces of its own round, so it takes any older nonce for a late answer. But an honest follower
//! answers each ping once, however late. An answer is therefore also *out of turn* if it names no ping, or if it repeats
//! the follower's last answer.
//!
//! A repeat within the ping timeout is harmless: a follower may send its answer twice, or as a pong and a ping. That time
//! begins with the first answer and not with the ping, so a late pair is harmless too. A follower that answers once
//! is never out of turn, whatever the network does.

use std::collections::BTreeMap;

use crate::{NodeId, RoundId, Term};

/// The last answer on each follower's stream.
#[derive(Debug, Default)]
pub(super) struct Turns {
    last_answers: BTreeMap<NodeId, LastAnswer>,
}

#[derive(Clone, Copy, Debug, Default)]
struct LastAnswer {
    nonce: u64,
    /// When the first answer with that nonce was read, µs.
    at_us: u64,
}

impl Turns {
    /// Notes an answer that was read at `at_us`, and returns whether it is out of turn. It may be repeated for `turn_us`.
    pub(super) fn note_answer(
        &mut self,
        node: &NodeId,
        (round, term): (RoundId, Term),
        nonce: u64,
        at_us: u64,
        turn_us: u64,
    ) -> bool {
        // A field that the follower has left out reads as 0, and no super sends that.
        let names_no_ping = round == RoundId(0) || term == Term(0) || nonce == 0;
        if names_no_ping {
            return true;
        }

        let last = self.last_answers.entry(*node).or_default();
        if last.nonce != nonce {
            *last = LastAnswer { nonce, at_us };
        }
        at_us.saturating_sub(last.at_us) > turn_us
    }

    pub(super) fn forget(&mut self, node: &NodeId) {
        self.last_answers.remove(node);
    }
}
