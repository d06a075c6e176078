//! Approvals of changes other than policies: compensations, payouts and settings.
//!
//! An operation that lacks approvals is refused, and leaves a numbered request that describes it in plain words. Approvers
//! sign the number and the words. The same operation then passes once. A request whose operation would get other words is void.

use super::words::{CLOSE_SUMMARY, Words};
use crate::base::limits::{APPROVAL_MS, CHANGE_REQUESTS};
use crate::model::access::Attachment;
use crate::model::approvals::{Approval, ApprovalError, ChangeRequest, Scope};
use crate::model::operation_properties::Consent;
use crate::{
    AuthMethod, ChangeLogEntry, ChangeSubject, Decision, Effects, Feature, LogIndex, Mode, Operation, Rejection, Reply,
    SettingChange, State,
};

/// Why no operation can use a request any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Void {
    /// It closes a payout, and another one was closed since.
    OtherPayout,
    /// It closes a payout, and is older than feature level 7, so its rows are not stored.
    NoRows,
    /// What it would change is no longer as it describes.
    Outdated,
}

impl core::fmt::Display for Void {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(match self {
            Self::OtherPayout => "another payout was closed since",
            Self::NoRows => "it was made before the supers were upgraded",
            Self::Outdated => "what it describes has changed since",
        })
    }
}

impl State {
    /// `None` if the request can still be used, or if that is unknown because it is older than feature level 7.
    pub fn void_cause(&self, request: &ChangeRequest) -> Option<Void> {
        match self.attachment_of(request) {
            Some(Attachment::Close(payout, _)) if self.is_next_payout(payout) => None,
            Some(Attachment::Close(..)) => Some(Void::OtherPayout),
            Some(Attachment::Change(operation)) => match self.describe_change(operation) {
                Ok(Some(words)) if request.lines.starts_with(&words.binding) => None,
                Ok(_) | Err(_) => Some(Void::Outdated),
            },
            Some(
                Attachment::Differences(_)
                | Attachment::Branch(_)
                | Attachment::Corrections(_)
                | Attachment::Seals(_)
                | Attachment::PaidKeys(_)
                | Attachment::PaidLines(_),
            )
            | None => {
                let lacks_rows = self.has(Feature::RequestAttachments) && request.summary().starts_with(CLOSE_SUMMARY);
                if lacks_rows { Some(Void::NoRows) } else { None }
            }
        }
    }

    /// Checks that a super may be admitted by this method. The admin socket of a super can remove the approvers, so a token
    /// must not get one.
    pub fn check_admits_supers(&self, by: AuthMethod) -> Result<(), Rejection> {
        if by == AuthMethod::Token && self.approvers().is_some() && self.has(Feature::NoSuperByToken) {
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
        effects: &mut Effects,
    ) -> Result<Option<u64>, Rejection> {
        let scope = match operation.properties().consent {
            // A simulation gets only the operations that the real cluster has accepted.
            Consent::Approvers(scope) if effects.mode != Mode::Simulated && self.needs_approval(scope) => scope,
            Consent::Socket if decision.by != AuthMethod::Socket => {
                return Err(Rejection::Approval(ApprovalError::NeedsSocket));
            }
            Consent::AdmitsSuper => return self.check_admits_supers(decision.by).map(|()| None),
            Consent::Nobody | Consent::Socket | Consent::Approvers(_) => return Ok(None),
        };

        let Some(words) = self.describe_change(operation)? else { return Ok(None) };
        let open = self.request_with(&words, decision.now_ms).cloned();
        let request = open.unwrap_or_else(|| self.open_request(operation, words, decision, effects));
        self.check_request_signed(scope, &request).map(|()| Some(request.number))
    }

    /// Refuses an operation whose request is open and still lacks approvals.
    pub(crate) fn check_open_request(&self, operation: &Operation) -> Result<(), Rejection> {
        if let Consent::Approvers(scope) = operation.properties().consent
            && self.needs_approval(scope)
            && let Some(words) = self.describe_change(operation)?
            && let Some(request) = self.request_with(&words, self.clock.stamp_ms)
        {
            return self.check_request_signed(scope, request);
        }
        Ok(())
    }

    fn request_with(&self, words: &Words, now_ms: u64) -> Option<&ChangeRequest> {
        self.change_requests(now_ms)
            .find(|open| open.lines.starts_with(&words.binding) && self.void_cause(open).is_none())
    }

    fn check_request_signed(&self, scope: Scope, request: &ChangeRequest) -> Result<(), Rejection> {
        let missing = self.approvers().and_then(|approvers| approvers.shortfall(request.approvals.iter().copied()));
        let Some((signed, needed, missing)) = missing else { return Ok(()) };
        Err(Rejection::Approval(ApprovalError::Requested { scope, number: request.number, signed, needed, missing }))
    }

    fn open_request(
        &mut self,
        operation: &Operation,
        words: Words,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> ChangeRequest {
        let Words { binding, estimate, payout } = words;
        let lines = [binding, estimate].concat();
        let expires_ms = decision.now_ms.saturating_add(APPROVAL_MS);
        let request = ChangeRequest { number: effects.index.0, lines, expires_ms, approvals: Vec::new() };

        let all = self.approvals.requests.iter().flatten();
        let (expired, open): (Vec<_>, Vec<_>) = all.partition(|other| decision.now_ms >= other.expires_ms);
        // Void requests and those without signatures go first, so that a flood of new ones leaves the others alone.
        let strength = |other: &&ChangeRequest| (self.void_cause(other).is_none(), other.approvals.len(), other.number);
        let weakest = if open.len() >= CHANGE_REQUESTS { open.iter().copied().min_by_key(strength) } else { None };
        let dropped: Vec<u64> = expired.into_iter().chain(weakest).map(|other| other.number).collect();
        dropped.into_iter().for_each(|number| self.close_request(number));

        self.approvals.open_request(request.clone());
        if self.has(Feature::RequestAttachments) {
            let close = payout.map(|(payout, rows)| Attachment::Close(Box::new(payout), rows));
            self.attachments
                .attach(effects.index, close.unwrap_or_else(|| Attachment::Change(Box::new(operation.clone()))));
        }
        decision.log_change(ChangeSubject::RequestOpened(request.number), String::new(), request.summary(), effects);
        request
    }

    pub(crate) fn close_request(&mut self, number: u64) {
        self.attachments.detach(LogIndex(number));
        self.approvals.close_request(number);
    }

    /// The request that an approval is for.
    pub fn approved_request(&self, approval: &Approval) -> Result<&ChangeRequest, Rejection> {
        let mut open = self.change_requests(self.clock.stamp_ms.max(approval.now_ms));
        open.find(|request| request.is_subject_of(approval)).ok_or(Rejection::Approval(ApprovalError::UnknownRequest))
    }

    pub(super) fn approve_change(&mut self, approval: &Approval, effects: &mut Effects) -> Result<Reply, Rejection> {
        let request = self.approvals.requests.iter().flatten().find(|request| request.is_subject_of(approval));
        let (Some(approvers), Some(request)) = (&self.approvals.approvers, request) else {
            return Err(Rejection::Approval(ApprovalError::UnknownRequest));
        };
        let (keys, names) = approvers.add_signers(request.approvals.iter().copied(), &approval.proof);

        let line =
            ChangeLogEntry::new(ChangeSubject::RequestApproved(request.number), String::new(), request.summary());
        effects.add_change(ChangeLogEntry { now_ms: self.clock.stamp_ms, reason: format!("by {names}"), ..line });
        self.approvals.note_signers(request.number, keys);
        Ok(Reply::Done)
    }

    /// Why proposing the [pending settings](Self::pending_file_settings) would be futile now.
    pub fn check_file_settings(&self, changes: &[SettingChange]) -> Result<(), Rejection> {
        self.settings_with(changes)?;
        self.check_open_request(&Operation::ChangeSettings(changes.into()))
    }
}
