//! Statements: all balances and standings after a round, as a Merkle tree whose root a quorum of the validators has
//! signed. See `protocol.md#statements`.
//!
//! `apply` builds no tree, so a statement does not delay its round. Validators derive the tree with
//! [`audit`](crate::replay::audit). The log only stores their signatures.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::model::points::{SealStatement, SignedStatement, Statement, StatementLink};
use crate::model::records::{ProofScope, Tree, tree};
use crate::{
    Digest, Effects, Feature, LogIndex, NodeId, Points, Rejection, Reply, RoundId, Signature, Standing, State,
};

/// The balances and the standing of one key: a leaf of the tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holding {
    /// The key of a member, of a wallet, or of both.
    pub node: NodeId,
    /// `None` if the key has only a wallet.
    pub standing: Option<Standing>,
    /// Strikes, as the ban policy counts them.
    pub strikes: u16,
    /// Last round of a ban or suspension; 0 = none.
    pub until: RoundId,
    /// Points that are not claimed yet.
    pub earned: Points,
    /// Total points that the member has claimed, or that payouts have taken and not returned.
    pub claimed: Points,
    /// Total penalties that the member has paid.
    pub penalties: Points,
    /// Balance of the key's wallet.
    pub wallet: Points,
}

impl Holding {
    /// Hashes the fields in their order. Numbers are big endian. The standing is one byte: its code, or 255 for none.
    pub fn hash(&self) -> Digest {
        let mut bytes = Vec::with_capacity(75);
        bytes.extend(self.node.0);
        bytes.push(self.standing.map_or(u8::MAX, Standing::code));
        bytes.extend(self.strikes.to_be_bytes());
        bytes.extend(self.until.0.to_be_bytes());
        for points in [self.earned, self.claimed, self.penalties, self.wallet] {
            bytes.extend(points.0.to_be_bytes());
        }
        tree::leaf(&bytes)
    }
}

impl Statement {
    /// Whether the root covers the holding of a proof.
    pub fn covers(&self, proof: &HoldingProof) -> bool {
        tree::root_of(proof.holding.hash(), proof.index as usize, self.count as usize, &proof.path) == Some(self.root)
    }
}

/// A holding with its position in the tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HoldingProof {
    /// The leaf.
    pub holding: Holding,
    /// Its index, from 0.
    pub index: u32,
    /// Sibling hashes from the leaf up to the root.
    pub path: Vec<Digest>,
}

/// A statement with all its leaves.
#[derive(Clone, Debug)]
pub struct StatementTree {
    /// The statement with the root of this tree.
    pub statement: Statement,
    holdings: Vec<Holding>,
    tree: Tree,
}

impl StatementTree {
    /// Builds the tree of a state whose last command was a settlement.
    pub fn of(state: &State) -> Self {
        let keys: BTreeSet<&NodeId> = state.members.keys().chain(state.ledger.wallets.keys()).collect();
        let holdings: Vec<Holding> = keys.into_iter().map(|key| state.holding(*key)).collect();
        let tree = Tree::new(holdings.iter().map(Holding::hash).collect());

        let statement = Statement {
            cluster: state.group.cluster.clone(),
            round: state.rounds.settled,
            index: state.group.applied,
            time_ms: state.rounds.settled_ms,
            settlement: state.rounds.settled_digest,
            set_version: state.records.validators.version,
            count: holdings.len() as u32,
            root: tree.root(),
        };
        Self { statement, holdings, tree }
    }

    /// The proof for a key; `None` if the key was no member and had no wallet.
    pub fn proof(&self, key: &NodeId) -> Option<HoldingProof> {
        let index = self.holdings.binary_search_by_key(key, |holding| holding.node).ok()?;
        Some(HoldingProof { holding: *self.holdings.get(index)?, index: index as u32, path: self.tree.path(index)? })
    }
}

/// The states of the last two rounds that get a statement: the latest sealed one, and the one that awaits its signatures.
/// Each has only the rows that [`StatementTree::of`] reads.
#[derive(Debug, Default)]
pub struct StatementStates(VecDeque<Arc<State>>);

impl StatementStates {
    /// Copies a state whose last command was a settlement, if its round gets a statement.
    pub fn note_settlement(&mut self, state: &State) {
        if !state.is_statement_due() {
            return;
        }

        self.0.push_front(Arc::new(state.copy_for_statement()));
        self.0.truncate(2);
    }

    /// The state after the settlement with this log index.
    pub fn get(&self, index: LogIndex) -> Option<Arc<State>> {
        self.0.iter().find(|state| state.group.applied == index).cloned()
    }
}

impl State {
    /// The balances and the standing of a key. All values are zero for an unknown key.
    pub(crate) fn holding(&self, node: NodeId) -> Holding {
        let hot = self.members.get(&node).map(|member| &member.hot);
        Holding {
            node,
            standing: hot.map(|hot| hot.standing),
            strikes: hot.map_or(0, |hot| hot.strikes),
            until: hot.map_or(RoundId(0), |hot| hot.until),
            earned: hot.map_or(Points::ZERO, |hot| hot.earned),
            claimed: hot.map_or(Points::ZERO, |hot| hot.claimed),
            penalties: hot.map_or(Points::ZERO, |hot| hot.penalties),
            wallet: self.wallet_balance(&node),
        }
    }

    /// The number of rounds from one statement to the next; `None` if the cluster makes no statements.
    pub fn statement_rounds(&self) -> Option<u64> {
        let rounds = self.settings.active.statement_rounds;
        if rounds > 0 && self.has(Feature::Statements) && !self.records.validators.set.is_empty() {
            Some(rounds)
        } else {
            None
        }
    }

    /// The first round after the last settled one that gets a statement.
    pub fn next_statement_round(&self) -> Option<RoundId> {
        let settled = self.rounds.settled;
        self.statement_rounds().map(|rounds| settled.plus(rounds - settled.0 % rounds))
    }

    /// Whether the last settled round gets a statement.
    pub(crate) fn is_statement_due(&self) -> bool {
        self.statement_rounds().is_some_and(|rounds| self.rounds.settled.0.is_multiple_of(rounds))
    }

    /// Whether a statement can be sealed once a quorum has signed it.
    pub fn awaits_statement(&self, statement: &Statement) -> bool {
        self.has(Feature::Statements)
            && statement.cluster == self.group.cluster
            && statement.set_version == self.records.validators.version
            && statement.round <= self.rounds.settled
            && self.ledger.statement.is_none_or(|last| last.round < statement.round)
    }

    /// The command that seals the oldest statement with a quorum among these verified signatures.
    pub fn sealable_statement<'a>(
        &self,
        signatures: impl IntoIterator<Item = (NodeId, &'a Statement, Signature)>,
    ) -> Option<SealStatement> {
        let mut candidates = BTreeMap::new();
        for (validator, statement, signature) in signatures {
            if self.awaits_statement(statement) && self.records.validators.get(&validator).is_some() {
                let candidate = candidates.entry((statement.round, statement.payload()));
                candidate.or_insert((statement, BTreeMap::new())).1.insert(validator, signature);
            }
        }

        let (statement, signers) = candidates.into_values().find(|(_, signers)| signers.len() >= self.quorum())?;
        let signed = SignedStatement { statement: statement.clone(), signatures: signers.into_iter().collect() };
        Some(SealStatement { signed, previous: self.ledger.statement })
    }

    pub(crate) fn seal_statement(&mut self, seal: &SealStatement, effects: &Effects) -> Result<Reply, Rejection> {
        let statement = &seal.signed.statement;
        if !self.awaits_statement(statement) || seal.previous != self.ledger.statement {
            return Err(Rejection::Unsigned { why: "the statement is outdated or belongs to another cluster".into() });
        }
        let checked = seal.signed.check(&self.records.validators.keys(), self.quorum());
        checked.map_err(|why| Rejection::Unsigned { why: why.to_string() })?;
        self.extend_tenure(&ProofScope::of_statement(statement));
        self.ledger.link_statement(StatementLink { round: statement.round, sealed_at: effects.index });
        Ok(Reply::Done)
    }
}
