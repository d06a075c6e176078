//! The route that Prometheus reads.

use std::sync::Arc;

use api::problem::Problem;
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};

use crate::App;
use crate::capacity::blocking;
use crate::metrics::{DiskFigures, Format};

pub async fn metrics(State(app): State<App>, headers: HeaderMap) -> Result<Response, Problem> {
    let context = app.context();
    let mut series = context.metrics.common_series(context.role);
    series.add_identity(context.node, &context.name);
    if let Some(folder) = context.metrics.data_dir.clone() {
        blocking(move || DiskFigures::of(&folder)).await?.add_to(&mut series);
    }
    Arc::clone(&context.part).add_series(&app, &mut series).await?;

    let format = Format::preferred(&headers);
    let headers = [(header::CONTENT_TYPE, format.content_type()), (header::VARY, "accept")];
    Ok((headers, series.text(format)).into_response())
}
