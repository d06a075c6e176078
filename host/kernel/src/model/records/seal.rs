//! The signatures that make a batch final.

use minicbor::{Decode, Encode};

use super::certificate::Verdict;
use super::times::SignedTimes;
use crate::{Digest, LogIndex, NodeId, Signature};

/// Seals a batch: [`Command::Seal`](crate::Command::Seal).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Seal {
    #[n(0)]
    pub batch: u64,
    /// The attempt that was signed.
    #[n(1)]
    pub attempt: u32,
    /// The version of the set that signed.
    #[n(2)]
    pub set_version: u64,
    /// Codes of the policy, one per record: see [`evaluate_batch`](super::review::evaluate_batch).
    #[n(3)]
    pub codes: Vec<u16>,
    /// Signatures over the attestation that results from these codes.
    #[n(4)]
    pub signatures: Vec<(NodeId, Signature)>,
    /// Ignored before [`Feature::SignedTimes`](crate::Feature::SignedTimes), as earlier releases do.
    #[n(5)]
    pub times: Option<SignedTimes>,
}

/// The stored seal of a batch.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StoredSeal {
    #[n(0)]
    pub log_index: LogIndex,
    /// Log index of the previous seal; 0 = this is the first seal. Nodes that copy sealed batches use it to detect a
    /// missing one.
    #[n(1)]
    pub previous: LogIndex,
    /// The version of the set that signed.
    #[n(2)]
    pub set_version: u64,
    /// The root that was signed.
    #[n(3)]
    pub root: Digest,
    /// Codes of the policy, one per record.
    #[n(4)]
    pub codes: Vec<u16>,
    /// The codes above 0 that occur, with their texts, in ascending order. The texts are copied from the policy,
    /// because it may be dropped after the seal.
    #[n(5)]
    pub reasons: Vec<(u16, String)>,
    /// Signatures of a quorum, in ascending order of key.
    #[n(6)]
    pub signatures: Vec<(NodeId, Signature)>,
    #[n(7)]
    pub times: Option<SignedTimes>,
}

impl StoredSeal {
    /// The decision about each record.
    pub fn verdicts(&self) -> Vec<Verdict> {
        let verdict = |code: &u16| match self.reasons.iter().find(|(known, _)| known == code) {
            Some((_, reason)) => Verdict::Refused(reason.clone()),
            None => Verdict::Signed,
        };
        self.codes.iter().map(verdict).collect()
    }
}
