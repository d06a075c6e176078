//! A *walk* is the pings of one super in one round: when to ping each member, and what to report about it.
//!
//! A member that knew the time of its ping could be online for only that moment, so the times are random. [`Walk`] does
//! no I/O. The caller passes it the time and the messages, and sends the pings that it returns.
//!
//! The *queue* lists the members that the round observes, sorted by key and not by ping time. [`crate::observe::rounds`] defines
//! the other terms, such as *seat* and *base*.
//!
//! For each member of the queue, a ping is due at a random time in `[0, I - T)`. Some members get a second ping. `I` is
//! the interval between rounds, and `T` the time for an answer. Times and nonces are derived from a secret that the
//! super publishes in its partial report. Anyone can verify them afterwards, but no member can know them in advance.
//!
//! A member that has no stream when its ping is due is *absent*. Otherwise the ping opens a window of `T`. The member
//! answers with a pong or with a ping of its own; both carry the nonce of the super's ping.
//!
//! For example, with `I` = 10 s and `T` = 2 s:
//!
//! ```text
//! member   due at   what happens                                   result
//! a        0.4 s    its pong arrives at 0.5 s                      answered
//! b        1.0 s    no answer by 3.0 s                             missed
//! c        3.5 s    it has no stream                               absent
//! d        7.0 s    no answer, but this super stalls until 8.5 s   void: the ping does not count
//! ```
//!
//! A silent member may be gone, or this super may be cut off from the network. To find out, the module `control` pings
//! other members.
//!
//! # Duties of the caller
//! The only caller is the [`Observer`](super::observer::Observer).
//!
//! 1. Read the clock, then process all waiting messages, and only then call [`Walk::tick`] with that time. Otherwise an
//!    answer that has already arrived could count as missed. Whether a message is in time depends on when it was read
//!    from the socket, not on when it is processed.
//! 2. Call [`Walk::tick`] again at [`Walk::next_due_us`]. While a window is open, that is at most `T`/8 later. If a
//!    call is late by more than `T`/4, this super was delayed, and the pings that the delay may have affected are void.
//! 3. Call [`Walk::detach`] only when a member's newest stream ends, not when a new stream replaces an older one.
//! 4. Pass each answer to the walk of its round and term. Pass all other messages to the newest walk.
//! 5. Pings and answers can also wait in queues and sockets while the ticks are on time. Before each tick, check the
//!    streams of [`Walk::silent_members`], and pass the longest wait to [`Walk::handle_lag`].
//!
//! Invariant: a missed ping is reported only if this super was on time during the whole window.
//!
//! Not here: streams, signatures, and whether an absence counts, which [`blame`](super::blame) decides.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::draw::{self, PlannedPing};
use super::link::{AttemptId, Doubts, LinkTest};
use crate::model::members::ReadingColumns;
use crate::model::rounds::{Bits, OpenRound, fact};
use crate::{Digest, NodeId, Seat};
use control::ControlPing;

mod control;
mod receive;
mod report;
mod shorten;
mod start;

pub use receive::{MessageResult, Pong};
pub use shorten::SHORTENED_TIMEOUT_US;
pub use start::{Carry, Contact, Timing, WalkStart, contacts, holdings_digest_after};

/// A ping to send now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PingOut {
    /// The receiver.
    pub node: NodeId,
    pub nonce: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PingState {
    /// Not sent yet.
    Waiting,
    /// Its window is open.
    Live,
    Answered,
    Missed,
    /// The member had no stream.
    Absent,
    /// Does not count, because this super was delayed or the window was shortened.
    Void,
}

/// A planned ping with its result.
#[derive(Clone, Copy, Debug)]
struct ScheduledPing {
    /// When it is due, µs after the start of the walk.
    at_us: u64,
    position: u32,
    nonce: u64,
    state: PingState,
    /// When it was sent, or skipped because the member had no stream, µs. Never less than for the ping before.
    sent_us: u64,
    /// Its part in the test of the link; `None` unless the member is expected.
    attempt: Option<AttemptId>,
    got_pong: bool,
    got_ping: bool,
    /// An answer came after the window.
    late: bool,
    /// The member's stream ended or was replaced while the window was open. Set only if this super may have been cut
    /// off before the walk.
    lost_stream: bool,
}

impl ScheduledPing {
    const fn new(drawn: PlannedPing) -> Self {
        let PlannedPing { at_us, position, nonce } = drawn;
        Self {
            at_us,
            position,
            nonce,
            state: PingState::Waiting,
            sent_us: 0,
            attempt: None,
            got_pong: false,
            got_ping: false,
            late: false,
            lost_stream: false,
        }
    }
}

/// What one super has observed of one member in this round.
#[derive(Clone, Debug)]
struct ObservedMember {
    contact: Contact,
    /// Whether the member has a stream to this super.
    attached: bool,
    facts: u16,
    /// Number of unsolicited messages.
    unsolicited: u16,
    /// The lowest round trip, µs; 0 = none.
    rtt_us: u32,
    data: u64,
    address: String,
    /// This super refused the member's connection, so its silence is not the member's fault.
    refused: bool,
    /// Indices of the member's pings in the schedule, ascending.
    pings: [Option<u32>; 2],
}

/// One super's walk over one round.
#[derive(Clone, Debug)]
pub struct Walk {
    cluster: String,
    open: OpenRound,
    seat: Seat,
    queue: Arc<[NodeId]>,
    timing: Timing,
    secret: [u8; 16],
    start_us: u64,
    open_since_ms: u64,
    was_open_at_start: bool,
    was_cut_off: bool,
    /// See [`Carry::had_cut`]. Unlike `was_cut_off`, a part of the previous walk is enough.
    follows_cut: bool,
    spread_ms: u64,
    /// All pings in the order in which they are due. Pings before the index `next` were sent or skipped. The windows of
    /// pings before the index `closed` are closed.
    schedule: Vec<ScheduledPing>,
    next: usize,
    closed: usize,
    /// For pings before this index, it is already decided whether control pings are needed.
    next_silence_check: usize,
    /// By nonce.
    controls: BTreeMap<u64, ControlPing>,
    sent_controls: usize,
    link: LinkTest,
    doubts: Doubts,
    holdings_digest: Option<Digest>,
    members: Vec<ObservedMember>,
    readings: ReadingColumns,
    return_requests: Bits,
    refused: u32,
    worst_lag_us: u64,
    repeated_lag_us: u64,
    /// When the next [`Walk::tick`] is due.
    due_us: u64,
    /// Number of unsolicited messages from each key that is not in this queue.
    strangers: BTreeMap<NodeId, u16>,
    is_reported: bool,
    carry: Carry,
}

impl Walk {
    /// Creates the schedule. No ping is sent before the first [`Walk::tick`].
    pub fn new(start: WalkStart) -> Self {
        let WalkStart { open, queue, timing, secret, now_us, .. } = start;
        let mut members = vec![
            ObservedMember {
                contact: Contact::default(),
                attached: false,
                facts: 0,
                unsolicited: 0,
                rtt_us: 0,
                data: 0,
                address: String::new(),
                refused: false,
                pings: [None; 2]
            };
            queue.len()
        ];

        let mut link = LinkTest::default();
        for (position, (member, contact)) in (0..).zip(members.iter_mut().zip(start.contacts)) {
            member.contact = contact;
            if let Some(path) = contact.witnessed_path() {
                link.add_witness(path, position);
            }
        }

        let drawn = draw::schedule(&secret, &open, queue.len(), timing.span_us(), timing.second_ping_bp);
        let schedule: Vec<ScheduledPing> = drawn.into_iter().map(ScheduledPing::new).collect();
        for (index, ping) in schedule.iter().enumerate() {
            if let Some(member) = members.get_mut(ping.position as usize) {
                let [first, second] = &mut member.pings;
                let free = if first.is_none() { first } else { second };
                *free = Some(index as u32);
            }
        }

        let mut returns = Bits::zeros(queue.len());
        for node in &start.carry.return_requests {
            if let Ok(position) = queue.binary_search(node) {
                returns.set(position);
            }
        }
        for position in start.carry.out_of_turn.iter().filter_map(|node| queue.binary_search(node).ok()) {
            if let Some(member) = members.get_mut(position) {
                member.facts |= fact::OUT_OF_TURN;
            }
        }

        Self {
            cluster: start.cluster,
            open,
            seat: start.seat,
            readings: ReadingColumns::missing(&start.reading_names, queue.len()),
            queue,
            timing,
            secret,
            start_us: now_us,
            open_since_ms: start.open_since_ms,
            was_open_at_start: start.was_open_at_start,
            was_cut_off: start.was_cut_off,
            follows_cut: start.carry.had_cut,
            spread_ms: start.spread_ms,
            schedule,
            next: 0,
            closed: 0,
            next_silence_check: 0,
            controls: BTreeMap::new(),
            sent_controls: 0,
            link,
            doubts: Doubts::default(),
            holdings_digest: start.holdings_digest,
            members,
            return_requests: returns,
            refused: start.carry.refused,
            worst_lag_us: start.initial_lag_us,
            repeated_lag_us: start.repeated_lag_us,
            due_us: now_us,
            strangers: BTreeMap::new(),
            is_reported: false,
            carry: Carry::default(),
        }
    }

    /// The round, its term and base.
    pub const fn open(&self) -> OpenRound {
        self.open
    }

    /// The members that this walk pings, in ascending order of key.
    pub const fn queue(&self) -> &Arc<[NodeId]> {
        &self.queue
    }

    /// The source of this walk's times and nonces. It becomes public with the partial report.
    pub(super) const fn secret(&self) -> [u8; 16] {
        self.secret
    }

    /// The members in the order of their first pings. This order becomes public when the round is settled.
    pub fn order(&self) -> impl Iterator<Item = NodeId> {
        let first = |(index, ping): (usize, &ScheduledPing)| {
            let member = self.members.get(ping.position as usize)?;
            let [first, _] = member.pings;
            if first != Some(index as u32) {
                return None;
            }
            self.queue.get(ping.position as usize).copied()
        };
        self.schedule.iter().enumerate().filter_map(first)
    }

    /// Notes a member's new stream. At the start of a walk, call this once for each member that has a stream.
    pub fn attach(&mut self, node: &NodeId) {
        self.change_stream(node, true);
    }

    /// Notes that a member's newest stream ended.
    pub fn detach(&mut self, node: &NodeId) {
        self.strangers.remove(node);
        self.change_stream(node, false);
    }

    /// A member that closes its stream in the window of a ping misses the ping, so that closing the stream never helps.
    /// There is one exception. If this super may have been cut off before, the member may have closed the stream before
    /// the ping was sent. The member then counts as absent, which a grace period can excuse.
    fn change_stream(&mut self, node: &NodeId, attached: bool) {
        let was_cut_off = self.was_cut_off;
        let Some(member) = self.member(node) else { return };
        member.attached = attached;
        if !was_cut_off {
            return;
        }

        for index in member.pings.into_iter().flatten() {
            if let Some(ping) = self.schedule.get_mut(index as usize)
                && ping.state == PingState::Live
            {
                ping.lost_stream = true;
            }
        }
    }

    /// Notes that this super refused a member's connection for a reason that is not the member's fault. Its silence
    /// does not count.
    pub fn excuse_member(&mut self, node: &NodeId) {
        if let Some(member) = self.member(node) {
            member.refused = true;
        }
    }

    /// Notes that a handshake was refused because of load.
    pub fn count_refusal(&mut self) {
        let refused = if self.is_reported { &mut self.carry.refused } else { &mut self.refused };
        *refused = refused.saturating_add(1);
    }

    /// Does everything that is due: adds the pings that the caller must send to `pings`, and closes windows that have
    /// ended.
    pub fn tick(&mut self, now_us: u64, pings: &mut Vec<PingOut>) {
        if self.is_over() {
            return;
        }

        // A late tick shows that this super stalled, which must not count against the members.
        let late_us = now_us.saturating_sub(self.due_us);
        self.handle_lag(now_us, late_us);
        self.close_windows(now_us);

        let has_stalled = late_us > self.timing.void_lag_us();
        self.send_due_pings(now_us, has_stalled, pings);
        self.send_control_pings(now_us, pings);

        // A ping that was skipped may have no window to wait for.
        self.close_windows(now_us);
        self.due_us = self.next_us(now_us);
    }

    fn send_due_pings(&mut self, now_us: u64, has_stalled: bool, pings: &mut Vec<PingOut>) {
        // The window of a later ping might end after the leader's deadline for the report.
        let last_us = self.start_us.saturating_add(self.timing.span_us()).saturating_add(self.timing.void_lag_us());
        let is_too_late = now_us >= last_us;

        let upcoming = self.schedule.get_mut(self.next..).unwrap_or_default();
        for ping in upcoming.iter_mut().take_while(|ping| self.start_us.saturating_add(ping.at_us) <= now_us) {
            let member = self.members.get(ping.position as usize);
            let has_stream = member.is_some_and(|member| member.attached);
            ping.sent_us = now_us;
            ping.state = match has_stream {
                true if is_too_late => PingState::Void,
                true => PingState::Live,
                // The member may have disconnected because this super was delayed.
                false if has_stalled => PingState::Void,
                false => PingState::Absent,
            };

            if ping.state == PingState::Live
                && let Some(node) = self.queue.get(ping.position as usize)
            {
                pings.push(PingOut { node: *node, nonce: ping.nonce });
            }

            // The answer of a member that usually answers shows that this super's link works.
            if ping.state != PingState::Void
                && let Some(path) = member.and_then(|member| member.contact.witnessed_path())
            {
                ping.attempt = Some(self.link.note_attempt(path, ping.position, now_us, has_stream));
            }
            self.next += 1;
        }
    }

    /// When [`Walk::tick`] must be called next, µs; `None` when the walk is over.
    pub fn next_due_us(&self) -> Option<u64> {
        if self.is_over() { None } else { Some(self.due_us) }
    }

    /// The members whose pings a tick at `now_us` would count as missed.
    pub fn silent_members(&self, now_us: u64) -> impl Iterator<Item = &NodeId> {
        let open = self.schedule.get(self.closed..self.next).unwrap_or_default().iter();
        let ended = open.take_while(move |ping| ping.sent_us.saturating_add(self.timing.timeout_us) <= now_us);
        ended.filter(|ping| ping.state == PingState::Live).filter_map(|ping| self.queue.get(ping.position as usize))
    }

    /// The time within which every member gets its ping of the next round, ms. It reveals nothing about the schedule.
    pub const fn next_ping_within_ms(&self, now_us: u64) -> u64 {
        let next_start_us = self.start_us.saturating_add(self.timing.interval_us);
        next_start_us.saturating_add(self.timing.span_us()).saturating_sub(now_us) / 1_000
    }

    /// The worst delay of this walk itself, without the one that it only repeats, µs.
    pub const fn own_lag_us(&self) -> u64 {
        self.worst_lag_us
    }

    /// Handles a delay of this super that lasted `late_us` and ends now. Pings that it may have affected become void.
    pub fn handle_lag(&mut self, now_us: u64, late_us: u64) {
        self.worst_lag_us = self.worst_lag_us.max(late_us);
        if late_us <= self.timing.void_lag_us() {
            return;
        }

        // The delay affects each ping whose window had not ended when it began. An answer stays valid, and so does an
        // absence from before the delay.
        let since_us = now_us.saturating_sub(late_us);
        self.link.note_delay(since_us.saturating_sub(self.timing.timeout_us));
        for ping in self.schedule.get_mut(..self.next).unwrap_or_default().iter_mut().rev() {
            if ping.sent_us.saturating_add(self.timing.timeout_us) < since_us {
                break;
            }
            match ping.state {
                PingState::Live | PingState::Missed => ping.state = PingState::Void,
                PingState::Absent if ping.sent_us >= since_us => ping.state = PingState::Void,
                PingState::Waiting | PingState::Answered | PingState::Absent | PingState::Void => {}
            }
        }
    }

    /// Whether the last window has closed, so that the partial report can be sent.
    pub fn is_over(&self) -> bool {
        self.closed == self.schedule.len()
    }

    /// Whether the partial report is built.
    pub const fn is_reported(&self) -> bool {
        self.is_reported
    }

    fn member(&mut self, node: &NodeId) -> Option<&mut ObservedMember> {
        let position = self.queue.binary_search(node).ok()?;
        self.members.get_mut(position)
    }

    /// Closes windows that have ended or whose ping was answered, in the order of the schedule.
    fn close_windows(&mut self, now_us: u64) {
        let timeout_us = self.timing.timeout_us;
        while let Some(ping) = self.oldest_open_ping().copied() {
            // An absence has no window of its own, but waits for the witnesses that test the link at that moment.
            let awaits_answer = ping.state == PingState::Live && now_us < ping.sent_us.saturating_add(timeout_us);
            let awaits_witnesses = self.silence_due_us(&ping).is_some_and(|known_us| now_us < known_us);
            if awaits_answer || awaits_witnesses {
                break;
            }

            if let Some(ping) = self.schedule.get_mut(self.closed)
                && ping.state == PingState::Live
            {
                ping.state = if ping.lost_stream { PingState::Absent } else { PingState::Missed };
            }
            self.closed += 1;
        }
    }

    /// The first ping that was sent or skipped, and whose window is not closed.
    fn oldest_open_ping(&self) -> Option<&ScheduledPing> {
        self.schedule.get(self.closed..self.next)?.first()
    }

    fn next_us(&self, now_us: u64) -> u64 {
        let next = self.schedule.get(self.next).map(|ping| self.start_us.saturating_add(ping.at_us));
        let closes = self.oldest_open_ping().and_then(|ping| match ping.state {
            PingState::Live => Some(ping.sent_us.saturating_add(self.timing.timeout_us)),
            PingState::Waiting | PingState::Answered | PingState::Missed | PingState::Absent | PingState::Void => {
                self.silence_due_us(ping)
            }
        });
        let Some(closes) = closes else { return next.unwrap_or(now_us) };

        // While a window is open, frequent ticks are due. If one is late, this super was delayed.
        let regular_us = now_us.saturating_add((self.timing.timeout_us / 8).max(1));
        closes.min(regular_us).min(next.unwrap_or(u64::MAX))
    }
}

#[cfg(test)]
mod tests;
