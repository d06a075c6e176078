//! Applies the test of the super's [link](crate::observe::rounds::link) to pings. For a follower, controls are ordinary pings.
//!
//! If no address family worked at a silence, the report has [`fact::UNCONFIRMED`], and the [guard](crate::observe::rounds::guard)
//! can doubt the whole round. Any other doubt is [`fact::LINK_DOUBTED`], which excuses only that member. Otherwise two
//! dead followers on IPv6 would stop the judgement of all others.

use super::{MessageResult, ObservedMember, PingOut, PingState, ScheduledPing, Walk};
use crate::NodeId;
use crate::model::rounds::fact;
use crate::observe::rounds::draw::Draw;
use crate::observe::rounds::link::{ANSWER_SHARE, AttemptId, Doubts, LinkResults, Path, PathState, Silence};

/// A control that was sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct ControlPing {
    position: u32,
    attempt: AttemptId,
    is_answered: bool,
}

impl Walk {
    /// Whether nearly all expected followers (more than two thirds) were silent. Call this when the walk is over.
    pub fn lost_followers(&self) -> bool {
        let mut expected = 0;
        let mut seen = 0;
        for member in self.members.iter().filter(|member| member.contact.is_expected) {
            expected += 1;
            seen += usize::from(self.pings_of(member).any(|ping| ping.state == PingState::Answered));
        }
        seen * ANSWER_SHARE < expected
    }

    /// The doubts behind the partial report; empty until that is built.
    pub const fn doubts(&self) -> &Doubts {
        &self.doubts
    }

    pub(super) fn pings_of(&self, member: &ObservedMember) -> impl Iterator<Item = &ScheduledPing> {
        member.pings.into_iter().flatten().filter_map(|index| self.schedule.get(index as usize))
    }

    /// For a ping to an absent member that was expected to answer: when the answers of others are known, µs. `None` for
    /// all other pings.
    pub(super) fn silence_due_us(&self, ping: &ScheduledPing) -> Option<u64> {
        if ping.state != PingState::Absent {
            return None;
        }
        Some(self.silence(ping, ping.attempt?.path()).deadline_us())
    }

    const fn silence(&self, ping: &ScheduledPing, path: Path) -> Silence {
        Silence { position: ping.position, path, since_us: ping.sent_us, timeout_us: self.timing.timeout_us }
    }

    /// Sends controls for members that have been silent for an eighth of their window.
    pub(super) fn send_control_pings(&mut self, now_us: u64, pings: &mut Vec<PingOut>) {
        while self.next_silence_check < self.next
            && let Some(ping) = self.schedule.get(self.next_silence_check).copied()
        {
            if ping.sent_us.saturating_add(self.timing.timeout_us / 8) > now_us {
                return;
            }
            self.next_silence_check += 1;
            let is_silent = ping.state == PingState::Live || self.silence_due_us(&ping).is_some();
            if !is_silent {
                continue;
            }

            for path in Path::FAMILIES {
                for position in self.link.choose_controls(self.silence(&ping, path), ping.nonce, |_| false) {
                    pings.extend(self.control_ping(path, position, now_us));
                }
            }
        }
    }

    /// `None` if the witness has no stream.
    fn control_ping(&mut self, path: Path, position: u32, now_us: u64) -> Option<PingOut> {
        let is_attached = self.members.get(position as usize)?.attached;
        let attempt = self.link.note_attempt(path, position, now_us, is_attached);
        if !is_attached {
            return None;
        }

        // Positions beyond the end of the queue give nonces that no scheduled ping has.
        let index = self.queue.len().saturating_add(self.sent_controls);
        let nonce = Draw::of(&self.secret, &self.open, index as u32, 0).nonces[0];
        self.sent_controls += 1;
        self.controls.insert(nonce, ControlPing { position, attempt, is_answered: false });
        Some(PingOut { node: *self.queue.get(position as usize)?, nonce })
    }

    /// Decides what an answer counts for whose nonce belongs to none of the member's scheduled pings.
    pub(super) fn answer_control(&mut self, node: &NodeId, nonce: u64, at_us: u64) -> MessageResult {
        let is_own = |control: &&mut ControlPing| self.queue.get(control.position as usize) == Some(node);
        let Some(control) = self.controls.get_mut(&nonce).filter(is_own) else { return MessageResult::OutOfTurn };
        if control.is_answered {
            return MessageResult::Dropped;
        }

        control.is_answered = true;
        self.link.note_answer(control.attempt, at_us);
        MessageResult::Noted
    }

    /// The fact that says why this super may have caused a member's `result`; 0 if it cannot have. A path that looks
    /// broken is also added to `doubts`, from which the super raises an alert.
    pub(super) fn doubt_silence(
        &self,
        member: &ObservedMember,
        result: PingState,
        link: &LinkResults<'_>,
        doubts: &mut Doubts,
    ) -> u16 {
        let Some(own_path) = member.contact.path else { return 0 };
        let is_expected = member.contact.is_expected;
        if result == PingState::Absent && !is_expected {
            // Nobody was asked at its turn, because most such members are followers of other supers.
            return if self.follows_cut || link.is_lossy(own_path) { fact::LINK_DOUBTED } else { 0 };
        }
        if !matches!(result, PingState::Missed | PingState::Absent) {
            return 0;
        }

        // Of two silences, the one with the better link counts.
        let pings = self.pings_of(member).filter(|ping| ping.state == result);
        let silences = pings.map(|ping| self.silence(ping, self.link.tested_path(own_path, ping.position)));
        let states = silences.map(|silence| (link.state_at(silence), silence));
        let Some((state, silence)) = states.min_by_key(|(state, _)| *state) else { return 0 };

        match state {
            // Without a witness, nothing shows that this super could have reached the member.
            PathState::Untested if is_expected => fact::UNCONFIRMED,
            // The follower may have closed its stream during the cut, without a way to tell this super.
            PathState::Working | PathState::Untested if self.follows_cut => fact::LINK_DOUBTED,
            PathState::Working | PathState::Untested => 0,
            PathState::Lossy | PathState::MostlySilent | PathState::Silent => {
                // Others on this path were silent too. If some path works, the doubt concerns only this member, and
                // otherwise the whole round.
                let answers =
                    |path| matches!(link.state_at(Silence { path, ..silence }), PathState::Working | PathState::Lossy);
                let reaches_others = Path::FAMILIES.into_iter().any(answers);

                // Absences alone are no reason for an alert: after a restart, all followers are absent.
                if reaches_others || result == PingState::Missed {
                    doubts.add(silence.path, state);
                }
                if reaches_others { fact::LINK_DOUBTED } else { fact::UNCONFIRMED }
            }
        }
    }
}
