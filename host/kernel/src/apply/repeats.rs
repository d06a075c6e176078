//! Tells a true repeat from a request that only has the name of an earlier one.
//!
//! `apply` gives neither of them an effect, and gives both the same reply. A super asks these functions before it passes
//! that reply on. So they need no feature level, and also hold while older supers are in the group.

use crate::model::access::{Permit, TrustedRole};
use crate::model::points::{Payout, PayoutRequest};
use crate::{Command, Digest, Operation, Rejection, State};

/// The terms that an earlier request has stored under the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OtherTerms {
    /// A payout with another price, minimum or cut-off.
    Payout(Box<Payout>),
    /// A token of this operator, with another validity.
    Operator(String),
    /// A join token with another role, number of uses or terms.
    Permit(Digest),
}

impl State {
    /// Whether an operation that had no effect repeats the one that has created its payout, operator or join token.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the others create nothing under a name, or refuse a second use")]
    pub fn repeats_operation(&self, operation: &Operation) -> Result<bool, OtherTerms> {
        match operation {
            Operation::ClosePayout { name, minimum } => self.repeats_payout(&PayoutRequest::new(name, *minimum)),
            Operation::ClosePayoutWith(request) => self.repeats_payout(request),
            Operation::AddOperator { digest, valid_ms, .. } => self.repeats_operator(*digest, *valid_ms),
            Operation::IssuePermit { digest, role, .. } => self.repeats_permit(*digest, |permit| permit.role == *role),
            Operation::Invite { digest, uses, terms, .. } => self.repeats_permit(*digest, |permit| {
                let is_same =
                    permit.invitation.as_ref().is_some_and(|first| first.uses == *uses && first.terms == *terms);
                permit.role == TrustedRole::Follower && is_same
            }),
            _ => Ok(false),
        }
    }

    /// Whether the name of the request is closed already.
    pub fn repeats_payout(&self, request: &PayoutRequest) -> Result<bool, OtherTerms> {
        let Some(payout) = self.payout(&request.name) else { return Ok(false) };

        let until_ms = request.until.as_ref().map(|until| until.time_ms);
        // Without a cut-off, an approved payout stores the time of its request as one. People name whole minutes.
        let may_lack_cut_off = self.approves_payouts() && !payout.end_ms().is_multiple_of(60_000);
        let is_same_period = until_ms == payout.until_ms || until_ms.is_none() && may_lack_cut_off;
        let is_same_minimum = u64::try_from(payout.minimum.0) == Ok(request.minimum);

        if is_same_period && is_same_minimum && request.price == payout.price {
            return Ok(true);
        }
        Err(OtherTerms::Payout(Box::new(payout.clone())))
    }

    fn repeats_operator(&self, digest: Digest, valid_ms: Option<u64>) -> Result<bool, OtherTerms> {
        let Some(first) = self.operators().find(|operator| operator.digest == digest) else { return Ok(false) };

        let asked_ms = valid_ms.map(|valid_ms| first.added_ms.saturating_add(valid_ms));
        let creator = self.operators().find(|operator| Some(&operator.name) == first.creator.as_ref());
        let expires_ms = asked_ms.into_iter().chain(creator.and_then(|creator| creator.expires_ms)).min();

        if first.expires_ms == expires_ms { Ok(true) } else { Err(OtherTerms::Operator(first.name.clone())) }
    }

    /// A permit stores only its end, so its validity cannot be compared.
    fn repeats_permit(&self, digest: Digest, has_terms: impl Fn(&Permit) -> bool) -> Result<bool, OtherTerms> {
        match self.permits(self.clock.stamp_ms).find(|permit| permit.digest == digest) {
            Some(permit) if has_terms(permit) => Ok(true),
            Some(_) => Err(OtherTerms::Permit(digest)),
            None => Ok(false),
        }
    }

    /// Refuses a signed request whose sequence was used with the same content, but without its idempotency key. Two
    /// workers that read the same free sequence would otherwise both report a payment.
    #[allow(clippy::wildcard_enum_match_arm, reason = "other commands have no sequence")]
    pub fn check_own_sequence(&self, command: &Command) -> Result<(), Rejection> {
        let next = match command {
            Command::Claim(claim) => self.members.get(&claim.node).and_then(|member| {
                let last = member.profile.claim.as_deref()?;
                claim.request().has_lost_sequence(last.receipts.as_ref()?).then(|| last.sequence.saturating_add(1))
            }),
            Command::Transfer(transfer) => self.ledger.wallets.get(&transfer.from).and_then(|wallet| {
                let last = wallet.transfer.as_ref()?;
                transfer.request().has_lost_sequence(last.receipts.as_ref()?).then(|| last.sequence.saturating_add(1))
            }),
            Command::Owner(request) => self.members.get(&request.node).and_then(|member| {
                let sequence = member.sequence(request.signer() != request.node);
                request.signed().has_lost_sequence(sequence.receipts.as_ref()?).then(|| sequence.next())
            }),
            _ => None,
        };

        next.map_or(Ok(()), |next| Err(Rejection::StaleSequence { next }))
    }
}
