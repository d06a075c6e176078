//! The commands of the replicated log. Every change of the cluster's state is a command. The numbers of commands and
//! fields are stored, and are never reused for another meaning.

use core::net::IpAddr;

use minicbor::{Decode, Encode};

use super::approvals::Approval;
use super::checks::{Service, SpotChecks};
use super::members::OwnerRequest;
use super::points::SealStatement;
use super::records::{
    Evidence, Order, PolicyReadiness, RecordFacts, RecordSet, RenewAttempt, Seal, ValidatorConnected,
};
use super::restore::{RecordBackup, ValidatorAhead};
use super::time::AdjustTime;
use crate::base::cbor::impl_codec;
use crate::{ClusterId, Digest, FeatureLevel, LogIndex, NodeId, ProtocolVersion, Settings, Term};

mod operate;
mod properties;
mod settle;
mod signed;
mod stage;

pub use operate::{
    AuthMethod, Author, Compensation, Operate, OperateIf, OperateOnce, Operation, Restore, SettingChange,
};
pub use settle::{Answer, BanColumns, RewardColumns, Settle, SlotDecision};
pub use signed::{Amount, Claim, Transfer};
pub use stage::{Chunk, Ready, Stage, Unready};

/// A source address: where a node's stream comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Ip {
    /// IPv4.
    #[n(0)]
    V4(#[cbor(n(0), with = "minicbor::bytes")] [u8; 4]),
    /// IPv6.
    #[n(1)]
    V6(#[cbor(n(0), with = "minicbor::bytes")] [u8; 16]),
}

/// An address of IPv4 that is mapped into IPv6 becomes IPv4.
impl From<IpAddr> for Ip {
    fn from(ip: IpAddr) -> Self {
        match ip.to_canonical() {
            IpAddr::V4(ip) => Self::V4(ip.octets()),
            IpAddr::V6(ip) => Self::V6(ip.octets()),
        }
    }
}

impl From<Ip> for IpAddr {
    fn from(ip: Ip) -> Self {
        match ip {
            Ip::V4(bytes) => bytes.into(),
            Ip::V6(bytes) => bytes.into(),
        }
    }
}

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub enum Command {
    /// Creates the cluster. Valid only as the first entry.
    #[n(0)]
    CreateCluster(#[n(0)] Box<CreateCluster>),
    /// A leader's first entry in its term. The leader may open rounds once this entry is applied.
    #[n(1)]
    StartTerm(#[n(0)] StartTerm),
    /// A node joins for the first time, a member returns to the queue, or the data in a member's hello has changed.
    #[n(2)]
    Join(#[n(0)] Join),
    /// A follower said goodbye.
    #[n(3)]
    Leave(#[n(0)] Leave),
    /// A member speaks a protocol version that is not accepted.
    #[n(4)]
    ReportOutdated(#[n(0)] ReportOutdated),
    /// Settles a round.
    #[n(5)]
    Settle(#[n(0)] Box<Settle>),
    /// Moves earned points to a wallet.
    #[n(6)]
    Claim(#[n(0)] Claim),
    /// An operator's decision.
    #[n(7)]
    Operate(#[n(0)] Operate),
    /// A piece of a component.
    #[n(8)]
    Chunk(#[n(0)] Chunk),
    /// Makes a candidate policy from an uploaded component and a config.
    #[n(9)]
    Stage(#[n(0)] Stage),
    /// A super has compiled and self-tested a policy.
    #[n(10)]
    Ready(#[n(0)] Ready),
    /// Updates the list of supers after a change of the group.
    #[n(11)]
    UpdateSupers(#[n(0)] UpdateSupers),
    /// An operator's decision that applies only if its subject has not changed since the operator read it.
    #[n(12)]
    OperateIf(#[n(0)] OperateIf),
    /// Turns a state from a backup into a new incarnation of the cluster. The restoring node applies it before the log
    /// exists; it is never proposed.
    #[n(13)]
    Restore(#[n(0)] Box<Restore>),
    /// A super cannot run a policy.
    #[n(14)]
    Unready(#[n(0)] Unready),
    /// Puts records into a batch and assigns their sequence numbers.
    #[n(15)]
    Order(#[n(0)] Box<Order>),
    /// Seals a batch of records.
    #[n(16)]
    Seal(#[n(0)] Box<Seal>),
    /// Moves points from one wallet to another.
    #[n(17)]
    Transfer(#[n(0)] Transfer),
    /// Proof that a validator signed two different roots (equivocation).
    #[n(18)]
    Evidence(#[n(0)] Box<Evidence>),
    /// A validator connected for the first time.
    #[n(19)]
    ValidatorConnected(#[n(0)] ValidatorConnected),
    /// A validator reports whether it can run a signing policy.
    #[n(20)]
    PolicyReadiness(#[n(0)] PolicyReadiness),
    /// Raises the feature level, because all supers support the new one.
    #[n(21)]
    RaiseLevel(#[n(0)] RaiseLevel),
    /// An operator's decision with an idempotency key. It applies only once, however often it is proposed.
    #[n(22)]
    OperateOnce(#[n(0)] Box<OperateOnce>),
    /// Stores a statement that a quorum of the validators has signed.
    #[n(70)]
    SealStatement(#[n(0)] Box<SealStatement>),
    /// A request that the owner of a member has signed.
    #[n(80)]
    Owner(#[n(0)] Box<OwnerRequest>),
    /// Approvers consent to a policy.
    #[n(95)]
    Approve(#[n(0)] Box<Approval>),
    /// Moves the cluster's time to the supers' clocks, or stores how they differ from it.
    #[n(90)]
    AdjustTime(#[n(0)] AdjustTime),
    /// A super has checked services outside of the rounds.
    #[n(96)]
    SpotChecks(#[n(0)] SpotChecks),
    /// Starts the next attempt at a batch, for a validator that has lost its disk.
    #[n(97)]
    RenewAttempt(#[n(0)] RenewAttempt),
    /// An operator has stored a backup.
    #[n(100)]
    RecordBackup(#[n(0)] RecordBackup),
    /// The validators know of past records that the state lacks.
    #[n(101)]
    AddRecordFacts(#[n(0)] Box<RecordFacts>),
    /// A validator stores these given-up records again, so another loss of them raises an alert.
    #[n(104)]
    RecordsReturned(#[n(0)] RecordSet),
    /// A super has refused this follower for its ban, which shows that the follower runs.
    #[n(105)]
    BannedHello(#[n(0)] NodeId),
    /// A validator has rounds or a batch that the proposing super lacks. If the cluster lacks them, it must be restored.
    #[n(106)]
    ValidatorAhead(#[n(0)] ValidatorAhead),
}

impl_codec!(Command, |command| if let Command::Order(order) = command { order.size_hint() } else { 0 });
impl_codec!(Settle);

/// See [`Command::CreateCluster`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CreateCluster {
    /// Name and genesis.
    #[n(0)]
    pub cluster: ClusterId,
    /// The super that creates the cluster. It gets seat 0.
    #[n(1)]
    pub founder: Super,
    /// From the founder's config file.
    #[n(2)]
    pub settings: Settings,
    /// Time set by the leader, ms since 1970.
    #[n(3)]
    pub now_ms: u64,
}

/// A super of the group.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Super {
    #[n(0)]
    pub node: NodeId,
    /// Its display name.
    #[n(1)]
    pub name: String,
    /// `host:port` of its gRPC server.
    #[n(2)]
    pub address: String,
}

impl Super {
    /// Its name, or its key if it has no name.
    pub fn display_name(&self) -> String {
        if self.name.is_empty() { format!("{}", self.node) } else { self.name.clone() }
    }
}

/// See [`Command::StartTerm`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StartTerm {
    /// The new term.
    #[n(0)]
    pub term: Term,
    /// The new leader.
    #[n(1)]
    pub leader: NodeId,
    /// Time set by the leader, ms since 1970.
    #[n(2)]
    pub now_ms: u64,
}

/// See [`Command::Join`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Join {
    /// The node's key, from TLS.
    #[n(0)]
    pub node: NodeId,
    /// Display name, at most 32 of `[a-z0-9-]`; may be empty.
    #[n(1)]
    pub name: String,
    /// The protocol version of its hello.
    #[n(2)]
    pub version: ProtocolVersion,
    /// Its software version, at most 32 printable characters.
    #[n(3)]
    pub software: String,
    /// Source address of its connection.
    #[n(4)]
    pub ip: Ip,
    /// The source port that its hello declares.
    #[n(5)]
    pub port: u16,
    /// Its own REST address as it declares it, at most 64 printable characters; never dialled.
    #[n(6)]
    pub rest: Option<String>,
    /// Time set by the leader, ms since 1970.
    #[n(7)]
    pub now_ms: u64,
    /// The service that it declares. Ignored below feature level 5.
    #[n(8)]
    pub service: Option<Service>,
    /// SHA-256 of the secret of its invitation. Ignored for a member, and below feature level 5.
    #[n(9)]
    pub invitation: Option<Digest>,
}

/// See [`Command::Leave`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Leave {
    /// The member.
    #[n(0)]
    pub node: NodeId,
    /// Time set by the leader, ms since 1970.
    #[n(1)]
    pub now_ms: u64,
}

/// See [`Command::ReportOutdated`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportOutdated {
    /// The member.
    #[n(0)]
    pub node: NodeId,
    /// The version that it speaks.
    #[n(1)]
    pub version: ProtocolVersion,
    /// Time set by the leader, ms since 1970.
    #[n(2)]
    pub now_ms: u64,
}

/// See [`Command::UpdateSupers`]. The leader proposes it after each committed change of the group, and once in each of
/// its terms. Repeating it changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UpdateSupers {
    /// Log index of the membership change that led to these supers. If commands arrive out of order, the latest change
    /// wins.
    #[n(0)]
    pub membership_index: LogIndex,
    /// Every super that votes, in any order: 1 to [`SEATS`](crate::base::limits::SEATS).
    #[n(1)]
    pub supers: Vec<Super>,
    /// Time set by the leader, ms since 1970.
    #[n(2)]
    pub now_ms: u64,
    /// Why an operator removed a super; `None` if no reason was given.
    #[n(3)]
    #[cbor(default)]
    pub reason: Option<String>,
    /// Who asked for it; ignored below feature level 5.
    #[n(4)]
    pub author: Option<Author>,
}

/// See [`Command::RaiseLevel`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RaiseLevel {
    /// The new level.
    #[n(0)]
    pub level: FeatureLevel,
    /// Time set by the leader, ms since 1970.
    #[n(1)]
    pub now_ms: u64,
}

/// A command with its log index.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    pub index: LogIndex,
    pub command: Command,
}
