//! Returning rows of a payout to the earned points of their members.

use api::points::{PayoutView, PayoutWarning, ReturnAnswer, ReturnPayoutBody};
use api::problem::{Code, Problem};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::model::points::{Payout, PayoutAddress, PayoutRow, Share};
use kernel::{Operation, Rejection, Reply, State as Cluster};
use rest::input::ReadLevel;
use rest::parameters::PreviewBody;

use super::{bad_field, find, read_all_rows, warnings};
use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::unexpected_reply;
use crate::path::PathParam;
use crate::planned::PlannedChange;
use crate::response::{ChangeResponse, Freshness};

pub async fn return_rows(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(name): PathParam<String>,
    PreviewBody(body): PreviewBody<ReturnPayoutBody>,
) -> Result<ChangeResponse<ReturnAnswer>, Problem> {
    let request = (name.clone(), body.clone());
    let ReturnPayoutBody { address, dry_run, reason } = body;
    // People copy addresses from the CSV export, which puts a `'` before some.
    let address = address.as_deref().map(|text| text.strip_prefix('\'').unwrap_or(text));
    let address = address.map(PayoutAddress::parse).transpose().map_err(|error| bad_field("address", error))?;

    let change = PlannedChange::new(&app, by, reason.clone(), dry_run, request).await?;
    let payout = find(&app, name, ReadLevel::Linearizable).await?.body;
    let rows = unreturned_rows(&app, &payout, address).await?;

    let planned_payout = payout.clone();
    let plan = app.read_limited(Freshness::LOCAL, &app.capacity.lists, move |state| {
        plan_return(state, &planned_payout, rows, &reason, change)
    });
    let ReturnPlan { change, rows, planned, warnings, first_reply } = plan.await?.body?;

    let mut reply = first_reply;
    if !dry_run && reply.is_none() && !rows.is_empty() {
        let operation = Operation::ReturnPayout { name: payout.name.clone(), rows: rows.clone() };
        reply = Some(change.propose(&app, operation).await?);
    }

    let (payout, returned) = match reply {
        Some(Reply::Payout { payout, returned, .. }) => (*payout, returned.unwrap_or(planned)),
        Some(reply) => return Err(unexpected_reply(&reply)),
        None => (payout, planned),
    };

    // The reply counts its rows, but does not name them. They are the planned rows only if the counts agree.
    let returned_rows = if returned.members as usize == rows.len() { rows } else { Vec::new() };
    let largest_rows = ReturnAnswer::largest_of(&payout, &returned_rows);
    let payout = PayoutView::of(&payout);
    let answer = ReturnAnswer { dry_run, returned: returned.into(), largest_rows, warnings, payout };
    Ok(ChangeResponse(StatusCode::OK, answer))
}

/// A return that the state accepts.
struct ReturnPlan {
    change: PlannedChange,
    /// The rows to return, each with its position.
    rows: Vec<(u32, PayoutRow)>,
    /// The number of these rows, and the sum of their points.
    planned: Share,
    warnings: Vec<PayoutWarning>,
    /// The reply that this request has got before, if it is a repeat.
    first_reply: Option<Reply>,
}

fn plan_return(
    state: &Cluster,
    payout: &Payout,
    rows: Vec<(u32, PayoutRow)>,
    reason: &str,
    change: PlannedChange,
) -> Result<ReturnPlan, Rejection> {
    state.check_reason(reason)?;
    let planned = state.plan_return(&payout.name, &rows)?;
    let first_reply = change.first_reply(state)?;
    let warnings = warnings::about_return(state, payout, &rows);
    Ok(ReturnPlan { change, rows, planned, warnings, first_reply })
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
