//! Approvers, and the approvals that a change has.

use api::approvals::{ApprovalsView, ApproverView, ApproversView, ChangeRequestView};
use kernel::model::approvals::{Approver, Approvers, ChangeRequest};
use kernel::model::policies::PolicyRow;
use kernel::{Digest, NodeId, State};

/// Describes a request with the approvals that count; `None` if the cluster has no approvers.
pub fn change_request_view(request: &ChangeRequest, state: &State) -> Option<ChangeRequestView> {
    let ChangeRequest { number, lines, expires_ms, approvals } = request;
    let void = state.void_cause(request).map(|cause| cause.to_string());
    let mut approvals = approvals_among(approvals, state.approvers()?);
    approvals.approved &= void.is_none();
    Some(ChangeRequestView { number: *number, change: lines.clone(), expires_ms: *expires_ms, approvals, void })
}

/// Reads the approvers from the state.
pub fn approvers_view(state: &State) -> ApproversView {
    let approvers = state.approvers();
    ApproversView {
        threshold: approvers.map_or(0, |approvers| approvers.threshold),
        keys: approvers.iter().flat_map(|approvers| &approvers.keys).map(Into::into).collect(),
        next_version: state.next_approvers_version(),
        require: approvers.iter().flat_map(|it| it.scopes()).map(|scope| scope.name().into()).collect(),
        requests: state
            .change_requests(state.clock.stamp_ms)
            .filter_map(|request| change_request_view(request, state))
            .collect(),
    }
}

/// The approvals of a policy, which need not be staged; `None` if policies need no approval.
pub fn approvals_view(policy: &Digest, state: &State) -> Option<ApprovalsView> {
    let keys: Vec<NodeId> = state.policies.get(policy).into_iter().flat_map(PolicyRow::approvals).collect();
    Some(approvals_among(&keys, state.approvers()?))
}

fn approvals_among(keys: &[NodeId], approvers: &Approvers) -> ApprovalsView {
    let has_signed = |approver: &&Approver| keys.contains(&approver.key);
    let signed: Vec<ApproverView> = approvers.keys.iter().filter(has_signed).map(Into::into).collect();
    ApprovalsView {
        approved: approvers.shortfall(keys.iter().copied()).is_none(),
        threshold: approvers.threshold,
        signed,
        missing: approvers.keys.iter().filter(|approver| !has_signed(approver)).map(Into::into).collect(),
    }
}
