//! Safety and progress of records.

use std::collections::BTreeMap;

use kernel::Digest;
use kernel::model::records::Batch;

use super::validator::REFUSED;
use super::{Cluster, PATIENCE_US};

/// Every root that a validator was ready to sign, by validator, batch and attempt. No lost disk erases it.
pub(super) type SignedRoots = BTreeMap<(usize, u64, u32), (Batch, Digest)>;

impl Cluster {
    fn fail(&mut self, violation: String) {
        if self.result.violation.is_none() {
            self.result.lines.extend(self.options.logs_events.then(|| violation.clone()));
            self.result.violation = Some(violation);
        }
    }

    pub(super) fn check_root(&mut self, validator: usize, batch: &Batch, root: Digest) {
        let (number, attempt) = (batch.number, batch.attempt);
        let (_, first) = self.signed.entry((validator, number, attempt)).or_insert_with(|| (batch.clone(), root));
        if *first != root {
            self.fail(format!("validator {validator} signs two roots for batch {number}, attempt {attempt}"));
        }
    }

    /// Offers a validator every attempt that it has ever signed, with another verdict. With the same input it would
    /// compute the same root, and a missing abstention would stay unnoticed.
    pub(super) fn offer_other_roots(&mut self, validator: usize) {
        let own = self.signed.range((validator, 0, 0)..(validator + 1, 0, 0));
        let batches: Vec<Batch> = own.map(|(_, (batch, _))| batch.clone()).collect();
        *self.result.counts.entry("second roots offered").or_default() += batches.len() as u64;
        for batch in batches {
            self.evaluate(validator, &batch, REFUSED);
        }
    }

    /// Continues the run until all records are sealed.
    pub(super) fn check_progress(&mut self) {
        let mut last_seal_us = self.now_us();
        while self.result.violation.is_none()
            && let Some(oldest) = self.state.records.index.pending.first().copied()
        {
            let sealed = self.state.records.counters.sealed;
            self.step();
            if self.state.records.counters.sealed > sealed {
                last_seal_us = self.now_us();
            } else if self.now_us() - last_seal_us > PATIENCE_US {
                self.fail(format!("batch {oldest} is not sealed, although a quorum is connected"));
            }
        }
    }
}
