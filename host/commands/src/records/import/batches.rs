//! Joins the records of an export into batches, which are what nodes store.

use std::collections::BTreeMap;

use kernel::model::records::{Certificate, RecordSet, SealedBatch, SealedRecord, Verdict};
use kernel::{Digest, LogIndex};
use rest::watch::RecordPosition;
use wire::records::RecordWithProof;

use crate::records::saved::file::SavedRecord;
use crate::records::saved::keys::check_signatures;
use crate::records::saved::rebuild;

/// Incomplete batches wait for a later part of the file. Beyond this size, the oldest ones are given up.
const WAITING_BYTES: usize = 64 << 20;
/// The estimated memory of a record and its certificate, without the payload.
const RECORD_OVERHEAD: usize = 2 << 10;

/// What each line of a batch repeats.
struct Seal {
    certificate: Certificate,
    ordered_ms: u64,
    at: LogIndex,
}

#[derive(Default)]
struct OpenBatch {
    /// The line of the file on which it begins.
    line: u64,
    /// From the first line in which it is intact. It also proves the records of lines whose own copy is damaged.
    seal: Option<Seal>,
    /// By sequence number.
    records: BTreeMap<u64, (Verdict, SealedRecord)>,
    bytes: usize,
}

#[derive(Default)]
pub(super) struct Batches {
    /// By their roots.
    open: BTreeMap<Digest, OpenBatch>,
    bytes: usize,
    /// The records of all intact lines.
    pub read: RecordSet,
    /// The batch that the latest record has completed, with its first line.
    pub whole: Option<(u64, SealedBatch)>,
}

impl Batches {
    /// The error says why the line is bad. Its record may complete a batch nevertheless.
    pub(super) fn add(&mut self, saved: &SavedRecord, line: u64) -> Result<(), String> {
        let RecordWithProof { record, proof, ordered_ms, .. } =
            rebuild(&saved.record).map_err(|why| format!("the record is invalid: {why}"))?;
        let sequence = proof.sequence();
        let root = proof.certificate.attestation.root;
        let genesis = proof.certificate.attestation.cluster.genesis;

        let mut batch = self.take(&root).unwrap_or_else(|| OpenBatch { line, ..OpenBatch::default() });
        batch.records.entry(sequence).or_insert_with(|| {
            batch.bytes += RECORD_OVERHEAD + record.whole().map_or(0, |record| record.payload.len());
            (proof.verdict, record)
        });

        let added =
            parse_place(saved).and_then(|at| batch.add_seal(Seal { certificate: proof.certificate, ordered_ms, at }));
        if added.is_ok() {
            self.read.insert(genesis, sequence..=sequence);
        }

        match batch.seal {
            Some(Seal { certificate, ordered_ms, at })
                if batch.records.len() >= certificate.attestation.count as usize =>
            {
                let (verdicts, records) = batch.records.into_values().unzip();
                // The node finds the previous seal.
                let sealed =
                    SealedBatch { log_index: at, previous: LogIndex(0), ordered_ms, certificate, verdicts, records };
                self.whole = Some((batch.line, sealed));
            }
            Some(_) | None => self.keep(root, batch),
        }
        added
    }

    fn take(&mut self, root: &Digest) -> Option<OpenBatch> {
        let batch = self.open.remove(root)?;
        self.bytes -= batch.bytes;
        Some(batch)
    }

    fn keep(&mut self, root: Digest, batch: OpenBatch) {
        if self.bytes > WAITING_BYTES {
            let mut by_age: Vec<_> = self.open.iter().map(|(root, open)| (open.line, *root)).collect();
            by_age.sort_unstable();
            for (_, root) in by_age.iter().take(by_age.len().div_ceil(2)) {
                self.take(root);
            }
        }

        self.bytes += batch.bytes;
        self.open.insert(root, batch);
    }
}

impl OpenBatch {
    fn add_seal(&mut self, seal: Seal) -> Result<(), String> {
        if self.seal.as_ref().is_none_or(|known| known.certificate != seal.certificate) {
            check_signatures(&seal.certificate).map_err(|why| format!("the certificate is invalid: {why}"))?;
        }

        let at = seal.at;
        if self.seal.get_or_insert(seal).at != at {
            return Err(format!("the place differs from that in line {}, which has the same batch", self.line));
        }
        Ok(())
    }
}

/// The log index of a record's seal. The certificate names the incarnation.
fn parse_place(saved: &SavedRecord) -> Result<LogIndex, String> {
    let text = saved.place.as_ref().ok_or("the record has no `place`, which only `record watch` prints")?;
    let place: RecordPosition = text.parse().map_err(|()| format!("`{text}` is not a place"))?;
    Ok(place.sealed_at)
}
