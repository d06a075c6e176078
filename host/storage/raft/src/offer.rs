//! The leader's offer of a replica id to an empty super, and its answers. Protobuf calls it `Invite`.

use kernel::{ClusterId, NodeId};

use crate::open::OpenError;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReplicaOffer {
    /// The cluster that the super joins.
    pub(crate) cluster: ClusterId,
    /// The id of the replica.
    pub(crate) replica: u64,
    /// If `true`, the super only checks whether it already is that replica, and changes nothing.
    pub(crate) check_only: bool,
}

/// The answer of a super that accepts an offer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AcceptedOffer {
    /// Its display name.
    pub(crate) name: String,
    /// A random number of the process run. If two answers have different numbers, two processes use the same key.
    pub(crate) run: u64,
}

/// Why a super declines. The leader shows the message to the operator.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OfferError {
    #[error("{0} is not among the supers that its config names")]
    UnknownCaller(NodeId),
    #[error("its config says cluster.id = \"{configured}\", the group is {group}")]
    OtherCluster { configured: String, group: ClusterId },
    #[error("this super is replica {replica} of {cluster}; to add it elsewhere, stop it and give it an empty data_dir")]
    AlreadyReplica { replica: u64, cluster: ClusterId },
    #[error("this super was invited as replica {replica} of {cluster}")]
    OtherOffer { replica: u64, cluster: ClusterId },
    #[error("this super belongs to no group yet")]
    NoOffer,
    #[error("this replica is starting; retry")]
    Starting,
    #[error(transparent)]
    Files(#[from] OpenError),
}
