//! Compensations: operators pay members from the treasury.

use api::json::non_empty;
use api::points::{CompensateAnswer, CompensateBody, Compensated, CompensationDryRun, DryRunLine};
use api::problem::{Code, Problem};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::base::limits::REASON_BYTES;
use kernel::rules::points::compensate::CompensationPreview;
use kernel::{Compensation, Digest, Operation, Points, Rejection, RoundId, State as Cluster};
use rest::input::COMPENSATION_BYTES;
use rest::parameters::PreviewBody;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::{apply_change, require_text};
use crate::response::{ChangeResponse, Freshness};
use crate::short_ids::{Origin, find_nodes};

fn compensation_dry_run(state: &Cluster, lines: &[Compensation], key: Option<Digest>) -> CompensationDryRun {
    let CompensationPreview { total, lines: refusals, refused } = state.preview_compensation(lines, key);
    let accepted = refused.is_none() && refusals.iter().all(Option::is_none);

    CompensationDryRun {
        accepted,
        points: total.0,
        refused: refused.map(describe_rejection),
        lines: lines.iter().zip(refusals).map(|(line, refused)| describe_line(state, line, refused)).collect(),
    }
}

fn describe_line(state: &Cluster, line: &Compensation, refused: Option<Rejection>) -> DryRunLine {
    DryRunLine {
        node: line.node.into(),
        name: state.members.get(&line.node).and_then(|member| non_empty(&member.profile.name)),
        points: line.points.0,
        round: line.round.0,
        paid_before: matches!(refused, Some(Rejection::LinePaid { points, .. }) if points == line.points),
        refused: refused.map(describe_rejection),
    }
}

fn describe_rejection(rejection: Rejection) -> String {
    Problem::from(rejection).detail
}

pub async fn compensate(
    by: ChangeAuthor,
    State(app): State<App>,
    PreviewBody(body): PreviewBody<CompensateBody, COMPENSATION_BYTES>,
) -> Result<ChangeResponse<CompensateAnswer>, Problem> {
    require_text("reason", &body.reason)?;

    let lines = parse_lines(&app, &body).await?;
    if body.key.as_ref().is_some_and(|key| key.is_empty() || key.len() > REASON_BYTES) {
        return Err(Problem::new(Code::BadJson, format!("key: 1 to {REASON_BYTES} bytes")));
    }

    let key = body.key;
    let freshness = app.await_linearizable().await?;
    // The read runs on another thread, so it takes the lines and returns them.
    let keyed = app.read_limited(freshness, &app.capacity.lists, move |state| {
        let key_digest = key.as_deref().map(|key| state.compensation_key(&lines, key));
        (key_digest, lines)
    });
    let (key_digest, lines) = keyed.await?.body;

    if body.dry_run {
        let read = app.read_limited(Freshness::LOCAL, &app.capacity.lists, move |state| {
            compensation_dry_run(state, &lines, key_digest)
        });
        let preview = read.await?.body;
        return Ok(ChangeResponse(StatusCode::OK, CompensateAnswer::DryRun(preview)));
    }

    let by = by.about_members(lines.iter().map(|line| line.node).collect());
    let points = lines.iter().fold(Points::ZERO, |sum, line| sum.plus(line.points));
    let operation = match key_digest {
        Some(key) => Operation::CompensateOnce { key, lines },
        None => Operation::Compensate(lines),
    };

    let ChangeResponse(status, done) = apply_change(&app, by, body.reason, operation).await?;
    let paid = Compensated { lines: done.changed, points: points.0 };
    Ok(ChangeResponse(status, CompensateAnswer::Paid(paid)))
}

/// Finds the node of each line. A line without a reason gets that of the request.
async fn parse_lines(app: &App, body: &CompensateBody) -> Result<Vec<Compensation>, Problem> {
    let texts: Vec<&str> = body.lines.iter().map(|line| line.node.as_str()).collect();
    let nodes = find_nodes(app, Origin::Body("lines[].node"), &texts).await?;

    let mut lines = Vec::with_capacity(body.lines.len());
    for (line, node) in body.lines.iter().zip(nodes) {
        lines.push(Compensation {
            node,
            points: Points(line.points),
            round: RoundId(line.round),
            reason: line.reason.clone().unwrap_or_else(|| body.reason.clone()),
        });
    }
    Ok(lines)
}
