//! The network. Messages between supers can be lost, duplicated, delayed and reordered, and the sender retries.
//! Followers and supers use streams: lost messages are retransmitted and arrive in order. During a cut, messages wait
//! until the cut ends.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use config::PeerAddress;
use kernel::model::rounds::{OpenRound, SignedPartialReport};
use kernel::{Claim, Join, NodeId, Rejection, Reply};
use wire::message::{FromFollower, ToFollower};

use crate::link::LinkFault;
use crate::raft::{Id, Message};
use crate::random::Draw as _;
use crate::real::RealNetwork;
use crate::world::{Event, World};
use crate::{MS, Micros};

/// The number of the bootstrap node, among those of the supers.
pub(crate) const BOOTSTRAP: Id = Id::MAX;

/// The network address of a super or of the bootstrap node.
pub(crate) fn address(id: Id) -> String {
    format!("node-{id}:7001")
}

/// The inverse of [`address`].
pub(crate) fn id_at(to: &PeerAddress) -> Option<Id> {
    to.host.strip_prefix("node-")?.parse().ok().filter(|_| to.port == 7001)
}

/// A message between supers that is not part of Raft.
#[derive(Clone, Debug)]
pub(crate) enum PeerMessage {
    /// The leader opens a round.
    Open(OpenRound),
    /// A super's partial report.
    Partial(OpenRound, Box<SignedPartialReport>),
    /// The leader received the report, or does not need it.
    ReportReceived(OpenRound),
    /// A super asks the leader to propose a command.
    Propose(u64, Box<ProposalRequest>),
    /// The result of that command.
    Answer(u64, Box<Result<Reply, Rejection>>),
}

/// A command that a super asks the leader to propose. The leader adds the command's time.
#[derive(Clone, Debug)]
pub(crate) enum ProposalRequest {
    Join(Join),
    Leave(NodeId),
    Claim(Claim),
}

/// A message from a follower to a super.
#[derive(Clone, Debug)]
pub(crate) enum FollowerMessage {
    /// The follower opens a connection.
    Connect,
    Stream(FromFollower),
    /// An empty frame on an idle stream.
    KeepAlive,
    /// The follower asks for the directory.
    Directory,
    /// The follower's owner claims earned points.
    Claim(Claim),
    /// The follower disconnected, or its process ended.
    Close,
}

/// A message from a super to a follower.
#[derive(Clone, Debug)]
pub(crate) enum SuperMessage {
    /// The system of a paused node accepts the connection.
    Accepted,
    /// The node accepts the connection, and proves this key.
    Connected(NodeId),
    /// A message of the follower's stream.
    Stream(Box<ToFollower>),
    /// An empty frame. A real super sends it on a timer; the model answers the follower's, which is as frequent.
    KeepAlive,
    /// The signed directory.
    Directory(Vec<u8>),
    /// The result of a claim.
    ClaimAnswer { sequence: u64, answer: Box<Result<Reply, Rejection>> },
    /// The stream was closed.
    Close,
}

impl From<ToFollower> for SuperMessage {
    fn from(message: ToFollower) -> Self {
        Self::Stream(Box::new(message))
    }
}

/// Quality of the network between supers: the probabilities of loss and of duplication in basis points, and the maximum
/// additional delay.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NetworkQuality {
    pub(crate) lost_bp: u64,
    pub(crate) doubled_bp: u64,
    pub(crate) delay_us: Micros,
}

/// The path between a follower and a super. The uplink leads to the super, and the downlink to the follower.
#[derive(Clone, Debug, Default)]
pub(crate) struct Path {
    /// Number of current faults that cut the path, by direction.
    uplink_cuts: u32,
    downlink_cuts: u32,
    /// Messages, with their stream, that wait until the cut ends.
    uplink_queue: Vec<(u64, FollowerMessage)>,
    downlink_queue: Vec<(u64, SuperMessage)>,
    /// Arrival times of the last message in each direction. Later messages do not arrive before it.
    uplink_arrival_us: Micros,
    downlink_arrival_us: Micros,
}

/// The network.
#[derive(Debug, Default)]
pub(crate) struct Net {
    quality: NetworkQuality,
    /// The connections of the real Raft, which get the same faults.
    pub(crate) real_network: Option<RealNetwork>,
    /// Number of current faults that cut a connection, by sender and receiver.
    cuts: BTreeMap<(Id, Id), u32>,
    paths: BTreeMap<(usize, Id), Path>,
    /// The current faults of the supers' links to the members.
    pub(crate) link_faults: Vec<(Id, LinkFault)>,
    /// The latest stall of the streams of each super.
    pub(crate) stalls: BTreeMap<Id, Range<Micros>>,
    /// Loss and jitter on all paths between followers and supers.
    pub(crate) path_lost_bp: u64,
    pub(crate) path_jitter_us: Micros,
}

impl Net {
    /// Cuts the connections between pairs of supers, or ends this cut if `cut` is false.
    pub(crate) fn cut(&mut self, pairs: &BTreeSet<(Id, Id)>, cut: bool) {
        for pair in pairs {
            let cuts = self.cuts.entry(*pair).or_default();
            *cuts = if cut { *cuts + 1 } else { cuts.saturating_sub(1) };
        }
        if let Some(network) = &self.real_network {
            network.cut(pairs, cut);
        }
    }

    /// A super pauses or continues. The real replica cannot be paused, so it is disconnected instead.
    pub(crate) fn stall(&self, id: Id, stalled: bool) {
        if let Some(network) = &self.real_network {
            network.cut(&(0..32).flat_map(|other| [(id, other), (other, id)]).collect(), stalled);
        }
    }

    pub(crate) fn set_quality(&mut self, quality: NetworkQuality) {
        self.quality = quality;
        if let Some(network) = &self.real_network {
            network.set_quality(quality);
        }
    }

    pub(crate) const fn has_bad_quality(&self) -> bool {
        self.quality.delay_us > 0 || self.quality.lost_bp > 0
    }

    fn is_cut(&self, from: Id, to: Id) -> bool {
        self.cuts.get(&(from, to)).is_some_and(|cuts| *cuts > 0)
    }
}

impl World {
    pub(crate) fn send_raft(&mut self, from: Id, to: Id, message: Message) {
        let install_us = if matches!(message, Message::Install { .. }) { 100 * MS } else { 0 };
        for at_us in self.arrival_times(from, to) {
            let message = Box::new(message.clone());
            self.schedule(at_us + install_us, Event::Raft { to, from, message });
        }
    }

    pub(crate) fn send_peer(&mut self, from: Id, to: Id, message: &PeerMessage) {
        if from == to {
            return self.schedule(self.now_us, Event::Peer { to, from, message: Box::new(message.clone()) });
        }
        let mut arrivals = self.arrival_times(from, to);
        // Owners retry their claims. Other requests are sent once, on a connection that retransmits lost data.
        let is_call = match message {
            PeerMessage::Propose(_, request) => !matches!(**request, ProposalRequest::Claim(_)),
            PeerMessage::Answer(..) => true,
            PeerMessage::Open(_) | PeerMessage::Partial(..) | PeerMessage::ReportReceived(_) => false,
        };
        if is_call && !self.net.is_cut(from, to) {
            arrivals = vec![arrivals.first().copied().unwrap_or(self.now_us + 200 * MS + self.net.quality.delay_us)];
        }
        for at_us in arrivals {
            self.schedule(at_us, Event::Peer { to, from, message: Box::new(message.clone()) });
        }
    }

    /// Arrival times of a message between supers: none if it is lost, two if it is duplicated.
    fn arrival_times(&mut self, from: Id, to: Id) -> Vec<Micros> {
        let quality = self.net.quality;
        if self.net.is_cut(from, to) {
            return Vec::new();
        }
        if self.random.chance_bp(quality.lost_bp) {
            self.count("messages lost");
            return Vec::new();
        }
        let copies = if self.random.chance_bp(quality.doubled_bp) { 2 } else { 1 };
        if copies == 2 {
            self.count("messages duplicated");
        }
        (0..copies)
            .map(|_| self.now_us + 200 + self.random.below(2 * MS) + self.random.below(quality.delay_us))
            .collect()
    }

    /// A follower sends a message on a stream.
    pub(crate) fn send_to_super(&mut self, from: usize, to: Id, stream: u64, message: FollowerMessage) {
        let delay_us = self.path_delay(to);
        let now_us = self.now_us;
        let path = self.net.paths.entry((from, to)).or_default();
        if path.uplink_cuts > 0 {
            path.uplink_queue.push((stream, message));
            return;
        }
        path.uplink_arrival_us = path.uplink_arrival_us.max(now_us + delay_us);
        let at_us = path.uplink_arrival_us;
        self.schedule(at_us, Event::FollowerMessage { to, from, stream, message });
    }

    /// A super sends a message on a stream.
    pub(crate) fn send_to_follower(&mut self, from: Id, to: usize, stream: u64, message: SuperMessage) {
        let delay_us = self.path_delay(from);
        let now_us = self.now_us;
        let path = self.net.paths.entry((to, from)).or_default();
        if path.downlink_cuts > 0 {
            path.downlink_queue.push((stream, message));
            return;
        }
        path.downlink_arrival_us = path.downlink_arrival_us.max(now_us + delay_us);
        let at_us = path.downlink_arrival_us;
        self.schedule(at_us, Event::SuperMessage { to, from, stream, message });
    }

    /// Delay of a message between a follower and a super.
    fn path_delay(&mut self, id: Id) -> Micros {
        500 + self.random.below(4 * MS) + self.random.below(self.net.path_jitter_us) + self.retransmission_us(id)
    }

    /// Cuts a path, or ends this cut if `cut` is false. `directions` selects the uplink and the downlink. When a
    /// direction has no more cuts, its waiting messages are sent.
    pub(crate) fn cut_path(&mut self, at: usize, id: Id, directions: (bool, bool), cut: bool) {
        let path = self.net.paths.entry((at, id)).or_default();
        let change = |cuts: &mut u32| *cuts = if cut { *cuts + 1 } else { cuts.saturating_sub(1) };
        if directions.0 {
            change(&mut path.uplink_cuts);
        }
        if directions.1 {
            change(&mut path.downlink_cuts);
        }
        let (mut ups, mut downs) = (Vec::new(), Vec::new());
        if path.uplink_cuts == 0 {
            ups = std::mem::take(&mut path.uplink_queue);
        }
        if path.downlink_cuts == 0 {
            downs = std::mem::take(&mut path.downlink_queue);
        }
        for (stream, up) in ups {
            self.send_to_super(at, id, stream, up);
        }
        for (stream, down) in downs {
            self.send_to_follower(id, at, stream, down);
        }
    }
}
