//! The approvers, and the changes that wait for them.

use super::{Part, remove_from};
use crate::NodeId;
use crate::model::approvals::{Approvers, ChangeRequest};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Approvals {
    /// `None` until policies first need approval.
    pub approvers: Option<Approvers>,
    /// The changes that wait for approvals, oldest first; `None` if there are none, as always before `Feature::ChangeApprovals`.
    pub requests: Option<Vec<ChangeRequest>>,
}

impl Part<Approvals> {
    /// Returns the former approvers.
    pub(crate) fn replace_approvers(&mut self, approvers: Approvers) -> Approvers {
        self.0.approvers.replace(approvers).unwrap_or_default()
    }

    pub(crate) fn open_request(&mut self, request: ChangeRequest) {
        self.0.requests.get_or_insert_default().push(request);
    }

    pub(crate) fn note_signers(&mut self, number: u64, signers: Vec<NodeId>) {
        if let Some(request) = self.0.requests.iter_mut().flatten().find(|request| request.number == number) {
            request.approvals = signers;
        }
    }

    pub(crate) fn close_request(&mut self, number: u64) {
        remove_from(&mut self.0.requests, |request| request.number == number);
    }

    /// Returns the closed requests.
    pub(crate) fn close_all_requests(&mut self) -> Vec<ChangeRequest> {
        self.0.requests.take().unwrap_or_default()
    }
}
