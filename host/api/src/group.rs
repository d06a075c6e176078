//! The group of supers.

mod supers;

use kernel::NodeId;

use crate::operation::operations;

pub use supers::*;

operations! {
    /// Lists the supers of the group: voters, leader and replication state.
    ///
    /// Fields that only the leader knows are null on other supers.
    Supers = get "/v1/cluster/members", Auditor => 200 Members,
        "cluster_members" in "cluster";

    /// Adds a super as a learner.
    ///
    /// The super must be running and empty, and its config must name supers of the group. If a member of the group moved to
    /// another address with its disk, only its address changes. In a cluster with approvers, a new super needs the admin socket.
    AddSuper = post "/v1/cluster/members", Admin, AddBody => 201 MemberChanged,
        "add_super" in "cluster", 409 "already_member, group_full, group_busy, unreachable, invitation";

    /// Returns a digest of this super's replicated state, to compare with other supers at the same log index.
    ClusterState = get "/v1/cluster/state", Auditor => 200 Agreed,
        "state" in "cluster";

    /// Removes a super from the group.
    ///
    /// If the key has two replicas, the older one is removed.
    RemoveSuper(NodeId) = delete "/v1/cluster/members/{node}", Admin, RemoveBody => 200 MemberChanged,
        "remove_super" in "cluster"
        [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))], 404 "unknown_member",
        409 "quorum: a majority of the remaining voters does not answer; group_busy";

    /// Makes a learner a voter.
    ///
    /// The request waits up to 10 s until the learner has caught up with the log and keeps up. Otherwise it is rejected as
    /// `not_caught_up`. The new voter gets the lowest free seat.
    PromoteSuper(NodeId) = post "/v1/cluster/members/{node}/promote", Admin => 200 MemberChanged,
        "promote" in "cluster"
        [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))], 404 "unknown_member",
        409 "already_member, not_caught_up, unreachable, quorum, group_full, group_busy";
}
