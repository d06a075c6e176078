//! Planned maintenance: owners declare and end it, and anybody can read it.

use api::json::non_empty;
use api::members::{MaintenanceList, MaintenanceView, NextMaintenance};
use api::payload::{MaintenanceEndPayload, MaintenancePayload, Payload as _, PayloadKind};
use api::problem::Problem;
use api::sorting::{SortValue, parse_sort};
use axum::extract::{Request, State};
use kernel::model::members::Member;
use kernel::{NodeId, State as Cluster};
use rest::input::{QueryParams, ReadQuery};
use rest::list_query;
use rest::paging::{HISTORY_PAGE, filtered_page_of_map, page_links};
use store::Seek;

use super::{respond, submit};
use crate::App;
use crate::members::no_member;
use crate::path::PathParam;
use crate::response::{ChangeResponse, ReadResponse};
use crate::sorted::SortedPage;

pub async fn declare(State(app): State<App>, request: Request) -> Result<ChangeResponse<MaintenanceView>, Problem> {
    change(&app, request, MaintenancePayload::KIND).await
}

pub async fn end(State(app): State<App>, request: Request) -> Result<ChangeResponse<MaintenanceView>, Problem> {
    change(&app, request, MaintenanceEndPayload::KIND).await
}

async fn change(app: &App, request: Request, kind: PayloadKind) -> Result<ChangeResponse<MaintenanceView>, Problem> {
    let node = submit(app, request, kind).await?;
    respond(app, node, |node, member, state| Some(views::maintenance_view(node, member, state.clock.stamp_ms, state)))
        .await
}

pub async fn of_node(
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<MaintenanceView>, Problem> {
    let now_ms = app.part.group.now_ms();
    let freshness = app.await_freshness(query.level()).await?;
    app.read(freshness, move |state| describe_maintenance(&node, now_ms, state)).await?.transpose()
}

fn describe_maintenance(node: &NodeId, now_ms: u64, state: &Cluster) -> Result<MaintenanceView, Problem> {
    let member = state.members.get(node).ok_or_else(|| no_member(node, state))?;
    Ok(views::maintenance_view(node, member, now_ms, state))
}

list_query! {
    /// Parameters of the list of maintenance.
    pub struct MaintenanceQuery {
        /// `start` lists the earliest window first, and `-start` the latest. The default is the order of the members'
        /// keys.
        pub sort: Option<String>,
        ..page,
    }
}

pub async fn list(
    State(app): State<App>,
    QueryParams(query): QueryParams<MaintenanceQuery>,
) -> Result<ReadResponse<MaintenanceList>, Problem> {
    let limit = query.limit(HISTORY_PAGE)?;
    let level = query.level();
    let now_ms = app.part.group.now_ms();

    let Some(sort) = &query.sort else {
        let seek = query.seek::<NodeId>()?;
        let freshness = app.await_freshness(level).await?;
        return app
            .read_limited(freshness, &app.capacity.lists, move |state| list_by_key(seek, limit, now_ms, state))
            .await;
    };

    let ((), is_descending) = parse_sort(sort, &[("start", ())])?;
    let page = SortedPage::new(is_descending, query.seek()?, limit);
    let freshness = app.await_freshness(level).await?;
    app.fold_members(
        freshness,
        page,
        move |page, node, member, state| add_by_start(page, node, member, now_ms, state),
        move |page, state| list_by_start(page, now_ms, state),
    )
    .await
}

fn list_by_key(seek: Option<Seek<NodeId>>, limit: usize, now_ms: u64, state: &Cluster) -> MaintenanceList {
    let (windows, links) = filtered_page_of_map(&state.members.by_key, seek, limit, |node, member| {
        next_maintenance(node, member, now_ms, state)
    });
    MaintenanceList { windows, total: None, links }
}

fn add_by_start(page: &mut SortedPage, node: &NodeId, member: &Member, now_ms: u64, state: &Cluster) {
    if let Some(window) = views::next_maintenance(member, now_ms, state) {
        page.add(node, Some(SortValue::Number(window.start_ms)));
    }
}

fn list_by_start(sorted: SortedPage, now_ms: u64, state: &Cluster) -> MaintenanceList {
    let total = Some(sorted.total);
    let page = sorted.into_page();

    let mut windows = Vec::new();
    for position in &page.items {
        let Some(member) = state.members.get(&position.node) else { continue };
        windows.extend(next_maintenance(&position.node, member, now_ms, state));
    }

    MaintenanceList { windows, total, links: page_links(&page) }
}

fn next_maintenance(node: &NodeId, member: &Member, now_ms: u64, state: &Cluster) -> Option<NextMaintenance> {
    let window = views::next_maintenance(member, now_ms, state)?;
    let mut others = views::open_windows(member, now_ms, state);
    others.retain(|other| *other != window);
    Some(NextMaintenance { node: node.into(), name: non_empty(&member.profile.name), window, others })
}
