//! Accounts and wallets.

use core::fmt;

use minicbor::{Decode, Encode};

use super::receipts::Receipts;
use crate::model::members::{FormerMember, KeyStatus};
use crate::{Digest, NodeId, Points, Transferred};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Account {
    /// Issues points. Its balance is the negative sum of all other accounts.
    #[n(0)]
    Treasury,
    /// Points that a member has earned and not claimed.
    #[n(1)]
    Earned(#[n(0)] NodeId),
    /// Points in the wallet of a key.
    #[n(2)]
    Wallet(#[n(0)] NodeId),
    /// Points that payouts have taken out of the cluster. They leave this account only by a return.
    #[n(3)]
    Paid,
}

impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Treasury => f.write_str("treasury"),
            Self::Earned(node) => write!(f, "earned:{node}"),
            Self::Wallet(key) => write!(f, "wallet:{key}"),
            Self::Paid => f.write_str("paid"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Wallet {
    /// Points in the wallet, never below zero.
    #[n(0)]
    pub balance: Points,
    /// When it became empty, ms since 1970. The wallet is dropped a day later.
    #[n(1)]
    pub empty_since_ms: Option<u64>,
    #[n(2)]
    #[cbor(default)]
    pub transfer: Option<LastTransfer>,
    /// Set if the key belonged to a retired member that is removed: the time of its retirement, ms since 1970.
    #[n(3)]
    pub retired_ms: Option<u64>,
    /// Set if the key is admitted, expelled or replaced. The wallet then stays even if it is empty.
    #[n(4)]
    pub status: Option<Box<KeyStatus>>,
    /// Set if the key was that of a member that is removed. From feature level 6 on.
    #[n(5)]
    pub former: Option<Box<FormerMember>>,
}

/// The last transfer of a wallet, with its answer for retries.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LastTransfer {
    /// Its sequence number.
    #[n(0)]
    pub sequence: u64,
    /// SHA-256 of its payload.
    #[n(1)]
    pub digest: Digest,
    #[n(2)]
    pub answer: Transferred,
    /// When it expires, ms since 1970. The wallet is stored until then, so that the transfer cannot be repeated.
    #[n(3)]
    pub expires_ms: u64,
    /// The wallet that was credited; `None` in rows that are older than feature level 1.
    #[n(4)]
    pub to: Option<NodeId>,
    /// The digests and answers of the latest transfers.
    #[n(5)]
    pub receipts: Option<Receipts<(Digest, Transferred)>>,
}
