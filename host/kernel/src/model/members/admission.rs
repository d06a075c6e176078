//! Invitations, the terms of an admission, and the status of a key.

use core::fmt;

use minicbor::{Decode, Encode};

use super::owner::key::OwnerKey;
use crate::NodeId;
use crate::model::checks::Endpoint;
use crate::model::points::PayoutAddress;

/// The values of `cluster.admission`, the strictest last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AdmissionMode {
    Open,
    /// Like `Invited`, except that a follower on loopback needs no invitation at a super that advertises loopback.
    Local,
    Invited,
}

impl AdmissionMode {
    /// The names in the order of their stored numbers.
    pub const NAMES: [&str; 3] = ["open", "invited", "local"];

    pub(crate) const fn from_number(number: u64) -> Self {
        match number {
            0 => Self::Open,
            2 => Self::Local,
            _ => Self::Invited,
        }
    }

    /// Whether a follower that connects over loopback needs no invitation.
    ///
    /// A super that advertises another address expects other machines. A tunnel or a proxy may lead them to its loopback
    /// address.
    pub fn admits_loopback(self, advertises_loopback: bool) -> bool {
        self == Self::Open || self == Self::Local && advertises_loopback
    }
}

/// What a new member gets with its admission.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Terms {
    #[n(0)]
    pub class: u32,
    /// The key that owns its points.
    #[n(1)]
    pub owner: Option<NodeId>,
    /// The approved endpoint of its service.
    #[n(2)]
    pub endpoint: Option<Endpoint>,
}

impl Terms {
    pub(crate) fn describe(&self) -> String {
        let class = (self.class != 0).then(|| format!(", class {}", self.class));
        let owner = self.owner.map(|owner| format!(", owner {owner}"));
        let endpoint = self.endpoint.as_ref().map(|endpoint| format!(", endpoint {endpoint}"));
        [class, owner, endpoint].into_iter().flatten().collect()
    }
}

/// The part of a [`Permit`](crate::model::access::Permit) that only those for followers have.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Invitation {
    /// Number of keys that it admits.
    #[n(0)]
    pub uses: u32,
    /// Number of keys that have joined with it.
    #[n(1)]
    pub used: u32,
    #[n(2)]
    pub terms: Terms,
}

/// A decision about a key. It is stored in the key's wallet, which outlives a member.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum KeyStatus {
    /// An operator has admitted the key, and it has not joined yet.
    #[n(0)]
    Admitted(#[n(0)] Terms),
    /// An operator has expelled the key.
    #[n(1)]
    Expelled {
        /// Ms since 1970.
        #[n(0)]
        time_ms: u64,
        #[n(1)]
        reason: String,
    },
    /// The owner has replaced the key.
    #[n(2)]
    Replaced {
        /// Ms since 1970.
        #[n(0)]
        time_ms: u64,
        /// The member's next key.
        #[n(1)]
        by: NodeId,
    },
}

/// What stays of a removed member, in the wallet of its key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FormerMember {
    /// Ms since 1970.
    #[n(0)]
    pub removed_ms: u64,
    /// `None` if its own key owned its points.
    #[n(1)]
    pub owner: Option<OwnerKey>,
    #[n(2)]
    pub payout_address: Option<PayoutAddress>,
}

/// Why a key may not be a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AdmissionError {
    /// The network is closed, and the key has no invitation.
    #[n(0)]
    NotInvited,
    /// The invitation has expired, was revoked or was never issued.
    #[n(1)]
    UnknownInvitation,
    /// As many keys as the invitation admits have used it.
    #[n(2)]
    UsedInvitation,
    #[n(3)]
    Expelled,
    /// The owner has replaced the key by this one.
    #[n(4)]
    Replaced(#[n(0)] NodeId),
}

impl AdmissionError {
    /// The error code in messages, metrics and the API.
    pub const fn code(self) -> &'static str {
        match self {
            Self::NotInvited => "not_invited",
            Self::UnknownInvitation => "unknown_invitation",
            Self::UsedInvitation => "used_invitation",
            Self::Expelled => "expelled",
            Self::Replaced(_) => "key_replaced",
        }
    }
}

impl fmt::Display for AdmissionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotInvited => {
                f.write_str("this network admits only invited nodes; ask its operator for a join token")
            }
            Self::UnknownInvitation => {
                f.write_str("the invitation has expired or was revoked; ask the operator for a new one")
            }
            Self::UsedInvitation => f.write_str("the invitation is used up; ask the operator for a new one"),
            Self::Expelled => f.write_str("an operator has expelled this key permanently"),
            Self::Replaced(by) => write!(f, "the owner has replaced this key; run the node with the key {by}"),
        }
    }
}
