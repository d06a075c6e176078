//! Passes on what followers do: their streams begin and end, and carry messages.
//!
//! The functions that receive a message return `None` if no walk is open, so that the message has no effect.

use super::{Machine, Observer, RoundChecks};
use crate::model::members::{HelloRejection, Intent};
use crate::observe::rounds::walk::{MessageResult, Pong, Walk};
use crate::{NodeId, RoundId, Term};

impl<C: RoundChecks> Observer<C> {
    /// Notes a member's new stream, which may replace an older one.
    pub fn attach(&mut self, node: &NodeId) {
        self.excused.remove(node);
        self.open_walks().for_each(|walk| walk.attach(node));
    }

    /// Notes that a member's newest stream has ended.
    pub fn detach(&mut self, node: &NodeId) {
        self.turns.forget(node);
        self.open_walks().for_each(|walk| walk.detach(node));
    }

    /// Notes that this super has refused a hello.
    pub fn note_refusal(&mut self, machine: &impl Machine, node: NodeId, intent: Intent, refusal: &HelloRejection) {
        if matches!(refusal, HelloRejection::Busy { .. })
            && let Some(walk) = self.newest_walk()
        {
            walk.count_refusal();
        }

        // A member that asks for a further stream has another super. An excuse here would hide its misses there.
        if intent != Intent::Additional {
            self.excuse_until_retry(machine, node, refusal);
        }
    }

    /// Excuses a member that this super has refused or disconnected, until it may try again.
    pub fn excuse_until_retry(&mut self, machine: &impl Machine, node: NodeId, refusal: &HelloRejection) {
        // A refusal that is the member's own fault excuses nothing.
        let excused_us = refusal.excused_ms(self.timing.interval_us / 1_000).saturating_mul(1_000);
        if excused_us > 0 && machine.read(|state| state.members.queue.binary_search(&node).is_ok()) {
            self.excused.insert(node, machine.now_us().saturating_add(excused_us));
            self.open_walks().for_each(|walk| walk.excuse_member(&node));
        }
    }

    /// Notes when a message was read from its socket. The time for which it has waited since is lag of this super.
    pub fn note_message(&mut self, at_us: u64) {
        self.oldest_message_us = Some(self.oldest_message_us.map_or(at_us, |oldest_us| oldest_us.min(at_us)));
    }

    /// Handles a pong that was read from the socket at `at_us`.
    pub fn receive_pong(&mut self, node: &NodeId, pong: &Pong, at_us: u64) -> Option<MessageResult> {
        if self.is_out_of_turn(node, (pong.round, pong.term), pong.nonce, at_us) {
            return Some(self.newest_walk()?.receive_out_of_turn(node));
        }
        Some(self.walk_of((pong.round, pong.term))?.receive_pong(node, pong, at_us))
    }

    /// Handles a member's own ping. If the result is [`MessageResult::Accepted`], the driver must answer it.
    pub fn receive_ping(
        &mut self,
        node: &NodeId,
        (round, term): (RoundId, Term),
        nonce: u64,
        at_us: u64,
    ) -> Option<MessageResult> {
        if self.is_out_of_turn(node, (round, term), nonce, at_us) {
            return Some(self.newest_walk()?.receive_out_of_turn(node));
        }
        Some(self.walk_of((round, term))?.receive_ping(node, (round, term), nonce, at_us))
    }

    pub fn receive_return_request(&mut self, node: &NodeId) -> Option<MessageResult> {
        Some(self.newest_walk()?.receive_return_request(node))
    }

    /// Handles a valid message that nobody asked for and that has no effect.
    pub fn receive_unsolicited(&mut self, node: &NodeId) -> Option<MessageResult> {
        Some(self.newest_walk()?.receive_unsolicited(node))
    }

    pub fn receive_malformed(&mut self, node: &NodeId) -> Option<MessageResult> {
        Some(self.newest_walk()?.receive_malformed(node))
    }

    fn is_out_of_turn(&mut self, node: &NodeId, round: (RoundId, Term), nonce: u64, at_us: u64) -> bool {
        // A delay of this super may have kept two messages apart that were sent together.
        let turn_us = self.timing.timeout_us.saturating_add(self.availability.pending_lag_us());
        self.turns.note_answer(node, round, nonce, at_us, turn_us)
    }

    fn open_walks(&mut self) -> impl DoubleEndedIterator<Item = &mut Walk> {
        self.walks.iter_mut().map(|open_walk| &mut open_walk.walk)
    }

    fn newest_walk(&mut self) -> Option<&mut Walk> {
        self.open_walks().next_back()
    }

    /// The walk of a round and term. An answer for any other round is unsolicited, which the newest walk counts.
    fn walk_of(&mut self, round: (RoundId, Term)) -> Option<&mut Walk> {
        let own = self.open_walks().position(|walk| (walk.open().round, walk.open().term) == round);
        match own {
            Some(at) => self.open_walks().nth(at),
            None => self.newest_walk(),
        }
    }
}
