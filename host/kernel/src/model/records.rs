//! Records, their batches and certificates, and the validators that sign them.

pub mod certificate;
pub mod order;
pub mod past;
pub mod record;
pub mod record_set;
pub mod review;
pub mod seal;
pub mod sealed_batch;
pub mod set_limits;
pub mod tenure;
pub mod times;
pub mod tree;
pub mod usage;
pub mod validators;
pub mod witness;

pub use certificate::{Attestation, Certificate, Leaf, Proof, ProofError, Verdict};
pub use order::{
    Batch, BatchContents, BatchEntry, Counters, Order, OrderResult, RecordIndex, RenewAttempt, SubmittedRecord,
};
pub use past::{EarlierSets, IncarnationEnd, PastRecords, RecordFacts};
pub use record::{Forward, ForwardError, ForwardPayload, Record, RecordFields};
pub use record_set::RecordSet;
pub use review::{BatchContext, EvaluatedBatch, RecordFault, Review, ReviewedRecord};
pub use seal::{Seal, StoredSeal};
pub use sealed_batch::{Proofs, SealedBatch, SealedRecord};
pub use set_limits::{SetId, SetLimits, Withdrawal};
pub use tenure::{Excess, ProofScope, Span, Tenure};
pub use times::{SignedTime, SignedTimes};
pub use tree::Tree;
pub use usage::{AuthorFacts, Usage, UsageKey, UsageTable};
pub use validators::{
    Evidence, EvidenceError, PolicyReadiness, SignedAttestation, Validator, ValidatorConnected, Validators,
};
pub use witness::{VerifiedSignatures, Witness};
