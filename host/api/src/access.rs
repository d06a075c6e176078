//! Who may join the cluster, and who may operate it.

mod operators;
mod permits;

use crate::change::{Changed, Reason};
use crate::operation::operations;

pub use operators::*;
pub use permits::*;

operations! {
    /// Lists the permits of join tokens, including invitations.
    Permits = get "/v1/permits", Auditor => 200 Permits,
        "list_permits" in "cluster";

    /// Lets one node that knows a secret become a super or a validator, or invites followers.
    ///
    /// `pingward token create` calls this route, and puts the secret into a join token. The role `operator` is enough
    /// for an invitation without an endpoint; all other permits need `admin`.
    IssuePermit = post "/v1/permits", Operator, IssuePermit => 200 Changed,
        "issue_permit" in "cluster";

    /// Revokes a permit.
    ///
    /// A node that has joined with it stays. The permit of a super or a validator needs the role `admin`.
    RevokePermit = post "/v1/permits/revoke", Operator, RevokePermit => 200 Changed,
        "revoke_permit" in "cluster", 409 "no_permit";

    /// Lists the named operators, also those whose tokens have expired.
    Operators = get "/v1/operators", Auditor => 200 Operators,
        "operators" in "operator";

    /// Adds a named operator, whose token is valid on all supers.
    ///
    /// `pingward operators add` creates the token and calls this route. The name of an expired token is free again.
    /// The new token expires no later than the named token that adds it.
    ///
    /// An admin who sends their own name and role renews their token, for at most as long a time as the old one had.
    AddOperator = post "/v1/operators", Admin, AddOperator => 201 OperatorView,
        "add_operator" in "operator", 409 "operator_exists";

    /// Revokes an operator's token on all supers, and frees the name.
    ///
    /// The operators and the join tokens for supers and validators that stem from it end too. `changed` counts the operators.
    RevokeOperator(String) = delete "/v1/operators/{name}", Admin, Reason => 200 Changed,
        "revoke_operator" in "operator" [params(("name" = String, Path, description = "Name of the operator"))],
        404 "unknown_operator";

    /// Returns the name and the role of the client.
    ///
    /// Anybody may ask, also if reads need a token. So the answer also has the cluster and its time, which signed requests
    /// contain. A token that is wrong, revoked or expired gives 401.
    WhoAmI = get "/v1/whoami", Public => 200 Identity,
        "whoami" in "read", 401 "bad_token";
}
