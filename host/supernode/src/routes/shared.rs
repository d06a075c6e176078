//! What a super adds to the routes of all roles.

use std::sync::{Arc, LazyLock};

use api::directory::Directory;
use api::problem::{Code, Problem};
use api::view::{Check, Status};
use axum::Json;
use axum::response::{IntoResponse as _, Response};
use config::Role;
use kernel::base::id::Digest;
use kernel::operator::names::NamedOperator;
use rest::input::ReadLevel;
use rest::metrics::Series;
use rest::records::RecordReader;
use rest::{Answer, Part, RouteTable, Routes};

use super::response::Freshness;
use super::{App, ROUTES, operators, status};
use crate::SuperPart;

impl Part for SuperPart {
    fn routes(self: Arc<Self>, app: &rest::App) -> Routes {
        static TABLE: LazyLock<RouteTable<App>> = LazyLock::new(|| RouteTable::new(ROUTES));
        TABLE.with_state(App::new(app, self))
    }

    fn links(&self) -> &'static [&'static str] {
        &[
            "/v1/status",
            "/v1/followers/queue",
            "/v1/nodes",
            "/v1/pool",
            "/v1/rewards",
            "/v1/payouts",
            "/v1/forecast",
            "/v1/bans",
            "/v1/objections",
            "/v1/maintenance",
            "/v1/rounds",
            "/v1/policies",
            "/v1/approvers",
            "/v1/settings",
            "/v1/changes",
            "/v1/validators",
            "/v1/statements",
            "/v1/records",
            "/v1/directory",
            "/v1/events",
            "/v1/problems",
            "/readyz",
            "/metrics",
            "/openapi.json",
        ]
    }

    fn status(self: Arc<Self>, app: &rest::App, common: Status) -> Answer<'_, Response> {
        Box::pin(async { status::status(&App::new(app, self), common).await })
    }

    fn checks(self: Arc<Self>, app: &rest::App) -> Answer<'_, Vec<Check>> {
        Box::pin(async { status::checks(&App::new(app, self)).await })
    }

    fn add_series<'a>(self: Arc<Self>, app: &'a rest::App, series: &'a mut Series) -> Answer<'a, ()> {
        Box::pin(async { status::add_series(&App::new(app, self), series).await })
    }

    fn directory(self: Arc<Self>, app: &rest::App) -> Answer<'_, Option<Directory>> {
        let (now_ms, app) = (self.group.now_ms(), App::new(app, self));
        Box::pin(
            async move { Ok(Some(app.read(Freshness::LOCAL, move |state| Directory::of(state, now_ms)).await?.body)) },
        )
    }

    fn signed_directory(self: Arc<Self>, app: &rest::App) -> Answer<'_, Response> {
        let (key, now_ms, app) = (Arc::clone(&self.key), self.group.now_ms(), App::new(app, self));
        Box::pin(async move {
            let freshness = app.await_linearizable().await?;
            let read = app.read(freshness, move |state| key.sign_directory(&Directory::of(state, now_ms))).await?;
            Ok(Json(read.body).into_response())
        })
    }

    fn find_operator(
        self: Arc<Self>,
        app: &rest::App,
        digest: Digest,
        level: ReadLevel,
    ) -> Answer<'_, Option<(NamedOperator, u64)>> {
        Box::pin(async move { operators::find(&App::new(app, self), digest, level).await })
    }

    fn records(&self) -> Result<&dyn RecordReader, Problem> {
        Ok(self)
    }

    /// A super serves every route except the one that submits a record.
    fn refusal(&self, _: Role, _: &str) -> Problem {
        Problem::of(Code::AskANode)
    }
}
