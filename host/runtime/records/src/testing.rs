//! Fixtures for the tests of this crate.

use std::sync::Arc;

use kernel::model::records::certificate::leaves;
use kernel::model::records::{Attestation, Certificate, Record, SealedBatch, SealedRecord, Verdict, tree};
use kernel::{ClusterId, Digest, Genesis, LogIndex, NodeId};
use net::dial::Dialer;
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use net::network_faults::NetworkFaults;
use tokio::sync::watch;

use crate::feed::SealedFeed;
use crate::stores::RecordStores;
use crate::sync::{RecordSync, SyncMode};

pub(crate) const GENESIS: Genesis = Genesis([1; 16]);

pub(crate) fn record(sequence: u64) -> Record {
    Record::new(NodeId([4; 32]), sequence.to_be_bytes().into(), None)
}

/// One of consecutive batches with `count` records each. Its seal has its number as log index. It has no signatures,
/// because neither the store nor the feed checks them.
pub(crate) fn batch(genesis: Genesis, number: u64, count: u64) -> SealedBatch {
    let first_sequence = (number - 1) * count + 1;
    let records: Vec<SealedRecord> = (first_sequence..first_sequence + count).map(|at| record(at).into()).collect();
    let verdicts = vec![Verdict::Signed; records.len()];

    let attestation = Attestation {
        cluster: ClusterId { id: "lab".into(), genesis },
        batch: number,
        attempt: 0,
        set_version: 1,
        policy: Digest([2; 32]),
        first_sequence,
        count: count as u32,
        root: tree::root(leaves(first_sequence, records.iter().map(SealedRecord::digest).zip(&verdicts))),
    };

    let certificate = Certificate { attestation, signatures: Vec::new(), times: None };
    let log_index = LogIndex(number);
    let previous = LogIndex(number - 1);
    SealedBatch { log_index, previous, ordered_ms: 1, certificate, verdicts, records }
}

/// A [`batch`] whose seal is the one with this index, from 0, whatever its number.
pub(crate) fn nth_seal(index: u64, number: u64, count: u64) -> SealedBatch {
    SealedBatch {
        log_index: LogIndex(10 * index + 10),
        previous: LogIndex(10 * index),
        ..batch(GENESIS, number, count)
    }
}

/// A follower that knows no other node.
pub(crate) fn follower_sync(stores: RecordStores) -> RecordSync {
    let key = NodeKey::from_seed(&[1; 32]);
    let dialer = Dialer { key, known: KnownPeers::in_memory(), network_faults: NetworkFaults::default() };
    let cluster = ClusterId { id: "lab".into(), genesis: GENESIS };
    let directory = (watch::channel(None).1, Arc::default());
    RecordSync::new(SyncMode::Follower, dialer, cluster, directory, stores, SealedFeed::default())
}
