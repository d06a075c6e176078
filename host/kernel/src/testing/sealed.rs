//! Sealed batches for code that checks no signatures.

use crate::model::records::{Attestation, Certificate, Record, SealedBatch, Verdict};
use crate::{ClusterId, Digest, Genesis, LogIndex, NodeId};

/// A batch with the one record `number`. Its root differs for each `history`.
pub fn unsigned_batch(genesis: Genesis, number: u64, history: &str) -> SealedBatch {
    let body = [history.as_bytes(), &number.to_be_bytes()].concat();
    let attestation = Attestation {
        cluster: ClusterId { id: "lab".into(), genesis },
        batch: number,
        attempt: 0,
        set_version: 1,
        policy: Digest([2; 32]),
        first_sequence: number,
        count: 1,
        root: Digest::of(&body),
    };

    SealedBatch {
        log_index: LogIndex(number),
        previous: LogIndex(number - 1),
        ordered_ms: 1,
        certificate: Certificate { attestation, signatures: Vec::new(), times: None },
        verdicts: vec![Verdict::Signed],
        records: vec![Record::new(NodeId([4; 32]), body, None).into()],
    }
}
