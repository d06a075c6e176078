//! What needs approvals, and what has them.

use crate::model::access::Attachment;
use crate::model::approvals::{Approvers, ChangeRequest, Scope};
use crate::model::points::{Payout, PayoutRow};
use crate::model::policies::PolicyRow;
use crate::{Digest, LogIndex, Rejection, State};

impl State {
    /// The approvers; `None` if policies need no approval.
    pub fn approvers(&self) -> Option<&Approvers> {
        self.approvals.approvers.as_ref().filter(|approvers| approvers.threshold > 0)
    }

    /// Checks that a policy may become active.
    pub fn check_approved(&self, policy: &Digest) -> Result<(), Rejection> {
        let approvals = self.policies.get(policy).into_iter().flat_map(PolicyRow::approvals);
        self.approvers().map_or(Ok(()), |approvers| approvers.check_signed(approvals))
    }

    /// The requests that are open at a time, oldest first.
    pub fn change_requests(&self, now_ms: u64) -> impl Iterator<Item = &ChangeRequest> {
        self.approvals.requests.iter().flatten().filter(move |request| now_ms < request.expires_ms)
    }

    pub(crate) fn attachment_of(&self, request: &ChangeRequest) -> Option<&Attachment> {
        self.attachments.get(&LogIndex(request.number)).map(|attachment| &**attachment)
    }

    /// The payout that a request would close, as it was planned when the request was opened.
    pub fn shown_payout(&self, request: &ChangeRequest) -> Option<(&Payout, &[PayoutRow])> {
        if let Attachment::Close(payout, rows) = self.attachment_of(request)? { Some((payout, rows)) } else { None }
    }

    pub(crate) fn needs_approval(&self, scope: Scope) -> bool {
        self.approvers().is_some_and(|approvers| approvers.scopes().contains(&scope))
    }
}
