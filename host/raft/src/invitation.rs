//! Why a super declines the invitation into a group. The leader shows the message to the operator.

use kernel::base::id::{ClusterId, NodeId};

use crate::open::OpenError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum InvitationError {
    #[error("{0} is not among the supers that its config names")]
    UnknownCaller(NodeId),
    #[error("its config says cluster.id = \"{configured}\", the group is {group}")]
    OtherCluster { configured: String, group: ClusterId },
    #[error("this super is replica {replica} of {cluster}; to add it elsewhere, stop it and give it an empty data_dir")]
    AlreadyReplica { replica: u64, cluster: ClusterId },
    #[error("this super was invited as replica {replica} of {cluster}")]
    OtherInvitation { replica: u64, cluster: ClusterId },
    #[error("this super belongs to no group yet")]
    NotInvited,
    #[error("this replica is starting; retry")]
    Starting,
    #[error(transparent)]
    Files(#[from] OpenError),
}
