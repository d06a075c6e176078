//! Statements as the API shows them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kernel::model::points::SignedStatement;
use kernel::rules::points::statement::HoldingProof;
use kernel::{NodeId, Standing};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::json::nonzero_round;
use crate::records::SignatureView;
use crate::typed::Typed;

/// The balances and the standing of a key after a round, with the proof that the validators signed them.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HoldingView {
    /// Public key of the member or wallet.
    pub node: String,
    /// `good`, `warned`, `suspended`, `banned` or `probation`; null if the key has only a wallet.
    #[schema(value_type = Option<String>)]
    pub standing: Option<Typed<Standing>>,
    /// Strikes, as the ban policy counts them.
    pub strikes: u16,
    /// Last round of a ban or suspension; null if there is none.
    pub until_round: Option<u64>,
    /// Points that were not claimed yet.
    pub earned: i64,
    /// Total points that were claimed or paid out.
    pub claimed: i64,
    /// Total penalties that the member had paid.
    pub penalties: i64,
    /// Balance of the key's wallet.
    pub wallet: i64,
    /// Index of the key's leaf in the Merkle tree, from 0.
    pub index: u32,
    /// Sibling hashes from the leaf up to the root.
    pub path: Vec<String>,
    /// The signed root.
    pub statement: StatementView,
}

/// The Merkle root over all balances and standings after a round, with the signatures of a quorum.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StatementView {
    /// The cluster, `id#genesis`.
    pub cluster: String,
    /// The statement describes the state directly after this round.
    pub round: u64,
    /// Log index of the round's settlement.
    pub log_index: u64,
    /// Time of the settlement, ms since 1970.
    pub time_ms: u64,
    /// Digest of the settlement.
    pub settlement: String,
    /// Version of the set of validators that signed.
    pub set_version: u64,
    /// Number of leaves: the keys of all members and wallets.
    pub count: u32,
    /// The Merkle root.
    pub root: String,
    /// The signatures of a quorum.
    pub signatures: Vec<SignatureView>,
}

impl HoldingView {
    /// Converts a proof and its statement.
    pub fn of(proof: &HoldingProof, signed: &SignedStatement) -> Self {
        let holding = &proof.holding;
        Self {
            node: holding.node.to_string(),
            standing: holding.standing.map(Into::into),
            strikes: holding.strikes,
            until_round: nonzero_round(holding.until),
            earned: holding.earned.0,
            claimed: holding.claimed.0,
            penalties: holding.penalties.0,
            wallet: holding.wallet.0,
            index: proof.index,
            path: proof.path.iter().map(ToString::to_string).collect(),
            statement: StatementView::of(signed),
        }
    }
}

impl StatementView {
    /// Converts a statement.
    pub fn of(SignedStatement { statement, signatures }: &SignedStatement) -> Self {
        let signatures = signatures.iter().map(|(validator, signature)| SignatureView {
            validator: validator.to_string(),
            signature: STANDARD.encode(signature.0),
        });
        Self {
            cluster: statement.cluster.to_string(),
            round: statement.round.0,
            log_index: statement.index.0,
            time_ms: statement.time_ms,
            settlement: statement.settlement.to_string(),
            set_version: statement.set_version,
            count: statement.count,
            root: statement.root.to_string(),
            signatures: signatures.collect(),
        }
    }
}

/// The latest statement, and the progress towards the next one.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StatementsView {
    /// The latest sealed statement; null if history has none.
    pub latest: Option<StatementView>,
    /// The last settled round.
    pub round: u64,
    /// The next round that gets a statement; null if the cluster makes none.
    pub next_round: Option<u64>,
    /// Why the cluster makes no statements; null if it makes them.
    pub off_reason: Option<String>,
    /// Number of signatures that seal a statement.
    pub quorum: usize,
    /// The progress of each validator. Only the leader knows it; null on other supers.
    pub validators: Option<Vec<ValidatorProgress>>,
}

/// How far a validator has checked the rounds, as it reported last.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ValidatorProgress {
    /// Public key of the validator.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The last round that it has checked; null if it has reported none.
    pub checked_round: Option<u64>,
    /// Why it does not continue; null if it has reported no problem.
    pub problem: Option<String>,
}
