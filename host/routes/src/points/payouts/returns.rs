//! Returning rows of a payout to the earned points of their members.

use api::problem::{Code, Problem};
use api::view::{PayoutView, ReturnAnswer, ReturnPayoutBody};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::State as Cluster;
use kernel::base::limits::RETURNED_ROWS;
use kernel::points::address::PayoutAddress;
use kernel::points::payout::{Payout, PayoutRow};
use kernel::{FeatureLevel, Operation, Rejection, Reply};
use rest::input::{JsonBody, ReadLevel};

use super::{bad_field, find, read_all_rows, warnings};
use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::{propose_operation, unexpected_reply};
use crate::path::PathParam;
use crate::response::{ChangeResponse, Freshness};

/// Moves the points of a payout, or of one address in it, back to the earned points of their members.
///
/// Use it if a transfer failed, or the payout was a mistake. A later payout pays the points, which are no new income. The
/// rows stay, marked as `returned`, and so does the name. A row is returned only once, so repeating the request is safe, and
/// completes a return that was interrupted.
#[utoipa::path(post, path = "/v1/payouts/{name}/returns", operation_id = "return_payout", tag = "operator",
    params(("name" = String, Path, description = "Name of the payout")), request_body = ReturnPayoutBody,
    responses((status = 200, body = ReturnAnswer), (status = 404, description = "unknown_payout, not_in_payout")))]
pub async fn return_rows(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(name): PathParam<String>,
    JsonBody(body): JsonBody<ReturnPayoutBody>,
) -> Result<ChangeResponse<ReturnAnswer>, Problem> {
    let ReturnPayoutBody { address, dry_run, reason } = body;
    let address =
        address.as_deref().map(PayoutAddress::parse).transpose().map_err(|error| bad_field("address", error))?;
    app.require_level(FeatureLevel::SIX).await?;
    let mut payout = find(&app, name, ReadLevel::Linearizable).await?.body;
    let rows = unreturned_rows(&app, &payout, address).await?;
    let (before, checked_reason) = (payout.clone(), reason.clone());
    let plan = move |state: &Cluster| -> Result<_, Rejection> {
        state.check_reason(&checked_reason)?;
        Ok((state.plan_return(&before.name, &rows)?, warnings::about_return(state, &before, &rows), rows))
    };
    let (returned, warnings, rows) = app.read_limited(Freshness::LOCAL, &app.capacity.lists, plan).await?.body?;
    if !dry_run {
        // An idempotency key stands for one command. These need none, because the kernel skips returned rows.
        let by = ChangeAuthor { key: None, ..by };
        for (done, part) in rows.chunks(RETURNED_ROWS).enumerate() {
            let operation = Operation::ReturnPayout { name: payout.name.clone(), rows: part.to_vec() };
            let reply = propose_operation(&app, by.clone(), reason.clone(), operation).await;
            payout = match reply.map_err(|problem| interrupted(problem, done * RETURNED_ROWS))? {
                Reply::Payout { payout, .. } => *payout,
                reply => return Err(unexpected_reply(&reply)),
            };
        }
    }
    let (largest_rows, payout) = (ReturnAnswer::largest_of(&payout, &rows), PayoutView::of(&payout));
    let answer = ReturnAnswer { dry_run, returned: returned.into(), largest_rows, warnings, payout };
    Ok(ChangeResponse(StatusCode::OK, answer))
}

/// The rows of a payout or of one address that are not returned yet, each with its position.
async fn unreturned_rows(
    app: &App,
    payout: &Payout,
    address: Option<PayoutAddress>,
) -> Result<Vec<(u32, PayoutRow)>, Problem> {
    let mut rows: Vec<_> = (0..u32::MAX).zip(read_all_rows(app, payout).await?).collect();
    if let Some(address) = address {
        rows.retain(|(_, row)| row.address == address);
        if rows.is_empty() {
            let detail = format!("the payout {} has no row with the address {address}", payout.name);
            return Err(Problem::new(Code::NotInPayout, detail));
        }
    }
    rows.retain(|(position, _)| !payout.is_returned(*position as usize));
    Ok(rows)
}

/// An error after the first command must not claim that nothing was done.
fn interrupted(problem: Problem, returned_rows: usize) -> Problem {
    if returned_rows == 0 {
        return problem;
    }
    let detail = format!("{returned_rows} rows are returned, but the next ones failed: {}", problem.detail);
    Problem { detail, ..problem }.hint("repeat the request to return the others; no row is returned twice")
}
