//! Handles messages from followers to a super, and forwards their requests to the leader.

use std::sync::LazyLock;

use kernel::base::random::mix;
use kernel::rules::members::goodbye::GoodbyeAnswer;
use kernel::{Claim, Command, Join, Leave, NodeId, Rejection, Reply};
use net::keys::NodeKey;
use wire::message::{FromFollower, ToFollower};

use super::hello::PendingHello;
use super::{PendingRequest, ProcessState};
use crate::net::{BOOTSTRAP, FollowerMessage, PeerMessage, ProposalRequest, SuperMessage};
use crate::raft::{Id, Payload};
use crate::world::{Event, World};
use crate::{Micros, S, real};

static BOOTSTRAP_KEY: LazyLock<NodeId> = LazyLock::new(|| NodeKey::from_seed(&[0xb0; 32]).id());
/// Time after which a request to the leader fails.
const PROPOSE_TIMEOUT_US: Micros = 10 * S;

/// A request that a super forwards to the leader.
#[derive(Debug)]
pub(super) struct ForwardedRequest {
    number: u64,
    request: ProposalRequest,
    until_us: Micros,
    /// The last leader that got it, with its term.
    sent_to: Option<(Id, u64)>,
}

impl World {
    /// Handles a message from a follower.
    pub(crate) fn receive_from_follower(&mut self, to: Id, from: usize, stream: u64, message: FollowerMessage) {
        if to == BOOTSTRAP {
            return self.receive_at_bootstrap(from, stream, &message);
        }
        // A damaged file can name a machine that does not exist.
        if usize::from(to) >= self.supers.len() {
            return;
        }
        self.end_pause(to);
        match &self.supers[usize::from(to)].process_state {
            ProcessState::Up(_) => {}
            ProcessState::Paused(_, until_us) => {
                let at_us = *until_us;
                if matches!(message, FollowerMessage::Connect) {
                    self.send_to_follower(to, from, stream, SuperMessage::Accepted);
                }
                return self.schedule(at_us, Event::FollowerMessage { to, from, stream, message });
            }
            ProcessState::Down { is_machine_down: true, .. } => return,
            // The addresses of half of the removed supers drop packets.
            ProcessState::Retired if mix(self.seed ^ u64::from(to)).is_multiple_of(2) => return,
            // The machine is up and rejects the connection.
            ProcessState::Down { is_machine_down: false, .. } | ProcessState::Retired => {
                if !matches!(message, FollowerMessage::Close | FollowerMessage::Claim(_)) {
                    self.send_to_follower(to, from, stream, SuperMessage::Close);
                }
                return;
            }
        }
        let (node, key) = (self.followers[from].node, self.supers[usize::from(to)].node);
        let process = self.supers[usize::from(to)].process_mut().expect("it runs");
        let is_attached = process.attached.get(&node) == Some(&(from, stream));
        match message {
            FollowerMessage::Connect => self.send_to_follower(to, from, stream, SuperMessage::Connected(key)),
            // A super that has not joined yet serves no followers.
            _ if !process.state.is_created() => self.send_to_follower(to, from, stream, SuperMessage::Close),
            FollowerMessage::Directory => {
                let sup = &self.supers[usize::from(to)];
                let directory = sup.directory(&sup.process_ref().expect("it runs").state, self.wall_ms(to));
                self.send_to_follower(to, from, stream, directory);
            }
            FollowerMessage::KeepAlive => {
                let answer = if is_attached { SuperMessage::KeepAlive } else { SuperMessage::Close };
                self.send_to_follower(to, from, stream, answer);
            }
            FollowerMessage::Claim(claim) => {
                let pending = PendingRequest::Claim { from, stream, sequence: claim.sequence };
                self.request_proposal(to, pending, ProposalRequest::Claim(claim));
            }
            FollowerMessage::Stream(FromFollower::Hello(hello)) => {
                self.handle_hello(to, PendingHello { from, stream, hello });
            }
            FollowerMessage::Stream(message) if is_attached => self.handle_message(to, from, stream, message),
            FollowerMessage::Stream(_) | FollowerMessage::Close => {
                let is_this = |pending: &PendingHello| (pending.from, pending.stream) == (from, stream);
                process.waiting_hellos.retain(|(_, pending)| !is_this(pending));
                process.pending_requests.retain(|_, pending| !pending.hello().is_some_and(is_this));
                if is_attached {
                    self.detach(to, node);
                }
                self.send_to_follower(to, from, stream, SuperMessage::Close);
            }
        }
        self.drive(to);
    }

    /// The bootstrap node always runs, and has the newest directory.
    fn receive_at_bootstrap(&mut self, from: usize, stream: u64, message: &FollowerMessage) {
        let answer = match message {
            FollowerMessage::Connect => SuperMessage::Connected(*BOOTSTRAP_KEY),
            FollowerMessage::Directory => {
                self.count("directories from the bootstrap node");
                self.supers[usize::from(self.roster()[0])].directory(&self.oracle.state, self.true_ms())
            }
            FollowerMessage::KeepAlive
            | FollowerMessage::Stream(_)
            | FollowerMessage::Claim(_)
            | FollowerMessage::Close => SuperMessage::Close,
        };
        self.send_to_follower(BOOTSTRAP, from, stream, answer);
    }

    /// Handles a message of an attached follower.
    fn handle_message(&mut self, id: Id, from: usize, stream: u64, message: FromFollower) {
        let (node, now_us) = (self.followers[from].node, self.now_us);
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        match message {
            FromFollower::Pong(pong) => {
                // Some answers arrive twice, as from a follower that repeats them to be sure.
                for _ in 0..=u8::from(pong.nonce.is_multiple_of(4)) {
                    process.observer().receive_pong(&node, &pong, now_us);
                }
            }
            FromFollower::Alive => self.send_to_follower(id, from, stream, ToFollower::Alive.into()),
            FromFollower::Return => {
                process.observer().receive_return_request(&node);
            }
            FromFollower::Goodbye => self.handle_goodbye(id, from, stream),
            FromFollower::Hello(_) | FromFollower::Ping(_) | FromFollower::Malformed(_) => {
                self.oracle.report_violation(format!("follower {from} sent {message:?}"));
            }
        }
    }

    /// Commits every goodbye. The program saves that where a linearizable read shows that it would change nothing.
    pub(super) fn handle_goodbye(&mut self, id: Id, from: usize, stream: u64) {
        let request = ProposalRequest::Leave(self.followers[from].node);
        self.request_proposal(id, PendingRequest::Leave { from, stream }, request);
    }

    pub(super) fn detach(&mut self, id: Id, node: NodeId) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        process.attached.remove(&node);
        process.observer().detach(&node);
    }

    /// Sends a request to the leader, as soon as one is known.
    pub(super) fn request_proposal(&mut self, id: Id, pending: PendingRequest, request: ProposalRequest) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        process.last_request += 1;
        let number = process.last_request;
        process.pending_requests.insert(number, pending);
        // Remove the oldest requests: their followers have already retried.
        while process.pending_requests.len() > 200 {
            process.pending_requests.pop_first();
        }
        if process.raft.real().is_some() {
            // The real replica forwards commands to the leader itself.
            let command = self.command(id, request);
            return self.submit(id, command, real::CommandPurpose::Request(number));
        }
        let until_us = self.now_us + PROPOSE_TIMEOUT_US;
        process.forwarded.push(ForwardedRequest { number, request, until_us, sent_to: None });
    }

    /// With the model of Raft: sends each unanswered request once to each new leader, and gives up on old requests.
    pub(super) fn forward_requests(&mut self, id: Id) {
        let now_us = self.now_us;
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let leader = process.raft.leader(&self.by_key).map(|leader| (leader, process.raft.term()));
        let (mut messages, mut expired) = (Vec::new(), Vec::new());
        process.forwarded.retain(|forwarded| process.pending_requests.contains_key(&forwarded.number));
        for forwarded in &mut process.forwarded {
            if forwarded.until_us <= now_us {
                expired.push(forwarded.number);
            } else if let Some((to, _)) = leader.filter(|_| forwarded.sent_to != leader) {
                forwarded.sent_to = leader;
                messages.push((to, PeerMessage::Propose(forwarded.number, Box::new(forwarded.request.clone()))));
            }
        }
        for (to, message) in messages {
            self.send_peer(id, to, &message);
        }
        for number in expired {
            self.handle_answer(id, number, None);
        }
    }

    /// As the leader, proposes a command that a super requested.
    pub(super) fn handle_proposal_request(&mut self, id: Id, from: Id, number: u64, request: ProposalRequest) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        if !process.leads() {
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
            ProposalRequest::Leave(node) => Command::Leave(Leave { node, now_ms }),
            ProposalRequest::Claim(claim) => Command::Claim(Claim { now_ms, ..claim }),
        }
    }

    /// Handles the leader's answer; `None` if the request has failed without one.
    pub(crate) fn handle_answer(&mut self, id: Id, number: u64, answer: Option<Result<Reply, Rejection>>) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        match (process.pending_requests.remove(&number), answer) {
            (Some(PendingRequest::Join(pending)), answer) => self.handle_joined(id, &pending, answer.as_ref()),
            (Some(PendingRequest::Claim { from, stream, sequence }), Some(answer)) => {
                let answer = SuperMessage::ClaimAnswer { sequence, answer: Box::new(answer) };
                self.send_to_follower(id, from, stream, answer);
            }
            (Some(PendingRequest::Leave { from, stream }), answer) => {
                let answer = answer.map(|reply| ToFollower::Goodbye(GoodbyeAnswer::of(&reply)).into());
                self.send_to_follower(id, from, stream, answer.unwrap_or(SuperMessage::Close));
            }
            (Some(PendingRequest::Claim { .. }) | None, _) => {}
        }
    }
}
