//! Statements: balances and standings that a quorum of the validators has derived and signed.

use api::action::{ActionKind, Hint};
use api::hint;
use api::json::{non_empty, nonzero_round};
use api::points::{HoldingView, StatementView, StatementsView, ValidatorProgress};
use api::problem::{Code, Problem};
use axum::extract::State;
use kernel::{NodeId, RoundId, State as Cluster};
use rest::input::{QueryParams, ReadLevel, ReadQuery};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::App;
use crate::path::PathParam;
use crate::response::ReadResponse;

pub async fn statements(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<StatementsView>, Problem> {
    let reports = app.part.audit_reports.clone();
    let node = app.context().node;
    let freshness = app.await_freshness(query.level()).await?;
    let link = app.read(freshness, |state| state.ledger.statement).await?.body;

    let view = app.history(
        freshness,
        move |store| match link {
            Some(link) => store.sealed_statement(link, link.round),
            None => Ok(None),
        },
        move |latest, state| {
            let progress = state.records.validators.set.iter().map(|validator| {
                let report = reports.get(&validator.node).unwrap_or_default();
                ValidatorProgress {
                    node: validator.node.into(),
                    name: non_empty(&validator.name),
                    checked_round: nonzero_round(report.checked),
                    problem: report.problem,
                }
            });

            StatementsView {
                latest: latest.as_ref().map(StatementView::of),
                round: state.rounds.settled.0,
                next_round: state.next_statement_round().map(|round| round.0),
                off_reason: state.statement_rounds().is_none().then(|| why_off(state).reason.into()),
                quorum: state.quorum(),
                // Validators report their progress only to the leader.
                validators: (state.group.leader == Some(node)).then(|| progress.collect()),
            }
        },
    );
    view.await
}

/// Parameters of the request for a key's statement.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct StatementQuery {
    /// Return the newest statement of this round or an earlier one. The default is the latest statement.
    pub round: Option<u64>,
    /// How fresh the data must be; the default is `linearizable`. The response header `Pingward-Read` has the level
    /// used and the applied log index.
    pub read: Option<ReadLevel>,
}

pub async fn node_statement(
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<StatementQuery>,
) -> Result<ReadResponse<HoldingView>, Problem> {
    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;
    let latest = app.read(freshness, |state| state.ledger.statement.ok_or_else(|| none_sealed(state)));
    let ReadResponse { applied, body: latest, .. } = latest.await?.transpose()?;

    let round = query.round.map_or(latest.round, RoundId);
    let sealed = app.caches.statement_trees.get(&app, latest, round).await?;

    let (signed, tree) = &*sealed;
    let proof = tree.proof(&node).ok_or_else(|| {
        let detail = format!("{node} was no member and had no wallet after round {}", signed.statement.round);
        Problem::new(Code::UnknownAccount, detail).hint("a key that is newer appears in the next statement")
    })?;
    Ok(ReadResponse { freshness, applied, body: HoldingView::of(&proof, signed) })
}

fn none_sealed(state: &Cluster) -> Problem {
    let Some(next) = state.next_statement_round() else {
        let WhyOff { reason, hint } = why_off(state);
        return Problem::new(Code::NoStatement, format!("this cluster makes no statements: {reason}")).hint(hint);
    };
    let settled = state.rounds.settled;
    let detail = format!("no statement is sealed yet; round {settled} is settled, and round {next} gets the next one");
    Problem::new(Code::NoStatement, detail)
}

/// Why a cluster makes no statements, and the remedy.
struct WhyOff {
    reason: &'static str,
    hint: Hint,
}

fn why_off(state: &Cluster) -> WhyOff {
    if state.records.validators.set.is_empty() {
        WhyOff { reason: "it has no validators", hint: hint!["an operator adds them with ", ActionKind::AddValidator] }
    } else if state.settings.active.statement_rounds == 0 {
        let hint = hint!["an operator changes that with ", ActionKind::SetSetting.of(["statements.rounds", "360"])];
        WhyOff { reason: "statements.rounds is 0", hint }
    } else {
        WhyOff { reason: "its upgrade is not complete", hint: "ask again when this super is ready".into() }
    }
}
