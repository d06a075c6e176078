//! Commands from which tests, simulations and benchmarks build a cluster. Each harness applies them in its own way: to
//! a state, to a store, or through Raft.
//!
//! Functions that return the content of a command fill it with usual values. A caller overrides the fields that matter
//! to it, as in `Join { port: 1, ..testing::join(node, "a", 0) }`.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that is set up wrongly may panic")]

use crate::base::limits::CHUNK_BYTES;
use crate::model::members::{OwnerAction, OwnerRequest};
use crate::model::points::PayoutRequest;
use crate::model::policies::{Description, Policy, Slot};
use crate::model::rounds::{Bits, OpenRound, PartialReport, Presence, Report, SeatReport};
use crate::rules::members::list::sync::SyncPlan;
use crate::rules::rounds::calls::DecisionInputs;
use crate::{
    Amount, AuthMethod, Chunk, Claim, ClusterId, Command, CreateCluster, Digest, Feature, FeatureLevel, Genesis, Ip,
    Join, LogIndex, NodeId, Operate, Operation, Outcome, ProtocolVersion, RaiseLevel, Ready, Seat, Settings, Settle,
    Stage, StartTerm, State, Super, Term, Transfer, UpdateSupers,
};

mod native_policy;
mod sealed;

pub use native_policy::NativePolicy;
pub use sealed::unsigned_batch;

/// Time after which the requests of this module expire, ms.
const VALID_MS: u64 = 60_000;

/// The cluster `lab`.
pub fn cluster_id() -> ClusterId {
    ClusterId { id: "lab".into(), genesis: Genesis([7; 16]) }
}

/// The creation of the cluster `lab` by `super-1`.
pub fn creation(founder: NodeId, settings: Settings, now_ms: u64) -> CreateCluster {
    let founder = Super { node: founder, name: "super-1".into(), address: "127.0.0.1:7001".into() };
    CreateCluster { cluster: cluster_id(), founder, settings, now_ms }
}

/// How a cluster of one super begins. Every harness without I/O starts with this.
#[derive(Clone, Debug)]
pub struct ClusterSetup {
    pub creation: CreateCluster,
    pub level: FeatureLevel,
    /// The policies that become active first.
    pub policies: Vec<PolicyUpload>,
}

impl ClusterSetup {
    /// The cluster `lab` at the newest level, with the [`NativePolicy`] of each text.
    pub fn new(founder: NodeId, settings: Settings, policies: &[&str], now_ms: u64) -> Self {
        let policies = policies.iter().map(|text| PolicyUpload::native(text)).collect();
        Self { creation: creation(founder, settings, now_ms), level: FeatureLevel::NEWEST, policies }
    }

    /// The commands that create the cluster, begin its first term, raise its level and install its policies.
    pub fn commands(&self) -> Vec<Command> {
        let now_ms = self.creation.now_ms;
        let mut commands = vec![create(self.creation.clone()), start_term(1, self.creation.founder.node, now_ms)];
        if self.level > FeatureLevel::default() {
            commands.push(raise_level(self.level, now_ms));
        }
        commands.extend(self.policies.iter().flat_map(|policy| policy.installation(&[0], now_ms)));
        commands
    }

    /// The state after those commands.
    pub fn state(&self) -> State {
        let mut state = State::default();
        for command in self.commands() {
            state.apply_next(&command).reply.unwrap();
        }
        state
    }
}

impl State {
    /// Applies a command as the next entry of the log.
    pub fn apply_next(&mut self, command: &Command) -> Outcome {
        self.apply(LogIndex(self.group.applied.0 + 1), command)
    }
}

pub fn create(creation: CreateCluster) -> Command {
    Command::CreateCluster(Box::new(creation))
}

pub fn start_term(term: u64, leader: NodeId, now_ms: u64) -> Command {
    Command::StartTerm(StartTerm { term: Term(term), leader, now_ms })
}

/// For tests of earlier levels. Product code names a [`Feature`] instead.
impl FeatureLevel {
    pub const ONE: Self = Self(1);
    pub const TWO: Self = Self(2);
    pub const THREE: Self = Self(3);
    pub const FOUR: Self = Self(4);
    pub const FIVE: Self = Self(5);
    pub const SIX: Self = Self(6);
    pub const SEVEN: Self = Self(7);
    pub const EIGHT: Self = Self(8);
}

pub fn raise_level(level: FeatureLevel, now_ms: u64) -> Command {
    Command::RaiseLevel(RaiseLevel { level, now_ms })
}

pub fn update_supers(membership_index: u64, supers: Vec<Super>, now_ms: u64) -> Command {
    let membership_index = LogIndex(membership_index);
    Command::UpdateSupers(UpdateSupers { membership_index, supers, now_ms, reason: None, author: None })
}

/// An operator's decision that came through the admin socket.
pub fn decision(operation: Operation, reason: &str, now_ms: u64) -> Operate {
    Operate { by: AuthMethod::Socket, reason: reason.into(), now_ms, operation, author: None }
}

/// The close of a payer whose books agree with `state`.
pub fn close_payout(state: &State, name: &str, minimum: u64) -> Operation {
    state.assume_same_books(PayoutRequest::new(name, minimum)).into_operation()
}

/// The operations of a sync, as a log of the state's feature level has them. Below level 8, there can be several.
pub fn sync_operations(state: &State, plan: &SyncPlan) -> Vec<Operation> {
    if state.has(Feature::AtomicPlans) {
        return state.sync_operation(plan).into_iter().collect();
    }
    plan.parts().into_iter().map(|part| Operation::ChangeList(Box::new(part))).collect()
}

/// A [`decision`] as a command.
pub fn operate(operation: Operation, reason: &str, now_ms: u64) -> Command {
    Command::Operate(decision(operation, reason, now_ms))
}

/// A join from the loopback address, to which the limits of network groups do not apply.
pub fn join(node: NodeId, name: &str, now_ms: u64) -> Join {
    Join {
        node,
        name: name.into(),
        version: ProtocolVersion::OURS,
        software: "0.1.0".into(),
        ip: Ip::V4([127, 0, 0, 1]),
        port: 7_000,
        rest: None,
        now_ms,
        service: None,
        invitation: None,
    }
}

/// A claim to the node's own wallet. Like the next two requests, it has no proof, which feature level 5 requires.
pub fn claim(node: NodeId, sequence: u64, amount: Amount, now_ms: u64) -> Claim {
    let expires_ms = now_ms.saturating_add(VALID_MS);
    let digest = Digest::of(&sequence.to_be_bytes());
    Claim { node, sequence, expires_ms, amount, to: node, digest, now_ms, key: None, proof: None, via: None }
}

pub fn transfer(from: NodeId, to: NodeId, sequence: u64, amount: u64, now_ms: u64) -> Transfer {
    let expires_ms = now_ms.saturating_add(VALID_MS);
    let digest = Digest::of(&sequence.to_be_bytes());
    Transfer { from, sequence, expires_ms, to, amount, digest, now_ms, key: None, proof: None, via: None }
}

pub fn owner_request(node: NodeId, sequence: u64, action: OwnerAction, now_ms: u64) -> OwnerRequest {
    let expires_ms = now_ms.saturating_add(VALID_MS);
    OwnerRequest { node, sequence, expires_ms, action, now_ms, key: None, proof: None, via: None }
}

/// A policy that is about to be staged. The kernel never runs a component, so any bytes will do.
#[derive(Clone, Debug)]
pub struct PolicyUpload {
    pub slot: Slot,
    pub component: Vec<u8>,
    pub config: String,
    pub description: Description,
    pub by: AuthMethod,
}

impl PolicyUpload {
    /// A policy with an empty config.
    pub fn new(slot: Slot, component: &[u8], description: Description) -> Self {
        Self { slot, component: component.into(), config: "{}".into(), description, by: AuthMethod::Socket }
    }

    /// The [`NativePolicy`] with this text, which is also its component.
    pub fn native(text: &str) -> Self {
        let policy = NativePolicy::parse(text);
        Self::new(policy.slot(), text.as_bytes(), policy.description)
    }

    /// The digest of the policy, which covers component and config.
    pub fn digest(&self) -> Digest {
        Digest::of_policy(Digest::of(&self.component), Digest::of(self.config.as_bytes()))
    }

    /// Uploads the component.
    pub fn chunks(&self) -> Vec<Command> {
        let component = Digest::of(&self.component);
        let size = self.component.len() as u32;
        let pieces = self.component.chunks(CHUNK_BYTES).zip((0..).step_by(CHUNK_BYTES));
        pieces.map(|(bytes, offset)| Command::Chunk(Chunk { component, size, offset, bytes: bytes.into() })).collect()
    }

    /// Makes a candidate from the uploaded component.
    pub fn stage(&self, now_ms: u64) -> Command {
        let Self { slot, component, config, description, by } = self.clone();
        Command::Stage(Stage { slot, component: Digest::of(&component), config, description, by, now_ms, author: None })
    }

    /// Uploads and stages the policy, and reports it as ready on these seats.
    pub fn staging(&self, seats: &[u8], now_ms: u64) -> Vec<Command> {
        let mut commands = self.chunks();
        let policy = self.digest();
        commands.push(self.stage(now_ms));
        commands.extend(seats.iter().map(|seat| Command::Ready(Ready { seat: Seat(*seat), policy })));
        commands
    }

    /// Activates the staged policy as early as possible.
    pub fn activation(&self) -> Operation {
        Operation::Activate { slot: self.slot, policy: self.digest(), round: None }
    }

    /// [Stages](Self::staging) and activates the policy.
    pub fn installation(&self, seats: &[u8], now_ms: u64) -> Vec<Command> {
        let mut commands = self.staging(seats, now_ms);
        commands.push(Command::Operate(Operate { by: self.by, ..decision(self.activation(), "", now_ms) }));
        commands
    }
}

/// The report of a super that has pinged none of the `members` in the queue.
pub fn partial_report(cluster: &ClusterId, open: OpenRound, seat: Seat, members: usize) -> PartialReport {
    PartialReport {
        cluster: cluster.to_string(),
        open,
        seat,
        pinged: Bits::zeros(members),
        answered: Bits::zeros(members),
        void: Bits::zeros(members),
        facts: Vec::new(),
        rtt: vec![0; members],
        data: Vec::new(),
        addresses: Vec::new(),
        return_requests: Bits::zeros(members),
        lag_ms: 0,
        open_since_ms: 1,
        open_all_round: true,
        refused: 0,
        secret: [seat.0; 16],
        spread_ms: 1_000,
        level: FeatureLevel::NEWEST,
        holdings_digest: None,
        checks: None,
        readings: crate::model::members::ReadingColumns::default(),
    }
}

/// The merged report of the next round, in which only the first seat observed the queue. The guard has not evaluated
/// it, so the round is trusted.
pub fn report(state: &State, presence: impl FnMut(&NodeId) -> Presence) -> Report {
    let seen: Vec<Presence> = state.members.queue.iter().map(presence).collect();
    let column = |value: fn(Presence) -> u8| seen.iter().copied().map(value).collect();
    Report {
        round: state.rounds.settled.next(),
        term: state.group.term,
        presence: column(Presence::code),
        facts: vec![0; seen.len()],
        pinged: column(|seen| u8::from(seen != Presence::Unknown)),
        answered: column(|seen| u8::from(seen == Presence::Up)),
        data: vec![0; seen.len()],
        return_requests: Bits::zeros(seen.len()),
        seats: vec![SeatReport::flawless(
            seen.iter().map(|seen| if *seen == Presence::Up { 250 } else { 0 }).collect(),
        )],
        ..Report::default()
    }
}

/// The settlement that a leader proposes for a report, without partial reports.
pub fn settlement(state: &State, report: Report, ban: &dyn Policy, reward: &dyn Policy, now_ms: u64) -> Settle {
    DecisionInputs::gather(state, report, Vec::new(), now_ms).run(Some(ban), Some(reward), "native").0
}
