//! Rebuilds the trees of sealed statements from history. That takes seconds in a large cluster, so two trees stay in
//! memory: the latest one, and the earlier one that was requested last.

use std::sync::Arc;

use api::problem::{Code, Problem};
use kernel::RoundId;
use kernel::points::statement::{SignedStatement, StatementLink, StatementTree};
use rest::store_failed;
use store::Store;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

/// The pause after a rebuild, as a multiple of its duration. Anybody may request statements, and must not be able to
/// occupy a core with that.
const PAUSE_FACTOR: u32 = 3;

/// A sealed statement with its tree.
pub type SealedTree = Arc<(SignedStatement, StatementTree)>;

/// The trees in memory.
#[derive(Default)]
pub struct StatementTrees {
    latest: Arc<Mutex<CachedTree>>,
    earlier: Arc<Mutex<CachedTree>>,
}

#[derive(Default)]
struct CachedTree {
    /// The requested round, and the statement for it.
    tree: Option<(RoundId, SealedTree)>,
    paused_until: Option<Instant>,
}

impl StatementTrees {
    /// The newest statement of `round` or an earlier round.
    ///
    /// # Errors
    /// `no_statement` if history does not have it; `statement_mismatch` if this super derives another root.
    pub async fn get(&self, store: Arc<Store>, latest: StatementLink, round: RoundId) -> Result<SealedTree, Problem> {
        let round = round.min(latest.round);
        let mut cached =
            Arc::clone(if round == latest.round { &self.latest } else { &self.earlier }).lock_owned().await;
        if let Some((_, tree)) = cached.tree.as_ref().filter(|(requested, _)| *requested == round) {
            return Ok(Arc::clone(tree));
        }

        if let Some(until) = cached.paused_until {
            sleep_until(until).await;
        }

        // The thread owns the lock, so the result is stored even if the client has disconnected.
        let rebuilt = tokio::task::spawn_blocking(move || {
            let began = Instant::now();
            let tree = rebuild(&store, latest, round);
            cached.paused_until = Some(Instant::now() + began.elapsed() * PAUSE_FACTOR);
            tree.inspect(|tree| cached.tree = Some((round, Arc::clone(tree))))
        });
        rebuilt.await.map_err(|_| Problem::of(Code::Internal))?
    }
}

fn rebuild(store: &Store, latest: StatementLink, round: RoundId) -> Result<SealedTree, Problem> {
    let missing = || {
        Problem::new(Code::NoStatement, format!("history has no statement of round {round} or an earlier round"))
            .hint("ask for a later round; to keep more history, raise history.max_bytes")
    };
    let signed = store.sealed_statement(latest, round).map_err(store_failed)?.ok_or_else(missing)?;
    let tree = StatementTree::of(&store.state_at(signed.statement.index).map_err(store_failed)?.ok_or_else(missing)?);

    if tree.statement != signed.statement {
        let round = signed.statement.round;
        let root = signed.statement.root;
        let own = tree.statement.root;
        let detail = format!("the validators signed the root {root} for round {round}; this super derives {own}");
        return Err(Problem::new(Code::StatementMismatch, detail));
    }

    Ok(Arc::new((signed, tree)))
}
