//! Operators' decisions, and how their requests were authorized.

use minicbor::{Decode, Encode};

use super::Super;
use crate::model::access::{Applicant, OperatorRole, Proof, TrustedRole};
use crate::model::checks::Endpoint;
use crate::model::members::{LabelTable, ListChange, ListSync, Terms, WindowChoice, WindowRequest};
use crate::model::points::{PayoutRequest, PayoutRow};
use crate::model::policies::Slot;
use crate::model::records::{EarlierSets, RecordSet, SetId, Validator};
use crate::model::restore::Recovery;
use crate::model::settings::config_file::FileReading;
use crate::model::settings::page::PageChange;
use crate::{Digest, FeatureLevel, Genesis, NodeId, Points, RoundId};

/// How an operator's request was authorized.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum AuthMethod {
    /// The admin token, or the token of a named operator, over TCP.
    #[n(0)]
    Token,
    /// The admin socket.
    #[n(1)]
    Socket,
    /// The node's own config file, at a start or SIGHUP.
    #[n(2)]
    File,
    /// The demo's console.
    #[n(3)]
    Console,
}

/// Who made an operator's request, and where. The super that received it vouches for this; nothing is signed.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Author {
    /// The name of the operator and the digest of its token; `None` for the admin token, the socket and the config file.
    #[n(0)]
    pub operator: Option<(String, Digest)>,
    /// The super that proposed the command; set by the leader.
    #[n(1)]
    pub via: Option<NodeId>,
}

/// See [`Command::Operate`](super::Command::Operate).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Operate {
    /// How the request was authorized.
    #[n(0)]
    pub by: AuthMethod,
    /// Reason, at most 200 characters; stored in the change log.
    #[n(1)]
    pub reason: String,
    /// Time set by the leader, ms since 1970.
    #[n(2)]
    pub now_ms: u64,
    /// The decision.
    #[n(3)]
    pub operation: Operation,
    /// Who asked for it; ignored below feature level 5.
    #[n(4)]
    pub author: Option<Author>,
}

/// See [`Command::OperateIf`](super::Command::OperateIf).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OperateIf {
    /// Tag of the state that the operator read, such as [`settings_tag`](crate::State::settings_tag).
    #[n(0)]
    pub tag: Digest,
    /// The decision.
    #[n(1)]
    pub operate: Operate,
}

/// See [`Command::OperateOnce`](super::Command::OperateOnce).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OperateOnce {
    /// Digest of the idempotency key that the client has chosen.
    #[n(0)]
    pub key: Digest,
    /// Digest of the request's content, see [`request_digest`](crate::apply::idempotency::request_digest). The super
    /// that proposes the command computes it, so that all replicas compare the same value.
    #[n(1)]
    pub request: Digest,
    /// As in [`OperateIf`]; `None` = no condition.
    #[n(2)]
    pub tag: Option<Digest>,
    /// The decision.
    #[n(3)]
    pub operate: Operate,
}

/// See [`Command::Restore`](super::Command::Restore).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Restore {
    /// Genesis of the new cluster.
    #[n(0)]
    pub genesis: Genesis,
    /// The restoring super. It gets seat 0.
    #[n(1)]
    pub founder: Super,
    /// Time set by the leader, ms since 1970.
    #[n(2)]
    pub now_ms: u64,
    /// The feature level of the release that restores: the new cluster starts with it.
    #[n(3)]
    pub level: FeatureLevel,
}

/// An operator's decisions.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Operation {
    /// Confirms that missing members are really gone. The guard then compares the next round with the last settled
    /// one, and not with the last trusted one.
    #[n(0)]
    AcceptRound,
    /// Resets a slot's count of moves, so that moves that wait for approval can take effect. In the reward slot,
    /// it confirms that the pay is meant to pause.
    #[n(1)]
    AcceptMoves(#[n(0)] Slot),
    /// Bans a member for a number of rounds after the last settled one.
    #[n(2)]
    Ban {
        /// The member.
        #[n(0)]
        node: NodeId,
        /// Rounds, from 1 to the longest ban that the settings allow.
        #[n(1)]
        rounds: u64,
    },
    /// The same as [`Operation::Ban`] for several members: all are banned, or none.
    #[n(160)]
    BanNodes {
        #[n(0)]
        nodes: Vec<NodeId>,
        #[n(1)]
        rounds: u64,
    },
    /// Declares a [maintenance](crate::rules::members::maintenance) window for all of some members, or for none.
    #[n(170)]
    AddMaintenance(#[n(0)] WindowRequest),
    /// Ends or cancels the windows that operators have declared for members.
    #[n(171)]
    LiftMaintenance {
        #[n(0)]
        nodes: Vec<NodeId>,
        #[n(1)]
        choice: WindowChoice,
    },
    /// Restores members to good standing; clears their strikes and the ban policy's memory of them.
    #[n(3)]
    LiftNodes(#[n(0)] Vec<NodeId>),
    /// The same as [`Operation::LiftNodes`], for all members that a policy suspended or banned since a round. A member
    /// whose exclusion was only held by a guardrail keeps its standing, and loses its strikes.
    #[n(4)]
    LiftPolicy {
        /// The policy whose suspensions and bans are lifted.
        #[n(0)]
        policy: Digest,
        /// First round whose decisions are undone.
        #[n(1)]
        since: RoundId,
    },
    /// Pays members from the treasury.
    #[n(5)]
    Compensate(#[n(0)] Vec<Compensation>),
    /// Sets a member's class.
    #[n(6)]
    SetClass {
        /// The member.
        #[n(0)]
        node: NodeId,
        /// A number that policies see.
        #[n(1)]
        class: u32,
    },
    /// Changes settings, all or none.
    #[n(7)]
    ChangeSettings(#[n(0)] Vec<SettingChange>),
    /// Activates a staged policy from a round on, after the notice period of the settings.
    #[n(8)]
    Activate {
        #[n(0)]
        slot: Slot,
        #[n(1)]
        policy: Digest,
        /// First round that it decides: last settled + 2 or later; `None` = the earliest.
        #[n(2)]
        round: Option<RoundId>,
    },
    /// Cancels the scheduled activation, or else reactivates the previous policy.
    #[n(9)]
    Rollback(#[n(0)] Slot),
    /// Marks a staged policy as the slot's last resort after faults. Only supers before feature level 15 send this.
    #[n(10)]
    SetBuiltin {
        #[n(0)]
        slot: Slot,
        #[n(1)]
        policy: Digest,
    },
    /// Stores which policy the config file names for a slot, so that only a change of the file applies.
    #[n(11)]
    StoreFilePolicy {
        #[n(0)]
        slot: Slot,
        /// Digest of the policy that the file names.
        #[n(1)]
        policy: Digest,
    },
    /// The same as [`Operation::Activate`], without the notice period of the settings.
    #[n(13)]
    EmergencyActivate {
        #[n(0)]
        slot: Slot,
        #[n(1)]
        policy: Digest,
        /// First round that it decides: last settled + 2 or later; `None` = the earliest.
        #[n(2)]
        round: Option<RoundId>,
    },
    /// Activates staged policies in several slots from the same round on: all, or none. The counts of its
    /// [`Reply::From`](crate::Reply::From) are sums over the slots.
    #[n(180)]
    ActivateAll {
        /// At most one for each slot.
        #[n(0)]
        policies: Vec<Digest>,
        /// First round that they decide; `None` = the latest of their earliest rounds.
        #[n(1)]
        round: Option<RoundId>,
        /// Whether it skips the notice period of the settings.
        #[n(2)]
        emergency: bool,
    },
    /// Runs a staged policy beside the active one, without effect.
    #[n(14)]
    SetShadow {
        #[n(0)]
        slot: Slot,
        /// The policy; `None` ends the shadow run.
        #[n(1)]
        policy: Option<Digest>,
    },
    /// All settings in the config file. Keys that changed since the last reading are set as by
    /// [`Operation::ChangeSettings`]. A key that was removed from the file returns to its default. All others keep
    /// their value.
    #[n(12)]
    ApplyFileSettings(#[n(0)] Vec<SettingChange>),
    /// Reports what a super's [config file](crate::rules::settings::config_file) says. From feature level 8 on, supers propose
    /// this instead of [`Operation::StoreFilePolicy`] and [`Operation::ApplyFileSettings`].
    #[n(120)]
    ReadFile(#[n(0)] Box<FileReading>),
    /// Adds a validator, or changes its name or address.
    #[n(15)]
    AddValidator(#[n(0)] Validator),
    /// Removes a validator from the set.
    #[n(16)]
    RemoveValidator(#[n(0)] NodeId),
    /// Starts another attempt at a batch that no quorum signed, under the active signing policy.
    #[n(17)]
    RetryBatch(#[n(0)] u64),
    /// Does the same for every unsealed batch.
    #[n(140)]
    RetryBatches,
    /// Accepts that no validator has these records.
    #[n(141)]
    AcceptLoss(#[n(0)] RecordSet),
    /// Adds sets of validators of earlier incarnations, for which the admin vouches. It replaces no known set.
    #[n(145)]
    ImportSets(#[n(0)] Vec<EarlierSets>),
    /// Makes all proofs of these earlier sets of validators invalid.
    #[n(146)]
    WithdrawSets(#[n(0)] Vec<SetId>),
    /// Undoes [`Operation::WithdrawSets`].
    #[n(147)]
    ReinstateSets(#[n(0)] Vec<SetId>),
    /// Lifts the tenure of a set of an earlier incarnation.
    #[n(148)]
    ReopenSet {
        #[n(0)]
        set: SetId,
        /// The new end of that incarnation, ms since 1970; `None` keeps its end.
        #[n(1)]
        until_ms: Option<u64>,
    },
    /// The same as [`Operation::ImportSets`], but its keys replace other keys of a known set.
    #[n(149)]
    ReplaceSets(#[n(0)] Vec<EarlierSets>),
    /// The same as [`Operation::Compensate`], unless a compensation with this key was paid already. From feature level
    /// 1 on.
    #[n(18)]
    CompensateOnce {
        /// Identifies the compensation, for example a digest of its content.
        #[n(0)]
        key: Digest,
        /// The members to pay, with their points.
        #[n(1)]
        lines: Vec<Compensation>,
    },
    /// Removes a member that is out of the queue.
    #[n(21)]
    RemoveMember(#[n(0)] NodeId),
    /// Removes the members that could have joined again for some days, but did not.
    #[n(22)]
    RemoveAbsentMembers {
        /// Number of days, at least.
        #[n(0)]
        days: u64,
    },
    /// Stores the idempotency key of a change that was made already: a change of the group of supers, or the staging of
    /// a policy. Has no other effect.
    #[n(20)]
    StoreGroupChange {
        /// Replica number of the super that was added, promoted or removed; 0 for a policy.
        #[n(0)]
        replica: u64,
    },
    /// Answers a member's open objection.
    #[n(80)]
    AnswerObjection {
        /// The member.
        #[n(0)]
        node: NodeId,
        /// Whether the operator agrees, which ends the contested decision.
        #[n(1)]
        accepted: bool,
        /// The text for the owner. It may be longer than the reason of other decisions.
        #[n(2)]
        reason: String,
        /// Number of the objection; `None` = the oldest open one.
        #[n(3)]
        number: Option<u32>,
    },
    /// Lets one node that knows a secret join.
    #[n(81)]
    IssuePermit {
        /// SHA-256 of the secret.
        #[n(0)]
        digest: Digest,
        /// The role that the node gets.
        #[n(1)]
        role: TrustedRole,
        /// How long the permit is valid, ms.
        #[n(2)]
        valid_ms: u64,
    },
    /// Deletes the permit with this digest.
    #[n(82)]
    RevokePermit(#[n(0)] Digest),
    /// Gives a permit to a node that has shown its secret to a super.
    #[n(83)]
    UsePermit {
        /// SHA-256 of the secret.
        #[n(0)]
        digest: Digest,
        /// The node.
        #[n(1)]
        applicant: Applicant,
    },
    /// Sets the cluster's time back to that of the supers' clocks.
    #[n(90)]
    RewindTime {
        /// The current time as the operator knows it, ms since 1970. The clocks must be close to it.
        #[n(0)]
        true_ms: u64,
    },
    /// Confirms the jumps of the cluster's time.
    #[n(91)]
    ConfirmTime,
    /// Lets the supers check a member at another address than that of its connection.
    #[n(92)]
    ApproveEndpoint {
        /// The member.
        #[n(0)]
        node: NodeId,
        /// `None` withdraws the approval.
        #[n(1)]
        endpoint: Option<Endpoint>,
    },
    /// Lets followers that know a secret join. [`Operation::RevokePermit`] ends it.
    #[n(93)]
    Invite {
        /// SHA-256 of the secret.
        #[n(0)]
        digest: Digest,
        /// How long the invitation is valid, ms.
        #[n(1)]
        valid_ms: u64,
        /// Number of keys that it admits.
        #[n(2)]
        uses: u32,
        #[n(3)]
        terms: Terms,
    },
    /// Lets a key join without an invitation.
    #[n(94)]
    Admit {
        #[n(0)]
        node: NodeId,
        #[n(1)]
        terms: Terms,
    },
    /// Refuses a key for good, whether it is a member or not.
    #[n(95)]
    Expel(#[n(0)] NodeId),
    /// Adds a named operator.
    #[n(96)]
    AddOperator {
        #[n(0)]
        name: String,
        #[n(1)]
        role: OperatorRole,
        /// SHA-256 of the token.
        #[n(2)]
        digest: Digest,
        /// How long the token is valid, ms; `None` = until it is revoked.
        #[n(3)]
        valid_ms: Option<u64>,
    },
    /// Deletes the operator with this name, from feature level 6 on with the tokens that it has created.
    #[n(97)]
    RevokeOperator(#[n(0)] String),
    /// Replaces the keys that approve policies by the list in a signed payload.
    #[n(98)]
    SetApprovers(#[n(0)] Proof),
    /// Removes the list of approvers without their signatures.
    #[n(107)]
    ResetApprovers,
    /// Pays out the earned points of all members with a payout address, unless a payout with this name is closed already.
    #[n(99)]
    ClosePayout {
        #[n(0)]
        name: String,
        /// The members of an address with fewer points keep them.
        #[n(1)]
        minimum: u64,
    },
    /// The same as [`Operation::ClosePayout`], with the payer's last payout, a price, a cut-off or the digest of a preview.
    #[n(100)]
    ClosePayoutWith(#[n(0)] Box<PayoutRequest>),
    /// Moves rows of a payout back to the earned points, unless they are returned already.
    #[n(101)]
    ReturnPayout {
        #[n(0)]
        name: String,
        /// The stored rows, each after its position, in ascending order.
        #[n(1)]
        rows: Vec<(u32, PayoutRow)>,
    },
    /// Ends the [hold](crate::restore::hold) of payouts, unless a kept super has not rejoined.
    #[n(104)]
    ConfirmRestore,
    /// Ends that hold without the supers that have not rejoined.
    #[n(150)]
    GiveUpSupersAndConfirm,
    /// Applies a decision again that followed the restored backup. The restoring node applies it before the log exists; it
    /// is never proposed.
    #[n(105)]
    Recover(#[n(0)] Box<Recovery>),
    /// Adds, changes and drops members of a list.
    #[n(108)]
    ChangeList(#[n(0)] Box<ListChange>),
    /// Makes all changes of a sync, or none if its plan is outdated. From feature level 8 on, supers propose this instead
    /// of [`Operation::ChangeList`].
    #[n(130)]
    SyncList(#[n(0)] Box<ListSync>),
    /// Gives a listed member its first owner.
    #[n(109)]
    VerifyOwner {
        #[n(0)]
        node: NodeId,
        #[n(1)]
        owner: NodeId,
    },
    /// Sets labels of a member.
    #[n(110)]
    SetLabels {
        #[n(0)]
        node: NodeId,
        /// Keys with their values. An empty value removes the label.
        #[n(1)]
        labels: Vec<(String, String)>,
    },
    /// Sets labels of many members.
    #[n(142)]
    SetLabelTable(#[n(0)] Box<LabelTable>),
    /// Changes the texts of the first page.
    #[n(111)]
    SetPage(#[n(0)] Box<PageChange>),
}

/// One line of a compensation.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Compensation {
    /// The member.
    #[n(0)]
    pub node: NodeId,
    /// Amount, at least 1.
    #[n(1)]
    pub points: Points,
    /// The round that is compensated.
    #[n(2)]
    pub round: RoundId,
    /// Reason, at most 200 characters.
    #[n(3)]
    pub reason: String,
}

/// One changed setting, as text.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SettingChange {
    /// `section.name`.
    #[n(0)]
    pub key: String,
    #[n(1)]
    pub value: String,
}
