//! The route that explains why a member has its standing and points. The parent module builds the explanation.

use std::sync::Arc;

use api::action::ActionKind;
use api::hint;
use api::members::explanation::Explanation;
use api::problem::{Code, Problem};
use axum::extract::State;
use kernel::{NodeId, RoundId};
use rest::access::Caller;
use rest::input::{QueryParams, ReadLevel};
use rest::store_failed;
use serde::Deserialize;
use supernode::early_warnings::outlook_of;
use utoipa::IntoParams;

use super::{ExplainError, Reader};
use crate::App;
use crate::members::explain_status;
use crate::members::observations::Observations;
use crate::path::PathParam;
use crate::response::ReadResponse;
use crate::rounds::unknown_round;

/// Time budget for running the ban policy over future rounds, ms. A slow policy is run over fewer rounds.
const OUTLOOK_MS: u64 = 40;

/// Parameters of an explanation.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ExplainQuery {
    /// The round. The default is the one in which the member was warned, suspended or banned. For other members it is
    /// the last settled one.
    pub round: Option<u64>,
    /// How fresh the data must be; the default is `linearizable`. The response header `Pingward-Read` has the level
    /// used and the applied log index.
    pub read: Option<ReadLevel>,
}

pub async fn explain(
    State(app): State<App>,
    caller: Caller,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<ExplainQuery>,
) -> Result<ReadResponse<Explanation>, Problem> {
    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;

    let part = &app.part;
    let group = part.group.clone();
    let store = Arc::clone(&part.store);
    let policies = part.policies.clone();
    let observations = Observations::read(&app, caller)?;
    let round = query.round.map(RoundId);
    let reader = Reader {
        caller,
        shows_addresses: app.shows_addresses(caller),
        shows_others: caller.only_about(&app).is_none(),
        public_inputs: part.public_inputs,
    };

    let work = app.capacity.explanations.run(app.capacity_timeout(), move || {
        let (applied, node) = group.read(|state| (state.group.applied, state.latest_key(&node)));
        let outlook = outlook_of(&group, &store, &policies, OUTLOOK_MS, &node).unwrap_or_default();
        let observation = group.read(|state| observations.with_service(&node, state));

        match super::explain(&group, &store, node, round, &outlook, observation, reader) {
            Ok(body) => Ok(ReadResponse { freshness, applied, body }),
            Err(ExplainError::NoMember) => Err(group.read(|state| no_follower(&node, state))),
            Err(ExplainError::UnknownRound { round, settled }) => Err(unknown_round(round, settled)),
            Err(ExplainError::Store(error)) => Err(store_failed(error)),
        }
    });
    work.await?
}

fn no_follower(node: &NodeId, state: &kernel::State) -> Problem {
    explain_status(node, state).unwrap_or_else(|| {
        Problem::new(Code::UnknownNode, format!("{node} is not a follower of this cluster")).hint(hint![
            "only followers are judged; ",
            ActionKind::ListNodes,
            " lists them"
        ])
    })
}
