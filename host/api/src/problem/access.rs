//! Converts refusals about who may join, decide or sign to errors of the API.

use kernel::ClusterId;
use kernel::base::limits::KEY_REPLACEMENTS_DAY;
use kernel::model::access::{OperatorError, Proof, ProofError};
use kernel::model::approvals::{ApprovalError, Scope};
use kernel::model::members::{AdmissionError, KeyError};

use super::{Code, Problem};
use crate::action::ActionKind;
use crate::hint;
use crate::payload::PayloadKind;
use crate::text::format_utc;

impl From<AdmissionError> for Problem {
    fn from(error: AdmissionError) -> Self {
        match error {
            AdmissionError::NotInvited => Self::new(Code::NotInvited, "this network admits only invited nodes"),
            AdmissionError::UnknownInvitation => Self::of(Code::UnknownInvitation),
            AdmissionError::UsedInvitation => Self::new(Code::UsedInvitation, "the invitation is used up"),
            AdmissionError::Expelled => Self::of(Code::Expelled),
            AdmissionError::Replaced(by) => {
                Self::new(Code::KeyReplaced, format!("the owner has replaced this key by {by}"))
                    .hint(hint!["use the new key: ", ActionKind::ShowNode.of([by.short()]), " shows the node"])
                    .with("successor", by.to_string())
            }
        }
    }
}

impl From<KeyError> for Problem {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::WrongSigner(key) => {
                Self::new(Code::WrongSigner, format!("the key {key} owns this node, and must sign the request"))
                    .hint(hint![
                        "sign it with that key",
                        hint!["; on the command line, pass an owner key with ", ActionKind::OwnerKey]
                    ])
                    .with("signer", key.to_string())
            }
            KeyError::NoOwner => {
                Self::new(Code::NoOwner, "only an owner key can replace a node's key, and this node has none")
            }
            KeyError::KeyInUse => Self::of(Code::KeyInUse),
            KeyError::Replacing(next) => {
                Self::new(Code::KeyReplacing, format!("the key {next} replaces the node's key at the next settlement"))
                    .hint("wait for the next round, then name the node by that key")
                    .with("next_key", next.to_string())
            }
            KeyError::TooOften(earliest_ms) => {
                let detail = format!("a node's key can be replaced {KEY_REPLACEMENTS_DAY} times within 24 hours");
                Self::new(Code::TooManyReplacements, detail)
                    .hint(format!("sign the request again after {}", format_utc(earliest_ms)))
                    .with("earliest_ms", earliest_ms)
            }
        }
    }
}

impl From<OperatorError> for Problem {
    fn from(error: OperatorError) -> Self {
        match error {
            OperatorError::InvalidToken => Self::new(Code::BadToken, "the token has expired or was revoked"),
            OperatorError::Forbidden(role) => Self::new(Code::Forbidden, format!("this request needs the role {role}"))
                .hint(format!("use a token with the role {role}, or ask an operator who has one"))
                .with("needs", role.name()),
            OperatorError::UnknownName => Self::of(Code::UnknownOperator),
            OperatorError::Exists => Self::of(Code::OperatorExists),
        }
    }
}

impl From<ApprovalError> for Problem {
    fn from(error: ApprovalError) -> Self {
        match error {
            ApprovalError::TooFew { signed, needed, missing } => {
                let detail = format!("approvals: {signed} of {needed}; not signed by {}", missing.join(", "));
                Self::new(Code::NotApproved, detail)
                    .with("signed", signed)
                    .with("needed", needed)
                    .with("missing", missing)
            }
            ApprovalError::NoApprover(key) => {
                Self::new(Code::NotAnApprover, format!("the key {key} is not in the list of approvers"))
                    .with("key", key.to_string())
            }
            ApprovalError::Version { next } => {
                Self::new(Code::StaleApprovers, format!("the next list of approvers must have the version {next}"))
                    .with("next_version", next)
            }
            ApprovalError::Requested { scope, number, signed, needed, missing } => {
                let lack = Self::from(ApprovalError::TooFew { signed, needed, missing });
                let what = if scope == Scope::Payouts { "payouts and the owners of new nodes" } else { scope.name() };
                let detail =
                    format!("{what} need approvers, so nothing was done; request {number} has too few {}", lack.detail);
                Self { detail, ..lack }
                    .hint(hint![
                        "approvers run ",
                        ActionKind::ApproveChange.of([number]),
                        "; then repeat this change. The request lasts 7 days"
                    ])
                    .with("request", number)
            }
            ApprovalError::UnknownRequest => Self::of(Code::UnknownRequest),
            ApprovalError::NeedsSocket => Self::new(Code::NeedsSocket, "no token may remove the approvers"),
            ApprovalError::SuperByToken => {
                Self::new(Code::NeedsSocket, "this cluster has approvers, so no token may admit a super")
            }
        }
    }
}

impl Problem {
    /// Converts the kernel's refusal of a proof. `cluster` is the one for which it was checked.
    pub fn of_proof(error: ProofError, kind: &PayloadKind, proof: &Proof, cluster: &ClusterId) -> Self {
        match error {
            ProofError::Type => Self::of(Code::WrongType),
            ProofError::Signature(_) if proof.signatures.len() == 1 => Self::of(Code::BadSignature),
            ProofError::Signature(_) => Self::new(Code::BadSignature, error.to_string()),
            ProofError::Signers(_) => Self::new(Code::BadEnvelope, format!("signatures: {error}"))
                .hint(hint!["each of these keys signs the same payload once: ", ActionKind::Sign]),
            ProofError::Payload(why) => {
                Self::new(Code::BadPayload, (kind.describe_error)(&proof.payload).unwrap_or(why))
            }
            ProofError::Window(why) => Self::new(Code::BadWindow, why),
            ProofError::Cluster(named) => {
                let detail = format!("the payload is signed for `{named}`, but this cluster is `{cluster}`");
                Self::new(Code::WrongCluster, detail).with("cluster", cluster.to_string())
            }
        }
    }
}
