//! The contents of a hello, and the reasons for rejecting one.

use super::admission::AdmissionError;
use crate::{Genesis, Join, RoundId};

/// A hello, with data that the receiving super adds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The requested join.
    pub join: Join,
    /// The cluster that the node wants to join: `id#genesis`, or only the id on its first contact.
    pub cluster: String,
    /// The source port that the super sees.
    pub source_port: u16,
    /// Whether a node with another key is connected from the same address and port.
    pub port_taken: bool,
    /// Set if the super is shedding load: retry after this time, ms.
    pub busy_ms: Option<u64>,
    /// Whether the super advertises a loopback address.
    pub advertises_loopback: bool,
}

/// Why a hello is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HelloRejection {
    /// The hello names another cluster, or an earlier incarnation of this one.
    WrongCluster {
        /// The name of this cluster.
        ours: String,
        /// If the hello names another incarnation with this cluster's id: all earlier ones, latest last; otherwise empty.
        /// A node that belongs to one of them, or descends from one, may follow the cluster into this incarnation.
        ancestors: Vec<Genesis>,
    },
    /// The node's protocol version is not accepted.
    Outdated {
        /// The accepted versions.
        accept: String,
    },
    /// The node is banned.
    Banned {
        /// Last round of the ban.
        until: RoundId,
        /// Estimated end of that round, ms since 1970.
        until_ms: u64,
        /// Reason of the ban.
        reason: String,
    },
    /// The node does not connect from the port that it declares.
    PortMismatch {
        /// Port in the hello.
        declared: u16,
        /// Source port that the super sees.
        seen: u16,
    },
    /// Another connected node has that address and port.
    PortTaken,
    /// The super is full, is shedding load, or takes no part in rounds, for example because there is no leader.
    Busy {
        /// Retry after this time, ms.
        retry_ms: u64,
    },
    /// The queue, the table of members or the network group is at capacity.
    Full {
        /// What is full, with its limit.
        what: String,
        /// Retry after this time, ms.
        retry_ms: u64,
    },
    /// Too many joins in this round, or this member has sent too many hellos with changed data.
    SlowDown {
        /// Retry after this time, ms.
        retry_ms: u64,
    },
    /// The key belongs to a super or a validator.
    WrongRole,
    /// Another machine is connected with the same key and answers pings.
    SameKey {
        /// The other machine's `ip:port`.
        from: String,
    },
    /// The hello has an invalid text.
    Malformed {
        /// The invalid field and how to correct it.
        what: String,
    },
    /// The owner has retired the node.
    Retired,
    /// The key may not be a member.
    NotAdmitted(AdmissionError),
}

impl HelloRejection {
    /// Every value of [`Self::code`].
    pub const CODES: [&'static str; 17] = [
        "wrong_cluster",
        "outdated",
        "banned",
        "port_mismatch",
        "port_taken",
        "busy",
        "full",
        "slow_down",
        "wrong_role",
        "same_key",
        "retired",
        "not_invited",
        "unknown_invitation",
        "used_invitation",
        "expelled",
        "key_replaced",
        "malformed",
    ];

    /// How long a member's absence is excused after this rejection, ms, so that it gets no strikes for a fault of the
    /// super. 0 if the member caused the rejection.
    pub const fn excused_ms(&self, interval_ms: u64) -> u64 {
        let retry_ms = match self {
            Self::Busy { retry_ms } | Self::SlowDown { retry_ms } | Self::Full { retry_ms, .. } => *retry_ms,
            Self::WrongCluster { .. } => interval_ms,
            Self::Outdated { .. }
            | Self::Banned { .. }
            | Self::PortMismatch { .. }
            | Self::PortTaken
            | Self::WrongRole
            | Self::SameKey { .. }
            | Self::Retired
            | Self::NotAdmitted(_)
            | Self::Malformed { .. } => return 0,
        };
        // Followers wait up to a tenth longer, so that they do not all return at once. After that, a super pings them
        // within two intervals.
        retry_ms.saturating_add(retry_ms / 10).saturating_add(2 * interval_ms)
    }

    /// Whether a super that lags may refuse a node that the cluster admits.
    pub const fn may_be_stale(&self) -> bool {
        matches!(self, Self::NotAdmitted(AdmissionError::NotInvited | AdmissionError::UnknownInvitation))
    }

    /// The error code in messages, metrics and the API.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::WrongCluster { .. } => "wrong_cluster",
            Self::Outdated { .. } => "outdated",
            Self::Banned { .. } => "banned",
            Self::PortMismatch { .. } => "port_mismatch",
            Self::PortTaken => "port_taken",
            Self::Busy { .. } => "busy",
            Self::Full { .. } => "full",
            Self::SlowDown { .. } => "slow_down",
            Self::WrongRole => "wrong_role",
            Self::SameKey { .. } => "same_key",
            Self::Retired => "retired",
            Self::NotAdmitted(error) => error.code(),
            Self::Malformed { .. } => "malformed",
        }
    }
}

/// Why a follower sends a hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    /// It wants to attach, and says no more. The intent is optional for people who write their own follower.
    Attach,
    /// It wants to attach, and has no super.
    First,
    /// It wants to attach, and has another super.
    Additional,
    /// It is stopping, and the hello is its goodbye. Attaching first would cancel an earlier attempt that took effect.
    Leave,
}
