//! The messages of rounds between supers: the leader announces a round, and each super sends its partial report.

use std::time::Duration;

use kernel::NodeId;
use kernel::model::rounds::{OpenRound, SignedPartialReport};

use crate::mailbox::RoundMessage;
use crate::rounds::main_loop::Supernode;

impl Supernode {
    /// Handles a message of another super.
    pub(super) fn handle_super_message(&mut self, message: RoundMessage) {
        match message {
            RoundMessage::Open { from, open } => {
                // Learners and unknown nodes lead no rounds.
                if self.peers.others(self.node).contains(&from) {
                    self.observe(|observer, machine| observer.receive_open(machine, from, open, 0));
                }
            }
            RoundMessage::Report { signed, accepted } => {
                let leads = self.leading.rounds.is_some();
                if leads {
                    self.handle_partial(*signed);
                }
                // If this super does not lead, the sender retries, because this super may become the leader soon. The
                // leader accepts invalid reports too: retrying them would not help.
                let _gone = accepted.send(leads);
            }
        }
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

    fn request_timeout(&self) -> Duration {
        Duration::from_micros(self.observer.timing().interval_us)
    }
}
