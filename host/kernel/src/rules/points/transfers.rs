//! Transfers of points between wallets. See `protocol.md#points`.

use super::claims::{to_points, to_unsigned};
use crate::model::points::receipts::{SignedRequest, content_digest};
use crate::model::points::{Account, LastTransfer};
use crate::{Digest, Effects, Feature, LineKind, NodeId, Points, Rejection, Reply, State, Transfer, Transferred};

impl Transfer {
    pub(crate) fn request(&self) -> SignedRequest {
        let content = content_digest(&(self.amount, self.to));
        SignedRequest { sequence: self.sequence, expires_ms: self.expires_ms, key: self.key, content }
    }
}

impl State {
    /// Like [`State::first_claim_digest`], for a transfer.
    pub fn first_transfer_digest(&self, transfer: &Transfer) -> Digest {
        let receipts =
            self.ledger.wallets.get(&transfer.from).and_then(|wallet| wallet.transfer.as_ref()?.receipts.as_ref());
        let first = transfer.request().first_answer(receipts, &self.clock, self.clock.stamp_ms.max(transfer.now_ms));
        first.and_then(Result::ok).map_or(transfer.digest, |(digest, _)| *digest)
    }

    /// Moves points between wallets. A transfer that has expired, has an old sequence number or cannot be paid costs
    /// nothing and uses up no sequence number. A repeated transfer gets the same answer.
    pub(crate) fn transfer(&mut self, transfer: &Transfer, effects: &mut Effects) -> Result<Reply, Rejection> {
        let now_ms = self.advance_time(transfer.now_ms);
        if let Some(answer) = self.answer_to_transfer(transfer) {
            return answer;
        }

        let Transfer { from, sequence, expires_ms, to, digest, .. } = *transfer;
        let amount = to_points(transfer.amount);
        let fee = self.new_wallet_fee(to);
        let stored_to = self.has(Feature::RepeatsByContent).then_some(to);
        let Some(payer) = self.ledger.wallets.get(&from) else { return Err(Rejection::UnknownNode) };
        let mut receipts = payer.transfer.as_ref().and_then(|last| last.receipts.clone());

        self.ledger.transfer(from, to, amount, fee, now_ms);
        let credited = amount.minus(fee);
        let wallet = self.wallet_balance(&from);
        let answer = Transferred { amount, credited, wallet };

        if let Some(receipts) = &mut receipts {
            receipts.keep_displaced_key(self.settings.level, &self.clock, now_ms);
        }
        let receipts =
            transfer.request().add_receipt(receipts, (digest, answer), self.settings.level, &self.clock, now_ms);
        self.ledger.note_transfer(from, LastTransfer { sequence, digest, answer, expires_ms, to: stored_to, receipts });

        let from = Account::Wallet(from);
        effects.add_line(self.ledger_line(LineKind::Transfer, from, Account::Wallet(to), credited, now_ms));
        effects.add_line(self.ledger_line(LineKind::WalletFee, from, Account::Treasury, fee, now_ms));
        Ok(Reply::Transferred(answer))
    }

    /// The answer to a transfer that changes nothing. `None`: the transfer must go through the log.
    pub fn answer_to_transfer(&self, transfer: &Transfer) -> Option<Result<Reply, Rejection>> {
        let now_ms = self.clock.stamp_ms.max(transfer.now_ms);
        let request = transfer.request();
        let wallet = self.ledger.wallets.get(&transfer.from);
        let last = wallet.and_then(|wallet| wallet.transfer.as_ref());
        let receipts = last.and_then(|last| last.receipts.as_ref());
        if let Some(first) = request.first_answer(receipts, &self.clock, now_ms) {
            return Some(first.map(|(_, answer)| Reply::Transferred(*answer)));
        }

        if let Some(last) = last {
            if last.digest == transfer.digest {
                return Some(Ok(Reply::Transferred(last.answer)));
            }
            if let Some(to) = last.to.filter(|_| transfer.sequence == last.sequence) {
                let same = (to, to_unsigned(last.answer.amount)) == (transfer.to, transfer.amount);
                let next = last.sequence.saturating_add(1);
                let points = last.answer.amount;
                return Some(if same {
                    Ok(Reply::Transferred(last.answer))
                } else {
                    Err(Rejection::SequenceUsed { next, points, to })
                });
            }
            if transfer.sequence <= last.sequence {
                return Some(Err(Rejection::StaleSequence { next: last.sequence.saturating_add(1) }));
            }
        }

        if let Some(rejection) = receipts.and_then(|receipts| receipts.refuse_used_key(&request, &self.clock, now_ms)) {
            return Some(Err(rejection));
        }
        let last_sequence = last.map_or(0, |last| last.sequence);
        if let Err(rejection) = request.check_validity(last_sequence, receipts, self.settings.level, now_ms) {
            return Some(Err(rejection));
        }

        if let Err(rejection) = self.check_receiver(&transfer.to) {
            return Some(Err(rejection));
        }

        let min = to_unsigned(self.new_wallet_fee(transfer.to)) + 1;
        let max = self.points_max();
        if transfer.amount < min || transfer.amount > max {
            return Some(Err(Rejection::OutOfBounds { what: "amount".into(), min, max }));
        }
        let needed = to_points(transfer.amount);
        let balance = wallet.map_or(Points::ZERO, |wallet| wallet.balance);
        if balance < needed {
            return Some(Err(Rejection::Insufficient { needed, balance }));
        }
        None
    }

    /// The fee for a transfer that creates the receiving wallet; 0 if the wallet exists.
    fn new_wallet_fee(&self, to: NodeId) -> Points {
        if self.ledger.wallets.contains_key(&to) { Points::ZERO } else { to_points(self.settings.active.wallet_fee) }
    }
}
