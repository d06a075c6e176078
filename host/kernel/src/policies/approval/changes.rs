//! Approvals of changes other than policies: compensations, payouts and settings.
//!
//! An operation that lacks approvals is refused, and leaves a numbered request that describes it in plain words. Approvers
//! sign the number and the words. The same operation then passes once.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::words::Words;
use super::{Approval, ApprovalError, Scope};
use crate::base::limits::{APPROVAL_MS, CHANGE_REQUESTS};
use crate::operator::operate::Decision;
use crate::operator::properties::Consent;
use crate::points::receipts::content_digest;
use crate::{
    AuthMethod, ChangeLogEntry, ChangeSubject, Digest, Effects, FeatureLevel, Mode, NodeId, Operation, Rejection,
    Reply, State,
};

/// A change that an operator has asked for, and that waits for approvals or for its repetition.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeRequest {
    /// The log index at which it was opened, so that no later request has the same number.
    #[n(0)]
    pub number: u64,
    /// The change in plain words: a summary, then the details.
    #[n(1)]
    pub lines: Vec<String>,
    /// Ms since 1970.
    #[n(2)]
    pub expires_ms: u64,
    /// The keys that have approved it. Only those that are still approvers count.
    #[n(3)]
    pub approvals: Vec<NodeId>,
}

/// The [`Approval::subject`] of a request.
pub fn request_digest(number: u64, lines: &[String]) -> Digest {
    content_digest(&(number, lines))
}

impl ChangeRequest {
    fn is_subject_of(&self, approval: &Approval) -> bool {
        request_digest(self.number, &self.lines) == approval.subject
    }

    fn summary(&self) -> String {
        self.lines.first().cloned().unwrap_or_default()
    }
}

impl State {
    /// The requests that are open at a time, oldest first.
    pub fn change_requests(&self, now_ms: u64) -> impl Iterator<Item = &ChangeRequest> {
        self.meta.change_requests.iter().flatten().filter(move |request| now_ms < request.expires_ms)
    }

    /// Checks that a super may be admitted by this method. The admin socket of a super can remove the approvers, so a token
    /// must not get one.
    pub fn check_admits_supers(&self, by: AuthMethod) -> Result<(), Rejection> {
        if by == AuthMethod::Token && self.approvers().is_some() && self.has_level(FeatureLevel::SIX) {
            return Err(Rejection::Approval(ApprovalError::SuperByToken));
        }
        Ok(())
    }

    /// Checks the [`Consent`] that an operation needs, and opens a request if approvals are missing. Returns the number of the
    /// request that the operation uses up.
    pub(crate) fn require_consent(
        &mut self,
        operation: &Operation,
        decision: Decision<'_>,
        fx: &mut Effects,
    ) -> Result<Option<u64>, Rejection> {
        let scope = match operation.properties().consent {
            // A simulation gets only the operations that the real cluster has accepted.
            Consent::Approvers(scope) if fx.mode != Mode::Simulated && self.needs_approval(scope) => scope,
            Consent::Socket if decision.by != AuthMethod::Socket => {
                return Err(Rejection::Approval(ApprovalError::NeedsSocket));
            }
            Consent::AdmitsSuper => return self.check_admits_supers(decision.by).map(|()| None),
            Consent::Nobody | Consent::Socket | Consent::Approvers(_) => return Ok(None),
        };
        let Some(Words { binding, estimate }) = self.describe_change(operation)? else { return Ok(None) };
        let open = self.change_requests(decision.now_ms).find(|request| request.lines.starts_with(&binding)).cloned();
        let request = open.unwrap_or_else(|| self.open_request([binding, estimate].concat(), decision, fx));
        let missing = self.approvers().and_then(|approvers| approvers.shortfall(request.approvals.iter().copied()));
        let Some((signed, needed, missing)) = missing else { return Ok(Some(request.number)) };
        Err(Rejection::Approval(ApprovalError::Requested { scope, number: request.number, signed, needed, missing }))
    }

    fn needs_approval(&self, scope: Scope) -> bool {
        self.approvers().is_some_and(|approvers| approvers.scopes().contains(&scope))
    }

    fn open_request(&mut self, lines: Vec<String>, decision: Decision<'_>, fx: &mut Effects) -> ChangeRequest {
        let expires_ms = decision.now_ms.saturating_add(APPROVAL_MS);
        let request = ChangeRequest { number: fx.index.0, lines, expires_ms, approvals: Vec::new() };
        let all = self.meta.change_requests.get_or_insert_default();
        all.retain(|other| decision.now_ms < other.expires_ms);
        if all.len() >= CHANGE_REQUESTS {
            // Requests without signatures go first, so that a flood of new ones leaves the others alone.
            let weakest = all.iter().map(|other| (other.approvals.len(), other.number)).min();
            all.retain(|other| Some((other.approvals.len(), other.number)) != weakest);
        }
        all.push(request.clone());
        decision.log_change(ChangeSubject::RequestOpened(request.number), String::new(), request.summary(), fx);
        request
    }

    pub(crate) fn close_request(&mut self, number: u64) {
        self.meta.change_requests.take_if(|all| {
            all.retain(|request| request.number != number);
            all.is_empty()
        });
    }

    /// The request that an approval is for.
    pub fn approved_request(&self, approval: &Approval) -> Result<&ChangeRequest, Rejection> {
        let mut open = self.change_requests(self.meta.stamp_ms.max(approval.now_ms));
        open.find(|request| request.is_subject_of(approval)).ok_or(Rejection::Approval(ApprovalError::UnknownRequest))
    }

    pub(super) fn approve_change(&mut self, approval: &Approval, fx: &mut Effects) -> Result<Reply, Rejection> {
        let request = self.meta.change_requests.iter_mut().flatten().find(|request| request.is_subject_of(approval));
        let (Some(approvers), Some(request)) = (&self.meta.approvers, request) else {
            return Err(Rejection::Approval(ApprovalError::UnknownRequest));
        };
        let (keys, names) = approvers.add_signers(request.approvals.iter().copied(), &approval.proof);
        request.approvals = keys;
        let line =
            ChangeLogEntry::new(ChangeSubject::RequestApproved(request.number), String::new(), request.summary());
        fx.add_change(ChangeLogEntry { now_ms: self.meta.stamp_ms, reason: format!("by {names}"), ..line });
        Ok(Reply::Done)
    }
}
