//! The REST API: reads, signed requests, and changes by operators.
//!
//! Each file has a family of routes. Every route is declared together with its description, so `openapi.json` is
//! complete. Responses use the views of [`view`](api::view), and every error is a [`problem`](api::problem) from
//! one table. Reads run outside of the node's main loops. Requests are limited in number, size and duration.
//!
//! Invariants: no client input causes a panic. Each change of the cluster is an entry in the log, and the response is
//! sent when the entry is durable. Operators authenticate with the admin token or the admin socket. Other clients can
//! only read, send signed data and, if `records.raw` is `open`, submit unsigned records.
#![allow(unused_qualifications, reason = "the macros that describe routes generate full paths")]

pub mod access;

mod accounts;
pub mod admin_socket;
mod backup;
mod bans;
mod capacity;
mod claims;
mod cluster;
mod compression;
mod console;
mod cors;
mod entries;
mod event_stream;
mod events;
mod excerpt;
mod explain;
mod forecast;
mod health;
pub(crate) mod idempotency;
mod input;
mod inputs;
mod layers;
mod maintenance;
mod metrics;
mod node_list;
mod node_order;
mod node_removal;
mod nodes;
mod objections;
mod observations;
pub(crate) mod openapi;
mod operate;
mod owner;
mod paging;
mod permits;
mod policies;
mod profile;
mod queue;
mod queue_order;
pub(crate) mod record_keys;
mod records;
mod response;
mod rewards;
mod rounds;
mod series;
mod settings;
mod shadow;
mod short_ids;
mod signed;
mod stage;
pub(crate) mod startup;
mod statements;
mod status;
mod summaries;
mod tag;
mod transfers;
mod unsent;
mod validators;
mod watch;

#[cfg(test)]
mod tests;

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use access::{AdminAuth, Caller};
use api::problem::{Code, Problem};
use axum::Router;
use capacity::{Capacity, ReadLimiter, blocking};
use input::ReadLevel;
use kernel::machine::features::FeatureLevel;
use kernel::machine::state::State;
pub use profile::MAX_PROFILE_SECONDS;
use queue_order::QueueOrders;
use record_keys::RecordKeys;
use response::{Freshness, ReadResponse};
use store::{Store, StoreError};
use utoipa::openapi::OpenApi;
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouter};
use utoipa_axum::routes;

use crate::context::{Context, SuperPart};
use crate::group::GroupError;
use crate::statements::trees::StatementTrees;

/// The context of all routes, for one listener.
#[derive(Clone)]
pub(crate) struct App {
    inner: Arc<Inner>,
    capacity: Arc<Capacity>,
}

struct Inner {
    context: Arc<Context>,
    admin: AdminAuth,
    response_timeout: Duration,
    orders: QueueOrders,
    record_keys: RecordKeys,
    statement_trees: StatementTrees,
}

/// The routes, once per listener. Each listener has its own capacity, so that a flood over TCP does not block
/// operators.
#[derive(Clone, Debug)]
pub struct Routers {
    /// For all clients over TCP.
    pub tcp: Router,
    /// For gRPC clients on the same port, with the capacity of the TCP listener.
    pub grpc: Router,
    /// For the admin socket.
    pub socket: Router,
}

impl Routers {
    /// Lets web pages of these origins read the public routes. `*` stands for all origins.
    #[must_use]
    pub fn allow_origins(self, origins: &[String]) -> Self {
        Self { tcp: cors::allow_origins(self.tcp, origins), ..self }
    }
}

/// Creates the routes of a node. `admin` authenticates operators over TCP.
pub fn create_routers(context: Arc<Context>, admin: AdminAuth) -> Routers {
    let tcp = app(context, admin, layers::RESPONSE_TIMEOUT);
    let socket = App { inner: Arc::clone(&tcp.inner), capacity: Arc::default() };
    Routers { grpc: watch::grpc::router(&tcp), tcp: router(tcp), socket: router(socket) }
}

fn router(app: App) -> Router {
    // Building the routes also builds their descriptions, so the listeners and the nodes of a process share them.
    static HANDLERS: LazyLock<Router<App>> = LazyLock::new(|| routes().split_for_parts().0);
    layers::add_middleware(HANDLERS.clone(), &app).with_state(app)
}

fn app(context: Arc<Context>, admin: AdminAuth, response_timeout: Duration) -> App {
    let (orders, record_keys) = (QueueOrders::default(), RecordKeys::default());
    let statement_trees = StatementTrees::default();
    let inner = Inner { context, admin, response_timeout, orders, record_keys, statement_trees };
    App { inner: Arc::new(inner), capacity: Arc::default() }
}

/// The description of all routes, as served by `/openapi.json`.
#[must_use]
pub fn openapi() -> OpenApi {
    openapi::complete_description(routes().into_openapi())
}

/// Each route is a function, because one function that builds all descriptions is slow to optimise.
const ROUTES: &[fn() -> UtoipaMethodRouter<App>] = &[
    || routes!(status::status),
    || routes!(queue::queue),
    || routes!(node_list::nodes),
    || routes!(nodes::node, node_removal::remove),
    || routes!(node_removal::remove_absent),
    || routes!(nodes::moves),
    || routes!(explain::explain),
    || routes!(rewards::rewards),
    || routes!(forecast::node_forecast),
    || routes!(forecast::network_forecast),
    || routes!(forecast::fit_forecast),
    || routes!(claims::claim),
    || routes!(transfers::transfer),
    || routes!(maintenance::list, maintenance::declare),
    || routes!(maintenance::end),
    || routes!(maintenance::of_node),
    || routes!(objections::list, objections::object),
    || routes!(objections::answer),
    || routes!(owner::retire),
    || routes!(records::submit, records::list),
    || routes!(validators::retry),
    || routes!(records::get_record),
    || routes!(watch::watch),
    || routes!(validators::validators, validators::add),
    || routes!(validators::remove),
    || routes!(validators::evidence),
    || routes!(validators::directory),
    || routes!(validators::validator_keys),
    || routes!(statements::statements),
    || routes!(statements::node_statement),
    || routes!(accounts::account),
    || routes!(entries::entries),
    || routes!(bans::bans, operate::ban),
    || routes!(operate::lift),
    || routes!(rounds::rounds),
    || routes!(rounds::round),
    || routes!(rounds::members),
    || routes!(series::round_series),
    || routes!(series::node_rounds),
    || routes!(summaries::member_summary),
    || routes!(summaries::record_summary),
    || routes!(inputs::inputs),
    || routes!(inputs::round_component),
    || routes!(operate::accept_round),
    || routes!(policies::policies),
    || routes!(stage::stage),
    || routes!(stage::activate),
    || routes!(excerpt::history_start),
    || routes!(excerpt::history_entries),
    || routes!(excerpt::history_component),
    || routes!(shadow::report, shadow::set_shadow),
    || routes!(operate::accept_policy),
    || routes!(operate::rollback),
    || routes!(operate::compensate),
    || routes!(operate::class),
    || routes!(settings::settings, operate::set),
    || routes!(operate::preview),
    || routes!(settings::setting_keys),
    || routes!(settings::changes),
    || routes!(cluster::members, cluster::add),
    || routes!(cluster::state),
    || routes!(backup::backup),
    || routes!(profile::record_profile),
    || routes!(cluster::remove),
    || routes!(cluster::promote),
    || routes!(permits::list_permits, permits::issue_permit),
    || routes!(permits::revoke_permit),
    || routes!(events::events),
    || routes!(health::problems),
    || routes!(health::startupz),
    || routes!(health::livez),
    || routes!(health::readyz),
    || routes!(metrics::metrics),
    || routes!(health::openapi_json),
    || routes!(console::index),
];

fn routes() -> OpenApiRouter<App> {
    let described = OpenApiRouter::with_openapi(openapi::api_info());
    let described = ROUTES.iter().fold(described, |router, route| router.routes(route()));
    described.route(console::FILE_ROUTE, axum::routing::get(console::file))
}

impl App {
    fn context(&self) -> &Context {
        &self.inner.context
    }

    pub(crate) fn admin(&self) -> &AdminAuth {
        &self.inner.admin
    }

    /// The super's part of the context. Other nodes return an error whose hint names supers to ask, if any are known.
    fn super_part(&self) -> Result<&SuperPart, Problem> {
        self.context().as_super().ok_or_else(|| {
            let role = self.context().role.name();
            Problem::new(Code::WrongRole, format!("this node is a {role}")).hint(self.super_hint())
        })
    }

    fn super_hint(&self) -> String {
        let supers =
            self.context().as_follower().map(|part| status::connected_supers(&part.view.borrow())).unwrap_or_default();
        match supers.as_slice() {
            [] => "ask a super of the cluster".into(),
            supers => format!("ask a super: this node is attached to {}", supers.join(", ")),
        }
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
        let waiting = self.super_part()?.group.linearizable();
        let waited = tokio::time::timeout(self.inner.response_timeout / 6, waiting).await;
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

    /// Reads a few rows of the state. This runs on a blocking thread, because a commit locks the state until its data
    /// is on disk.
    async fn read<T: Send + 'static>(
        &self,
        freshness: Freshness,
        read_state: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Result<ReadResponse<T>, Problem> {
        let group = self.super_part()?.group.clone();
        blocking(move || group.read(|state| freshness.read(state, read_state))).await
    }

    /// Reads many rows of the state, within the limit of `limiter`. Commands wait for `read_state`, so it must be
    /// short.
    async fn read_limited<T: Send + 'static>(
        &self,
        freshness: Freshness,
        limiter: &ReadLimiter,
        read_state: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Result<ReadResponse<T>, Problem> {
        let group = self.super_part()?.group.clone();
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
        let part = self.super_part()?;
        let (group, store) = (part.group.clone(), Arc::clone(&part.store));
        let response = self.capacity.history.run(self.capacity_timeout(), move || {
            let history = read_store(&store)?;
            Ok(group.read(|state| freshness.read(state, |state| read_state(history, state))))
        });
        response.await?.map_err(store_failed)
    }

    /// Maximum wait for capacity. It is well below the response timeout, so that the client receives `busy` in time.
    fn capacity_timeout(&self) -> Duration {
        self.inner.response_timeout / 10
    }

    /// Whether the client may see IP addresses, ports and other addresses of nodes.
    fn shows_addresses(&self, caller: Caller) -> bool {
        self.context().public_addresses || caller.operator.is_some()
    }
}

#[allow(clippy::needless_pass_by_value, reason = "`map_err` passes the error by value")]
fn store_failed(error: StoreError) -> Problem {
    tracing::error!(%error, "cannot read history");
    Problem::of(Code::StoreFailed)
}

/// Logs a reply that has the wrong kind for its command, and returns an internal error.
fn unexpected_reply(reply: &kernel::machine::outcome::Reply) -> Problem {
    tracing::error!(?reply, "unexpected reply to a command");
    Problem::of(Code::Internal)
}
