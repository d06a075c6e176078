//! The state of the routes, and how they read the cluster.
//!
//! A route calls `await_freshness`, and then one of the reads: `peek` for one lookup, `read` for some rows,
//! `read_limited` for many rows, or `history` for the disk.
//!
//! The reads pass their closures on as trait objects. Otherwise the code that waits for capacity and locks the state
//! would be compiled again for each route.

use std::ops::Deref;
use std::sync::Arc;

use api::action::ActionKind;
use api::hint;
use api::problem::{Code, Problem};
use kernel::{Feature, State};
use rest::capacity::{AnyValue, ReadLimiter, blocking, downcast};
use rest::input::ReadLevel;
use rest::repeats::InFlight;
use rest::{Answer, store_failed};
use store::{Store, StoreError};
use supernode::SuperPart;
use supernode::group::GroupError;

use crate::checks::pool::PoolCache;
use crate::members::queue_order::QueueOrders;
use crate::members::readings::ReadingsCache;
use crate::points::statement_trees::StatementTrees;
use crate::policies::decisions::RewardCache;
use crate::response::{Freshness, ReadResponse};
use crate::round_cache::RoundCache;
use crate::rounds::past_state::PastState;

type StateRead = Box<dyn FnOnce(&State) -> AnyValue + Send>;
/// Reads history, and returns the step that completes the result from the state.
type HistoryRead = Box<dyn FnOnce(&Store) -> Result<StateRead, StoreError> + Send>;

/// What the routes store between requests.
#[derive(Default)]
pub struct Caches {
    pub pool: PoolCache,
    pub recent_outages: RoundCache,
    pub strips: RoundCache,
    pub uptimes: RoundCache,
    pub latest_decisions: RoundCache,
    pub readings: ReadingsCache,
    pub rewards: RewardCache,
    pub queue_orders: QueueOrders,
    pub past_state: PastState,
    pub statement_trees: StatementTrees,
    pub in_flight: InFlight,
}

/// The state of a super's routes.
#[derive(Clone)]
pub struct App {
    pub(crate) shared: rest::App,
    pub(crate) part: Arc<SuperPart>,
    pub(crate) caches: Arc<Caches>,
}

impl Deref for App {
    type Target = rest::App;

    fn deref(&self) -> &rest::App {
        &self.shared
    }
}

impl AsRef<rest::App> for App {
    fn as_ref(&self) -> &rest::App {
        &self.shared
    }
}

impl App {
    /// Waits until this super can answer a read with the requested freshness.
    pub(crate) async fn await_freshness(&self, level: ReadLevel) -> Result<Freshness, Problem> {
        match level {
            ReadLevel::Local => Ok(Freshness::LOCAL),
            ReadLevel::Linearizable => self.await_linearizable().await.map_err(|problem| {
                if problem.code != Code::NoLeader {
                    return problem;
                }
                problem.hint(hint!["add ", ActionKind::ReadLocal, " to read this super's state, which may be old"])
            }),
        }
    }

    /// Waits until this super has applied every command that any super acknowledged before this call.
    pub(crate) async fn await_linearizable(&self) -> Result<Freshness, Problem> {
        let waiting = self.part.group.linearizable();
        let waited = tokio::time::timeout(self.response_timeout / 6, waiting).await;
        waited.unwrap_or(Err(GroupError::NoLeader))?;
        Ok(Freshness::LINEARIZABLE)
    }

    /// Fails unless all supers know a feature. An older one could not apply the log entry.
    pub(crate) async fn require(&self, feature: Feature) -> Result<(), Problem> {
        let has_feature = move |state: &State| state.has(feature);
        // A feature level never falls, so an old state can confirm it.
        if self.peek(has_feature).await? || self.read(self.await_linearizable().await?, has_feature).await?.body {
            return Ok(());
        }
        Err(Problem::of(Code::Unsupported))
    }

    /// Asks the state whether a request can be answered without the log. `None` means that it must be proposed.
    ///
    /// An answer is final, so it always comes from a linearizable read. The leader skips that read if its local state
    /// has no answer: that state is old only if the leader was just replaced, and `apply` checks the request again.
    pub(crate) async fn answer_from_state<T: Send + 'static>(
        &self,
        answer: impl Fn(&State) -> Option<T> + Clone + Send + 'static,
    ) -> Result<Option<T>, Problem> {
        let is_leader = self.part.group.leadership().borrow().ready;
        if is_leader && self.peek(answer.clone()).await?.is_none() {
            return Ok(None);
        }
        self.await_linearizable().await?;
        self.peek(answer).await
    }

    /// Looks something up in the local state. Waking another thread would take longer than `look_up`, so it runs on
    /// this one unless the state is locked.
    pub(crate) async fn peek<T: Send + 'static>(
        &self,
        look_up: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Result<T, Problem> {
        match self.part.group.try_read(look_up) {
            Ok(found) => Ok(found),
            Err(look_up) => Ok(self.read(Freshness::LOCAL, look_up).await?.body),
        }
    }

    /// Reads some rows of the state. This runs on a blocking thread, because a settlement locks the state for long.
    pub(crate) fn read<T: Send + 'static>(
        &self,
        freshness: Freshness,
        read_state: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Answer<'_, ReadResponse<T>> {
        downcast(self.run_state_read(None, state_read(freshness, read_state)))
    }

    /// Reads a state that includes a change that this request has made.
    pub(crate) async fn read_changed<T: Send + 'static>(
        &self,
        read_state: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Result<T, Problem> {
        // The change is made, so the error must not claim that the request had no effect.
        let freshness = self.await_linearizable().await.map_err(|_| Problem::of(Code::OutcomeUnknown))?;
        Ok(self.read(freshness, read_state).await?.body)
    }

    /// Reads many rows of the state, within the limit of `limiter`. Commands wait for `read_state`, so it must be
    /// short.
    pub(crate) fn read_limited<'a, T: Send + 'static>(
        &self,
        freshness: Freshness,
        limiter: &'a ReadLimiter,
        read_state: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Answer<'a, ReadResponse<T>> {
        downcast(self.run_state_read(Some(limiter), state_read(freshness, read_state)))
    }

    /// Reads history, then the state, which has the names of the nodes that occur in the history.
    pub(crate) fn history<H: Send + 'static, T: Send + 'static>(
        &self,
        freshness: Freshness,
        read_store: impl FnOnce(&Store) -> Result<H, StoreError> + Send + 'static,
        read_state: impl FnOnce(H, &State) -> T + Send + 'static,
    ) -> Answer<'_, ReadResponse<T>> {
        downcast(self.run_history_read(Box::new(move |store| {
            let history = read_store(store)?;
            Ok(state_read(freshness, move |state| read_state(history, state)))
        })))
    }

    fn run_state_read<'a>(&self, limiter: Option<&'a ReadLimiter>, read: StateRead) -> Answer<'a, AnyValue> {
        let group = self.part.group.clone();
        let work = move || group.read(read);
        match limiter {
            Some(limiter) => limiter.run(self.capacity_timeout(), work),
            None => blocking(work),
        }
    }

    fn run_history_read(&self, read: HistoryRead) -> Answer<'_, AnyValue> {
        let part = Arc::clone(&self.part);
        let work = move || read(&part.store).map(|finish| part.group.read(finish));
        Box::pin(async move { self.capacity.history.run(self.capacity_timeout(), work).await?.map_err(store_failed) })
    }
}

fn state_read<T: Send + 'static>(freshness: Freshness, read: impl FnOnce(&State) -> T + Send + 'static) -> StateRead {
    Box::new(move |state| Box::new(freshness.read(state, read)))
}
