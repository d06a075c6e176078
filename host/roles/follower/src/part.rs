//! What a follower's API shows.

use std::sync::Arc;
use std::time::Instant;

use api::checks::{HealthView, MemberChecks, ServiceView};
use api::directory::Directory;
use api::json as view;
use api::members::MaintenanceWindow;
use api::problem::Problem;
use api::status::{Check, OwnStatus, Status};
use api::typed::Typed;
use axum::Json;
use axum::response::{IntoResponse as _, Response};
use config::Role;
use kernel::model::members::{HelloRejection, ReadingNames};
use net::cluster_time::system_time_ms;
use records::RecordsPart;
use records::metrics::add_records_behind;
use rest::access::Addresses;
use rest::metrics::Series;
use rest::records::RecordReader;
use rest::{Answer, App, RoleApi, Routes};
use tokio::sync::watch;

use crate::announced_policies::KnownPolicies;
use crate::checks;
use crate::health::Health;
use crate::metrics::FollowerMetrics;
use crate::role::{FollowerView, RejectionInfo};

/// The data of a running follower.
pub struct FollowerPart {
    /// The follower's connections and standing, as its supers report them.
    pub view: watch::Receiver<FollowerView>,
    pub records: RecordsPart,
    pub metrics: FollowerMetrics,
}

impl RoleApi for FollowerPart {
    fn routes(self: Arc<Self>, app: &App) -> Routes {
        self.records.routes(app)
    }

    fn links(&self) -> &'static [&'static str] {
        RecordsPart::LINKS
    }

    fn now_ms(&self) -> Option<u64> {
        Some(self.records.ingress.now_ms())
    }

    fn directory(self: Arc<Self>, _: &App) -> Answer<'_, Option<Directory>> {
        Box::pin(async move { Ok(self.records.directory.borrow().as_deref().cloned()) })
    }

    fn records(&self) -> Result<&dyn RecordReader, Problem> {
        Ok(&self.records)
    }

    fn status(self: Arc<Self>, _: &App, common: Status, addresses: Addresses) -> Answer<'_, Response> {
        Box::pin(async move { Ok(Json(follower_status(&self, common, addresses)).into_response()) })
    }

    fn checks(self: Arc<Self>, app: &App) -> Answer<'_, Vec<Check>> {
        let view = self.view.borrow();
        // A failure names a super's address. That is public only where the directory is, and these checks always are.
        let failed = view.failed.clone().filter(|_| app.context.public_reads);
        let why = match (&view.refused, view.is_attached()) {
            (_, true) => None,
            (Some(refused), false) => Some(refused.explanation.what.clone()),
            (None, false) => Some(failed.unwrap_or_else(|| "not connected to a super yet".into())),
        };

        // The health comes first, because it can be the reason why the node is not attached.
        let mut all = Vec::from_iter(view.health.as_ref().map(|health| Check::required("health", health.problem())));
        all.push(Check::required("attached", why));
        all.extend(self.records.checks());
        all.extend(view.checks().map(|own| Check::optional("service", checks::failure(own))));
        Box::pin(std::future::ready(Ok(all)))
    }

    fn add_series<'a>(self: Arc<Self>, _: &'a App, series: &'a mut Series) -> Answer<'a, ()> {
        Box::pin(async move {
            self.metrics.add_to(series, &self.view.borrow(), Instant::now());
            self.records.add_series(series).await?;
            let sync = self.records.sync.borrow().clone();
            add_records_behind(series, sync.and_then(|sync| sync.behind_ms()));
            Ok(())
        })
    }

    fn refusal(&self, role: Role, _: &str) -> Problem {
        let problem = rest::wrong_role(role);
        match self.view.borrow().super_url() {
            Some(url) => problem.hint(format!("send this request to a super, at {url}")).with("super_url", url),
            None => problem.hint("ask a super; none has announced its URL, so ask the cluster's operator for it"),
        }
    }
}

fn follower_status(part: &FollowerPart, common: Status, addresses: Addresses) -> Status {
    let follower = match addresses {
        Addresses::Shown => part.view.borrow().clone().with_addresses(),
        Addresses::Hidden => part.view.borrow().clone(),
    };
    let last_status = follower.status.as_ref();
    let current_status = follower.current_status();
    let standing = follower.standing();
    let common = part.records.complete_status(common);
    let now_ms = common.time_ms.unwrap_or_else(system_time_ms);
    let window = last_status.and_then(|last| last.maintenance).filter(|window| window.end_ms > now_ms);

    let mut outages = follower.outages.clone();
    for outage in outages.iter_mut().filter(|outage| outage.until_ms.is_none()) {
        outage.duration_ms = now_ms.saturating_sub(outage.from_ms);
    }

    let status = OwnStatus {
        state: follower.state(),
        outages,
        standing: standing.map(|own| own.standing.into()),
        reason: standing.and_then(|own| view::non_empty(own.reason)),
        earned: last_status.map(|last| last.status.earned.0),
        wallet: last_status.map(|last| last.status.wallet.0),
        warning: current_status.and_then(|last| last.warning.as_ref().map(|warning| warning.text.clone())),
        earliest_return: standing.and_then(|own| own.until_ms),
        presence: current_status.and_then(|last| Typed::observed(last.status.presence)),
        rules: follower.policies.as_ref().map(KnownPolicies::view),
        connected_to: connected_supers(&follower),
        refused: follower.refused.as_ref().map(|refused| refusal_problem(refused, addresses).view(None)),
        retry_ms: follower.refused.as_ref().map(|refused| refused.retry_ms),
        failed: follower.failed.clone(),
        clock_off_ms: follower.clock_off_ms,
        service: follower.service.as_ref().map(ServiceView::from),
        checks: last_status.and_then(|last| Some(MemberChecks::own(last.status.round, last.checks.as_ref()?))),
        health: follower.health.as_ref().map(|health| health_view(health, follower.reading_names.as_ref(), addresses)),
        super_url: follower.super_url().map(Into::into),
        last_incident: follower.last_incident.clone(),
        maintenance: window.map(|window| MaintenanceWindow::at(window, now_ms)),
    };

    Status {
        cluster: follower.cluster.as_ref().map(ToString::to_string),
        leader: follower.leader.map(Into::into),
        round: last_status.map(|last| last.status.round.0),
        own: Some(status),
        ..common
    }
}

/// On a follower, only its owner's token shows addresses, so the same readers get the command's output.
fn health_view(health: &Health, kept: Option<&ReadingNames>, addresses: Addresses) -> HealthView {
    match addresses {
        Addresses::Shown => health.view_for_owner(kept),
        Addresses::Hidden => health.public_view(kept),
    }
}

/// Converts a follower's rejection to a problem, with the same texts as in the follower's log.
fn refusal_problem(refused: &RejectionInfo, addresses: Addresses) -> Problem {
    let problem = if addresses == Addresses::Hidden && matches!(refused.refusal, HelloRejection::SameKey { .. }) {
        Problem::from(&HelloRejection::SameKey { from: "hidden".into() })
    } else {
        Problem::from(&refused.refusal)
    };
    let problem = problem.hint(refused.explanation.remedy.clone());
    Problem { detail: refused.explanation.what.clone(), ..problem }
}

/// The supers that a follower is connected to, with their keys if known.
fn connected_supers(view: &FollowerView) -> Vec<String> {
    let attached = view.supers.iter().filter(|link| link.attached);
    attached
        .map(|link| link.key.map_or_else(|| link.address.clone(), |key| format!("{key}@{}", link.address)))
        .collect()
}
