//! The checks of services, and the pool of those that work.

mod pool;
mod results;
mod service;

use kernel::NodeId;

use crate::change::Reason;
use crate::operation::operations;

pub use pool::*;
pub use results::*;
pub use service::*;

operations! {
    /// Returns the checked endpoints that may get traffic, all in one response.
    ///
    /// The `ETag` covers the members, `state`, `old` and `transport`, but not the round. In every format, the header
    /// `Pingward-Pool` has the `state`. A super that is cut off answers `no_leader`, or with `read=local` a `stale` list.
    Pool = get "/v1/pool", Read => 200 PoolAnswer
        [content((PoolAnswer = "application/json"), (String = "text/plain"))],
        "pool" in "read"
        [params(("If-None-Match" = Option<String>, Header, description = "Tag of an earlier read; gives 304 if nothing changed since"))],
        304 "nothing changed since the read with this tag";

    /// Checks a member's service at once, and updates its place in the pool.
    ///
    /// The check changes neither pay nor strikes, and ends no ban or suspension. A failed check has the status 200 too.
    /// Each super allows 6 checks a minute for each of 256 members.
    CheckNode(NodeId) = post "/v1/nodes/{node}/check", Operator => 200 NodeChecked,
        "check_node" in "operator"
        [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"),
        ("Idempotency-Key" = Option<String>, Header, description = "Ignored: a repeated request checks again"))],
        409 "cannot_check", 429 "too_many_checks";

    /// Approves the endpoint at which supers check a member, and which the pool publishes.
    ///
    /// It replaces the service that the follower declares at its own address. Each super still applies its own rules for
    /// networks and ports. The member is out of the pool until it has passed a check there.
    ApproveEndpoint(NodeId) = put "/v1/nodes/{node}/endpoint", Admin, EndpointBody => 200 ApprovedEndpoint,
        "approve_endpoint" in "operator"
        [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))], 409 "endpoint_taken";

    /// Withdraws the approval of a member's endpoint.
    ///
    /// Supers then check the service that the follower declares, at the address from which it connects.
    WithdrawEndpoint(NodeId) = delete "/v1/nodes/{node}/endpoint", Admin, Reason => 200 ApprovedEndpoint,
        "withdraw_endpoint" in "operator"
        [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))];
}
