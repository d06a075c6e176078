//! Handles what arrives from followers' streams.

use kernel::model::members::HelloRejection;
use kernel::observe::rounds::walk::MessageResult;
use kernel::{Command, NodeId, ProtocolVersion, ReportOutdated};
use wire::message::{FromFollower, ToFollower};

use super::{Supernode, elapsed_us};
use crate::mailbox::{FollowerEvent, StreamId};
use crate::metrics::PingOutcome;

impl Supernode {
    pub(super) fn handle_follower_event(&mut self, event: FollowerEvent) {
        match event {
            FollowerEvent::Attach(attach) => self.handle_hello(attach),
            FollowerEvent::Detached { stream, node } => {
                self.reception.drop_hello(stream);
                if self.followers.handle_end(&node, stream) {
                    self.handle_detached(&node);
                }
            }
            FollowerEvent::Message { stream, node, at, message } => {
                let at_us = elapsed_us(self.started, at);
                self.observer.note_message(at_us);
                self.handle_message(node, stream, at_us, &message);
            }
        }
    }

    fn handle_message(&mut self, node: NodeId, stream: StreamId, at_us: u64, message: &FromFollower) {
        let Some(version) = self.followers.version(&node, stream) else { return };

        let result = match message {
            FromFollower::Pong(pong) => {
                let result = self.observer.receive_pong(&node, pong, at_us);
                if result == Some(MessageResult::Accepted) {
                    self.followers.record_pong(&node, self.group.now_ms(), at_us);
                }
                if pong.version != version {
                    self.check_version(node, pong.version);
                }
                result
            }
            FromFollower::Ping(ping) => {
                let result = self.observer.receive_ping(&node, (ping.round, ping.term), ping.nonce, at_us);
                if result == Some(MessageResult::Accepted) {
                    let _sent = self.followers.send(&node, ToFollower::Pong { nonce: ping.nonce });
                }
                result
            }
            FromFollower::Return => self.observer.receive_return_request(&node),
            FromFollower::Alive => {
                if self.followers.record_alive_check(&node, at_us, self.observer.timing().interval_us / 8) {
                    let _sent = self.followers.send(&node, ToFollower::Alive);
                    None
                } else {
                    self.observer.receive_unsolicited(&node)
                }
            }
            FromFollower::Goodbye => {
                if self.followers.record_goodbye(&node) {
                    self.handle_goodbye(node, stream);
                    None
                } else {
                    self.observer.receive_unsolicited(&node)
                }
            }
            // A second hello counts as malformed, because only the first message may be one.
            FromFollower::Malformed(_) | FromFollower::Hello(_) => self.observer.receive_malformed(&node),
        };

        if let Some(outcome) = result.and_then(ping_outcome) {
            self.metrics.count_ping(outcome);
        }
        if result == Some(MessageResult::Flood) && self.followers.is_current(&node, stream) {
            tracing::info!(node = %node, "stream closed: too many unsolicited messages");
            self.close(&node, None);
        }
    }

    /// Checks a member's protocol version. If it is not accepted, the member loses its stream and its place in the
    /// queue, and nothing else.
    fn check_version(&mut self, node: NodeId, version: ProtocolVersion) {
        let accept = self.group.read(|state| {
            let accept = &state.settings.active.accept_versions;
            (!accept.accepts(version)).then(|| accept.to_string())
        });
        if let Some(accept) = accept {
            self.report_outdated(node, version);
            self.close(&node, Some(HelloRejection::Outdated { accept }));
        }
    }

    pub(in crate::rounds) fn report_outdated(&self, node: NodeId, version: ProtocolVersion) {
        if !self.group.read(|state| state.should_log_outdated(&node, version)) {
            return;
        }
        let now_ms = self.group.now_ms();
        self.propose_detached("outdated", node, Command::ReportOutdated(ReportOutdated { node, version, now_ms }));
    }

    /// Lets all supers know that a banned follower runs.
    pub(in crate::rounds) fn report_banned_hello(&self, node: NodeId) {
        // A follower that was banned because this super kept refusing it has never stopped.
        let is_news = self.group.read(|state| {
            state.should_log_banned_hello(&node) && self.reception.refused_members.refusal(&node, state).is_none()
        });
        if is_news {
            self.propose_detached("banned hello", node, Command::BannedHello(node));
        }
    }
}

fn ping_outcome(result: MessageResult) -> Option<PingOutcome> {
    match result {
        MessageResult::Accepted => Some(PingOutcome::Kept),
        MessageResult::Late => Some(PingOutcome::Late),
        MessageResult::StaleNonce => Some(PingOutcome::StaleNonce),
        MessageResult::OutOfTurn | MessageResult::Flood => Some(PingOutcome::OutOfTurn),
        MessageResult::Malformed => Some(PingOutcome::Malformed),
        MessageResult::Noted | MessageResult::Dropped => None,
    }
}
