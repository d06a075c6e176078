//! Why a batch gets no signature or no seal. The messages are sent to the collector and to the leader, which shows them
//! to the operator.

use std::sync::Arc;

use api::action::ActionKind;
use api::header::BadRecord;
use config::AddressError;
use kernel::Digest;
use net::call::CallError;
use policy::LoadError;
use store::StoreError;

/// Why this validator does not sign a batch.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Abstention {
    #[error("this validator may have signed this attempt before it lost its data")]
    LostAttempt,
    #[error("the records differ from the ones that were ordered")]
    OtherRecords,
    #[error("the author of the record {0} is not proven")]
    UnprovenAuthor(Digest),
    #[error("the record {digest}: {why}")]
    InvalidRecord { digest: Digest, why: BadRecord },
    #[error("the policy returned a code for which it has no reason text")]
    UnknownCode,
    #[error("the batch is already sealed")]
    AlreadySealed,
    #[error("other records have these numbers; the supers have lost history, and need {}", ActionKind::RestoreGroup)]
    NumbersTaken,
    #[error("this validator signed the root {0} for this batch before")]
    SignedOtherRoot(Digest),
    /// All batches of one transaction share the error.
    #[error("the records cannot be stored: {0}")]
    Store(#[source] Arc<StoreError>),
    #[error("this validator is stopping")]
    Stopping,
    #[error(transparent)]
    Pending(#[from] PendingReason),
}

/// Why a batch has no result yet. Callers put this validator's name before the text, which calls the validator "it".
#[derive(Clone, Debug, thiserror::Error)]
pub enum PendingReason {
    #[error("it has not received the batch")]
    NoBatch,
    #[error("it has not received the signing policy")]
    NoPolicy,
    #[error("it is compiling the signing policy")]
    Compiling,
    #[error("the signing policy cannot run on it: {0}")]
    PolicyFailed(#[source] LoadError),
    #[error("it is evaluating the records")]
    Evaluating,
}

/// Why this validator refuses a collector's request for a signature.
#[derive(Debug, thiserror::Error)]
pub enum AttestError {
    #[error("the caller is not in the validator set")]
    UnknownCaller,
    #[error("the caller's signature does not verify")]
    InvalidSignature,
    #[error(transparent)]
    Abstains(#[from] Abstention),
    #[error("this validator computed the root {0}")]
    OtherRoot(Digest),
    #[error("the request is for another attempt or another validator set")]
    OtherAttempt,
}

/// Why the collector has no signature from another validator.
#[derive(Debug, thiserror::Error)]
pub enum SignatureError {
    #[error("{address}: {source}")]
    Address { address: String, source: AddressError },
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("the validator is unreachable")]
    Unreachable,
    /// The message of the other validator's [`AttestError`].
    #[error("{0}")]
    Refused(String),
    #[error("its signature is invalid")]
    Invalid,
}

/// Why the collector has no seal for a batch.
#[derive(Debug, thiserror::Error)]
pub enum GatherError {
    #[error("the collector itself does not sign: {0}")]
    Abstains(#[from] Abstention),
    #[error("attempt {requested} has ended; the batch is in attempt {current}")]
    AttemptEnded { requested: u32, current: u32 },
    #[error("{signatures} of {quorum} signatures; {}", list(.missing))]
    NoQuorum {
        signatures: usize,
        quorum: usize,
        /// The name of each validator that did not sign, with the reason.
        missing: Vec<(String, SignatureError)>,
        /// The collector's own code for each record.
        codes: Vec<u16>,
    },
    #[cfg(feature = "testing")]
    #[error("the collector withholds the certificate")]
    Withheld,
}

impl GatherError {
    /// The codes that the collector has signed in vain.
    pub fn into_codes(self) -> Option<Vec<u16>> {
        if let Self::NoQuorum { codes, .. } = self { Some(codes) } else { None }
    }
}

fn list(missing: &[(String, SignatureError)]) -> String {
    missing.iter().map(|(name, why)| format!("{name}: {why}")).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_quorum_names_each_validator_with_its_reason() {
        let refusal = AttestError::Abstains(PendingReason::Compiling.into()).to_string();
        let missing = vec![("b".into(), SignatureError::Refused(refusal)), ("c".into(), CallError::Timeout.into())];
        assert_eq!(
            GatherError::NoQuorum { signatures: 1, quorum: 2, missing, codes: vec![0] }.to_string(),
            "1 of 2 signatures; b: it is compiling the signing policy; c: no answer in time"
        );
    }
}
