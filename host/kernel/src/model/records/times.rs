//! The signed times of a batch. A validator signs them apart from its [`Attestation`], so that verifiers which do not
//! know them still accept the certificate.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use super::certificate::{Attestation, ProofError, check_quorum};
use crate::base::cbor;
use crate::base::envelope::{TIME_TYPE, verify};
use crate::{NodeId, Signature};

/// One validator's statement of when it saw a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignedTime {
    #[n(0)]
    pub validator: NodeId,
    /// The time of the validator's own clock when it signed, ms since 1970.
    #[n(1)]
    pub seen_ms: u64,
    /// The signature over [`SignedTime::payload`].
    #[n(2)]
    pub signature: Signature,
}

impl SignedTime {
    /// The bytes that are signed.
    pub fn payload(attestation: &Attestation, ordered_ms: u64, seen_ms: u64) -> Vec<u8> {
        cbor::to_bytes((attestation, ordered_ms, seen_ms))
    }

    pub fn is_valid(&self, attestation: &Attestation, ordered_ms: u64) -> bool {
        verify(&self.validator, TIME_TYPE, &Self::payload(attestation, ordered_ms, self.seen_ms), &self.signature)
    }
}

/// The times that a quorum has signed for a batch.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignedTimes {
    /// When the batch was ordered, by the cluster's time, ms since 1970.
    #[n(0)]
    pub ordered_ms: u64,
    /// In ascending order of key.
    #[n(1)]
    pub signers: Vec<SignedTime>,
}

impl SignedTimes {
    /// Checks the signers as [`Certificate::check`](super::certificate::Certificate::check) does.
    pub(super) fn check(
        &self,
        attestation: &Attestation,
        set: &BTreeSet<NodeId>,
        quorum: usize,
    ) -> Result<(), ProofError> {
        let signatures: Vec<_> = self.signers.iter().map(|time| (time.validator, time.signature)).collect();
        check_quorum(&signatures, set, quorum, |_, _| true)?;
        let forged = self.signers.iter().find(|time| !time.is_valid(attestation, self.ordered_ms));
        forged.map_or(Ok(()), |time| Err(ProofError::Time(time.validator)))
    }

    /// The time by which `quorum` validators had seen the batch, by their own clocks. Each quorum has an honest
    /// validator, so the others cannot make this time too early.
    pub fn seen_by_ms(&self, quorum: usize) -> Option<u64> {
        let mut times: Vec<u64> = self.signers.iter().map(|time| time.seen_ms).collect();
        times.sort_unstable();
        times.get(quorum.saturating_sub(1)).copied()
    }
}
