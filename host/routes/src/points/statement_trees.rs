//! Builds the trees of sealed statements. The group has the states of the latest ones. Any other state is restored from
//! history, which can take a second or more. Two trees stay in memory: the latest one, and the earlier one that was
//! requested last.

use std::sync::Arc;

use api::problem::{Code, Problem};
use kernel::model::points::{SignedStatement, StatementLink};
use kernel::rules::points::statement::StatementTree;
use kernel::{RoundId, State};
use parking_lot::Mutex;
use rest::store_failed;
use store::Store;

use crate::App;

/// A sealed statement with its tree.
pub type SealedTree = Arc<(SignedStatement, StatementTree)>;

/// The trees in memory.
#[derive(Default)]
pub struct StatementTrees {
    latest: CachedTree,
    earlier: CachedTree,
}

/// A round has at most one sealed statement, so the statement's round identifies a tree.
#[derive(Clone, Default)]
struct CachedTree(Arc<Mutex<Option<SealedTree>>>);

impl CachedTree {
    fn get(&self, round: RoundId) -> Option<SealedTree> {
        self.0.lock().clone().filter(|sealed| sealed.0.statement.round == round)
    }

    /// `recent` is the statement's state, if that is in memory.
    fn get_or_build(
        &self,
        store: &Store,
        signed: SignedStatement,
        recent: Option<Arc<State>>,
    ) -> Result<SealedTree, Problem> {
        let round = signed.statement.round;
        // Another request may have built the tree while this one waited.
        if let Some(tree) = self.get(round) {
            return Ok(tree);
        }

        let state = match recent {
            Some(state) => state,
            None => {
                let restored = store.state_at(signed.statement.index).map_err(store_failed)?;
                Arc::new(restored.ok_or_else(|| no_statement(round))?)
            }
        };
        let tree = build(signed, &state)?;
        *self.0.lock() = Some(Arc::clone(&tree));
        Ok(tree)
    }
}

impl StatementTrees {
    /// The newest statement of `round` or an earlier round.
    ///
    /// # Errors
    /// `no_statement` if history does not have it; `statement_mismatch` if this super derives another root.
    pub async fn get(&self, app: &App, latest: StatementLink, round: RoundId) -> Result<SealedTree, Problem> {
        let round = round.min(latest.round);
        if let Some(tree) = self.stored(round) {
            return Ok(tree);
        }

        // The latest statement is one row, and need not wait behind long reads of history.
        let limiter = if round == latest.round { &app.capacity.lists } else { &app.capacity.history };
        let store = Arc::clone(&app.part.store);
        let found = limiter.run(app.capacity_timeout(), move || store.sealed_statement(latest, round)).await?;
        let signed = found.map_err(store_failed)?.ok_or_else(|| no_statement(round))?;
        if let Some(tree) = self.stored(signed.statement.round) {
            return Ok(tree);
        }

        // A state in memory need not wait behind replays.
        let recent = app.part.group.statement_state(signed.statement.index);
        let limiter = if recent.is_some() { &app.capacity.lists } else { &app.capacity.replays };

        // The thread stores the result, even if the client has disconnected.
        let cached = if signed.statement.round == latest.round { &self.latest } else { &self.earlier }.clone();
        let store = Arc::clone(&app.part.store);
        limiter.run(app.capacity_timeout(), move || cached.get_or_build(&store, signed, recent)).await?
    }

    fn stored(&self, round: RoundId) -> Option<SealedTree> {
        self.latest.get(round).or_else(|| self.earlier.get(round))
    }
}

fn build(signed: SignedStatement, state: &State) -> Result<SealedTree, Problem> {
    let tree = StatementTree::of(state);
    if tree.statement != signed.statement {
        let round = signed.statement.round;
        let root = signed.statement.root;
        let own = tree.statement.root;
        let detail = format!("the validators signed the root {root} for round {round}; this super derives {own}");
        return Err(Problem::new(Code::StatementMismatch, detail));
    }

    Ok(Arc::new((signed, tree)))
}

fn no_statement(round: RoundId) -> Problem {
    Problem::new(Code::NoStatement, format!("history has no statement of round {round} or an earlier round"))
        .hint("ask for a later round; to keep more history, raise history.max_bytes")
}

#[cfg(test)]
mod tests {
    use kernel::Settings;
    use store::Disk;
    use supernode::test_cluster::TestCluster;

    use super::*;

    fn statement_of(state: &State) -> SignedStatement {
        SignedStatement { statement: StatementTree::of(state).statement, signatures: Vec::new() }
    }

    #[test]
    fn a_tree_is_built_once_and_only_from_the_state_of_its_statement() {
        let without_history = Store::open(&Disk::memory(), u64::MAX).unwrap();
        let mut cluster = TestCluster::new(Settings::default(), 3);
        let state = Arc::new(cluster.state.clone());
        let cached = CachedTree::default();

        let built = cached.get_or_build(&without_history, statement_of(&state), Some(Arc::clone(&state))).unwrap();
        let again = cached.get_or_build(&without_history, statement_of(&state), None).unwrap();
        assert!(Arc::ptr_eq(&built, &again));

        cluster.settle(0);
        for wrong in [None, Some(state)] {
            assert!(cached.get_or_build(&without_history, statement_of(&cluster.state), wrong).is_err());
        }
        assert!(cached.get(cluster.state.rounds.settled).is_none());
    }
}
