//! Excerpts of history for backtests. The client runs the policies, so a backtest costs the super only these reads.

use std::sync::Arc;

use api::problem::{Code, Problem};
use axum::extract::State;
use kernel::{Digest, LogIndex};
use rest::input::QueryParams;
use rest::store_failed;
use serde::Deserialize;
use store::{RoundFilter, Store, StoreError};
use utoipa::IntoParams;

use crate::App;
use crate::path::PathParam;

/// The rounds of an excerpt. The default is all stored rounds.
#[derive(Clone, Copy, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ExcerptQuery {
    /// The first round.
    first_round: Option<u64>,
    /// The last round.
    last_round: Option<u64>,
    /// The earliest time, ms since 1970.
    from_ms: Option<u64>,
    /// The first time that is too late, ms since 1970.
    to_ms: Option<u64>,
    /// The length of the period that ends with the last selected round, ms.
    span_ms: Option<u64>,
}

/// The position of a page.
#[derive(Clone, Copy, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ExcerptPageQuery {
    /// The last log index that the client has.
    #[serde(default)]
    after: u64,
}

pub async fn history_start(
    State(app): State<App>,
    QueryParams(query): QueryParams<ExcerptQuery>,
) -> Result<Vec<u8>, Problem> {
    let ExcerptQuery { first_round, last_round, from_ms, to_ms, span_ms } = query;
    let filter = RoundFilter { first_round, last_round, from_ms, to_ms, span_ms };
    let start = read(&app, move |store| store.excerpt(&filter)).await?;
    start.ok_or_else(|| Problem::new(Code::UnknownRound, "the stored history has no round to replay in this period"))
}

pub async fn history_entries(
    State(app): State<App>,
    QueryParams(query): QueryParams<ExcerptPageQuery>,
) -> Result<Vec<u8>, Problem> {
    let page = read(&app, move |store| store.excerpt_page(LogIndex(query.after))).await?;
    page.ok_or_else(|| {
        Problem::new(Code::UnknownRound, format!("the entries after log index {} are no longer stored", query.after))
            .hint("the super deletes its oldest history; start again")
    })
}

pub async fn history_component(State(app): State<App>, PathParam(text): PathParam<String>) -> Result<Vec<u8>, Problem> {
    let unknown = |detail: String| Problem::new(Code::UnknownPolicy, detail);
    let digest: Digest = text.parse().map_err(|error| unknown(format!("digest: {error}")))?;
    let component = read(&app, move |store| store.past_component(digest)).await?;
    component.map(|bytes| bytes.to_vec()).ok_or_else(|| unknown(format!("the component {digest} is not stored")))
}

async fn read<T: Send + 'static>(
    app: &App,
    read_store: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
) -> Result<T, Problem> {
    let store = Arc::clone(&app.part.store);
    app.capacity.history.run(app.capacity_timeout(), move || read_store(&store)).await?.map_err(store_failed)
}
