//! The steps that apply decisions again after a restore.

use minicbor::{Decode, Encode};

use super::branches::{Branch, Corrections};
use super::memory::{MemoryBlock, MemoryLayouts};
use super::report::{Difference, Finding};
use crate::model::approvals::Approvers;
use crate::model::checks::Endpoint;
use crate::model::members::labels::Labels;
use crate::model::members::maintenance::OperatorWindow;
use crate::model::members::{KeyStatus, LastClaim, ListChange, OwnerKey, Retirement, Window};
use crate::model::points::{PaidKey, PaidLine, Payout, PayoutAddress, PayoutRow};
use crate::model::records::{RecordFacts, SealedBatch, SetId, Validator};
use crate::{Join, NodeId, Points, RoundId, SettingChange, Super};

/// One step; see [`Operation::Recover`](crate::Operation::Recover).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Recovery {
    /// The time of the later state, ms since 1970. At feature level 6, also its differences that no step applies.
    #[n(0)]
    Begin(#[n(0)] u64, #[n(1)] Vec<Finding>),
    /// The owner and the payout address of a key. A key that is no member gets them when it joins.
    #[n(1)]
    Owner(#[n(0)] NodeId, #[n(1)] Option<OwnerKey>, #[n(2)] Option<PayoutAddress>),
    /// A key is expelled or replaced.
    #[n(2)]
    Key(#[n(0)] NodeId, #[n(1)] KeyStatus),
    #[n(3)]
    Approvers(#[n(0)] Approvers),
    #[n(4)]
    Setting(#[n(0)] SettingChange),
    #[n(5)]
    Payout(#[n(0)] Payout, #[n(1)] Vec<PayoutRow>),
    /// As [`Operation::ReturnPayout`](crate::Operation::ReturnPayout), with [`Payout::returned_after`].
    #[n(6)]
    Return(#[n(0)] String, #[n(1)] Vec<(u32, PayoutRow)>, #[n(2)] Option<u32>),
    /// The first key is replaced by the second one at the next settlement.
    #[n(7)]
    NextKey(#[n(0)] NodeId, #[n(1)] NodeId),
    /// A member that joined after the backup, with its former keys. It is out of the queue until it returns.
    #[n(8)]
    Member(#[n(0)] Join, #[n(1)] Vec<(NodeId, u64)>),
    #[n(9)]
    Removal(#[n(0)] NodeId),
    #[n(10)]
    Claim(#[n(0)] ClaimAgain),
    /// Earned points go back to the treasury.
    #[n(11)]
    Deduction(#[n(0)] NodeId, #[n(1)] Points),
    /// A wallet gets this balance. The treasury pays or takes the difference.
    #[n(12)]
    Wallet(#[n(0)] NodeId, #[n(1)] Points),
    #[n(13)]
    Maintenance(#[n(0)] NodeId, #[n(1)] Vec<Window>),
    #[n(14)]
    Retirement(#[n(0)] NodeId, #[n(1)] Retirement),
    #[n(15)]
    Class(#[n(0)] NodeId, #[n(1)] u32),
    #[n(16)]
    Endpoint(#[n(0)] NodeId, #[n(1)] Option<Endpoint>),
    /// An operator's ban, with its remaining rounds and its reason.
    #[n(17)]
    Ban(#[n(0)] NodeId, #[n(1)] u64, #[n(2)] String),
    #[n(18)]
    Lift(#[n(0)] NodeId),
    /// Differences that remain after all other steps.
    #[n(19)]
    Lost(#[n(0)] Vec<Difference>),
    #[n(20)]
    List(#[n(0)] ListChange),
    /// All labels that operators have set.
    #[n(21)]
    Labels(#[n(0)] NodeId, #[n(1)] Option<Labels>),
    /// A member gets earned points from the treasury.
    #[n(22)]
    Credit(#[n(0)] NodeId, #[n(1)] Points),
    /// A repeat of this compensation is refused. Its points come with the balances.
    #[n(23)]
    CompensationKey(#[n(0)] PaidKey),
    /// Stored for the next restore.
    #[n(24)]
    Branch(#[n(0)] Branch),
    /// Stored for the next restore.
    #[n(25)]
    Corrections(#[n(0)] Corrections),
    /// The sets of validators that followed the backup, and the records that they sealed.
    #[n(26)]
    Records(#[n(0)] RecordFacts),
    /// The first set of the new incarnation. Added one by one, the first validator could seal alone for that version.
    #[n(27)]
    Validators(#[n(0)] Vec<Validator>),
    /// A super of the earlier incarnation gets a permit that only its key can use.
    #[n(28)]
    Super(#[n(0)] Super),
    /// Sealed batches without their records, stored for validators that have missed the seal.
    #[n(29)]
    Seals(#[n(0)] Vec<SealedBatch>),
    /// These lines of compensations are not paid again. Their points come with the balances.
    #[n(30)]
    PaidLines(#[n(0)] Vec<PaidLine>),
    /// An earlier feature level may have paid any line up to this round.
    #[n(31)]
    UnknownLines(#[n(0)] RoundId),
    /// The reward slot gets these memories in place of its own. They are empty until their blocks follow.
    #[n(32)]
    MemoryLayouts(#[n(0)] Box<MemoryLayouts>),
    #[n(33)]
    MemoryBlock(#[n(0)] MemoryBlock),
    /// All windows that operators have declared for a member.
    #[n(34)]
    OperatorMaintenance(#[n(0)] NodeId, #[n(1)] Vec<OperatorWindow>),
    /// These sets get no tenure, because the changes that ended them may never have been committed.
    #[n(35)]
    OpenSets(#[n(0)] Vec<SetId>),
}

/// The claims of a member since the backup, as one.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ClaimAgain {
    #[n(0)]
    pub node: NodeId,
    /// The wallet.
    #[n(1)]
    pub to: NodeId,
    #[n(2)]
    pub points: Points,
    /// The member's last claim in the later state, which has the total of its claims.
    #[n(3)]
    pub last: Option<Box<LastClaim>>,
}
