//! The data of a running node that its API shows, and what each role adds to it.

use std::any::Any;
use std::sync::Arc;
use std::time::Instant;

use api::directory::Directory;
use api::op;
use api::operation::Operation as _;
use api::problem::{Code, Problem};
use api::settings::PageView;
use api::status::{Check, Status};
use axum::response::Response;
use config::Role;
use futures_util::future::BoxFuture;
use kernel::model::access::NamedOperator;
use kernel::{Digest, NodeId};

use crate::access::Addresses;
use crate::bus::Events;
use crate::input::ReadLevel;
use crate::metrics::{Metrics, Series};
use crate::records::RecordReader;
use crate::{App, Routes};

/// A running node, shared by reference. It owns no tasks.
pub struct Context {
    pub node: NodeId,
    pub name: String,
    pub role: Role,
    /// When this process or, in the demo, this node started.
    pub started: Instant,
    pub metrics: Arc<Metrics>,
    pub events: Events,
    /// Whether reads need no token: `rest.public`.
    pub public_reads: bool,
    /// Whether anonymous readers see addresses.
    pub public_addresses: bool,
    /// What only nodes of its role have.
    pub part: Arc<dyn RoleApi>,
}

impl Context {
    /// The part of the node's role, for programs that run nodes in their own process; `None` on a node of another role.
    pub fn part<P: Any>(&self) -> Option<&P> {
        self.part.inner().unwrap_or(self.part.as_ref() as &dyn Any).downcast_ref()
    }

    pub fn uptime_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// The answer of a role to a request.
pub type Answer<'a, T> = BoxFuture<'a, Result<T, Problem>>;

/// What a role adds to the API: its own routes, and its answers to the routes that all roles have.
pub trait RoleApi: Any + Send + Sync {
    /// The routes that only this role has.
    fn routes(self: Arc<Self>, app: &App) -> Routes;

    /// The routes that the console lists for readers without JavaScript.
    fn links(&self) -> &'static [&'static str];

    /// Completes `common`, which has the fields that every node knows.
    fn status(self: Arc<Self>, app: &App, common: Status, addresses: Addresses) -> Answer<'_, Response>;

    /// The checks of `/readyz`.
    fn checks(self: Arc<Self>, app: &App) -> Answer<'_, Vec<Check>>;

    /// Adds the metrics of the role.
    fn add_series<'a>(self: Arc<Self>, app: &'a App, series: &'a mut Series) -> Answer<'a, ()>;

    /// The directory by which this node checks certificates; `None` until a super has sent one.
    fn directory(self: Arc<Self>, app: &App) -> Answer<'_, Option<Directory>>;

    /// This node's estimate of the cluster's time, ms since 1970. A node without one accepts no key tokens.
    fn now_ms(&self) -> Option<u64> {
        None
    }

    /// The directory in an envelope that a super has signed.
    fn signed_directory(self: Arc<Self>, app: &App) -> Answer<'_, Response> {
        Box::pin(std::future::ready(Err(self.refusal(app.context().role, op::Directory::PATH))))
    }

    /// Reads the records of this node.
    fn records(&self) -> Result<&dyn RecordReader, Problem>;

    /// The named operator whose token has this digest, also if it has expired, and the cluster's time in ms. Only
    /// supers know operators. `Linearizable` falls back to the local state if no leader answers soon, so that operators
    /// can look into a cluster that has none.
    fn find_operator(self: Arc<Self>, _: &App, _: Digest, _: ReadLevel) -> Answer<'_, Option<(NamedOperator, u64)>> {
        Box::pin(std::future::ready(Ok(None)))
    }

    /// The setting `payouts.hide_addresses`, which only supers know.
    fn hides_payout_addresses(self: Arc<Self>, _: &App) -> Answer<'_, bool> {
        Box::pin(std::future::ready(Ok(false)))
    }

    /// The texts of the network's first page, which only supers know.
    fn page(self: Arc<Self>, _: &App) -> Answer<'_, PageView> {
        Box::pin(std::future::ready(Ok(PageView::default())))
    }

    /// The data of the role, if it is another type than the one that implements this trait.
    fn inner(&self) -> Option<&dyn Any> {
        None
    }

    /// The error for a route of another role. Its hint names a node to ask.
    fn refusal(&self, role: Role, _route: &str) -> Problem {
        wrong_role(role)
    }
}

/// The error for a route that only supers have.
pub fn wrong_role(role: Role) -> Problem {
    Problem::new(Code::WrongRole, format!("this node is a {}", role.name())).hint("ask a super of the cluster")
}
