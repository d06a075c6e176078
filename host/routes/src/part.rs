//! Connects a super to the REST server that all roles share. Through [`RoleApi`], the server gets the super's own
//! routes, and the super's data for common routes such as the status and the metrics.

use std::any::Any;
use std::sync::{Arc, LazyLock};

use api::directory::Directory;
use api::op;
use api::operation::Operation as _;
use api::problem::{Code, Problem};
use api::settings::PageView;
use api::status::{Check, Status};
use axum::Json;
use axum::response::{IntoResponse as _, Response};
use config::Role;
use kernel::Digest;
use kernel::model::access::NamedOperator;
use rest::input::ReadLevel;
use rest::metrics::Series;
use rest::records::RecordReader;
use rest::{Answer, RoleApi, RouteTable, Routes};
use supernode::SuperPart;

use crate::access::operators;
use crate::app::Caches;
use crate::response::Freshness;
use crate::{App, LocalValidators, status};

/// Creates the REST API of a super.
pub fn create_api(part: Arc<SuperPart>, local_validators: LocalValidators) -> Arc<dyn RoleApi> {
    Arc::new(SuperApi { part, local_validators, caches: Arc::default() })
}

pub struct SuperApi {
    pub part: Arc<SuperPart>,
    pub local_validators: LocalValidators,
    caches: Arc<Caches>,
}

impl SuperApi {
    fn app(&self, shared: &rest::App) -> App {
        App { shared: shared.clone(), part: Arc::clone(&self.part), caches: Arc::clone(&self.caches) }
    }
}

impl RoleApi for SuperApi {
    fn page(self: Arc<Self>, app: &rest::App) -> Answer<'_, PageView> {
        let app = self.app(app);
        Box::pin(async move { Ok(app.read(Freshness::LOCAL, views::page_view).await?.body) })
    }

    fn routes(self: Arc<Self>, app: &rest::App) -> Routes {
        static TABLE: LazyLock<RouteTable<App>> = LazyLock::new(|| RouteTable::new(crate::routes()));
        TABLE.with_state(self.app(app))
    }

    fn links(&self) -> &'static [&'static str] {
        &[
            op::Status::PATH,
            op::Queue::PATH,
            op::Nodes::PATH,
            op::Outages::PATH,
            op::Lists::PATH,
            op::Pool::PATH,
            op::Rewards::PATH,
            op::Payouts::PATH,
            op::NetworkForecast::PATH,
            op::Bans::PATH,
            op::Objections::PATH,
            op::Maintenance::PATH,
            op::Rounds::PATH,
            op::Policies::PATH,
            op::Approvers::PATH,
            op::Settings::PATH,
            op::Changes::PATH,
            op::Validators::PATH,
            op::Statements::PATH,
            op::Records::PATH,
            op::Directory::PATH,
            op::Events::PATH,
            op::Problems::PATH,
            op::Readyz::PATH,
            op::Metrics::PATH,
            op::Description::PATH,
        ]
    }

    fn status(self: Arc<Self>, app: &rest::App, common: Status, _: rest::access::Addresses) -> Answer<'_, Response> {
        Box::pin(async move { status::status(&self.app(app), common).await })
    }

    fn checks(self: Arc<Self>, app: &rest::App) -> Answer<'_, Vec<Check>> {
        Box::pin(async move { status::checks(&self.app(app)).await })
    }

    fn add_series<'a>(self: Arc<Self>, app: &'a rest::App, series: &'a mut Series) -> Answer<'a, ()> {
        Box::pin(async move { status::add_series(&self.app(app), series).await })
    }

    fn now_ms(&self) -> Option<u64> {
        Some(self.part.group.now_ms())
    }

    fn directory(self: Arc<Self>, app: &rest::App) -> Answer<'_, Option<Directory>> {
        let now_ms = self.part.group.now_ms();
        let app = self.app(app);
        Box::pin(async move {
            Ok(Some(app.read(Freshness::LOCAL, move |state| views::directory(state, now_ms)).await?.body))
        })
    }

    fn signed_directory(self: Arc<Self>, app: &rest::App) -> Answer<'_, Response> {
        let key = Arc::clone(&self.part.key);
        let now_ms = self.part.group.now_ms();
        let app = self.app(app);
        Box::pin(async move {
            let freshness = app.await_linearizable().await?;
            let read = app.read(freshness, move |state| key.sign_directory(&views::directory(state, now_ms))).await?;
            Ok(Json(read.body).into_response())
        })
    }

    fn find_operator(
        self: Arc<Self>,
        app: &rest::App,
        digest: Digest,
        level: ReadLevel,
    ) -> Answer<'_, Option<(NamedOperator, u64)>> {
        Box::pin(async move { operators::find(&self.app(app), digest, level).await })
    }

    fn hides_payout_addresses(self: Arc<Self>, app: &rest::App) -> Answer<'_, bool> {
        let app = self.app(app);
        Box::pin(async move { Ok(app.read(Freshness::LOCAL, kernel::State::hides_payout_addresses).await?.body) })
    }

    fn records(&self) -> Result<&dyn RecordReader, Problem> {
        Ok(self)
    }

    fn inner(&self) -> Option<&dyn Any> {
        Some(self.part.as_ref())
    }

    /// The error for a route of another role. A super lacks only the route that submits a record.
    fn refusal(&self, _: Role, _: &str) -> Problem {
        Problem::of(Code::AskANode)
    }
}
