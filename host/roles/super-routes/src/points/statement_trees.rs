//! Rebuilds the trees of sealed statements from history. That takes seconds in a large cluster, so two trees stay in
//! memory: the latest one, and the earlier one that was requested last.

use std::sync::Arc;

use api::problem::{Code, Problem};
use kernel::RoundId;
use kernel::points::statement::{SignedStatement, StatementLink, StatementTree};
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

/// The requested round, and the statement for it.
#[derive(Clone, Default)]
struct CachedTree(Arc<Mutex<Option<(RoundId, SealedTree)>>>);

impl CachedTree {
    fn get(&self, round: RoundId) -> Option<SealedTree> {
        self.0.lock().as_ref().filter(|(requested, _)| *requested == round).map(|(_, tree)| Arc::clone(tree))
    }

    fn get_or_rebuild(&self, store: &Store, latest: StatementLink, round: RoundId) -> Result<SealedTree, Problem> {
        // Another request may have rebuilt the tree while this one waited.
        if let Some(tree) = self.get(round) {
            return Ok(tree);
        }

        let tree = rebuild(store, latest, round)?;
        *self.0.lock() = Some((round, Arc::clone(&tree)));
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
        let cached = if round == latest.round { &self.latest } else { &self.earlier }.clone();
        if let Some(tree) = cached.get(round) {
            return Ok(tree);
        }

        // The thread stores the result, even if the client has disconnected.
        let store = Arc::clone(&app.part.store);
        app.capacity.replays.run(app.capacity_timeout(), move || cached.get_or_rebuild(&store, latest, round)).await?
    }
}

fn rebuild(store: &Store, latest: StatementLink, round: RoundId) -> Result<SealedTree, Problem> {
    let signed = store.sealed_statement(latest, round).map_err(store_failed)?.ok_or_else(|| no_statement(round))?;
    let state = store.state_at(signed.statement.index).map_err(store_failed)?.ok_or_else(|| no_statement(round))?;
    let tree = StatementTree::of(&state);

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
