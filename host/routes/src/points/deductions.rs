//! The points that a reward policy has taken, as lines of a compensation.

use std::sync::Arc;

use api::action::ActionKind;
use api::hint;
use api::points::{DeductionLine, Deductions};
use api::problem::{Code, Problem};
use axum::extract::State;
use kernel::model::policies::Slot;
use kernel::rules::points::compensate::refunds::{Refund, RefundSearch, period_from};
use kernel::{Digest, Rejection, RoundId, RoundRecord, State as Cluster};
use rest::input::{QueryParams, ReadLevel};
use rest::paging::MAX_PAGE_ITEMS;
use rest::store_failed;
use serde::Deserialize;
use store::{Seek, Store, StoreError};
use utoipa::IntoParams;
use views::name_of;

use crate::App;
use crate::response::ReadResponse;

/// The policy and the period.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DeductionsQuery {
    /// The whole digest of a reward policy. The cluster need not store that policy any more.
    pub policy: String,
    /// The first round to search; the default is the oldest stored one.
    pub first_round: Option<u64>,
    /// How fresh the data must be; the default is `linearizable`.
    pub read: Option<ReadLevel>,
}

pub async fn deductions(
    State(app): State<App>,
    QueryParams(query): QueryParams<DeductionsQuery>,
) -> Result<ReadResponse<Deductions>, Problem> {
    let policy: Digest =
        query.policy.parse().map_err(|error| Problem::new(Code::BadQuery, format!("policy: {error}")))?;
    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;
    let state = app.read(freshness, |state| Box::new(state.clone())).await?.body;

    let store = Arc::clone(&app.part.store);
    let found = app.capacity.replays.run(app.capacity_timeout(), move || {
        let first = first_round(&store, policy, query.first_round.map(RoundId))?;
        search(&store, &state, policy, first)
    });
    let found = found.await??;
    app.read(freshness, move |_| found).await
}

/// Fails if the search would pass over rounds that are no longer stored.
fn first_round(store: &Store, policy: Digest, wanted: Option<RoundId>) -> Result<RoundId, Problem> {
    let heads = store.rounds(Some(Seek::After(RoundId(0))), 1).map_err(store_failed)?.items;
    let Some(oldest) = heads.first().filter(|oldest| oldest.round > RoundId(1)) else {
        return Ok(wanted.unwrap_or_default().max(RoundId(1)));
    };

    let lacks_rounds = wanted.map_or_else(|| is_decided_by(oldest, policy), |wanted| wanted < oldest.round);
    if lacks_rounds {
        return Err(without_rounds_before(oldest.round));
    }
    Ok(wanted.unwrap_or(oldest.round))
}

fn without_rounds_before(round: RoundId) -> Problem {
    let detail = format!("the rounds before {round} are no longer stored, so their deductions are unknown");
    Problem::new(Code::UnknownRound, detail).hint(hint!["for the later ones, add ", ActionKind::FromRound.of([round])])
}

fn search(store: &Store, state: &Cluster, policy: Digest, first: RoundId) -> Result<Deductions, Problem> {
    let end = RoundId(*period_from(first).end());
    let rounds = decided_rounds(store, policy, first, end.min(state.rounds.settled)).map_err(store_failed)?;

    let mut search = RefundSearch::new(state);
    for round in rounds.iter().rev() {
        // History may have deleted the round a moment ago.
        let record = store.round(*round).map_err(store_failed)?.ok_or_else(|| without_rounds_before(round.next()))?;
        search.add_round(&record);
    }
    let refunds = search.finish().map_err(describe_rejection)?;

    let line = |Refund { round, node, points }: Refund| DeductionLine {
        node: node.into(),
        name: name_of(state, &node),
        points: points.0,
        round: round.0,
    };
    Ok(Deductions {
        first_round: first.0,
        next_round: (end < state.rounds.settled).then(|| end.next().0),
        decided_rounds: rounds.len() as u64,
        lines: refunds.lines.into_iter().map(line).collect(),
        compensated_points: refunds.compensated.0,
        removed_points: refunds.of_removed_members.0,
    })
}

/// The rounds from `first` to `last` that the policy has decided. This reads no columns.
fn decided_rounds(store: &Store, policy: Digest, first: RoundId, last: RoundId) -> Result<Vec<RoundId>, StoreError> {
    let mut rounds = Vec::new();
    let mut after = RoundId(first.0.saturating_sub(1));
    while after < last {
        let heads = store.rounds(Some(Seek::After(after)), MAX_PAGE_ITEMS.into())?.items;
        after = heads.last().map_or(last, |head| head.round);
        let decided = heads.iter().filter(|head| head.round <= last && is_decided_by(head, policy));
        rounds.extend(decided.map(|head| head.round));
    }
    Ok(rounds)
}

fn is_decided_by(round: &RoundRecord, policy: Digest) -> bool {
    round.slot_record(Slot::Reward).is_some_and(|call| call.policy == Some(policy))
}

fn describe_rejection(rejection: Rejection) -> Problem {
    let Rejection::PossiblyPaid { through } = rejection else { return rejection.into() };
    Problem::from(rejection).hint(hint!["for the later deductions, add ", ActionKind::FromRound.of([through.next()])])
}
