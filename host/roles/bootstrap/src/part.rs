//! What the API of a bootstrap node shows.

use std::sync::Arc;

use api::directory::Directory;
use api::op;
use api::operation::Operation as _;
use api::problem::{Code, Problem};
use api::status::{Check, Status};
use axum::Json;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use config::Role;
use net::cluster_time::system_time_ms;
use prometheus_client::metrics::counter::Counter;
use rest::access::Addresses;
use rest::metrics::Series;
use rest::records::RecordReader;
use rest::{Answer, App, RoleApi, Routes};
use tokio::sync::watch;

/// The data of a running bootstrap node.
pub struct BootstrapPart {
    /// The directory that it serves.
    pub directory: watch::Receiver<Option<Arc<Directory>>>,
    /// The same directory in its signed form.
    pub envelope: watch::Receiver<Vec<u8>>,
    /// Requests for the directory by other nodes.
    pub requests: Counter,
}

impl RoleApi for BootstrapPart {
    fn routes(self: Arc<Self>, _: &App) -> Routes {
        Routes::default()
    }

    fn links(&self) -> &'static [&'static str] {
        &[
            op::Status::PATH,
            op::Directory::PATH,
            op::Problems::PATH,
            op::Readyz::PATH,
            op::Metrics::PATH,
            op::Description::PATH,
        ]
    }

    fn status(self: Arc<Self>, _: &App, common: Status, _: Addresses) -> Answer<'_, Response> {
        let cluster = self.directory.borrow().as_ref().map(|directory| directory.cluster.clone());
        Box::pin(async move { Ok(Json(Status { cluster, ..common }).into_response()) })
    }

    fn checks(self: Arc<Self>, _: &App) -> Answer<'_, Vec<Check>> {
        let why = self.directory.borrow().is_none().then(|| "no directory received from a super yet".into());
        Box::pin(async { Ok(vec![Check::required("directory", why)]) })
    }

    fn add_series<'a>(self: Arc<Self>, _: &'a App, series: &'a mut Series) -> Answer<'a, ()> {
        let signed_ms = self.directory.borrow().as_ref().map(|directory| directory.time_ms);
        let age = signed_ms.map(|signed_ms| system_time_ms().saturating_sub(signed_ms) as f64 / 1_000.0);
        let help = "Time since a super signed the directory that this node serves";
        series.add_gauge("bootstrap_directory_age_seconds", help, age);
        series.add("bootstrap_directory_requests", "Requests for the directory by other nodes", self.requests.clone());
        Box::pin(async { Ok(()) })
    }

    fn directory(self: Arc<Self>, _: &App) -> Answer<'_, Option<Directory>> {
        Box::pin(async move { Ok(self.directory.borrow().as_deref().cloned()) })
    }

    fn signed_directory(self: Arc<Self>, _: &App) -> Answer<'_, Response> {
        let envelope = self.envelope.borrow().clone();
        Box::pin(async {
            if envelope.is_empty() {
                let detail = "this bootstrap node has not received a directory from a super yet";
                return Err(Problem::new(Code::NoSuper, detail));
            }
            Ok(([(CONTENT_TYPE, "application/json")], envelope).into_response())
        })
    }

    fn records(&self) -> Result<&dyn RecordReader, Problem> {
        Err(no_records())
    }

    fn refusal(&self, role: Role, route: &str) -> Problem {
        if route == op::Records::PATH { no_records() } else { rest::wrong_role(role) }
    }
}

fn no_records() -> Problem {
    Problem::new(Code::WrongRole, "a bootstrap node has no records").hint("ask a follower or a validator")
}
