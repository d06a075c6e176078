//! Routes that read settled rounds and their members, and the route that accepts a suspect round.
//!
//! The submodules sum rounds up (`days`, `series`), or export them so that policies can be rerun (`excerpt`, `inputs`).

pub mod days;
pub mod excerpt;
pub mod inputs;
pub mod past_state;
pub mod series;

use api::change::Reason;
use api::op;
use api::problem::{Code, Problem};
use api::rounds::{Accepted, RoundMember, RoundMembers, RoundSummary, RoundView, Rounds};
use axum::extract::State;
use kernel::{MemberNumber, Operation, RoundId, RoundRecord, State as Cluster};
use rest::input::{JsonBody, QueryParams, ReadQuery};
use rest::paging::{HISTORY_PAGE, ListQuery, MAX_PAGE_ITEMS, history_links, page_links};
use rest::{Route, Served as _};
use store::{Direction, Page, Seek, Store, StoreError};
use supernode::group::Group;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::members::explain::StoredChecks;
use crate::operate::{apply_change, settled_at_request};
use crate::path::PathParam;
use crate::response::{ChangeResponse, ReadResponse};

pub(crate) fn routes() -> Vec<Route<App>> {
    vec![
        op::Rounds::route(rounds).query::<ListQuery>(),
        op::Round::route(round).query::<ReadQuery>(),
        op::RoundMembers::route(members).query::<ListQuery>(),
        op::RoundSeries::route(series::round_series).query::<series::SeriesQuery>(),
        op::NodeRounds::route(series::node_rounds).query::<series::NodeRoundsQuery>(),
        op::NetworkDays::route(days::network_days).query::<ReadQuery>(),
        op::NodeDays::route(days::node_days).query::<ReadQuery>(),
        op::Inputs::route(inputs::inputs).query::<inputs::InputsQuery>(),
        op::RoundComponent::route(inputs::round_component).query::<inputs::RoundComponentQuery>(),
        op::AcceptRound::route(accept_round),
        op::HistoryStart::route(excerpt::history_start).query::<excerpt::ExcerptQuery>(),
        op::HistoryEntries::route(excerpt::history_entries).query::<excerpt::ExcerptPageQuery>(),
        op::HistoryComponent::route(excerpt::history_component),
    ]
}

pub async fn rounds(
    State(app): State<App>,
    QueryParams(query): QueryParams<ListQuery>,
) -> Result<ReadResponse<Rounds>, Problem> {
    let limit = query.limit(HISTORY_PAGE)?;
    let seek = query.seek::<RoundId>()?;

    app.history(
        app.await_freshness(query.level()).await?,
        move |store| Ok((store.rounds(seek, limit)?, store.rounds_since()?)),
        move |(page, since), state| Rounds {
            rounds: page.items.iter().map(RoundSummary::of).collect(),
            links: history_links(&page, seek.as_ref(), since, state),
        },
    )
    .await
}

pub async fn round(
    State(app): State<App>,
    PathParam(round): PathParam<RoundId>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<RoundView>, Problem> {
    let found = app.history(
        app.await_freshness(query.level()).await?,
        move |store| store.round(round),
        move |found, state| found.as_ref().map(RoundView::of).ok_or_else(|| unknown_round(round, state.rounds.settled)),
    );
    found.await?.transpose()
}

/// The error for a round that cannot be shown.
pub fn unknown_round(round: RoundId, settled: RoundId) -> Problem {
    let detail = if round > settled {
        format!("round {round} is not settled yet; the last settled one is {settled}")
    } else {
        format!("round {round} is no longer stored, or never existed")
    };
    Problem::new(Code::UnknownRound, detail).with("settled", settled.0)
}

pub async fn members(
    State(app): State<App>,
    PathParam(round): PathParam<RoundId>,
    QueryParams(query): QueryParams<ListQuery>,
) -> Result<ReadResponse<RoundMembers>, Problem> {
    let limit = query.limit(MAX_PAGE_ITEMS)?;
    let seek = query.seek::<MemberNumber>()?;

    let group = app.part.group.clone();
    let freshness = app.await_freshness(query.level()).await?;
    let members = app.history(
        freshness,
        move |store| StoredRound::read(&group, store, round),
        move |found, state| {
            let stored = found.ok_or_else(|| unknown_round(round, state.rounds.settled))?;
            let page = stored.page_of_members(seek, limit, state);
            Ok(RoundMembers { round: round.0, links: page_links(&page), members: page.items })
        },
    );
    members.await?.transpose()
}

/// What history has about the members of a round.
struct StoredRound {
    record: RoundRecord,
    checks: Option<StoredChecks>,
}

impl StoredRound {
    fn read(group: &Group, store: &Store, round: RoundId) -> Result<Option<Self>, StoreError> {
        let Some(record) = store.round(round)? else { return Ok(None) };
        let checks = StoredChecks::read(group, store, &record)?;
        Ok(Some(Self { record, checks }))
    }

    fn page_of_members(
        &self,
        seek: Option<Seek<MemberNumber>>,
        limit: usize,
        state: &Cluster,
    ) -> Page<RoundMember, MemberNumber> {
        let numbers = &self.record.members;
        let positions = match seek {
            None => 0..numbers.len(),
            Some(Seek::After(last)) => numbers.partition_point(|number| *number <= last)..numbers.len(),
            Some(Seek::Before(first)) => 0..numbers.partition_point(|number| *number < first),
        };
        let has_skipped_members = positions.len() < numbers.len();

        let direction = seek.map_or(Direction::Forward, |seek| seek.direction());
        // One member more than the limit shows that the list continues.
        let members = direction.take(positions.filter_map(|at| self.member(at, state)), limit + 1);
        Page::new(members, limit, direction, has_skipped_members, |member| MemberNumber(member.number))
    }

    fn member(&self, at: usize, state: &Cluster) -> Option<RoundMember> {
        let checks = self.checks.as_ref().and_then(|checks| checks.of(at, state));
        views::round_member(&self.record, at, checks, state)
    }
}

pub async fn accept_round(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<Accepted>, Problem> {
    let key = by.key;
    let ChangeResponse(status, changed) = apply_change(&app, by, body.reason, Operation::AcceptRound).await?;
    // A repeated request reports the round that the first request accepted.
    let round = app.read_changed(move |state| settled_at_request(state, key).unwrap_or(state.rounds.trusted)).await?;
    Ok(ChangeResponse(status, Accepted { round: round.0, up: changed.changed }))
}
