//! Collects the batches of an import into requests.

use std::collections::BTreeMap;

use api::op;
use api::problem::Code;
use api::records::{ImportRefusal, ImportedRecords};
use kernel::model::records::{RecordSet, SealedBatch};
use wire::records::write_import;

use super::tally::Tally;
use crate::client::{ApiClient, decode};
use crate::failure::Failure;
use crate::progress::ProgressBar;

/// Maximum size of a request with more than one batch.
const REQUEST_BYTES: usize = 2 << 20;

pub(super) struct Upload<'a> {
    api: &'a ApiClient,
    /// The next request. It has batches of one set, so that the answer shows whether the node knows that set.
    waiting: Vec<SealedBatch>,
    records: RecordSet,
    bytes: usize,
    /// The node waits some seconds for an unknown set, so it is asked only once about each.
    unknown_sets: BTreeMap<(String, u64), ImportRefusal>,
    /// The first line of the batches that the node has not answered for.
    pub unconfirmed_line: Option<u64>,
    pub tally: Tally,
    /// Counts the records that the node has answered for.
    bar: ProgressBar,
}

impl<'a> Upload<'a> {
    pub(super) fn new(api: &'a ApiClient, bar: ProgressBar) -> Self {
        Self {
            api,
            waiting: Vec::new(),
            records: RecordSet::default(),
            bytes: 0,
            unknown_sets: BTreeMap::new(),
            unconfirmed_line: None,
            tally: Tally::default(),
            bar,
        }
    }

    pub(super) async fn add(&mut self, line: u64, batch: SealedBatch) -> Result<(), Failure> {
        // A batch that exports repeat is needed only if the node refuses its first copy.
        let is_repeated = self.records.contains(batch.genesis(), batch.first_sequence());
        let has_other_set = self.waiting.first().is_some_and(|first| set_of(first) != set_of(&batch));
        let bytes = write_import(std::slice::from_ref(&batch)).len();
        if is_repeated || has_other_set || self.bytes + bytes > REQUEST_BYTES {
            self.send().await?;
        }

        if self.tally.accepted.contains(batch.genesis(), batch.first_sequence()) {
            return Ok(());
        }
        if let Some(reason) = self.unknown_sets.get(&set_of(&batch)) {
            self.tally.refuse(*reason, &RecordSet::of(batch.genesis(), batch.sequences()));
            return Ok(());
        }

        self.unconfirmed_line = Some(self.unconfirmed_line.map_or(line, |first| first.min(line)));
        self.records.insert(batch.genesis(), batch.sequences());
        self.bytes += bytes;
        self.waiting.push(batch);
        Ok(())
    }

    /// Fails only if the import cannot continue.
    pub(super) async fn send(&mut self) -> Result<(), Failure> {
        let batches = std::mem::take(&mut self.waiting);
        let records = std::mem::take(&mut self.records);
        self.bytes = 0;
        let Some(set) = batches.first().map(set_of) else { return Ok(()) };

        match self.api.send_bytes(op::ImportRecords, write_import(&batches), None).await {
            Ok(answer) => self.count(set, records, &decode(&answer)?),
            Err(failure) if failure.has_code(Code::NotImported) => match failure.fact("result") {
                Some(result) => self.count(set, records, &decode(result)?),
                None => return Err(failure),
            },
            Err(failure) => return Err(failure),
        }

        self.unconfirmed_line = None;
        Ok(())
    }

    fn count(&mut self, set: (String, u64), records: RecordSet, answer: &ImportedRecords) {
        let mut reasons = answer.refused.iter().map(|batch| batch.reason);
        if let Some(reason) = reasons.find(|it| matches!(it, ImportRefusal::OtherCluster | ImportRefusal::UnknownSet)) {
            self.unknown_sets.insert(set, reason);
        }
        self.bar.inc(records.len());
        self.tally.add(records, answer);
    }
}

fn set_of(batch: &SealedBatch) -> (String, u64) {
    let signed = &batch.certificate.attestation;
    (signed.cluster.to_string(), signed.set_version)
}
