//! How a super participates in rounds: it receives the leader's announcements, accepts followers while it participates,
//! and reports what it observed.
//!
//! [`kernel::round::opening::Availability`] decides whether a super is open. A super that is not open disconnects its
//! followers, because their pings would not count there.

use std::sync::Arc;
use std::time::Duration;

use kernel::NodeId;
use kernel::base::limits::VOID_LAG_DIVISOR;
use kernel::members::HelloRejection;
use kernel::members::reception::{WAITING_HELLOS, hello_wait_us};
use kernel::members::welcome::WelcomeContent;
use kernel::round::walk::Timing;
use kernel::round::{OpenRound, SeatRow, SignedPartialReport};

use crate::mailbox::{AttachRequest, RoundMessage, StreamId};
use crate::rounds::main_loop::Supernode;

/// An announced round that cannot start here yet: the settlement whose queue it uses is not applied.
#[derive(Clone, Copy, Debug)]
pub(super) struct WaitingRound {
    pub(super) open: OpenRound,
    pub(super) leader: NodeId,
    pub(super) waited_us: u64,
}

/// A hello that arrived before this super was open.
pub(super) struct WaitingHello {
    until_us: u64,
    attach: Box<AttachRequest>,
}

impl Supernode {
    /// Handles a message of another super.
    pub(super) fn handle_super_message(&mut self, message: RoundMessage) {
        match message {
            RoundMessage::Open { from, open } => {
                // Learners and unknown nodes lead no rounds.
                if self.peers.others(self.node).contains(&from) {
                    self.handle_open(from, open, 0);
                    self.open_pending();
                }
            }
            RoundMessage::Report { signed, accepted } => {
                let leads = self.leader_rounds.is_some();
                if leads {
                    self.handle_partial(*signed);
                }
                // If this super does not lead, the sender retries, because this super may become the leader soon. The
                // leader accepts invalid reports too: retrying them would not help.
                let _gone = accepted.send(leads);
            }
        }
    }

    /// Handles the leader's announcement of a round.
    pub(super) fn handle_open(&mut self, leader: NodeId, open: OpenRound, waited_us: u64) {
        let at = |open: &OpenRound| (open.term, open.round);
        let is_new = at(&open) > self.last_opened && self.pending.is_none_or(|other| at(&open) > at(&other.open));
        if is_new && self.group.read(|state| open.term >= state.meta.term) {
            self.pending = Some(WaitingRound { open, leader, waited_us });
        }
    }

    /// Opens the pending round as soon as the settlement whose queue it uses is applied.
    pub(super) fn open_pending(&mut self) {
        let Some(WaitingRound { open, leader, waited_us }) = self.pending else { return };
        let is_behind = self.group.read(|state| {
            self.queues.store(state);
            state.meta.settled < open.base
        });
        if is_behind {
            return;
        }

        self.pending = None;
        let Some(queue) = self.queues.get(open.base).map(Arc::clone) else { return };
        self.last_opened = (open.term, open.round);

        // After a pause of this process the message may be as old as the pause.
        let at_us = self.now_us().saturating_sub(self.lag_us);
        self.availability.note_round(at_us);
        self.update_availability();
        self.open_walk(open, leader, queue, waited_us);
    }

    /// Handles a change of the applied state.
    pub(super) fn handle_applied(&mut self) {
        let (timing, version, level, accept, welcome_content) = self.group.read(|state| {
            self.queues.store(state);
            let meta = &state.meta;
            let settings = &meta.settings;
            let accept = settings.accept_versions.to_string();
            (Timing::of(settings), meta.settings_version, meta.level, accept, WelcomeContent::of(state))
        });

        let before = std::mem::replace(&mut self.welcome_content, welcome_content);
        if before != welcome_content {
            self.welcome_version += 1;
        }
        if welcome_content.policies_differ(&before) {
            self.queue_policy_change();
        }

        if timing.interval_us < self.timing.interval_us {
            self.availability.apply_shorter_interval(self.now_us());
        }
        self.timing = timing;
        self.shorten_walks();

        if self.settings_version != version {
            self.settings_version = version;
            // A change of the accepted versions applies at once.
            if std::mem::replace(&mut self.accepted_versions, accept.clone()) != accept {
                self.close_outdated();
            }
        }
        if std::mem::replace(&mut self.level, level) != level {
            self.commit_services();
        }

        self.open_pending();
    }

    /// This super's seat, while it is a voter and not excluded. The replica's own log is checked first: it shows a
    /// removal before the state does.
    pub(super) fn seat_row(&self) -> Option<SeatRow> {
        if !self.group.is_voter() || self.group.exclusion().is_some() {
            return None;
        }
        self.group.read(|state| state.meta.seats.iter().find(|row| row.holder.node == self.node).cloned())
    }

    /// Records by how much the loop was late, with or without an open round.
    pub(super) fn record_lag(&mut self, late_us: u64) {
        self.lag_us = late_us;
        if late_us > self.timing.timeout_us / VOID_LAG_DIVISOR {
            self.availability.note_lag(late_us);
        }
    }

    /// Updates whether this super is open for followers. When it closes, it disconnects them.
    pub(super) fn update_availability(&mut self) {
        let now_us = self.now_us();
        let row = self.seat_row();
        let was_open = self.availability.open_since_us().is_some();
        let is_open = self.availability.update(now_us, self.timing.interval_us, row.as_ref());
        self.metrics.open.set(i64::from(is_open));

        let next_check_us = now_us.saturating_add(self.timing.timeout_us / 2);
        let due_us = self.availability.due_us(self.timing.interval_us).unwrap_or(next_check_us);
        self.availability_due_us = due_us.clamp(now_us + 1, next_check_us.max(now_us + 1));

        if is_open && !was_open {
            self.open_since_ms = self.group.now_ms().max(self.open_since_ms + 1);
            tracing::debug!(since_ms = self.open_since_ms, "open for attaching");
        } else if !is_open && was_open {
            let nodes = self.followers.nodes();
            if !nodes.is_empty() {
                tracing::warn!(followers = nodes.len(), "not participating in rounds; disconnecting followers");
            }
            self.walks.clear();
            for node in nodes {
                self.close(&node, None);
            }
        }

        self.process_hellos(now_us, is_open);
        if self.unprepared.is_some() {
            self.run_leader_steps();
        }
    }

    /// Stores a hello until this super is open. Otherwise a super would lose its followers at each restart.
    pub(super) fn queue_hello(&mut self, attach: Box<AttachRequest>) {
        if self.waiting_hellos.len() >= WAITING_HELLOS {
            return self.refuse_busy(*attach);
        }
        let has_just_started = self.open_since_ms == 0;
        let until_us = self.now_us().saturating_add(hello_wait_us(self.timing.timeout_us, has_just_started));
        self.waiting_hellos.push_back(WaitingHello { until_us, attach });
    }

    /// Drops the waiting hello of a stream that has ended.
    pub(super) fn drop_hello(&mut self, stream: StreamId) {
        self.waiting_hellos.retain(|waiting| waiting.attach.stream != stream);
    }

    fn process_hellos(&mut self, now_us: u64, is_open: bool) {
        while let Some(waiting) = self.waiting_hellos.pop_front() {
            if is_open {
                self.handle_hello(waiting.attach);
            } else if waiting.until_us <= now_us {
                self.refuse_busy(*waiting.attach);
            } else {
                self.waiting_hellos.push_front(waiting);
                return;
            }
        }
    }

    fn refuse_busy(&mut self, attach: AttachRequest) {
        let retry_ms = self.timing.timeout_us / 1_000;
        self.refuse(attach, HelloRejection::Busy { retry_ms });
    }

    /// Notifies all other supers that a round begins.
    pub(super) fn announce_round(&self, open: OpenRound) {
        for to in self.peers.others(self.node) {
            let announcing = self.peers.clone().announce_round(to, open, self.request_timeout());
            self.spawn_until_drain("announcing a round to a super", announcing);
        }
    }

    /// Sends the partial report to the leader of the round.
    pub(super) fn submit_report(&mut self, leader: NodeId, open: OpenRound, signed: SignedPartialReport) {
        if leader == self.node {
            self.handle_partial(signed);
        } else {
            let reporting = self.peers.clone().report(leader, open, signed, self.request_timeout());
            self.spawn_until_drain("sending a partial report", reporting);
        }
    }

    /// Runs `work` in a separate task that ends when the node drains: otherwise its retries could delay the shutdown.
    pub(super) fn spawn_until_drain(&self, task_name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        let draining = self.tasks.draining();
        self.tasks.spawn_connection(task_name, async move {
            tokio::select! {
                () = draining.cancelled() => {}
                () = work => {}
            }
        });
    }

    fn request_timeout(&self) -> Duration {
        Duration::from_micros(self.timing.interval_us)
    }
}
