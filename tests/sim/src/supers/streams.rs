//! Handles messages from followers to a super, and forwards their joins and claims to the leader.

use kernel::base::id::{NodeId, ProtocolVersion};
use kernel::machine::command::{Claim, Command, Join};
use kernel::machine::outcome::{Rejection, Reply};
use kernel::members::{Hello, HelloRejection};
use kernel::round::walk::Pong;

use super::{PendingRequest, ProcessState};
use crate::net::{FollowerMessage, PeerMessage, ProposalRequest, SuperMessage};
use crate::raft::{Id, Payload};
use crate::world::{Event, World};
use crate::{MS, S, real};

impl World {
    /// Handles a message from a follower.
    pub(crate) fn receive_from_follower(&mut self, to: Id, from: usize, stream: u64, message: FollowerMessage) {
        self.end_pause(to);
        match &self.supers[usize::from(to)].process_state {
            ProcessState::Up(_) => {}
            ProcessState::Paused(_, until_us) => {
                let at_us = *until_us;
                return self.schedule(at_us, Event::FollowerMessage { to, from, stream, message });
            }
            ProcessState::Down { is_machine_down: true, .. } => return,
            // The machine is up and rejects the connection.
            ProcessState::Down { is_machine_down: false, .. } | ProcessState::Retired => {
                if !matches!(message, FollowerMessage::Close) {
                    self.send_to_follower(to, from, stream, SuperMessage::Close);
                }
                return;
            }
        }
        let now_us = self.now_us;
        let node = self.followers[from].node;
        let process = self.supers[usize::from(to)].process_mut().expect("it runs");
        let is_attached = process.attached.get(&node) == Some(&(from, stream));
        match message {
            FollowerMessage::Hello => self.hello(to, from, stream),
            _ if !is_attached => {
                process.pending_requests.retain(|_, pending| !pending.is_join_from(from, stream));
                if !matches!(message, FollowerMessage::Close) {
                    self.send_to_follower(to, from, stream, SuperMessage::Close);
                }
            }
            FollowerMessage::Pong { round, term, nonce } => {
                let pong = Pong { round, term, nonce, version: ProtocolVersion::OURS, data: 1, address: String::new() };
                let of = |open: kernel::round::OpenRound| (open.round, open.term) == (round, term);
                let at = process.walks.iter().position(|active| of(active.walk.open()));
                // The newest walk counts pongs for other rounds as unsolicited.
                let at = at.or_else(|| process.walks.len().checked_sub(1));
                if let Some(active) = at.and_then(|at| process.walks.get_mut(at)) {
                    active.walk.receive_pong(&node, &pong, now_us);
                }
            }
            FollowerMessage::KeepAlive => self.send_to_follower(to, from, stream, SuperMessage::KeepAliveAnswer),
            FollowerMessage::Claim(claim) => {
                let pending = PendingRequest::Claim { from, stream, sequence: claim.sequence };
                self.request_proposal(to, pending, ProposalRequest::Claim(claim));
            }
            FollowerMessage::Close => self.detach(to, node),
        }
        self.drive(to);
    }

    fn hello(&mut self, to: Id, from: usize, stream: u64) {
        let join = self.join_of(from);
        let wait_ms = self.random.below(500);
        // The true time, because a fault may have changed this super's clock.
        let wall_ms = super::START_MS + self.now_us / MS;
        let process = self.supers[usize::from(to)].process_mut().expect("it runs");
        if process.availability.open_since_us().is_none() {
            return self.send_to_follower(to, from, stream, SuperMessage::Refused(0));
        }
        let cluster = process.state.meta.cluster.to_string();
        let hello = Hello { join, cluster, source_port: 1, port_taken: false, busy_ms: None };
        let refused_ms = match process.state.check_hello(&hello) {
            Ok(false) => return self.welcome(to, from, stream),
            Ok(true) => {
                return self.request_proposal(
                    to,
                    PendingRequest::Join { from, stream },
                    ProposalRequest::Join(hello.join),
                );
            }
            Err(HelloRejection::Banned { until_ms, .. }) => {
                until_ms.saturating_sub(wall_ms).clamp(500, 600_000) + wait_ms
            }
            Err(
                HelloRejection::SlowDown { retry_ms }
                | HelloRejection::Full { retry_ms, .. }
                | HelloRejection::Busy { retry_ms },
            ) => retry_ms.max(500) + wait_ms,
            Err(other) => panic!("{other:?}"),
        };
        self.count("hellos refused");
        self.send_to_follower(to, from, stream, SuperMessage::Refused(refused_ms * MS));
    }

    fn welcome(&mut self, to: Id, from: usize, stream: u64) {
        let node = self.followers[from].node;
        let process = self.supers[usize::from(to)].process_mut().expect("it runs");
        let roster = process.roster.clone();
        let before = process.attached.insert(node, (from, stream));
        for active in &mut process.walks {
            active.walk.attach(&node);
        }
        // The newest stream of a key closes the older one.
        if let Some((to_old, old)) = before {
            self.send_to_follower(to, to_old, old, SuperMessage::Close);
        }
        self.send_to_follower(to, from, stream, SuperMessage::Welcome(roster));
    }

    pub(super) fn detach(&mut self, id: Id, node: NodeId) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        process.attached.remove(&node);
        for active in &mut process.walks {
            active.walk.detach(&node);
        }
    }

    /// Sends a request to the leader. Without a known leader, the request is dropped, and the follower retries.
    fn request_proposal(&mut self, id: Id, pending: PendingRequest, request: ProposalRequest) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let Some(leader) = process.raft.leader(&self.by_key) else { return };
        let is_real = process.raft.real().is_some();
        process.last_request += 1;
        let number = process.last_request;
        process.pending_requests.insert(number, pending);
        // Remove the oldest requests: their followers have already retried.
        while process.pending_requests.len() > 200 {
            process.pending_requests.pop_first();
        }
        if is_real {
            // The real replica forwards commands to the leader itself.
            let command = self.command(id, request);
            return self.submit(id, command, real::CommandPurpose::Request(number));
        }
        self.send_peer(id, leader, &PeerMessage::Propose(number, Box::new(request)));
    }

    /// As the leader, proposes a command that a super requested.
    pub(super) fn handle_proposal_request(&mut self, id: Id, from: Id, number: u64, request: ProposalRequest) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        if process.lead.is_none() || !process.leads() {
            return;
        }
        let command = self.command(id, request);
        let index = self.propose(id, Payload::Command(command));
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        process.proposals.insert(index, (process.raft.term(), from, number));
        while process.proposals.len() > 1_000 {
            process.proposals.pop_first();
        }
    }

    /// Builds the requested command with the leader's time.
    fn command(&mut self, id: Id, request: ProposalRequest) -> Command {
        let now_ms = self.stamp(id);
        match request {
            ProposalRequest::Join(join) => Command::Join(Join { now_ms, ..join }),
            // Followers measure time from the start of the simulation, and supers from 1970.
            ProposalRequest::Claim(claim) => {
                let expires_ms = claim.expires_ms + super::START_MS;
                Command::Claim(Claim { now_ms, expires_ms, ..claim })
            }
        }
    }

    /// Handles the leader's answer.
    pub(crate) fn handle_answer(&mut self, id: Id, number: u64, answer: Result<Reply, Rejection>) {
        let interval_us = self.interval_us;
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let Some(pending) = process.pending_requests.remove(&number) else { return };
        match pending {
            PendingRequest::Join { from, stream }
                if answer.is_ok() && process.availability.open_since_us().is_some() =>
            {
                self.welcome(id, from, stream);
            }
            PendingRequest::Join { from, stream } => {
                let wait_us = if answer.is_ok() { 0 } else { interval_us.min(S) };
                self.send_to_follower(id, from, stream, SuperMessage::Refused(wait_us));
            }
            PendingRequest::Claim { from, stream, sequence } => {
                self.send_to_follower(
                    id,
                    from,
                    stream,
                    SuperMessage::ClaimAnswer { sequence, answer: Box::new(answer) },
                );
            }
        }
    }
}

impl PendingRequest {
    fn is_join_from(&self, follower: usize, on_stream: u64) -> bool {
        matches!(self, Self::Join { from, stream } if (*from, *stream) == (follower, on_stream))
    }
}
