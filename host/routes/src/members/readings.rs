//! The readings of the last settled round, for the list of nodes. They are not in the state, so the first request after
//! each settlement reads them from history.

use std::sync::Arc;

use api::members::{ReportedView, reading_numbers};
use api::problem::Problem;
use kernel::model::members::{ReadingColumns, Readings};
use kernel::model::rounds::Presence;
use kernel::{NodeId, RoundId, State};
use rest::access::Caller;
use rest::requester::Requester;
use store::{Store, StoreError};
use supernode::group::Group;
use supernode::round_keys::RoundKeys;
use tokio::sync::Mutex;

use crate::App;
use crate::response::Freshness;

/// The readings of all members in one round.
#[derive(Debug, Default)]
struct RoundReadings {
    round: RoundId,
    /// The members in the order of the columns, which is that of their keys.
    queue: Vec<NodeId>,
    columns: ReadingColumns,
}

impl RoundReadings {
    /// Blocks the thread.
    fn read_latest(group: &Group, store: &Store) -> Result<Self, StoreError> {
        let Some(round) = store.rounds(None, 1)?.items.last().map(|head| head.round) else {
            return Ok(Self::default());
        };
        // A super that has just installed a snapshot may lack the settlement.
        let Some((record, settle)) = store.round(round)?.zip(store.settlement(round)?) else {
            return Ok(Self { round, ..Self::default() });
        };

        let queue = RoundKeys::read(group, store, &record)?.map(|keys| keys.sorted).unwrap_or_default();
        Ok(Self { round, queue, columns: settle.report.readings })
    }

    fn of_member(&self, node: &NodeId) -> Readings {
        self.queue.binary_search(node).map(|at| self.columns.of_member(at)).unwrap_or_default()
    }
}

/// The round that was read last.
#[derive(Debug, Default)]
pub struct ReadingsCache(Mutex<Arc<RoundReadings>>);

/// The latest readings, as far as one client may see them.
#[derive(Clone, Debug)]
pub struct LatestReadings {
    round: Arc<RoundReadings>,
    caller: Caller,
    public_inputs: bool,
}

impl LatestReadings {
    /// `None` if the client may see no readings at all.
    pub(crate) async fn read(app: &App, caller: Caller) -> Result<Option<Self>, Problem> {
        let public_inputs = app.part.public_inputs;
        if !public_inputs && !caller.is_operator() && caller.key().is_none() {
            return Ok(None);
        }

        let (settled, has_names) = app.peek(|state| (state.rounds.settled, !state.reading_names().is_empty())).await?;
        if !has_names {
            return Ok(Some(Self { round: Arc::default(), caller, public_inputs }));
        }

        let mut cached = app.caches.readings.0.lock().await;
        if cached.round < settled {
            let group = app.part.group.clone();
            let read = async {
                app.history(Freshness::LOCAL, move |store| RoundReadings::read_latest(&group, store), |round, _| round)
                    .await
            };
            // All clients wait for this read, so it must not queue behind the other requests of this one.
            *cached = Arc::new(Requester::default().scope(read).await?.body);
        }
        Ok(Some(Self { round: Arc::clone(&cached), caller, public_inputs }))
    }

    pub(crate) fn view(&self, node: &NodeId, state: &State) -> ReportedView {
        let member = state.members.get(node).filter(|_| self.caller.sees_readings(node, self.public_inputs, state));
        let Some(member) = member else { return ReportedView::default() };

        // The state has the `data` of the last round in which the member was up.
        let is_current =
            member.hot.presence == Presence::Up && member.hot.queue_state.is_queued() && !member.is_listed();
        ReportedView {
            readings: Some(reading_numbers(&self.round.of_member(node))),
            data: is_current.then(|| member.hot.data.to_string()),
        }
    }
}
