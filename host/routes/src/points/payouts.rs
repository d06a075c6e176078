//! Payouts: closing one, and reading those that are closed.

use std::ops::Range;

use api::problem::{Code, Problem};
use api::view::{
    ClosePayoutBody, PageLinks, PayoutAnswer, PayoutPreview, PayoutRowView, PayoutRows, PayoutView, Payouts,
};
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use kernel::State as Cluster;
use kernel::base::plain;
use kernel::points::payout::{self, Payout, PayoutPlan, PayoutRow};
use kernel::{Operation, Reply};
use rest::input::{JsonBody, QueryParams, ReadLevel, ReadQuery};
use rest::list_query;
use rest::paging::{HISTORY_PAGE, ListQuery, MAX_PAGE_ITEMS, page_of_map};
use store::{Seek, Store};

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::csv_file::{self, Format};
use crate::operate::{propose_operation, unexpected_reply};
use crate::path::PathParam;
use crate::response::{ChangeResponse, Freshness, ReadResponse};

/// Closes a payout: moves the earned points of all members with a payout address out, and stores one row for each.
///
/// A name is closed only once. Repeating the request, also with another minimum or other capitals, moves nothing and
/// returns the same payout with `repeated`. pingward sends no money.
#[utoipa::path(post, path = "/v1/payouts", operation_id = "close_payout", tag = "operator", request_body = ClosePayoutBody,
    responses((status = 201, body = PayoutAnswer, description = "This request has closed the payout"),
        (status = 200, body = PayoutAnswer, description = "It was closed before, or this is a dry run")))]
pub async fn close(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<ClosePayoutBody>,
) -> Result<ChangeResponse<PayoutAnswer>, Problem> {
    let ClosePayoutBody { name, minimum, dry_run, reason } = body;
    let minimum = u64::try_from(minimum.unwrap_or(1))
        .map_err(|_| Problem::new(Code::BadJson, "minimum: expected a number of points that is not negative"))?;
    payout::check_name(&name)?;
    let closed =
        |payout: &Payout, repeated| PayoutAnswer { repeated, payout: Some(PayoutView::of(payout)), preview: None };
    let operation = Operation::ClosePayout { name: name.clone(), minimum };
    if dry_run {
        app.require_level(operation.level()).await?;
        let plan = move |state: &Cluster| {
            state.check_reason(&reason).and_then(|()| state.plan_payout(&payout::PayoutRequest::new(&name, minimum)))
        };
        let plan = app.read_limited(app.await_linearizable().await?, &app.capacity.lists, plan).await?.body?;
        let answer = match plan {
            PayoutPlan::Closed(payout) => closed(&payout, true),
            PayoutPlan::New(payout, rows) => {
                PayoutAnswer { repeated: false, payout: None, preview: Some(PayoutPreview::of(&payout, &rows)) }
            }
        };
        return Ok(ChangeResponse(StatusCode::OK, answer));
    }
    let reply = propose_operation(&app, by, reason, operation).await?;
    let Reply::Payout { payout, is_new } = &reply else { return Err(unexpected_reply(&reply)) };
    Ok(ChangeResponse(if *is_new { StatusCode::CREATED } else { StatusCode::OK }, closed(payout, !is_new)))
}

/// Lists the closed payouts. Without a position, this is the newest page.
#[utoipa::path(get, path = "/v1/payouts", operation_id = "payouts", tag = "read", params(ListQuery),
    responses((status = 200, body = Payouts)))]
pub async fn list(
    State(app): State<App>,
    QueryParams(query): QueryParams<ListQuery>,
) -> Result<ReadResponse<Payouts>, Problem> {
    let limit = query.limit(HISTORY_PAGE)?;
    let seek = query.seek::<u64>()?.unwrap_or(Seek::Before(u64::MAX));
    let seek = seek.map(|number| u32::try_from(number).unwrap_or(u32::MAX));
    let read = move |state: &Cluster| {
        let page = page_of_map(&*state.payouts, Some(seek), limit);
        let [next, previous] = [page.next, page.previous].map(|number| number.map(|number| number.to_string()));
        Payouts {
            payouts: page.items.iter().map(|(_, payout)| PayoutView::of(payout)).collect(),
            total_points: state.paid_points().0,
            links: PageLinks { next, previous },
        }
    };
    app.read_limited(app.await_freshness(query.level()).await?, &app.capacity.lists, read).await
}

/// Returns a closed payout.
#[utoipa::path(get, path = "/v1/payouts/{name}", operation_id = "payout", tag = "read",
    params(("name" = String, Path, description = "Name of the payout"), ReadQuery),
    responses((status = 200, body = PayoutView), (status = 404, description = "unknown_payout")))]
pub async fn one(
    State(app): State<App>,
    PathParam(name): PathParam<String>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<PayoutView>, Problem> {
    let ReadResponse { freshness, applied, body } = find(&app, name, query.level()).await?;
    Ok(ReadResponse { freshness, applied, body: PayoutView::of(&body) })
}

async fn find(app: &App, name: String, level: ReadLevel) -> Result<ReadResponse<Payout>, Problem> {
    let read = move |state: &Cluster| {
        let unknown = || Problem::new(Code::UnknownPayout, format!("no payout has the name `{name}`"));
        state.payout(&name).cloned().ok_or_else(unknown)
    };
    app.read(app.await_freshness(level).await?, read).await?.transpose()
}

list_query! {
    /// Parameters of the rows of a payout.
    pub struct RowsQuery {
        ..page,
        /// `json`, or `csv` for one file with all rows, without pages. The default follows the `Accept` header.
        #[param(inline)]
        pub format: Option<Format>,
    }
}

/// Lists what each member got in a payout. The rows never change, and are stored permanently.
///
/// For cumulative amounts, add up the rows of all payouts up to this one's `number` by address.
#[utoipa::path(get, path = "/v1/payouts/{name}/rows", operation_id = "payout_rows", tag = "read",
    params(("name" = String, Path, description = "Name of the payout"), RowsQuery),
    responses((status = 200, description = "With `format=csv`: all rows as a file",
        content((PayoutRows = "application/json"), (String = "text/csv"))),
        (status = 404, description = "unknown_payout")))]
pub async fn rows(
    State(app): State<App>,
    PathParam(name): PathParam<String>,
    headers: HeaderMap,
    QueryParams(query): QueryParams<RowsQuery>,
) -> Result<Response, Problem> {
    let is_csv = Format::requested(query.format, &headers) == Format::Csv;
    let limit = query.limit(MAX_PAGE_ITEMS)?;
    let seek = query.seek::<u64>()?;
    if is_csv && (query.limit.is_some() || seek.is_some()) {
        return Err(csv_file::has_no_pages());
    }
    let ReadResponse { freshness, applied, body: payout } = find(&app, name, query.level()).await?;
    let (number, count) = (payout.number, payout.paid.members as usize);
    if is_csv {
        let read = move |start| read_csv(app.clone(), (number, count), start);
        let first = read(0).await?;
        let mut response = csv_file::response(&["payout", &payout.name, "rows"], csv_file::in_parts(first, read));
        freshness.set_header(applied, &mut response);
        return Ok(response);
    }
    let (positions, links) = page(seek, limit, count);
    let rows = read_rows(&app, number, positions).await?.iter().map(PayoutRowView::of).collect();
    let body = PayoutRows { payout: PayoutView::of(&payout), rows, links };
    Ok(ReadResponse { freshness, applied, body }.into_response())
}

/// The positions of a page among `count` rows, and its links. Positions count from 0, and links from 1.
fn page(seek: Option<Seek<u64>>, limit: usize, count: usize) -> (Range<usize>, PageLinks) {
    let within = |position: u64| usize::try_from(position).unwrap_or(usize::MAX).min(count);
    let positions = match seek.unwrap_or(Seek::After(0)) {
        Seek::After(row) => within(row)..count.min(within(row) + limit),
        Seek::Before(row) => {
            let end = within(row.saturating_sub(1));
            end.saturating_sub(limit)..end
        }
    };
    let next = (positions.end < count).then(|| positions.end.to_string());
    let previous = (positions.start > 0).then(|| (positions.start + 1).to_string());
    (positions, PageLinks { next, previous })
}

/// Reads rows. A file that lacks some must never look complete, because people pay by it.
async fn read_rows(app: &App, number: u32, positions: Range<usize>) -> Result<Vec<PayoutRow>, Problem> {
    let expected = positions.len();
    let read = move |store: &Store| store.payout_rows(number, positions);
    let rows = app.history(Freshness::LOCAL, read, |rows, _| rows).await?.body;
    if rows.len() != expected {
        tracing::error!(payout = number, "the store lacks rows of a payout");
        return Err(Problem::new(Code::Internal, "this super lacks rows of the payout").hint("ask another super"));
    }
    Ok(rows)
}

/// The columns of a CSV file.
const COLUMNS: [&str; 4] = ["node", "name", "address", "points"];

async fn read_csv(app: App, (number, count): (u32, usize), start: usize) -> Result<csv_file::Part<usize>, Problem> {
    let end = count.min(start + usize::from(MAX_PAGE_ITEMS));
    let line = |row: PayoutRow| {
        let [name, address] = [row.name.as_str(), row.address.as_str()].map(plain::for_spreadsheet);
        [row.node.to_string(), name, address, row.points.0.to_string()]
    };
    let rows = read_rows(&app, number, start..end).await?;
    let text = csv_file::lines((start == 0).then_some(COLUMNS), rows.into_iter().map(line))?;
    Ok((text, (end < count).then_some(end)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_rows_lead_to_their_neighbours() {
        let page = |seek| {
            let (positions, PageLinks { next, previous }) = page(seek, 4, 10);
            format!("{} {positions:?} {}", previous.as_deref().unwrap_or("-"), next.as_deref().unwrap_or("-"))
        };
        assert_eq!(page(None), "- 0..4 4");
        assert_eq!(page(Some(Seek::After(4))), "5 4..8 8");
        assert_eq!(page(Some(Seek::After(8))), "9 8..10 -");
        assert_eq!(page(Some(Seek::Before(9))), "5 4..8 8");
        assert_eq!(page(Some(Seek::Before(3))), "- 0..2 2");
        assert_eq!(page(Some(Seek::After(u64::MAX))), "11 10..10 -");
        assert_eq!(page(Some(Seek::Before(u64::MAX))), "7 6..10 -");
    }
}
