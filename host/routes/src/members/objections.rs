//! Objections to bans and suspensions: owners make them, operators answer them, and anybody can read them.

use api::members::{ObjectionAnswerBody, ObjectionView, Objections};
use api::payload::{ObjectionPayload, Payload as _};
use api::problem::Problem;
use api::sorting::{SortValue, parse_sort};
use axum::extract::{Request, State};
use kernel::model::members::{Member, Objection};
use kernel::{NodeId, Operation, State as Cluster};
use rest::input::{JsonBody, QueryParams};
use rest::list_query;
use rest::paging::{HISTORY_PAGE, filtered_page_of_map, page_links};
use store::Seek;

use super::owners::{respond, submit};
use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::apply_change;
use crate::path::PathParam;
use crate::response::{ChangeResponse, ReadResponse};
use crate::sorted::{SortedPage, SortedPosition};

pub async fn object(State(app): State<App>, request: Request) -> Result<ChangeResponse<ObjectionView>, Problem> {
    let node = submit(&app, request, ObjectionPayload::KIND).await?;
    respond_with_objection(&app, node, None).await
}

/// Answers with the objection that has this number, or else with the latest one.
async fn respond_with_objection(
    app: &App,
    node: NodeId,
    number: Option<u64>,
) -> Result<ChangeResponse<ObjectionView>, Problem> {
    respond(app, node, move |node, member, state| {
        let named = member.objections().find(|objection| Some(u64::from(objection.number())) == number);
        Some(views::objection_view(node, named.or(member.objection())?, state))
    })
    .await
}

pub async fn answer(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    JsonBody(body): JsonBody<ObjectionAnswerBody>,
) -> Result<ChangeResponse<ObjectionView>, Problem> {
    let by = by.about_members(vec![node]);
    let operation =
        Operation::AnswerObjection { node, accepted: body.accept, reason: body.reason, number: body.number };
    // The reason is a part of the operation. The kernel replies with the number of the objection in `changed`.
    let ChangeResponse(_, answered) = apply_change(&app, by, String::new(), operation).await?;
    respond_with_objection(&app, node, Some(answered.changed)).await
}

list_query! {
    /// Parameters of the list of objections.
    pub struct ObjectionsQuery {
        /// `true` lists only objections without an answer, `false` only the others.
        pub open: Option<bool>,
        /// `time` lists the oldest objection first, and `-time` the newest. The default is the order of the members'
        /// keys, in which `limit` counts members.
        pub sort: Option<String>,
        ..page,
    }
}

pub async fn list(
    State(app): State<App>,
    QueryParams(query): QueryParams<ObjectionsQuery>,
) -> Result<ReadResponse<Objections>, Problem> {
    let limit = query.limit(HISTORY_PAGE)?;
    let open = query.open;
    let level = query.level();

    let Some(sort) = &query.sort else {
        let seek = query.seek::<NodeId>()?;
        let freshness = app.await_freshness(level).await?;
        return app
            .read_limited(freshness, &app.capacity.lists, move |state| list_by_key(seek, limit, open, state))
            .await;
    };

    let ((), is_descending) = parse_sort(sort, &[("time", ())])?;
    let page = SortedPage::new(is_descending, query.seek()?, limit);
    let freshness = app.await_freshness(level).await?;
    app.fold_members(
        freshness,
        page,
        move |page, node, member, _| add_by_time(page, node, member, open),
        move |page, state| list_by_time(page, open, state),
    )
    .await
}

fn list_by_key(seek: Option<Seek<NodeId>>, limit: usize, open: Option<bool>, state: &Cluster) -> Objections {
    let (by_member, links) = filtered_page_of_map(&state.members.by_key, seek, limit, |node, member| {
        let views: Vec<_> =
            matching_objections(member, open).map(|objection| views::objection_view(node, objection, state)).collect();
        if views.is_empty() { None } else { Some(views) }
    });
    Objections { objections: by_member.into_iter().flatten().collect(), total: None, links }
}

fn add_by_time(page: &mut SortedPage, node: &NodeId, member: &Member, open: Option<bool>) {
    for objection in matching_objections(member, open) {
        page.add(node, Some(SortValue::Number(objection.time_ms)));
    }
}

fn list_by_time(sorted: SortedPage, open: Option<bool>, state: &Cluster) -> Objections {
    let total = Some(sorted.total);
    let page = sorted.into_page();

    let mut objections = Vec::new();
    for SortedPosition { node, value } in &page.items {
        let Some(member) = state.members.get(node) else { continue };
        // A member can have several objections. The position's time says which one belongs here.
        for objection in matching_objections(member, open) {
            if *value == Some(SortValue::Number(objection.time_ms)) {
                objections.push(views::objection_view(node, objection, state));
            }
        }
    }

    Objections { objections, total, links: page_links(&page) }
}

/// `open` is the parameter of [`ObjectionsQuery`]; `None` selects all objections.
fn matching_objections(member: &Member, open: Option<bool>) -> impl Iterator<Item = &Objection> {
    member.objections().filter(move |objection| open.is_none_or(|open| open == objection.answer.is_none()))
}
