//! Large data that belongs to an entry of the meta row. Every command writes that row, so such data has a table of its own.

use minicbor::{Decode, Encode};

use crate::Operation;
use crate::model::points::{PaidKey, PaidLine, Payout, PayoutRow};
use crate::model::records::SealedBatch;
use crate::model::restore::{Branch, Corrections, Difference};

/// A row of the table. There are none below feature level 7.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Attachment {
    /// The operation that a request for approvals describes, unless it closes a payout.
    #[n(0)]
    Change(#[n(0)] Box<Operation>),
    /// The payout that a request for approvals shows.
    #[n(1)]
    Close(#[n(0)] Box<Payout>, #[n(1)] Vec<PayoutRow>),
    /// A part of the report of the last restore.
    #[n(2)]
    Differences(#[n(0)] Vec<Difference>),
    /// The points of an earlier incarnation. From feature level 8 on.
    #[n(3)]
    Branch(#[n(0)] Branch),
    /// From feature level 8 on.
    #[n(4)]
    Corrections(#[n(0)] Corrections),
    /// The latest sealed batches of earlier incarnations, without their records. From feature level 10 on.
    #[n(5)]
    Seals(#[n(0)] Vec<SealedBatch>),
    /// The shortened keys of paid compensations, in the order of their rounds. From feature level 10 on.
    #[n(6)]
    PaidKeys(#[n(0)] Vec<PaidKey>),
    /// Ascending. From feature level 11 on.
    #[n(7)]
    PaidLines(#[n(0)] Vec<PaidLine>),
}
