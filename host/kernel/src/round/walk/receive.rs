//! Handles messages from members during a walk: answers, facts and floods.

use alloc::string::String;

use super::{PingState, Walk};
use crate::base::limits::{PONG_ADDRESS_CHARS, UNSOLICITED_MESSAGES};
use crate::members::is_printable;
use crate::round::fact;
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
        /// It answers a ping of an earlier round, or repeats an answer.
        StaleNonce = "stale_nonce",
        /// Its nonce belongs to no scheduled ping of this member and round.
        UnknownNonce = "out_of_turn",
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
            Self::UnknownNonce => fact::OUT_OF_TURN,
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
    /// At most 64 printable characters; may be empty.
    pub address: String,
}

impl Walk {
    /// Handles a pong that was read from the socket at `at_us`.
    pub fn receive_pong(&mut self, node: &NodeId, pong: &Pong, at_us: u64) -> MessageResult {
        if !is_printable(&pong.address, PONG_ADDRESS_CHARS) {
            return self.receive_malformed(node);
        }

        let result = self.receive_answer(node, (pong.round, pong.term), pong.nonce, at_us, true);
        if result == MessageResult::Accepted
            && let Some(member) = self.member(node)
        {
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
        round_term: (RoundId, Term),
        nonce: u64,
        at_us: u64,
    ) -> MessageResult {
        self.receive_answer(node, round_term, nonce, at_us, false)
    }

    /// Handles a valid message that nobody asked for and that has no effect.
    pub fn receive_unsolicited(&mut self, node: &NodeId) -> MessageResult {
        self.count_unsolicited(node, MessageResult::Dropped)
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

    fn receive_answer(
        &mut self,
        node: &NodeId,
        (round, term): (RoundId, Term),
        nonce: u64,
        at_us: u64,
        is_pong: bool,
    ) -> MessageResult {
        if term < self.open.term {
            return self.count_unsolicited(node, MessageResult::Dropped);
        }
        if round < self.open.round {
            return self.count_unsolicited(node, MessageResult::StaleNonce);
        }

        let timeout_us = self.timing.timeout_us;
        let is_current = (round, term) == (self.open.round, self.open.term);
        let Some(member) = self.queue.binary_search(node).ok().and_then(|position| self.members.get_mut(position))
        else {
            return self.count_unsolicited(node, MessageResult::UnknownNonce);
        };

        let index = member.pings.into_iter().flatten().find(|index| {
            let ping = self.schedule.get(*index as usize);
            ping.is_some_and(|m| m.nonce == nonce && m.state != PingState::Waiting)
        });
        let ping = match index {
            Some(index) if is_current => self.schedule.get_mut(index as usize),
            Some(_) | None => None,
        };
        let Some(ping) = ping else {
            // A follower cannot tell a control from a ping, so no answer to one is out of turn.
            return match is_current.then(|| self.note_control_answer(node, nonce, at_us)).flatten() {
                Some(true) => MessageResult::Noted,
                Some(false) => self.count_unsolicited(node, MessageResult::Dropped),
                None => self.count_unsolicited(node, MessageResult::UnknownNonce),
            };
        };
        // The member knows the nonce, so the ping has reached it before its stream was lost.
        if ping.state == PingState::Absent {
            return self.count_unsolicited(node, MessageResult::Dropped);
        }

        if let Some(attempt) = ping.attempt {
            self.link.note_answer(attempt, at_us);
            if let Some(last_rtt_us) = member.contact.last_rtt_us {
                self.link.note_alive(attempt.path(), ping.position, last_rtt_us.into());
            }
        }

        if at_us > ping.sent_us.saturating_add(timeout_us) {
            match ping.state {
                // The late answer is not the member's fault, so it adds no fact. It still counts as unsolicited, so
                // that a member cannot repeat it without limit.
                PingState::Void => return self.count_unsolicited(node, MessageResult::Dropped),
                PingState::Live | PingState::Missed if !ping.late => {
                    ping.late = true;
                    return MessageResult::Late;
                }
                PingState::Live | PingState::Missed | PingState::Answered | PingState::Waiting | PingState::Absent => {}
            }
            return self.count_unsolicited(node, MessageResult::StaleNonce);
        }

        // A void ping that was never sent has no answer, because nobody knows its nonce. A ping that became void after
        // it was sent counts if it is answered in time.
        let received = if is_pong { &mut ping.got_pong } else { &mut ping.got_ping };
        if core::mem::replace(received, true) {
            return self.count_unsolicited(node, MessageResult::StaleNonce);
        }

        ping.state = PingState::Answered;
        if is_pong {
            let rtt_us = at_us.saturating_sub(ping.sent_us).clamp(1, u64::from(u32::MAX)) as u32;
            member.rtt_us = if member.rtt_us == 0 { rtt_us } else { member.rtt_us.min(rtt_us) };
        }

        // The answer closes the window of its ping, and this may end the walk. At time 0, no other window has ended.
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

        member.unsolicited = member.unsolicited.saturating_add(1);
        member.facts |= result.fact();
        if member.unsolicited > UNSOLICITED_MESSAGES {
            member.facts |= fact::FLOOD;
            return MessageResult::Flood;
        }
        result
    }
}
