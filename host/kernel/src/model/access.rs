//! Who may do what: operators, permits, and the proofs of signed requests.

pub mod attachments;
pub mod idempotency;
pub mod operators;
pub mod permits;
pub mod signed;

pub use attachments::Attachment;
pub use idempotency::AnsweredRequest;
pub use operators::{NamedOperator, OperatorError, OperatorRole};
pub use permits::{Applicant, Permit, PermitError, TrustedRole};
pub use signed::{Forgery, Proof, ProofError};
