//! A statement, and the signatures that seal it.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use crate::base::cbor;
use crate::base::envelope::{STATEMENT_TYPE, verify};
use crate::model::records::ProofError;
use crate::model::records::certificate::check_quorum;
use crate::{ClusterId, Digest, LogIndex, NodeId, RoundId, Signature};

/// The signed payload `statement+cbor`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Statement {
    /// The cluster, with its genesis.
    #[n(0)]
    pub cluster: ClusterId,
    /// The statement describes the state directly after the settlement of this round.
    #[n(1)]
    pub round: RoundId,
    /// Log index of that settlement.
    #[n(2)]
    pub index: LogIndex,
    /// Cluster time of that settlement, ms since 1970.
    #[n(3)]
    pub time_ms: u64,
    /// SHA-256 of that settlement.
    #[n(4)]
    pub settlement: Digest,
    /// Version of the set of validators at that settlement.
    #[n(5)]
    pub set_version: u64,
    /// Number of leaves.
    #[n(6)]
    pub count: u32,
    /// Merkle root over all [`Holding`](crate::rules::points::statement::Holding)s, in ascending order of key.
    #[n(7)]
    pub root: Digest,
}

impl Statement {
    /// The bytes that are signed.
    pub fn payload(&self) -> Vec<u8> {
        cbor::to_bytes(self)
    }

    /// Whether the signature is the validator's, and valid for this statement.
    pub fn is_signed_by(&self, validator: &NodeId, signature: &Signature) -> bool {
        verify(validator, STATEMENT_TYPE, &self.payload(), signature)
    }
}

/// A statement with the signatures of validators.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignedStatement {
    /// The statement that was signed.
    #[n(0)]
    pub statement: Statement,
    /// Signers and signatures.
    #[n(1)]
    pub signatures: Vec<(NodeId, Signature)>,
}

impl SignedStatement {
    /// Checks that at least `quorum` distinct validators of the set signed, and that there is no other signature.
    pub fn check(&self, set: &BTreeSet<NodeId>, quorum: usize) -> Result<(), ProofError> {
        let payload = self.statement.payload();
        check_quorum(&self.signatures, set, quorum, |node, signature| verify(node, STATEMENT_TYPE, &payload, signature))
    }
}

/// Where history has a sealed statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StatementLink {
    #[n(0)]
    pub round: RoundId,
    /// Log index of its [`SealStatement`].
    #[n(1)]
    pub sealed_at: LogIndex,
}

/// See [`Command::SealStatement`](crate::Command::SealStatement).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SealStatement {
    /// The statement with the signatures of a quorum.
    #[n(0)]
    pub signed: SignedStatement,
    /// The statement that was sealed before. Readers of history follow these links to find earlier statements.
    #[n(1)]
    pub previous: Option<StatementLink>,
}
