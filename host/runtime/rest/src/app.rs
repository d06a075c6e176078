//! The routes that every role has, and the state that they share.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use api::op;
use api::operation::Right;
use api::problem::{Code, Problem};
use axum::Router;
use axum::http::Method;
use store::StoreError;

use crate::access::{AdminAuth, Caller, whoami};
use crate::capacity::Capacity;
use crate::route_table::{Route, RouteTable, Served as _};
use crate::{
    Context, console, cors, directory, events, health, metrics, other_roles, profiling, records, serve, status, watch,
};

/// The routes of all roles.
pub fn routes() -> Vec<Route<App>> {
    vec![
        op::Status::route(status::status).query::<status::StatusQuery>(),
        op::Records::route(records::list).query::<records::RecordsQuery>(),
        op::Record::route(records::get_record),
        op::WatchRecords::route(watch::watch).query::<watch::WatchQuery>(),
        op::Directory::route(directory::directory),
        op::ValidatorKeys::route(directory::validator_keys),
        op::Profile::route(profiling::record_profile).query::<profiling::ProfileQuery>(),
        op::Events::route(events::events).query::<events::EventsQuery>(),
        op::WhoAmI::route(whoami::whoami),
        op::Problems::route(health::problems),
        op::Startupz::route(health::startupz),
        op::Livez::route(health::livez),
        op::Readyz::route(health::readyz),
        op::Metrics::route(metrics::route::metrics),
        op::Description::route(health::openapi_json),
        op::Console::route(console::index),
    ]
}

/// The state of all routes.
#[derive(Clone)]
pub struct App {
    pub context: Arc<Context>,
    pub admin: AdminAuth,
    /// Maximum time until the start of a response.
    pub response_timeout: Duration,
    pub capacity: Arc<Capacity>,
}

impl AsRef<Self> for App {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl App {
    pub fn new(context: Arc<Context>, admin: AdminAuth) -> Self {
        Self { context, admin, response_timeout: serve::RESPONSE_TIMEOUT, capacity: Arc::default() }
    }

    pub fn context(&self) -> &Context {
        &self.context
    }

    /// All routes of the node.
    pub fn router(&self) -> Router {
        static SHARED: LazyLock<RouteTable<App>> = LazyLock::new(|| RouteTable::new(routes()));
        let mut routes = SHARED.with_state(self.clone()).merge(Arc::clone(&self.context.part).routes(self));
        other_roles::add_refusals(&mut routes, self);
        routes.add(Method::GET, console::FILE_ROUTE, Right::Public, console::file);
        serve::router(routes, self)
    }

    /// The routes of all listeners.
    pub fn routers(&self) -> Routers {
        let router = self.router();
        Routers { grpc: watch::grpc::router(self), tcp: router.clone(), socket: router }
    }

    /// Maximum wait for capacity. It is well below the response timeout, so that the client receives `busy` in time.
    pub fn capacity_timeout(&self) -> Duration {
        self.response_timeout / 3
    }

    /// Whether the client may see IP addresses, ports and other addresses of nodes.
    pub fn shows_addresses(&self, caller: Caller) -> bool {
        self.context().public_addresses || caller.is_operator()
    }
}

/// The routes, once per listener.
#[derive(Clone, Debug)]
pub struct Routers {
    /// For all clients over TCP.
    pub tcp: Router,
    /// For gRPC clients on the same port.
    pub grpc: Router,
    /// For the admin socket.
    pub socket: Router,
}

impl Routers {
    /// Lets web pages of these origins read the public routes and submit signed records. `*` stands for all origins.
    #[must_use]
    pub fn allow_origins(self, origins: &[String]) -> Self {
        Self { tcp: cors::allow_origins(self.tcp, origins), ..self }
    }
}

/// Logs an error of the store, and returns a problem without its details.
#[allow(clippy::needless_pass_by_value, reason = "`map_err` passes the error by value")]
pub fn store_failed(error: StoreError) -> Problem {
    tracing::error!(%error, "cannot read history");
    Problem::of(Code::StoreFailed)
}
