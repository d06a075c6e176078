//! Control pings find out whether a silent member is gone or this super is cut off.
//!
//! To a super that has lost its network, all followers seem silent, one after the other. So when a member does not
//! answer quickly, the super also pings other members, unless enough of them were pinged in the meantime. The silence
//! is *confirmed* if at least a third of the others answer within half of the member's window. The network then worked
//! while the member could still answer, even if a packet was lost and sent again. Unconfirmed silence is reported with
//! [`fact::UNCONFIRMED`](crate::round::fact::UNCONFIRMED). If the member was up before, the
//! [guard](crate::round::guard) can then mark the round as suspect.
//!
//! For a follower, control pings are ordinary pings. An answer to them shows only that the network works. It does not
//! count as presence.

use alloc::vec::Vec;

use super::draw::Draw;
use super::{ObservedMember, PingOut, PingState, ScheduledPing, Walk};
use crate::NodeId;

/// When a member is silent, control pings raise the number of other members that are pinged at that time to this value.
const CONTROL_PINGS: usize = 8;
/// Maximum number of queue positions that are searched for members to send control pings to. This limits the work if
/// only few members of a long queue are followers of this super.
const SEARCHED_MEMBERS: usize = 256;
/// Maximum number of other pings that are compared with a silent member's. If there are more, they are sampled evenly.
/// Otherwise the work of an outage would grow with the square of the number of members.
const SAMPLED_PINGS: usize = 1_024;
/// If at least one in this many other members answers, a member's silence is confirmed.
const ANSWER_SHARE: usize = 3;

#[derive(Clone, Copy, Debug)]
pub(super) struct ControlPing {
    position: u32,
    nonce: u64,
    sent_us: u64,
    /// When it was answered, µs.
    answered_us: Option<u64>,
}

/// How other members answered while one member was silent. If a member was silent at two pings, the result that comes
/// first in this list counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Silence {
    /// Enough others answered, so the network of this super worked.
    Confirmed,
    /// Most others were silent as well.
    Shared,
    /// There was no other member to ping.
    Alone,
}

impl Walk {
    /// Whether nearly all expected followers (more than two thirds) were silent. Call this when the walk is over.
    pub fn lost_followers(&self) -> bool {
        let answered = |member: &ObservedMember| {
            let mut pings = member.pings.iter().flatten().filter_map(|index| self.schedule.get(*index as usize));
            pings.any(|ping| ping.state == PingState::Answered)
        };
        let mut expected = 0;
        let mut seen = 0;
        for (position, member) in self.members.iter().enumerate() {
            if self.expected.get(position) {
                expected += 1;
                seen += usize::from(answered(member));
            }
        }
        seen * ANSWER_SHARE < expected
    }

    /// Whether the member is expected to answer this super: see [`expected_members`](super::expected_members).
    pub(super) fn is_expected(&self, position: u32) -> bool {
        self.expected.get(position as usize)
    }

    /// For a ping to an absent member that was expected to answer: when the answers of others are known, µs. `None` for
    /// all other pings.
    pub(super) fn silence_due_us(&self, ping: &ScheduledPing) -> Option<u64> {
        if ping.state != PingState::Absent || !self.is_expected(ping.position) {
            return None;
        }
        Some(ping.sent_us.saturating_add(self.timing.timeout_us / 2))
    }

    /// Sends control pings for members that have been silent for an eighth of their window.
    pub(super) fn send_control_pings(&mut self, now_us: u64, pings: &mut Vec<PingOut>) {
        while self.next_silence_check < self.next
            && let Some(ping) = self.schedule.get(self.next_silence_check).copied()
        {
            if ping.sent_us.saturating_add(self.timing.timeout_us / 8) > now_us {
                return;
            }
            self.next_silence_check += 1;
            let is_silent = match ping.state {
                PingState::Live => true,
                PingState::Absent => self.is_expected(ping.position),
                PingState::Waiting | PingState::Answered | PingState::Missed | PingState::Void => false,
            };
            if is_silent {
                let pinged = self.answers_since(&ping).take(CONTROL_PINGS).count();
                self.ping_others(&ping, CONTROL_PINGS.saturating_sub(pinged), now_us, pings);
            }
        }
    }

    fn ping_others(&mut self, silent: &ScheduledPing, count: usize, now_us: u64, pings: &mut Vec<PingOut>) {
        let len = self.queue.len();
        // Start at a random position that no member can know in advance. The nonce is such a random number.
        let start = (silent.nonce % len.max(1) as u64) as usize;
        let others = (0..len.min(SEARCHED_MEMBERS)).map(|step| (start + step) % len);
        let others = others.filter(|position| *position != silent.position as usize && self.expected.get(*position));
        let others: Vec<usize> = others.take(count).collect();
        for position in others {
            // Positions beyond the end of the queue give nonces that no scheduled ping has.
            let index = len.saturating_add(self.controls.len());
            let nonce = Draw::of(&self.secret, &self.open, index as u32, 0).nonces[0];
            self.controls.push(ControlPing { position: position as u32, nonce, sent_us: now_us, answered_us: None });
            // A member without a stream is silent as well, so it counts as pinged although no ping is sent.
            let attached = self.members.get(position).is_some_and(|member| member.attached);
            if attached && let Some(node) = self.queue.get(position) {
                pings.push(PingOut { node: *node, nonce });
            }
        }
    }

    /// Stores an answer to a control ping. Returns `false` if no control ping to this member has this nonce, or if that
    /// ping was answered before.
    pub(super) fn note_control_answer(&mut self, node: &NodeId, nonce: u64, at_us: u64) -> bool {
        let position = self.queue.binary_search(node).ok();
        let control = self.controls.iter_mut().rev().find(|control| control.nonce == nonce);
        let Some(control) = control else { return false };
        if position != Some(control.position as usize) || control.answered_us.is_some() {
            return false;
        }
        control.answered_us = Some(at_us);
        true
    }

    /// Checks whether enough other members answered while a member was silent.
    pub(super) fn evaluate_silence(&self, silent: &ScheduledPing) -> Silence {
        let half_us = silent.sent_us.saturating_add(self.timing.timeout_us / 2);
        let mut pinged = 0;
        let mut answered = 0;
        for answered_us in self.answers_since(silent) {
            pinged += 1;
            answered += usize::from(answered_us.is_some_and(|at_us| at_us <= half_us));
        }
        if pinged == 0 {
            Silence::Alone
        } else if answered * ANSWER_SHARE >= pinged {
            Silence::Confirmed
        } else {
            Silence::Shared
        }
    }

    /// Answer times, µs, of the other expected members that were pinged in the first quarter of a silent member's
    /// window; `None` for those that did not answer.
    fn answers_since<'a>(&'a self, silent: &'a ScheduledPing) -> impl Iterator<Item = Option<u64>> + 'a {
        let from_us = silent.sent_us;
        let to_us = from_us.saturating_add(self.timing.timeout_us / 4);
        let is_other = move |position: u32| position != silent.position && self.expected.get(position as usize);
        let past = self.schedule.get(..self.next).unwrap_or_default();
        let first = past.partition_point(|ping| ping.sent_us < from_us);
        let scheduled = past.get(first..past.partition_point(|ping| ping.sent_us <= to_us)).unwrap_or_default();
        let scheduled = scheduled.iter().step_by(scheduled.len().div_ceil(SAMPLED_PINGS).max(1));
        let scheduled = scheduled.filter(move |ping| is_other(ping.position)).filter_map(|ping| match ping.state {
            PingState::Answered => Some(Some(ping.answered_us)),
            PingState::Live | PingState::Missed | PingState::Absent => Some(None),
            PingState::Waiting | PingState::Void => None,
        });
        let first = self.controls.partition_point(|control| control.sent_us < from_us);
        let controls = self.controls.get(first..).unwrap_or_default().iter();
        let controls = controls.take_while(move |control| control.sent_us <= to_us);
        let controls = controls.filter(move |control| is_other(control.position));
        scheduled.chain(controls.map(|control| control.answered_us))
    }
}
