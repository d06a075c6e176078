//! Metrics for Prometheus. The names and texts of the series are in `crate::metrics`.

use std::sync::Arc;
use std::time::Instant;

use api::problem::Problem;
use api::view::NetworkForecast;
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};
use net::cluster_time::system_time_ms;

use super::App;
use super::capacity::blocking;
use super::response::Freshness;
use crate::context::{Part, RecordsPart, SuperPart};
use crate::metrics::{DiskFigures, Format, RecordFigures, Series, StateFigures};

/// Returns the metrics of this node, for Prometheus.
///
/// The format is OpenMetrics, or the classic text format 0.0.4 if the `Accept` header prefers `text/plain`. Each role has
/// its own metrics, and a value that the node does not know is left out.
#[utoipa::path(get, path = "/metrics", tag = "health",
    responses((status = 200, description = "The metrics, one per line",
        content((String = "text/plain"), (String = "application/openmetrics-text")))))]
pub async fn metrics(State(app): State<App>, headers: HeaderMap) -> Result<Response, Problem> {
    let context = app.context();
    let mut series = context.metrics.common_series(context.role);
    if let Some(folder) = context.metrics.data_dir.clone() {
        blocking(move || DiskFigures::of(&folder)).await?.add_to(&mut series);
    }
    match &context.part {
        Part::Super(part) => add_super_series(&app, part, &mut series).await?,
        Part::Follower(part) => {
            context.metrics.follower.add_to(&mut series, &part.view.borrow(), Instant::now());
            add_record_series(&part.records, &mut series).await?;
            let sync = part.records.sync.borrow().clone();
            series.add_records_behind(sync.and_then(|sync| sync.behind_ms()));
        }
        Part::Validator(part) => {
            let supers = part.view.borrow().supers.len();
            part.signer.metrics().add_to(&mut series, part.signer.figures(), supers);
            add_record_series(&part.records, &mut series).await?;
        }
        Part::Bootstrap(part) => {
            let signed_ms = part.directory.borrow().as_ref().map(|directory| directory.time_ms);
            let age_ms = signed_ms.map(|signed_ms| system_time_ms().saturating_sub(signed_ms));
            context.metrics.add_bootstrap_series(&mut series, age_ms);
        }
    }
    let format = Format::preferred(&headers);
    let headers = [(header::CONTENT_TYPE, format.content_type()), (header::VARY, "accept")];
    Ok((headers, series.text(format)).into_response())
}

async fn add_super_series(app: &App, part: &SuperPart, series: &mut Series) -> Result<(), Problem> {
    let context = app.context();
    let metrics = &context.metrics.supernode;
    let leadership = *part.group.leadership().borrow();
    metrics.leading.set(i64::from(leadership.ready && leadership.leader == Some(context.node)));
    metrics.streams.set(i64::try_from(part.streams.count()).unwrap_or(i64::MAX));
    metrics.add_counts(series);
    let (alerts, store) = (part.alerts.clone(), Arc::clone(&part.store));
    let (health, history_bytes) = blocking(move || (alerts.health(), store.history_bytes().ok())).await?;
    health.add_to(series);
    series.add_history(history_bytes, part.store.history_max_bytes());
    let policies = part.policies.clone();
    let read = app.read_limited(Freshness::LOCAL, &app.capacity.counts, move |state| {
        StateFigures::of(state, |policy| policies.prepared(policy).is_some())
    });
    if let Some(figures) = read.await?.body {
        figures.add_to(series);
    }
    series.add_forecast(&app.read_limited(Freshness::LOCAL, &app.capacity.counts, NetworkForecast::of).await?.body);
    Ok(())
}

async fn add_record_series(part: &RecordsPart, series: &mut Series) -> Result<(), Problem> {
    let store = part.store.borrow().clone();
    if let Some(store) = store {
        blocking(move || RecordFigures::of(&store)).await?.add_to(series);
    }
    Ok(())
}
