//! Payouts: reading those that are closed. The submodules close one, list its rows, and return them.

pub(crate) mod close;
mod cut_off;
pub mod preview;
pub(crate) mod returns;
pub(crate) mod rows;
mod warnings;

use std::ops::Range;

use api::paging::PageLinks;
use api::points::{PayoutView, Payouts};
use api::problem::{Code, Problem};
use axum::extract::State;
use kernel::State as Cluster;
use kernel::model::points::{Payout, PayoutRow};
use rest::input::{QueryParams, ReadLevel, ReadQuery};
use rest::paging::{HISTORY_PAGE, ListQuery, page_of_map};
use store::Seek;

use crate::App;
use crate::path::PathParam;
use crate::response::{Freshness, ReadResponse};

pub async fn list(
    State(app): State<App>,
    QueryParams(query): QueryParams<ListQuery>,
) -> Result<ReadResponse<Payouts>, Problem> {
    let limit = query.limit(HISTORY_PAGE)?;
    let seek = query.seek::<u64>()?.unwrap_or(Seek::Before(u64::MAX));
    let seek = seek.map(|number| u32::try_from(number).unwrap_or(u32::MAX));

    let freshness = app.await_freshness(query.level()).await?;
    app.read_limited(freshness, &app.capacity.lists, move |state| page_of_payouts(state, seek, limit)).await
}

fn page_of_payouts(state: &Cluster, seek: Seek<u32>, limit: usize) -> Payouts {
    let page = page_of_map(&*state.ledger.payouts, Some(seek), limit);
    let next = page.next.map(|number| number.to_string());
    let previous = page.previous.map(|number| number.to_string());

    Payouts {
        payouts: page.items.iter().map(|(_, payout)| PayoutView::of(payout)).collect(),
        total_points: state.paid_points().0,
        makes_payouts: state.makes_payouts(),
        links: PageLinks { next, previous },
    }
}

pub async fn one(
    State(app): State<App>,
    PathParam(name): PathParam<String>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<PayoutView>, Problem> {
    let ReadResponse { freshness, applied, body } = find(&app, name, query.level()).await?;
    Ok(ReadResponse { freshness, applied, body: PayoutView::of(&body) })
}

async fn find(app: &App, name: String, level: ReadLevel) -> Result<ReadResponse<Payout>, Problem> {
    let freshness = app.await_freshness(level).await?;
    app.read(freshness, move |state| state.payout(&name).cloned().ok_or_else(|| unknown_payout(&name)))
        .await?
        .transpose()
}

fn unknown_payout(name: &str) -> Problem {
    Problem::new(Code::UnknownPayout, format!("no payout has the name `{name}`"))
}

/// Reads rows. A file that lacks some must never look complete, because people pay by it.
async fn read_rows(app: &App, number: u32, positions: Range<usize>) -> Result<Vec<PayoutRow>, Problem> {
    let expected = positions.len();
    let read = app.history(Freshness::LOCAL, move |store| store.payout_rows(number, positions), |rows, _| rows);
    let rows = read.await?.body;

    if rows.len() != expected {
        tracing::error!(payout = number, "the store lacks rows of a payout");
        return Err(Problem::new(Code::Internal, "this super lacks rows of the payout").hint("ask another super"));
    }
    Ok(rows)
}

async fn read_all_rows(app: &App, payout: &Payout) -> Result<Vec<PayoutRow>, Problem> {
    read_rows(app, payout.number, 0..payout.paid.members as usize).await
}

/// The error for a field of a request's body.
fn bad_field(field: &str, error: impl std::fmt::Display) -> Problem {
    Problem::new(Code::BadJson, format!("{field}: {error}"))
}
