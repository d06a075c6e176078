//! A follower. It connects to one or two supers, which it selects by rendezvous hashing. It answers pings, detects lost
//! connections, reconnects, and claims points.

use std::sync::Arc;

use kernel::base::id::{Digest, NodeId, ProtocolVersion, RoundId, Term};
use kernel::base::random::mix;
use kernel::machine::command::{Amount, Claim, Join};
use kernel::machine::outcome::{Rejection, Reply};

use crate::net::{FollowerMessage, SuperMessage};
use crate::raft::Id;
use crate::random::Draw as _;
use crate::world::{Event, ProcessId, World};
use crate::{MS, Micros, S};

/// First delay after all supers were tried. It doubles with each failure, up to half the grace period.
const BACKOFF_US: Micros = 500 * MS;
/// Followers reconnect at a random time within this interval after a lost connection. Supers include its length in
/// their reports.
pub(crate) const SPREAD_US: Micros = S;
/// Time after which an unanswered claim is retried.
const ANSWER_US: Micros = 2 * S;

/// State of a follower's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    Healthy,
    /// Its process has ended.
    Dead,
    /// Its process is paused.
    Paused,
    /// It answers two of three pings.
    Flaky,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LinkState {
    Dialing { until_us: Micros },
    Attached,
}

/// A stream to a super.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) id: Id,
    pub(crate) stream: u64,
    state: LinkState,
    last_received_us: Micros,
    /// Time when an unanswered keep-alive was sent.
    keep_alive_us: Option<Micros>,
}

#[derive(Clone, Debug)]
struct PendingClaim {
    claim: Claim,
    retry_us: Micros,
}

#[derive(Clone, Debug)]
pub(crate) struct Follower {
    pub(crate) node: NodeId,
    pub(crate) health: Health,
    pub(crate) links: Vec<Link>,
    /// Known supers.
    supers: Arc<[Id]>,
    /// Number of failed connection attempts since the last delay or success.
    tried: usize,
    /// Number of delays since the last success.
    failures: u32,
    next_dial_us: Micros,
    /// Time of the next timer. While the process is paused, the end of the pause.
    pub(crate) due_us: Micros,
    pending_claim: Option<PendingClaim>,
    next_claim_us: Micros,
    sequence: u64,
    /// Time since which neither the follower nor its paths have a fault; `None` during a fault.
    pub(crate) healthy_since_us: Option<Micros>,
    /// Number of current faults of the follower and its paths.
    pub(crate) fault_count: u32,
    /// Time of death, if the follower is dead.
    pub(crate) dead_since_us: Option<Micros>,
}

impl Follower {
    /// Whether the follower waits before its next connection attempt.
    pub(crate) const fn is_waiting(&self, now_us: Micros) -> bool {
        self.next_dial_us > now_us
    }
}

impl World {
    /// Creates the followers. Most of them start at the beginning.
    pub(crate) fn create_followers(&mut self) {
        let supers: Arc<[Id]> = (0..self.plan.supers).collect();
        for at in 0..self.plan.followers {
            let mut key = [0; 32];
            for (i, bytes) in key.chunks_mut(8).enumerate() {
                bytes.copy_from_slice(&mix(mix(self.seed) ^ (at * 8 + i) as u64).to_le_bytes());
            }
            let late = at >= 8 && self.random.chance_bp(2_000);
            let begin_us = if late { self.random.below(self.plan.faults_end_us / 2) } else { self.random.below(3 * S) };
            self.oracle.followers.insert(NodeId(key), at);
            self.followers.push(Follower {
                node: NodeId(key),
                health: Health::Healthy,
                links: Vec::new(),
                supers: supers.clone(),
                tried: 0,
                failures: 0,
                next_dial_us: begin_us,
                due_us: begin_us,
                pending_claim: None,
                next_claim_us: begin_us + 20 * S + self.random.below(40 * S),
                sequence: 0,
                healthy_since_us: Some(begin_us),
                fault_count: 0,
                dead_since_us: None,
            });
            self.schedule(begin_us, Event::Follower { at, at_us: begin_us });
        }
    }

    pub(crate) fn is_awake(&self, at: usize) -> bool {
        matches!(self.followers[at].health, Health::Healthy | Health::Flaky)
    }

    /// The join request of a follower.
    pub(crate) fn join_of(&self, at: usize) -> Join {
        Join {
            node: self.followers[at].node,
            name: String::new(),
            version: ProtocolVersion::OURS,
            software: "sim".into(),
            ip: kernel::machine::command::Ip::V4([10, (at / 8) as u8, 0, at as u8]),
            port: 1,
            rest: None,
            now_ms: 0,
        }
    }

    /// Does everything that is due, and schedules the next timer.
    pub(crate) fn run_follower(&mut self, at: usize) {
        if !self.is_awake(at) {
            return;
        }
        self.watch_links(at);
        self.dial(at);
        self.claim(at);
        let (idle_us, timeout_us) = self.stream_timeouts();
        let observers = self.plan.settings.observers as usize;
        let follower = &mut self.followers[at];
        let links = follower.links.iter().map(|link| match link.state {
            LinkState::Dialing { until_us } => until_us,
            LinkState::Attached => {
                link.keep_alive_us.map_or(link.last_received_us + idle_us, |sent_us| sent_us + timeout_us)
            }
        });
        let is_dialing = follower.links.iter().any(|link| link.state != LinkState::Attached);
        let dial = (follower.links.len() < observers && !is_dialing).then_some(follower.next_dial_us);
        let claim = follower.pending_claim.as_ref().map_or(follower.next_claim_us, |pending| pending.retry_us);
        let due_us = links.chain(dial).chain([claim]).min().unwrap_or(claim).max(self.now_us + 1);
        follower.due_us = due_us;
        self.schedule(due_us, Event::Follower { at, at_us: due_us });
    }

    /// The two timeouts of a stream. After half a round without a message, the follower sends a keep-alive. After three
    /// quarters of a round without an answer, it closes the stream. The timeouts must not be much shorter: if a super
    /// is late by less than half a round, it gets no grace period, and the absence of its followers counts.
    const fn stream_timeouts(&self) -> (Micros, Micros) {
        (self.interval_us / 2, self.interval_us / 4 * 3)
    }

    /// Sends keep-alives on streams without recent messages, and closes streams on which the super does not answer.
    fn watch_links(&mut self, at: usize) {
        let now_us = self.now_us;
        let (idle_us, timeout_us) = self.stream_timeouts();
        let mut lost = Vec::new();
        let mut keep_alives = Vec::new();
        for link in &mut self.followers[at].links {
            match link.state {
                LinkState::Dialing { until_us } if now_us >= until_us => lost.push((link.id, link.stream, false)),
                LinkState::Dialing { .. } => {}
                LinkState::Attached => match link.keep_alive_us {
                    Some(sent_us) if now_us >= sent_us + timeout_us => lost.push((link.id, link.stream, true)),
                    Some(_) => {}
                    None if now_us >= link.last_received_us + idle_us => {
                        link.keep_alive_us = Some(now_us);
                        keep_alives.push((link.id, link.stream));
                    }
                    None => {}
                },
            }
        }
        for (id, stream) in keep_alives {
            self.send_to_super(at, id, stream, FollowerMessage::KeepAlive);
        }
        for (id, stream, was_attached) in lost {
            self.send_to_super(at, id, stream, FollowerMessage::Close);
            self.remove_link(at, id, stream, was_attached);
        }
    }

    /// Removes a stream that was closed or could not be opened, and schedules the next attempt.
    fn remove_link(&mut self, at: usize, id: Id, stream: u64, was_attached: bool) {
        let spread_us = self.random.below(SPREAD_US);
        let now_us = self.now_us;
        let follower = &mut self.followers[at];
        let before = follower.links.len();
        follower.links.retain(|link| (link.id, link.stream) != (id, stream));
        if follower.links.len() == before {
            return;
        }
        if was_attached {
            self.count("streams lost");
            self.log_event(|world| format!("follower {at} loses super {id}, {} left", world.followers[at].links.len()));
            self.followers[at].next_dial_us = now_us + spread_us;
        } else {
            self.schedule_redial(at);
        }
    }

    /// After a failed attempt, the follower tries the next super at once. After all supers have failed, it waits before
    /// it starts again with the first one.
    fn schedule_redial(&mut self, at: usize) {
        let cap_us = self.plan.settings.grace_rounds * self.interval_us / 2;
        let now_us = self.now_us;
        let jitter_permille = self.random.below(500);
        let newest = self.roster();
        let follower = &mut self.followers[at];
        follower.tried += 1;
        let others = follower.supers.len().saturating_sub(follower.links.len());
        if follower.tried < others {
            follower.next_dial_us = now_us + MS;
            return;
        }
        follower.tried = 0;
        let backoff_us = (BACKOFF_US << follower.failures.min(10)).min(cap_us);
        follower.failures += 1;
        follower.next_dial_us = now_us + backoff_us - backoff_us * jitter_permille / 1_000;
        // The follower then asks a bootstrap node, which has the newest directory.
        follower.supers = newest;
    }

    fn dial(&mut self, at: usize) {
        let now_us = self.now_us;
        let timeout_us = (5 * S).min(self.interval_us / 2);
        let observers = self.plan.settings.observers as usize;
        let stream = self.next_stream();
        let follower = &mut self.followers[at];
        let is_dialing = follower.links.iter().any(|link| link.state != LinkState::Attached);
        if follower.links.len() >= observers || is_dialing || now_us < follower.next_dial_us {
            return;
        }
        let mut order: Vec<Id> = follower.supers.to_vec();
        // Rendezvous hashing: each follower has its own fixed order of supers and cannot choose another.
        let own = u64::from_le_bytes(follower.node.0[..8].try_into().unwrap());
        order.sort_unstable_by_key(|id| mix(own ^ mix(u64::from(*id) + 1)));
        order.retain(|id| !follower.links.iter().any(|link| link.id == *id));
        let Some(id) = order.get(follower.tried % order.len().max(1)).copied() else {
            follower.next_dial_us = now_us + S;
            return;
        };
        let state = LinkState::Dialing { until_us: now_us + timeout_us };
        follower.links.push(Link { id, stream, state, last_received_us: now_us, keep_alive_us: None });
        self.send_to_super(at, id, stream, FollowerMessage::Hello);
    }

    /// Handles a message from a super.
    pub(crate) fn receive_from_super(&mut self, at: usize, from: Id, stream: u64, message: SuperMessage) {
        match self.followers[at].health {
            Health::Healthy | Health::Flaky => {}
            // A dead process gets no messages. A paused one reads them when it continues.
            Health::Dead => return,
            Health::Paused => {
                let wake_us = self.followers[at].due_us;
                return self.schedule(wake_us, Event::SuperMessage { to: at, from, stream, message });
            }
        }
        let now_us = self.now_us;
        let follower = &mut self.followers[at];
        let Some(link) = follower.links.iter_mut().find(|link| (link.id, link.stream) == (from, stream)) else {
            if !matches!(message, SuperMessage::Close | SuperMessage::Refused(_)) {
                self.send_to_super(at, from, stream, FollowerMessage::Close);
            }
            return;
        };
        link.last_received_us = now_us;
        link.keep_alive_us = None;
        match message {
            SuperMessage::Welcome(supers) => {
                link.state = LinkState::Attached;
                (follower.supers, follower.tried, follower.failures) = (supers, 0, 0);
            }
            SuperMessage::Refused(wait_us) => {
                follower.links.retain(|link| (link.id, link.stream) != (from, stream));
                if wait_us > 0 {
                    follower.tried = 0;
                    follower.next_dial_us = now_us + wait_us;
                } else {
                    self.schedule_redial(at);
                }
            }
            SuperMessage::Ping { round, term, nonce, supers } => {
                follower.supers = supers;
                let ignores_ping = follower.health == Health::Flaky && self.random.below(3) == 0;
                if !ignores_ping {
                    self.send_pong(at, from, stream, (round, term, nonce));
                }
            }
            SuperMessage::KeepAliveAnswer => {}
            SuperMessage::ClaimAnswer { sequence, answer } => self.handle_claim_answer(at, sequence, &answer),
            SuperMessage::Close => {
                let was_attached = link.state == LinkState::Attached;
                self.remove_link(at, from, stream, was_attached);
            }
        }
        self.run_follower(at);
    }

    fn send_pong(&mut self, at: usize, id: Id, stream: u64, ping: (RoundId, Term, u64)) {
        let (round, term, nonce) = ping;
        self.send_to_super(at, id, stream, FollowerMessage::Pong { round, term, nonce });
    }

    /// Claims earned points, and sometimes more points than it has earned. Retries until there is an answer.
    fn claim(&mut self, at: usize) {
        let now_us = self.now_us;
        let is_due = match &self.followers[at].pending_claim {
            Some(pending) => now_us >= pending.retry_us,
            None => now_us >= self.followers[at].next_claim_us,
        };
        if !is_due {
            return;
        }
        let amount = match self.random.below(4) {
            0 => Amount::All,
            1 => Amount::Exactly(1_000_000),
            _ => Amount::Exactly(1 + self.random.below(100)),
        };
        let follower = &mut self.followers[at];
        let node = follower.node;
        let pending = follower.pending_claim.get_or_insert_with(|| {
            follower.sequence += 1;
            let sequence = follower.sequence;
            let digest = Digest::of(&[&node.0[..], &sequence.to_le_bytes()].concat());
            let expires_ms = now_us / MS + 10 * 60 * 1_000;
            let claim = Claim { node, sequence, expires_ms, amount, to: node, digest, now_ms: 0, key: None };
            PendingClaim { claim, retry_us: 0 }
        });
        pending.retry_us = now_us + ANSWER_US;
        let claim = pending.claim;
        let attached: Vec<(Id, u64)> =
            follower.links.iter().filter(|l| l.state == LinkState::Attached).map(|l| (l.id, l.stream)).collect();
        if !attached.is_empty() {
            let (id, stream) = self.random.one_of(&attached);
            self.count("claims sent");
            self.send_to_super(at, id, stream, FollowerMessage::Claim(claim));
        }
    }

    fn handle_claim_answer(&mut self, at: usize, sequence: u64, answer: &Result<Reply, Rejection>) {
        let wait_us = 20 * S + self.random.below(40 * S);
        let now_us = self.now_us;
        let follower = &mut self.followers[at];
        let Some(pending) = follower.pending_claim.take_if(|pending| pending.claim.sequence == sequence) else {
            return;
        };
        follower.next_claim_us = now_us + wait_us;
        self.oracle.check_acknowledged(&pending.claim, answer);
        self.count("claims answered");
    }

    /// Ends the process. Unless `silently`, the machine still runs and closes the connections.
    pub(crate) fn stop_follower(&mut self, at: usize, silently: bool) {
        let links = std::mem::take(&mut self.followers[at].links);
        self.followers[at].health = Health::Dead;
        if !silently {
            for link in links {
                self.send_to_super(at, link.id, link.stream, FollowerMessage::Close);
            }
        }
    }

    /// Restarts the process.
    pub(crate) fn restart_follower(&mut self, at: usize) {
        let now_us = self.now_us;
        let follower = &mut self.followers[at];
        follower.health = Health::Healthy;
        (follower.tried, follower.failures, follower.next_dial_us) = (0, 0, now_us);
        follower.links.clear();
        self.schedule(now_us, Event::Wake { process: ProcessId::Follower(at) });
    }
}
