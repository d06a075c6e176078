//! A super's REST routes: reads, signed requests, and changes by operators.
//!
//! Each file has a family of routes; `bans.rs` is a short one to copy. Responses use the views of [`api::view`]. Reads
//! run outside of the super's main loop.
//!
//! Invariant: each change of the cluster is an entry in the log, and the response is sent when the entry is durable.
#![allow(unused_qualifications, reason = "the macros that describe routes generate full paths")]

mod accounts;
mod approvals;
mod backup;
mod bans;
mod changes;
pub mod claims;
mod cluster;
mod conditions;
mod csv_file;
pub mod earnings;
mod endpoints;
mod entries;
mod excerpt;
mod explain;
mod forecast;
mod inputs;
mod keys;
pub mod maintenance;
pub mod node_list;
mod node_order;
mod node_removal;
mod nodes;
pub mod objections;
pub mod observations;
mod operate;
mod operators;
pub mod owner;
mod path;
mod payouts;
mod permits;
mod policies;
pub mod pool;
mod queue;
pub mod queue_order;
mod records;
mod response;
mod rewards;
mod rounds;
mod series;
mod settings;
mod shadow;
mod shared;
mod short_ids;
mod signed;
mod sorted;
mod stage;
mod statements;
mod status;
mod summaries;
mod time;
pub mod transfers;
mod validators;

use std::ops::Deref;
use std::sync::Arc;

use api::problem::{Code, Problem};
use kernel::machine::features::FeatureLevel;
use kernel::machine::state::State;
use kernel::policies::decide::Slot;
use rest::capacity::{ReadLimiter, blocking};
use rest::input::ReadLevel;
use rest::{Route, routes, store_failed};
use store::{Store, StoreError};

use crate::SuperPart;
use crate::group::GroupError;
use response::{Freshness, ReadResponse};

pub const ROUTES: &[Route<App>] = &[
    || routes!(Read: queue::queue),
    || routes!(Read: node_list::nodes),
    || routes!(Read: nodes::node, Admin: node_removal::remove),
    || routes!(Admin: node_removal::remove_absent),
    || routes!(Read: nodes::moves),
    || routes!(Read: explain::explain),
    || routes!(Read: pool::pool),
    || routes!(Read: rewards::rewards),
    || routes!(Read: forecast::node_forecast),
    || routes!(Read: forecast::network_forecast),
    || routes!(Auditor: forecast::fit_forecast),
    || routes!(Public: claims::claim),
    || routes!(Public: transfers::transfer),
    || routes!(Read: maintenance::list, Public: maintenance::declare),
    || routes!(Public: maintenance::end),
    || routes!(Read: maintenance::of_node),
    || routes!(Read: objections::list, Public: objections::object),
    || routes!(Operator: objections::answer),
    || routes!(Public: owner::retire),
    || routes!(Public: owner::set_owner),
    || routes!(Public: owner::replace_key),
    || routes!(Public: owner::set_payout_address),
    || routes!(Admin: validators::retry),
    || routes!(Read: validators::validators, Admin: validators::add),
    || routes!(Admin: validators::remove),
    || routes!(Public: validators::evidence),
    || routes!(Read: statements::statements),
    || routes!(Read: statements::node_statement),
    || routes!(Read: accounts::account),
    || routes!(Read: entries::entries),
    || routes!(Read: earnings::earnings),
    || routes!(Read: payouts::list, Admin: payouts::close),
    || routes!(Read: payouts::one),
    || routes!(Read: payouts::rows),
    || routes!(Read: bans::bans, Operator: operate::ban),
    || routes!(Operator: operate::lift),
    || routes!(Read: rounds::rounds),
    || routes!(Read: rounds::round),
    || routes!(Read: rounds::members),
    || routes!(Read: series::round_series),
    || routes!(Read: series::node_rounds),
    || routes!(Read: summaries::member_summary),
    || routes!(Read: summaries::record_summary),
    // These two need a token unless `rest.public_inputs` is set, which their handlers check.
    || routes!(Read: inputs::inputs),
    || routes!(Read: inputs::round_component),
    || routes!(Admin: operate::accept_round),
    || routes!(Read: policies::policies),
    || routes!(Admin: stage::stage),
    || routes!(Admin: stage::activate),
    || routes!(Auditor: excerpt::history_start),
    || routes!(Auditor: excerpt::history_entries),
    || routes!(Auditor: excerpt::history_component),
    || routes!(Read: shadow::report, Admin: shadow::set_shadow),
    || routes!(Admin: operate::accept_policy),
    || routes!(Admin: operate::rollback),
    || routes!(Admin: operate::compensate),
    || routes!(Operator: operate::class),
    || routes!(Admin: endpoints::approve_endpoint, Admin: endpoints::withdraw_endpoint),
    || routes!(Read: settings::settings, Admin: operate::set),
    || routes!(Admin: operate::preview),
    || routes!(Read: settings::setting_keys),
    || routes!(Read: changes::changes),
    || routes!(Auditor: cluster::members, Admin: cluster::add),
    || routes!(Auditor: cluster::state),
    || routes!(Auditor: backup::backup),
    || routes!(Admin: cluster::remove),
    || routes!(Admin: cluster::promote),
    || routes!(Admin: time::rewind),
    || routes!(Admin: time::confirm),
    // The kernel asks for an admin unless the permit is an invitation without an endpoint.
    || routes!(Auditor: permits::list_permits, Operator: permits::issue_permit),
    || routes!(Operator: permits::revoke_permit),
    || routes!(Auditor: keys::keys),
    || routes!(Operator: keys::admit),
    || routes!(Operator: keys::expel),
    || routes!(Auditor: operators::operators, Admin: operators::add_operator),
    || routes!(Admin: operators::revoke_operator),
    || routes!(Read: approvals::approvers, Admin: approvals::set_approvers),
    || routes!(Public: approvals::approve),
];

/// The state of a super's routes, for one listener.
#[derive(Clone)]
pub struct App {
    shared: rest::App,
    part: Arc<SuperPart>,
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
    fn new(shared: &rest::App, part: Arc<SuperPart>) -> Self {
        Self { shared: shared.clone(), part }
    }

    /// Waits until this super can answer a read with the requested freshness.
    async fn await_freshness(&self, level: ReadLevel) -> Result<Freshness, Problem> {
        match level {
            ReadLevel::Local => Ok(Freshness::LOCAL),
            ReadLevel::Linearizable => self.await_linearizable().await.map_err(|problem| {
                if problem.code != Code::NoLeader {
                    return problem;
                }
                problem.hint(
                    "add ?read=local (on the command line: --read local) to read this super's state, which may be old",
                )
            }),
        }
    }

    /// Waits until this super has applied every command that any super acknowledged before this call.
    async fn await_linearizable(&self) -> Result<Freshness, Problem> {
        let waiting = self.part.group.linearizable();
        let waited = tokio::time::timeout(self.response_timeout / 6, waiting).await;
        waited.unwrap_or(Err(GroupError::NoLeader))?;
        Ok(Freshness::LINEARIZABLE)
    }

    /// Fails with `code` unless all supers support a feature level. An older one could not apply the log entry.
    async fn require_level(&self, level: FeatureLevel, code: Code) -> Result<(), Problem> {
        let has_level = move |state: &State| state.has_level(level);
        // A feature level never falls, so an old state can confirm it.
        let is_supported = self.read(Freshness::LOCAL, has_level).await?.body
            || self.read(self.await_linearizable().await?, has_level).await?.body;
        if is_supported { Ok(()) } else { Err(Problem::of(code)) }
    }

    /// Fails unless all supers know a slot.
    async fn require_slot(&self, slot: Slot) -> Result<(), Problem> {
        self.require_level(slot.level(), Code::Unsupported).await
    }

    /// Reads a few rows of the state. This runs on a blocking thread, because a commit locks the state until its data
    /// is on disk.
    async fn read<T: Send + 'static>(
        &self,
        freshness: Freshness,
        read_state: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Result<ReadResponse<T>, Problem> {
        let group = self.part.group.clone();
        blocking(move || group.read(|state| freshness.read(state, read_state))).await
    }

    /// Reads a state that includes a change that this request has made.
    async fn read_changed<T: Send + 'static>(
        &self,
        read_state: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Result<T, Problem> {
        // The change is made, so the error must not claim that the request had no effect.
        let freshness = self.await_linearizable().await.map_err(|_| Problem::of(Code::OutcomeUnknown))?;
        Ok(self.read(freshness, read_state).await?.body)
    }

    /// Reads many rows of the state, within the limit of `limiter`. Commands wait for `read_state`, so it must be
    /// short.
    async fn read_limited<T: Send + 'static>(
        &self,
        freshness: Freshness,
        limiter: &ReadLimiter,
        read_state: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Result<ReadResponse<T>, Problem> {
        let group = self.part.group.clone();
        let work = move || group.read(|state| freshness.read(state, read_state));
        limiter.run(self.capacity_timeout(), work).await
    }

    /// Reads history, then the state, which has the names of the nodes that occur in the history.
    async fn history<H, T>(
        &self,
        freshness: Freshness,
        read_store: impl FnOnce(&Store) -> Result<H, StoreError> + Send + 'static,
        read_state: impl FnOnce(H, &State) -> T + Send + 'static,
    ) -> Result<ReadResponse<T>, Problem>
    where
        T: Send + 'static,
    {
        let part = &self.part;
        let (group, store) = (part.group.clone(), Arc::clone(&part.store));
        let response = self.capacity.history.run(self.capacity_timeout(), move || {
            let history = read_store(&store)?;
            Ok(group.read(|state| freshness.read(state, |state| read_state(history, state))))
        });
        response.await?.map_err(store_failed)
    }
}

/// Logs a reply that has the wrong kind for its command, and returns an internal error.
fn unexpected_reply(reply: &kernel::machine::outcome::Reply) -> Problem {
    tracing::error!(?reply, "unexpected reply to a command");
    Problem::of(Code::Internal)
}
