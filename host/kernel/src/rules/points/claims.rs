//! Claims, which move a member's earned points to a wallet. See `protocol.md#points`.

use crate::base::limits::{CLAIMS_ROUND, POINTS};
use crate::model::members::{ClaimAnswer, KeyError, LastClaim, Member};
use crate::model::points::Account;
use crate::model::points::receipts::{SignedRequest, content_digest};
use crate::{
    Amount, BasisPoints, Claim, Claimed, ClusterEvent, Digest, Effects, Feature, LedgerLine, LineKind, NodeId, Points,
    Rejection, Reply, State,
};

impl Claim {
    pub(crate) fn request(&self) -> SignedRequest {
        let content = content_digest(&(self.amount, self.to));
        SignedRequest { sequence: self.sequence, expires_ms: self.expires_ms, key: self.key, content }
    }
}

impl State {
    /// Moves earned points to a wallet. A repeated claim gets the same answer. An over-claim costs its penalty and uses
    /// up its sequence number. A claim that has expired, has an old sequence number or cannot be paid costs nothing and
    /// uses up no sequence number. The number of claims of a key between two settlements is limited, because an
    /// over-claim of a key without points costs nothing but is stored for ever.
    pub(crate) fn claim(&mut self, claim: &Claim, effects: &mut Effects) -> Result<Reply, Rejection> {
        let now_ms = self.advance_time(claim.now_ms);
        if let Some(answer) = self.answer_to_claim(claim) {
            return answer;
        }

        let earned = self.members.get(&claim.node).map_or(Points::ZERO, |member| member.hot.earned);
        match claim.amount {
            Amount::Exactly(amount) if amount > to_unsigned(earned) => {
                Err(self.penalise(claim, amount, now_ms, effects))
            }
            Amount::Exactly(amount) => self.pay_claim(claim, to_points(amount), now_ms, effects),
            Amount::All => self.pay_claim(claim, earned, now_ms, effects),
        }
    }

    /// The answer to a claim that changes nothing, because it is repeated, invalid or not payable, or because the key
    /// claims too often. `None`: the claim must go through the log. Supers call this before they propose a claim, so
    /// that claims without effect stay out of the log.
    pub fn answer_to_claim(&self, claim: &Claim) -> Option<Result<Reply, Rejection>> {
        let now_ms = self.clock.stamp_ms.max(claim.now_ms);
        let member = match self.signing_member(&claim.node) {
            Ok(member) => member,
            Err(rejection) => return Some(Err(rejection)),
        };
        let owner = member.owner_key().unwrap_or(claim.node);
        if claim.proof.as_ref().and_then(|proof| proof.signers().next()).unwrap_or(claim.node) != owner {
            return Some(Err(Rejection::Key(KeyError::WrongSigner(owner))));
        }

        let request = claim.request();
        let last = member.profile.claim.as_deref();
        let receipts = last.and_then(|last| last.receipts.as_ref());
        if let Some(first) = request.first_answer(receipts, &self.clock, now_ms) {
            return Some(first.and_then(|(_, answer)| answer.clone().into_reply()));
        }

        if let Some(last) = last {
            if last.digest == claim.digest {
                return Some(last.answer.clone().into_reply());
            }
            if let Some((amount, to)) = last.request.filter(|_| claim.sequence == last.sequence) {
                return Some(if (amount, to) == (claim.amount, claim.to) {
                    last.answer.clone().into_reply()
                } else {
                    let points = match &last.answer {
                        ClaimAnswer::Paid(claimed) => claimed.paid,
                        ClaimAnswer::Refused(_) => Points::ZERO,
                    };
                    Err(Rejection::SequenceUsed { next: last.sequence.saturating_add(1), points, to })
                });
            }
            if claim.sequence <= last.sequence {
                return Some(Err(Rejection::StaleSequence { next: last.sequence.saturating_add(1) }));
            }
        }

        let last_sequence = last.map_or(0, |last| last.sequence);
        if let Err(rejection) = request.check_validity(last_sequence, receipts, self.settings.level, now_ms) {
            return Some(Err(rejection));
        }

        if let Err(rejection) = self.check_receiver(&claim.to) {
            return Some(Err(rejection));
        }

        let max = self.points_max();
        if matches!(claim.amount, Amount::Exactly(amount) if amount == 0 || self.has(Feature::PointsLimit) && amount > max)
        {
            return Some(Err(Rejection::OutOfBounds { what: "amount".into(), min: 1, max }));
        }

        let earned = member.hot.earned;
        let fee = self.claim_fee(claim);
        let requested = match claim.amount {
            Amount::Exactly(amount) => to_points(amount),
            Amount::All => earned,
        };
        if requested <= earned && requested <= fee {
            return Some(Err(Rejection::NothingToPay { least: fee.plus(Points(1)), earned }));
        }
        if self.claims_since_settlement(member) >= CLAIMS_ROUND {
            return Some(Err(Rejection::SlowDown));
        }
        None
    }

    /// The digest of the claim that this one repeats, or else its own. They differ if the claim was signed again.
    pub fn first_claim_digest(&self, claim: &Claim) -> Digest {
        let receipts =
            self.members.get(&claim.node).and_then(|member| member.profile.claim.as_ref()?.receipts.as_ref());
        let first = claim.request().first_answer(receipts, &self.clock, self.clock.stamp_ms.max(claim.now_ms));
        first.and_then(Result::ok).map_or(claim.digest, |(digest, _)| *digest)
    }

    /// The key of a listed member is a hash, so nobody could sign a transfer from its wallet.
    pub(crate) fn check_receiver(&self, to: &NodeId) -> Result<(), Rejection> {
        if self.has(Feature::SafeDefaults) && self.members.get(to).is_some_and(Member::is_listed) {
            let what = "the receiver is a listed node, whose wallet nobody can spend: name its owner's key instead";
            return Err(Rejection::malformed(what));
        }
        Ok(())
    }

    /// The largest amount that a claim or transfer can name.
    pub(crate) fn points_max(&self) -> u64 {
        if self.has(Feature::PointsLimit) { POINTS as u64 } else { i64::MAX as u64 }
    }

    /// The fee for a claim that creates a wallet; 0 if the wallet exists or is that of the node or its owner.
    fn claim_fee(&self, claim: &Claim) -> Points {
        let owner = self.members.get(&claim.node).and_then(Member::owner_key);
        let opens = claim.to != claim.node && Some(claim.to) != owner && !self.ledger.wallets.contains_key(&claim.to);
        if opens { to_points(self.settings.active.wallet_fee) } else { Points::ZERO }
    }

    /// Claims of a member that were answered since the last settlement.
    fn claims_since_settlement(&self, member: &Member) -> u32 {
        let last = member.profile.claim.as_ref().filter(|last| last.round == self.rounds.settled);
        last.map_or(0, |last| last.since_round)
    }

    fn penalise(&mut self, claim: &Claim, amount: u64, now_ms: u64, effects: &mut Effects) -> Rejection {
        let tariff = self.policies.tariff;
        let policy = self.policies.tariff_policy;
        let Some(member) = self.members.get_mut(&claim.node) else { return Rejection::UnknownNode };

        let earned = to_unsigned(member.hot.earned);
        let share = BasisPoints(tariff.overclaim_bp).of(amount.saturating_sub(earned));
        let penalty = to_points(share.max(tariff.overclaim_min.into()).min(earned));
        let penalty = self.ledger.take(&mut member.hot, penalty);
        member.hot.penalties = member.hot.penalties.plus(penalty);

        let left = member.hot.earned;
        let total = member.total_of_claims(self.settings.level);
        let reject = Rejection::Overclaim { penalty, earned: left };
        self.store_answer(claim, ClaimAnswer::Refused(reject.clone()), total);

        effects.add_line(LedgerLine {
            policy,
            reason: format!("claimed {amount} of {earned}"),
            ..self.ledger_line(LineKind::Penalty, Account::Earned(claim.node), Account::Treasury, penalty, now_ms)
        });
        effects.events.push(ClusterEvent::Claimed { node: claim.node, answer: Err((penalty, left)) });
        reject
    }

    fn pay_claim(
        &mut self,
        claim: &Claim,
        amount: Points,
        now_ms: u64,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let fee = self.claim_fee(claim);
        let Some(member) = self.members.get_mut(&claim.node) else { return Err(Rejection::UnknownNode) };

        let paid = amount.minus(fee);
        let total = member.total_of_claims(self.settings.level).map(|total| total.plus(amount));
        let wallet = self.ledger.claim(&mut member.hot, claim.to, amount, fee);
        let claimed = Claimed { amount: claim.amount, paid, earned: member.hot.earned, wallet };
        self.store_answer(claim, ClaimAnswer::Paid(claimed), total);

        let from = Account::Earned(claim.node);
        effects.add_line(self.ledger_line(LineKind::Claim, from, Account::Wallet(claim.to), paid, now_ms));
        effects.add_line(self.ledger_line(LineKind::WalletFee, from, Account::Treasury, fee, now_ms));
        effects.events.push(ClusterEvent::Claimed { node: claim.node, answer: Ok(claimed) });
        Ok(Reply::Claimed(claimed))
    }

    /// Uses up the claim's sequence number and stores the answer for retries.
    fn store_answer(&mut self, claim: &Claim, answer: ClaimAnswer, total: Option<Points>) {
        let round = self.rounds.settled;
        let before = self.members.get(&claim.node).map_or(0, |member| self.claims_since_settlement(member));
        let request = self.has(Feature::RepeatsByContent).then_some((claim.amount, claim.to));
        let keeps_latest = self.has(Feature::LatestClaimExpiry);
        let Some(member) = self.members.get_mut(&claim.node) else { return };
        let Claim { sequence, digest, expires_ms, .. } = *claim;

        // An earlier claim can be valid for longer than this one. A member that is removed before that could repeat it.
        let earlier_ms = member.profile.claim.as_ref().filter(|_| keeps_latest).map_or(0, |last| last.expires_ms);
        let expires_ms = expires_ms.max(earlier_ms);
        let since_round = before.saturating_add(1);
        let receipts = member.profile.claim.take().and_then(|last| last.receipts);
        let receipts = claim.request().add_receipt(
            receipts,
            (digest, answer.clone()),
            self.settings.level,
            &self.clock,
            self.clock.stamp_ms,
        );

        member.profile.claim = Some(
            LastClaim { sequence, digest, answer, round, since_round, expires_ms, request, receipts, total }.into(),
        );
    }
}

impl ClaimAnswer {
    fn into_reply(self) -> Result<Reply, Rejection> {
        match self {
            Self::Paid(claimed) => Ok(Reply::Claimed(claimed)),
            Self::Refused(reject) => Err(reject),
        }
    }
}

/// Converts an unsigned number from settings or claims; saturates.
pub(super) fn to_points(number: u64) -> Points {
    Points(i64::try_from(number).unwrap_or(i64::MAX))
}

/// Converts the points of an account that is never below zero.
pub(super) fn to_unsigned(points: Points) -> u64 {
    u64::try_from(points.0).unwrap_or(0)
}
