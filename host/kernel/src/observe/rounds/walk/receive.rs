//! Handles messages from members during a walk: answers, facts and floods.

use super::{PingState, Walk};
use crate::base::limits::{PONG_ADDRESS_CHARS, UNSOLICITED_MESSAGES};
use crate::model::members::{Readings, is_printable};
use crate::model::rounds::fact;
use crate::{NodeId, ProtocolVersion, RoundId, Term};

crate::named_enum! {
    /// The effect of a message from a member.
    pub enum MessageResult {
        /// It answers a scheduled ping in time. If the message is the member's own ping, the caller must answer it.
        Accepted = "kept",
        /// It is a request to return, or it answers a control ping.
        Noted = "noted",
        /// It answers a ping, but only after the window of that ping.
        Late = "late",
        /// It answers a ping of an earlier round, or repeats an answer within its turn.
        StaleNonce = "stale_nonce",
        /// It answers no ping, or repeats an answer after the turn has ended.
        OutOfTurn = "out_of_turn",
        /// It cannot be decoded, or it contains an invalid address.
        Malformed = "malformed",
        /// It has no effect. For example, it belongs to an earlier term or a void ping, or its sender is not in the queue.
        Dropped = "dropped",
        /// The member has sent too many unsolicited messages in this round: close its stream.
        Flood = "flood",
    }
}

impl MessageResult {
    const fn fact(self) -> u16 {
        match self {
            Self::StaleNonce => fact::STALE_NONCE,
            Self::OutOfTurn => fact::OUT_OF_TURN,
            Self::Malformed => fact::MALFORMED,
            // The report contains a late answer only if the member missed the ping: see `combine_pings`.
            Self::Accepted | Self::Noted | Self::Late | Self::Dropped | Self::Flood => 0,
        }
    }
}

/// The answer to a ping.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pong {
    /// The round of the ping.
    pub round: RoundId,
    /// The term of the ping.
    pub term: Term,
    /// The nonce of the ping.
    pub nonce: u64,
    /// The follower's protocol version.
    pub version: ProtocolVersion,
    /// A value that the follower sends to policies.
    pub data: u64,
    /// The walk keeps only those that `readings.names` lists.
    pub readings: Readings,
    /// At most 64 printable characters; may be empty.
    pub address: String,
}

/// A pong, or a member's own ping.
#[derive(Clone, Copy)]
struct Answer {
    round: RoundId,
    term: Term,
    nonce: u64,
    /// When it was read from the socket, µs.
    at_us: u64,
    is_pong: bool,
}

impl Walk {
    /// Handles a pong that was read from the socket at `at_us`.
    pub fn receive_pong(&mut self, node: &NodeId, pong: &Pong, at_us: u64) -> MessageResult {
        if !is_printable(&pong.address, PONG_ADDRESS_CHARS) {
            return self.receive_malformed(node);
        }

        let Pong { round, term, nonce, .. } = *pong;
        let result = self.receive_answer(node, Answer { round, term, nonce, at_us, is_pong: true });
        if result == MessageResult::Accepted
            && let Ok(position) = self.queue.binary_search(node)
            && let Some(member) = self.members.get_mut(position)
        {
            self.readings.set_member(position, &pong.readings);
            member.data = pong.data;
            member.address.clear();
            member.address.push_str(&pong.address);
        }
        result
    }

    /// Handles a member's own ping that was read from the socket at `at_us`. If the result is
    /// [`MessageResult::Accepted`], the caller must answer the ping.
    pub fn receive_ping(
        &mut self,
        node: &NodeId,
        (round, term): (RoundId, Term),
        nonce: u64,
        at_us: u64,
    ) -> MessageResult {
        self.receive_answer(node, Answer { round, term, nonce, at_us, is_pong: false })
    }

    /// Handles a valid message that nobody asked for and that has no effect.
    pub fn receive_unsolicited(&mut self, node: &NodeId) -> MessageResult {
        self.count_unsolicited(node, MessageResult::Dropped)
    }

    /// Handles an answer that the caller knows to be out of turn.
    pub fn receive_out_of_turn(&mut self, node: &NodeId) -> MessageResult {
        self.count_unsolicited(node, MessageResult::OutOfTurn)
    }

    /// Handles a message that cannot be decoded.
    pub fn receive_malformed(&mut self, node: &NodeId) -> MessageResult {
        self.count_unsolicited(node, MessageResult::Malformed)
    }

    /// Handles a member's request to return.
    pub fn receive_return_request(&mut self, node: &NodeId) -> MessageResult {
        let Ok(position) = self.queue.binary_search(node) else {
            return self.count_unsolicited(node, MessageResult::Dropped);
        };

        let is_repeated = if self.is_reported {
            !self.carry.return_requests.insert(*node)
        } else {
            self.return_requests.get(position)
        };
        self.return_requests.set(position);
        if is_repeated { self.count_unsolicited(node, MessageResult::Dropped) } else { MessageResult::Noted }
    }

    fn receive_answer(&mut self, node: &NodeId, answer: Answer) -> MessageResult {
        // An honest answer can be delayed for any time, and the nonces of earlier walks are no longer known.
        if answer.term < self.open.term {
            return self.count_unsolicited(node, MessageResult::Dropped);
        }
        if answer.round < self.open.round {
            return self.count_unsolicited(node, MessageResult::StaleNonce);
        }

        // This super has sent no ping of a later round or term.
        let is_of_this_walk = answer.round == self.open.round && answer.term == self.open.term;
        if !is_of_this_walk {
            return self.count_unsolicited(node, MessageResult::OutOfTurn);
        }

        let result = match self.sent_ping(node, answer.nonce) {
            Some(index) => self.answer_ping(index, answer),
            // A follower cannot tell a control from a ping, so an answer to one is as welcome.
            None => self.answer_control(node, answer.nonce, answer.at_us),
        };

        // Only the first answer to a ping was asked for. All others count towards the limit, even if they add no fact.
        let was_asked_for = matches!(result, MessageResult::Accepted | MessageResult::Late | MessageResult::Noted);
        if was_asked_for { result } else { self.count_unsolicited(node, result) }
    }

    /// The index in the schedule of the member's ping with this nonce, if its time has come.
    fn sent_ping(&self, node: &NodeId, nonce: u64) -> Option<usize> {
        let member = self.members.get(self.queue.binary_search(node).ok()?)?;
        let has_nonce = |index: &usize| {
            self.schedule.get(*index).is_some_and(|ping| ping.nonce == nonce && ping.state != PingState::Waiting)
        };
        member.pings.into_iter().flatten().map(|index| index as usize).find(has_nonce)
    }

    /// Decides what an answer with the right nonce counts for.
    fn answer_ping(&mut self, index: usize, answer: Answer) -> MessageResult {
        let Some(ping) = self.schedule.get_mut(index) else { return MessageResult::Dropped };
        let Some(member) = self.members.get_mut(ping.position as usize) else { return MessageResult::Dropped };

        // The stream ended during the window, so the ping already counts as an absence. A later answer changes nothing.
        if ping.state == PingState::Absent {
            return MessageResult::Dropped;
        }

        // Even a late answer says something about this super's link.
        if let Some(attempt) = ping.attempt {
            self.link.note_answer(attempt, answer.at_us);
            if let Some(last_rtt_us) = member.contact.last_rtt_us {
                self.link.note_alive(attempt.path(), ping.position, last_rtt_us.into());
            }
        }

        let is_late = answer.at_us > ping.sent_us.saturating_add(self.timing.timeout_us);
        if is_late {
            return match ping.state {
                // This super was delayed, so the late answer is not the member's fault.
                PingState::Void => MessageResult::Dropped,
                PingState::Live | PingState::Missed if !ping.late => {
                    ping.late = true;
                    MessageResult::Late
                }
                PingState::Live | PingState::Missed | PingState::Answered | PingState::Waiting | PingState::Absent => {
                    MessageResult::StaleNonce
                }
            };
        }

        // A member may answer with one pong and with one ping of its own.
        let has_answered = if answer.is_pong { &mut ping.got_pong } else { &mut ping.got_ping };
        if core::mem::replace(has_answered, true) {
            return MessageResult::StaleNonce;
        }

        // An answer in time also counts for a ping that has become void, because that can only help the member.
        ping.state = PingState::Answered;
        if answer.is_pong {
            let rtt_us = answer.at_us.saturating_sub(ping.sent_us).clamp(1, u64::from(u32::MAX)) as u32;
            member.rtt_us = if member.rtt_us == 0 { rtt_us } else { member.rtt_us.min(rtt_us) };
        }

        // The answer closes the window of its ping, and this may end the walk. The time 0 lets no unanswered ping expire.
        self.close_windows(0);
        MessageResult::Accepted
    }

    /// Counts an unsolicited message. Returns `result`, or [`MessageResult::Flood`] above the limit.
    fn count_unsolicited(&mut self, node: &NodeId, result: MessageResult) -> MessageResult {
        let Some(member) = self.queue.binary_search(node).ok().and_then(|position| self.members.get_mut(position))
        else {
            let unsolicited = self.strangers.entry(*node).or_default();
            *unsolicited = unsolicited.saturating_add(1);
            return if *unsolicited > UNSOLICITED_MESSAGES { MessageResult::Flood } else { MessageResult::Dropped };
        };

        // A small network is walked long before its round ends. A follower must not be free to send in the remaining time.
        if self.is_reported && result == MessageResult::OutOfTurn {
            self.carry.out_of_turn.insert(*node);
        }

        member.unsolicited = member.unsolicited.saturating_add(1);
        member.facts |= result.fact();
        if member.unsolicited > UNSOLICITED_MESSAGES {
            member.facts |= fact::FLOOD;
            return MessageResult::Flood;
        }
        result
    }
}
