//! Uptimes and forecasts: of one node, of the network, and the constants that fit the network best.

pub mod fit;

use api::members::{ForecastFit, NetworkForecast, NodeForecast};
use api::problem::{Code, Problem};
use axum::extract::State;
use kernel::NodeId;
use rest::input::{QueryParams, ReadQuery};

use self::fit::StoredHours;
use super::no_member;
use crate::App;
use crate::path::PathParam;
use crate::response::ReadResponse;
use crate::rounds::days::member_days;

pub async fn node_forecast(
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<NodeForecast>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    let with_bans = member_days(&app, freshness, node).await?.body.total;
    let read = app.read_limited(freshness, &app.capacity.lists, move |state| {
        let member = state.members.get(&node).ok_or_else(|| no_member(&node, state))?;
        let figures = views::reliability_view(member, with_bans, state);
        Ok(NodeForecast { sentences: figures.sentences(), figures })
    });
    read.await?.transpose()
}

pub async fn network_forecast(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<NetworkForecast>, Problem> {
    app.read_limited(app.await_freshness(query.level()).await?, &app.capacity.lists, views::network_forecast).await
}

pub async fn fit_forecast(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<ForecastFit>, Problem> {
    let ReadResponse { freshness, applied, body: hours } =
        app.read(app.await_freshness(query.level()).await?, StoredHours::of).await?;
    let fit = app.capacity.replays.run(app.capacity_timeout(), move || hours.fit()).await?;
    let body = fit.map_err(|missing| Problem::new(Code::TooLittleHistory, missing.to_string()))?;
    Ok(ReadResponse { freshness, applied, body })
}
