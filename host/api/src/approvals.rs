//! The keys that must approve policies and other changes, and their approvals.

mod approvers;

use crate::change::Reason;
use crate::envelope::Envelope;
use crate::operation::operations;

pub use approvers::*;

operations! {
    /// Returns the approvers, what they must sign, and the changes that wait for them.
    ///
    /// In a private network, an approver's key may read this too.
    Approvers = get "/v1/approvers", Own => 200 ApproversView,
        "approvers" in "read";

    /// Replaces the keys that approve policies.
    ///
    /// This needs an admin, and as many signatures of current approvers as a policy needs. The first list needs those of its
    /// own keys. Active policies stay; a scheduled one is cancelled if it lacks approvals when it is due.
    SetApprovers = put "/v1/approvers", Admin, SetApprovers
        [description = "The payload is an ApproversPayload, type application/vnd.pingward.approvers+json"]
        => 200 ApproversView,
        "set_approvers" in "operator", 409 "not_approved, stale_approvers";

    /// Removes the approvers without their signatures, for a list that is wrong or whose keys are lost.
    ///
    /// Only the admin socket may ask for this. The next list counts as a first one.
    ResetApprovers = delete "/v1/approvers", Admin, Reason => 200 ApproversView,
        "reset_approvers" in "operator", 403 "needs_socket";

    /// Returns a change that waits for approvals. For a payout, it has the preview with all rows.
    ///
    /// An approver's key may read this also in a private network, and sees hidden payout addresses.
    ChangeRequest(u64) = get "/v1/change-requests/{number}", Own => 200 ChangeRequestDetail,
        "change_request" in "read" [params(("number" = u64, Path, description = "The number of the request"))],
        404 "unknown_request";

    /// Approves a staged policy in the name of each signer.
    ///
    /// Approvers can sign one envelope together, or send one each. Repeating an approval changes nothing.
    ApprovePolicy = post "/v1/approvals", Public, Envelope
        [description = "The payload is an ApprovalPayload, type application/vnd.pingward.approval+json"]
        => 200 PolicyApproved,
        "approve_policy" in "signed"
        [params(("Idempotency-Key" = Option<String>, Header, description = "Ignored: a repeated approval changes nothing"))],
        403 "not_an_approver", 404 "unknown_policy";

    /// Approves a request in the name of each signer.
    ///
    /// A change that lacks approvals is refused with `not_approved` and the number of its `request`. With enough approvals, the
    /// same change passes once.
    ApproveChange = post "/v1/change-approvals", Public, Envelope
        [description = "The payload is a ChangeApprovalPayload, type application/vnd.pingward.change-approval+json"]
        => 200 ChangeRequestView,
        "approve_change" in "signed"
        [params(("Idempotency-Key" = Option<String>, Header, description = "Ignored: a repeated approval changes nothing"))],
        403 "not_an_approver", 404 "unknown_request";
}
