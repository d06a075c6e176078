//! Ordering of records: numbered batches, sequence numbers, fees, and digests that are stored until they expire.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::authors::Authors;
use super::fee::RecordFee;
use crate::base::limits::SIGNED_EXPIRY_MS;
use crate::model::points::Account;
use crate::model::policies::Slot;
use crate::model::records::{Batch, BatchContents, BatchEntry, Order, OrderResult, Record, SubmittedRecord};
use crate::{
    ClusterEvent, ClusterId, Digest, Effects, Feature, LedgerLine, LineKind, NodeId, Points, Rejection, Reply, State,
};

impl BatchContents {
    /// The records that an honest leader would not order. They are malformed, or nothing proves their author: neither
    /// the author's signature nor a valid forward of the author. A validator does not sign a batch with such a record.
    ///
    /// `None` if these are not the records of `batch`.
    pub fn unproven(&self, cluster: &ClusterId, batch: &Batch) -> Option<Vec<&Record>> {
        if !self.is_of(batch.records.iter().map(|entry| entry.digest)) {
            return None;
        }

        let mut authors = Authors::new(&self.forwards, Some(cluster));
        let unproven = self
            .records
            .iter()
            .filter(|submitted| !submitted.record.is_well_formed() || !authors.has_signed(submitted));
        Some(unproven.map(|submitted| &submitted.record).collect())
    }
}

impl State {
    /// Orders the records into one batch. A record that was ordered before keeps its sequence number and batch. A
    /// record is refused if it is invalid or expired, or if its author cannot pay the fee. It then costs nothing and is
    /// not stored.
    pub(crate) fn order(&mut self, order: &Order, effects: &mut Effects) -> Result<Reply, Rejection> {
        self.check_record_numbers()?;
        let now_ms = self.advance_time(order.now_ms);
        self.drop_batches(now_ms);

        let settings = &self.settings.active;
        if order.records.is_empty() || order.records.len() as u64 > settings.batch_records {
            return Err(Rejection::OutOfBounds { what: "records".into(), min: 1, max: settings.batch_records });
        }

        let number = self.records.counters.batch + 1;
        let first_sequence = self.records.counters.sequence + 1;
        let mut entries: Vec<BatchEntry> = Vec::new();
        let mut accepted = BTreeMap::new();
        let mut contents = BatchContents::default();
        let mut results = Vec::with_capacity(order.records.len());
        let mut expires_ms = 0;
        // The new index of each forward that is needed, by its index in the command.
        let mut forward_indexes: Vec<Option<u16>> = vec![None; order.forwards.len()];
        let mut authors = Authors::new(&order.forwards, None);

        for submitted in &order.records {
            let digest = submitted.record.digest();
            if let Some(earlier) = accepted.get(&digest).cloned().or_else(|| self.find_ordered(&digest)) {
                results.push(earlier);
                continue;
            }

            match self.admit(submitted, &mut authors, order.via, now_ms, effects) {
                Ok(cost) => {
                    let sequence = first_sequence + entries.len() as u64;
                    let result = OrderResult::At { sequence, batch: number, fee: Some(cost) };
                    accepted.insert(digest, result.clone());
                    results.push(result);
                    entries.push(BatchEntry { digest, author: submitted.record.author, fee: cost });
                    expires_ms = expires_ms.max(submitted.expires_ms);

                    let forward = usize::from(submitted.forward);
                    let new_index = match forward_indexes.get_mut(forward) {
                        Some(index) => *index.get_or_insert_with(|| {
                            contents.forwards.extend(order.forwards.get(forward).cloned());
                            contents.forwards.len().saturating_sub(1) as u16
                        }),
                        None => 0,
                    };
                    contents.records.push(SubmittedRecord { forward: new_index, ..submitted.clone() });
                }
                Err(reject) => results.push(OrderResult::Refused(Box::new(reject))),
            }
        }

        let Some(policy) = self.slot(Slot::Signing).row.active else { return Ok(Reply::Ordered(results)) };
        if entries.is_empty() {
            return Ok(Reply::Ordered(results));
        }

        // Records count under every policy, so that the counts are right when a quota is activated or backtested.
        if self.has(Feature::AuthorFacts) {
            contents.authors = Some(self.count_authors(&contents));
        }

        let batch = Batch {
            number,
            log_index: effects.index,
            ordered_ms: now_ms,
            round: self.rounds.settled,
            set_size: self.records.validators.set.len() as u32,
            policy,
            attempt: 0,
            first_sequence,
            count: entries.len() as u32,
            bytes: contents.records.iter().map(|submitted| submitted.record.payload.len() as u64).sum(),
            expires_ms,
            records: entries,
            sealed: None,
            disputed: None,
        };

        let batch = Arc::new(batch);
        effects.events.push(ClusterEvent::Ordered(Arc::clone(&batch)));
        self.records.add_batch(batch, contents);
        Ok(Reply::Ordered(results))
    }

    /// The result for a record that an earlier command has ordered.
    fn find_ordered(&self, digest: &Digest) -> Option<OrderResult> {
        let (batch, at) = self.batch_of(digest)?;
        let fee = batch.records.get(at as usize).map(|entry| entry.fee);
        Some(OrderResult::At { sequence: batch.first_sequence + u64::from(at), batch: batch.number, fee })
    }

    /// Accepts a new record and charges its fee. `via` is the super that proposed it.
    fn admit(
        &mut self,
        submitted: &SubmittedRecord,
        authors: &mut Authors<'_>,
        via: Option<NodeId>,
        now_ms: u64,
        effects: &mut Effects,
    ) -> Result<Points, Rejection> {
        self.check_record(submitted, now_ms)?;
        self.check_records_open()?;
        self.check_reserve(&submitted.record.author)?;

        let cost = RecordFee::of(&self.policies.tariff).for_body(submitted.record.body().len());
        // Validators verify every record, but only after its fee is paid. Without a fee, a second verification is no use.
        if cost > Points::ZERO
            && self.has(Feature::AuthorSignatures)
            && !(submitted.record.has_header(&self.group.cluster, submitted.expires_ms)
                && authors.has_signed(submitted))
        {
            return Err(self.note_forgery("record", via, effects));
        }

        self.pay_fee(submitted.record.author, cost, now_ms, effects)?;
        Ok(cost)
    }

    fn check_record(&self, submitted: &SubmittedRecord, now_ms: u64) -> Result<(), Rejection> {
        if !submitted.record.is_well_formed() {
            return Err(Rejection::malformed("the record: a line of JSON, a newline and at most 64 KiB"));
        }

        if submitted.expires_ms <= now_ms {
            return Err(Rejection::Expired { now_ms });
        }
        let latest_ms = now_ms.saturating_add(SIGNED_EXPIRY_MS);
        if submitted.expires_ms > latest_ms {
            return Err(Rejection::ExpiresTooLate { latest_ms });
        }
        Ok(())
    }

    /// Checks whether records are accepted at all.
    ///
    /// # Errors
    /// The first limit that is reached, or the missing policy or validators.
    pub fn check_records_open(&self) -> Result<(), Rejection> {
        if self.slot(Slot::Signing).row.active.is_none() {
            return Err(Rejection::NoPolicy);
        }
        if self.records.validators.set.is_empty() {
            return Err(Rejection::NoValidators);
        }
        self.reached_limit(|limit| limit).map_or(Ok(()), |what| Err(Rejection::RecordsFull { what }))
    }

    /// A policy refuses a record only after it is ordered, so strangers could fill the cluster in spite of a quota.
    /// Under a policy that knows authors, the last quarter of each limit is therefore for members and owners.
    fn check_reserve(&self, author: &NodeId) -> Result<(), Rejection> {
        let has_reserve = self.active(Slot::Signing).is_some_and(|(_, row)| row.description.reads_authors);
        if has_reserve
            && let Some(what) = self.reached_limit(|limit| limit - limit / 4)
            && self.role_of(author).is_stranger()
        {
            return Err(Rejection::RecordsFull { what: format!("{what}, and the rest is for members and owners") });
        }
        Ok(())
    }

    /// Describes the first limit whose `share` is used up.
    fn reached_limit(&self, share: fn(u64) -> u64) -> Option<String> {
        let settings = &self.settings.active;
        let index = &self.records.index;
        let limits = [
            (index.pending.len() as u64, settings.pending_batches, "batches wait for signatures"),
            (index.pending_bytes, settings.pending_bytes, "bytes of records wait for signatures"),
            (index.digests.len() as u64, settings.digests, "records have not expired yet"),
        ];

        let reached = limits.into_iter().find(|(used, limit, _)| *used >= share(*limit));
        reached.map(|(used, _, what)| format!("{used} {what}"))
    }

    fn pay_fee(&mut self, author: NodeId, fee: Points, now_ms: u64, effects: &mut Effects) -> Result<(), Rejection> {
        if fee == Points::ZERO {
            return Ok(());
        }

        let balance = self.wallet_balance(&author);
        if balance < fee {
            return Err(Rejection::Insufficient { needed: fee, balance });
        }

        self.ledger.charge(author, fee, now_ms);

        let policy = self.policies.tariff_policy;
        let line = self.ledger_line(LineKind::RecordFee, Account::Wallet(author), Account::Treasury, fee, now_ms);
        effects.add_line(LedgerLine { policy, ..line });
        Ok(())
    }

    /// Drops the expired digests of sealed batches, and batches that are no longer needed.
    fn drop_batches(&mut self, now_ms: u64) {
        // A digest prevents a replay if a jump of the time is taken back. It must not crowd out new records for that.
        let has_capacity = (self.records.index.digests.len() as u64) < self.settings.active.digests / 2;
        self.records.drop_expired_digests(if has_capacity { self.clock.confirmed_ms() } else { now_ms });
        self.records.drop_old_certificates(self.settings.active.certificates);
    }

    /// The batch of a record whose digest is stored, and the record's index there.
    pub fn batch_of(&self, digest: &Digest) -> Option<(&Arc<Batch>, u32)> {
        let (batch, at) = self.records.index.digests.get(digest)?;
        Some((self.records.batches.get(batch)?, *at))
    }
}
