//! Previewing and closing a payout.
//!
//! One route does both: a dry run returns the preview, and any other request proposes the payout to the log.

use std::sync::Arc;

use api::points::{ClosePayoutBody, MembersAndPoints, PayoutAnswer, PayoutPreview, PayoutView};
use api::problem::Problem;
use api::sentences::Sentence as _;
use axum::extract::State;
use axum::http::StatusCode;
use kernel::model::points::amounts::MAX_DECIMALS;
use kernel::model::points::{Basis, CutOff, Decimals, Payout, PayoutRequest, Price};
use kernel::rules::points::payout::{self, PayoutPlan};
use kernel::{Digest, Reply, State as Cluster};
use rest::parameters::PreviewBody;
use supernode::SuperPart;

use super::preview::Draft;
use super::{bad_field, cut_off, warnings};
use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::{propose_operation, unexpected_reply};
use crate::response::ChangeResponse;

pub async fn close(
    by: ChangeAuthor,
    State(app): State<App>,
    PreviewBody(body): PreviewBody<ClosePayoutBody>,
) -> Result<ChangeResponse<PayoutAnswer>, Problem> {
    let mut request = parse(&body)?;
    let until_ms = cut_off::parse(body.until.as_deref(), body.tz.as_deref())?;
    wait_for_validators(&app).await?;
    check_after(&app, request.clone()).await?;

    // A repeated request is answered before the cut-off is computed, because history may no longer reach back that far.
    if until_ms.is_some() || body.dry_run {
        let until = until_ms.map(|until_ms| CutOff::new(until_ms, 0, []));
        if let Some(answer) = answer_if_closed(&app, by.key, PayoutRequest { until, ..request.clone() }).await? {
            by.repeat.set();
            return Ok(answer);
        }
    }

    // The points that were earned after the cut-off, and stay with their members.
    let mut later = MembersAndPoints::default();
    if let Some(until_ms) = until_ms {
        let (until, kept) = cut_off::compute(&app, until_ms).await?;
        request.until = Some(until);
        later = kept;
    }

    if body.dry_run {
        return preview(&app, body, request, later).await;
    }
    if body.budget.is_some() && !body.accept_warnings {
        check_budget(&app, request.clone()).await?;
    }

    let reply = propose_operation(&app, by, body.reason, request.into_operation()).await?;
    let Reply::Payout { payout, is_new, .. } = &reply else { return Err(unexpected_reply(&reply)) };
    Ok(closed(payout, *is_new))
}

/// Shortly after a start, waits for the first reports of the validators, which may show that this super has old data.
///
/// Validators report only to the leader. Any other super waits until the time for those reports is over, because the
/// leader may have started at the same moment.
async fn wait_for_validators(app: &App) -> Result<(), Problem> {
    let freshness = app.await_linearizable().await?;
    let reporting =
        app.read(freshness, |state| state.statement_rounds().map(|_| state.records.validators.keys())).await?.body;
    if let Some(validators) = reporting {
        app.part.audit_reports.wait_for_first(&validators).await;
    }
    Ok(())
}

/// The kernel checks the payer's last payout too, but only after the cut-off was computed, and not during an upgrade.
async fn check_after(app: &App, request: PayoutRequest) -> Result<(), Problem> {
    let Some(after) = request.after else { return Ok(()) };
    let freshness = app.await_linearizable().await?;
    let checked = app.read(freshness, move |state| match state.payout(&request.name) {
        Some(_) => Ok(()),
        None => state.check_after(&after),
    });
    Ok(checked.await?.body?)
}

/// Refuses a budget that would go only to those who have an address already.
async fn check_budget(app: &App, request: PayoutRequest) -> Result<(), Problem> {
    let freshness = app.await_linearizable().await?;
    let plan = app.read_limited(freshness, &app.capacity.lists, move |state| state.plan_payout(&request));
    let PayoutPlan::New(payout, _) = plan.await?.body? else { return Ok(()) };

    let open_ms = payout.until_ms.is_none().then_some(payout.time_ms);
    match payout.covering_rate() {
        Some(rate) => Err(Problem::addresses_missing(payout.without_address.points.0, &rate, open_ms)),
        None => Ok(()),
    }
}

/// The answer for a name that is closed already; `None` if no payout has the name.
async fn answer_if_closed(
    app: &App,
    idempotency_key: Option<Digest>,
    request: PayoutRequest,
) -> Result<Option<ChangeResponse<PayoutAnswer>>, Problem> {
    let freshness = app.await_linearizable().await?;
    app.read(freshness, move |state| find_closed_answer(state, idempotency_key, &request)).await?.body
}

fn find_closed_answer(
    state: &Cluster,
    idempotency_key: Option<Digest>,
    request: &PayoutRequest,
) -> Result<Option<ChangeResponse<PayoutAnswer>>, Problem> {
    state.repeats_payout(request)?;
    let Some(payout) = state.payout(&request.name) else { return Ok(None) };
    Ok(Some(closed(payout, was_closed_by(state, idempotency_key, payout))))
}

/// Whether the request with this idempotency key has closed the payout.
fn was_closed_by(state: &Cluster, key: Option<Digest>, payout: &Payout) -> bool {
    let first = key.and_then(|key| state.answered_request(&key)).map(|answered| &answered.reply);
    matches!(first, Some(Reply::Payout { payout: own, is_new: true, returned: None }) if own.number == payout.number)
}

fn closed(payout: &Payout, is_new: bool) -> ChangeResponse<PayoutAnswer> {
    let answer = PayoutAnswer { repeated: !is_new, payout: Some(PayoutView::of(payout)), preview: None };
    ChangeResponse(if is_new { StatusCode::CREATED } else { StatusCode::OK }, answer)
}

/// The request without its cut-off.
fn parse(body: &ClosePayoutBody) -> Result<PayoutRequest, Problem> {
    let minimum = u64::try_from(body.minimum.unwrap_or(1))
        .map_err(|_| bad_field("minimum", "expected a number of points that is not negative"))?;
    payout::check_name(&body.name)?;
    if body.after.as_deref().is_some_and(|after| payout::check_name(after).is_err()) {
        return Err(bad_field("after", "expected the name of a payout, such as `2027-01`, or `none`"));
    }

    let digest = body.preview_digest.as_deref().map(str::parse::<Digest>).transpose();
    let digest = digest.map_err(|error| bad_field("preview_digest", error))?;

    let after = body.after.clone();
    Ok(PayoutRequest { price: parse_price(body)?, digest, after, ..PayoutRequest::new(&body.name, minimum) })
}

fn parse_price(body: &ClosePayoutBody) -> Result<Option<Price>, Problem> {
    let (field, basis, text) = match (&body.rate, &body.budget) {
        (Some(rate), None) => ("rate", Basis::Rate, rate),
        (None, Some(budget)) => ("budget", Basis::Budget, budget),
        (Some(_), Some(_)) => return Err(bad_field("budget", "a payout has a rate or a budget, not both")),
        (None, None) if body.decimals.is_some() => return Err(bad_field("decimals", "give a rate or a budget too")),
        (None, None) => return Ok(None),
    };

    let Some(decimals) = body.decimals else {
        return Err(bad_field(
            "decimals",
            "a price needs the decimals of its currency, such as 2 for euros or 18 for ether",
        ));
    };
    if decimals > MAX_DECIMALS {
        return Err(bad_field("decimals", format!("a currency has at most {MAX_DECIMALS}")));
    }
    Price::new(basis, text, Decimals::new(decimals)).map(Some).map_err(|error| bad_field(field, error.sentence()))
}

async fn preview(
    app: &App,
    body: ClosePayoutBody,
    request: PayoutRequest,
    later: MembersAndPoints,
) -> Result<ChangeResponse<PayoutAnswer>, Problem> {
    app.require(request.clone().into_operation().feature()).await?;

    let part = Arc::clone(&app.part);
    let now_ms = app.part.group.now_ms();
    app.capacity
        .lists
        .run(app.capacity_timeout(), move || compute_preview(&part, &body, &request, later, now_ms))
        .await?
}

/// Blocks the thread.
fn compute_preview(
    part: &SuperPart,
    body: &ClosePayoutBody,
    request: &PayoutRequest,
    later: MembersAndPoints,
    now_ms: u64,
) -> Result<ChangeResponse<PayoutAnswer>, Problem> {
    // The rows and the digest must come from the same state.
    let plan = part.group.read(|state| plan_preview(state, &body.reason, request, now_ms))?;
    let NewPayout { draft, digest, waits_in, lacks_after } = match plan {
        PreviewPlan::Closed(payout) => {
            let is_new = false;
            return Ok(closed(&payout, is_new));
        }
        PreviewPlan::New(new) => *new,
    };

    let mut preview = draft.finish(&part.store, body.all_rows)?;
    preview.warnings.extend(waits_in.map(warnings::about_request));
    if lacks_after {
        preview.warnings.push(warnings::about_missing_after());
    }

    let preview = Some(PayoutPreview { later, preview_digest: digest.map(|digest| digest.to_string()), ..preview });
    Ok(ChangeResponse(StatusCode::OK, PayoutAnswer { repeated: false, payout: None, preview }))
}

/// What a preview reads from the state.
enum PreviewPlan {
    /// The name is closed already.
    Closed(Box<Payout>),
    New(Box<NewPayout>),
}

/// A payout that is not closed yet.
struct NewPayout {
    draft: Draft,
    digest: Option<Digest>,
    /// The number of the request in which the payout waits for approvers, if there is one.
    waits_in: Option<u64>,
    /// Whether the close would be refused because it does not name the payer's last payout.
    lacks_after: bool,
}

fn plan_preview(state: &Cluster, reason: &str, request: &PayoutRequest, now_ms: u64) -> Result<PreviewPlan, Problem> {
    state.check_reason(reason)?;
    state.repeats_payout(request)?;

    // A preview pays nothing, and a name that the request has is checked already.
    let has_after = request.after.is_some();
    let request = &state.assume_same_books(request.clone());
    let lacks_after = request.after.is_some() && !has_after;

    match state.plan_payout(request)? {
        PayoutPlan::Closed(payout) => Ok(PreviewPlan::Closed(Box::new(payout))),
        PayoutPlan::New(payout, rows) => {
            let digest = state.payout_digest(request.until.as_ref(), &rows);
            let draft = Draft::new(state, payout, rows, now_ms);
            let waits_in = state.requested_close(request).map(|(open, ..)| open.number);
            Ok(PreviewPlan::New(Box::new(NewPayout { draft, digest, waits_in, lacks_after })))
        }
    }
}
