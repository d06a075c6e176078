//! Followers that answer their pings, and also send answers on a timer of their own.

use std::collections::BTreeMap;

use kernel::observe::rounds::walk::Pong;
use wire::message::FromFollower;

use crate::net::FollowerMessage;
use crate::raft::Id;
use crate::world::{Event, World};

/// Number of blind answers to each super in a round.
const ANSWERS_PER_ROUND: u64 = 3;

/// The timer of a follower that cheats.
#[derive(Debug)]
pub(crate) struct Cheating {
    /// Whether the blind answers repeat the last nonce. Otherwise they have none.
    repeats_nonce: bool,
    /// The last answer to each super, with its stream.
    last_answers: BTreeMap<Id, (u64, Pong)>,
}

impl Cheating {
    pub(super) fn note_answer(&mut self, to: Id, stream: u64, pong: &Pong) {
        self.last_answers.insert(to, (stream, pong.clone()));
    }
}

impl World {
    pub(crate) fn begin_cheating(&mut self, at: usize, repeats_nonce: bool) {
        self.mark_faulty(at);
        self.followers[at].cheating = Some(Cheating { repeats_nonce, last_answers: BTreeMap::new() });
        self.answer_blindly(at);
    }

    pub(crate) fn end_cheating(&mut self, at: usize) {
        self.followers[at].cheating = None;
        self.unmark_faulty(at);
    }

    /// Sends the blind answers that are due, and schedules the next ones.
    pub(crate) fn answer_blindly(&mut self, at: usize) {
        let Some(Cheating { repeats_nonce, last_answers }) = &self.followers[at].cheating else { return };
        let repeats_nonce = *repeats_nonce;

        for (to, (stream, pong)) in last_answers.clone() {
            let pong = Pong { nonce: if repeats_nonce { pong.nonce } else { 0 }, ..pong };
            self.send_to_super(at, to, stream, FollowerMessage::Stream(FromFollower::Pong(pong)));
        }
        self.schedule(self.now_us + self.interval_us / ANSWERS_PER_ROUND, Event::BlindAnswer { at });
    }
}
