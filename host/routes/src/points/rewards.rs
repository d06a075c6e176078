//! The points of members.

use api::points::{RewardView, Rewards};
use api::problem::Problem;
use api::sorting::{RewardField, parse_sort};
use axum::extract::State;
use kernel::model::members::Member;
use kernel::{NodeId, State as Cluster};
use rest::access::Caller;
use rest::input::QueryParams;
use rest::list_query;
use rest::paging::{MAX_PAGE_ITEMS, filtered_page_of_map, page_links};
use store::Seek;

use crate::App;
use crate::members::list::{KeyList, OwnerFilter, Row};
use crate::response::ReadResponse;
use crate::sorted::SortedPage;

list_query! {
    /// Parameters of the list of rewards.
    pub struct RewardsQuery {
        ..page,
        /// Only these members: up to 100 keys, first digits of keys or names, separated by commas.
        #[param(value_type = Option<String>)]
        pub keys: Option<KeyList>,
        /// Only the members of this owner key, 64 hex digits.
        #[param(value_type = Option<String>)]
        pub owner: Option<OwnerFilter>,
        /// Sort by `name` or `earned`. A `-` before it reverses the order. The default is the order of the public keys.
        /// With `sort`, a member whose value changes meanwhile can be missing from the pages or occur twice. To get each
        /// member once, read without `sort`.
        pub sort: Option<String>,
    }
}

impl RewardsQuery {
    fn matches(&self, node: &NodeId, member: &Member) -> bool {
        self.keys.as_ref().is_none_or(|keys| keys.selects(node, Row::Member(member)))
            && self.owner.is_none_or(|owner| member.owner_key() == Some(owner.0))
    }

    fn add_if_matching(&self, page: &mut SortedPage, field: RewardField, node: &NodeId, member: &Member) {
        if self.matches(node, member) {
            page.add(node, field.value(&member.profile.name, member.hot.earned.0));
        }
    }
}

pub async fn rewards(
    State(app): State<App>,
    caller: Caller,
    QueryParams(query): QueryParams<RewardsQuery>,
) -> Result<ReadResponse<Rewards>, Problem> {
    let limit = query.limit(MAX_PAGE_ITEMS)?;
    let level = query.level();
    let shows_addresses = app.shows_addresses(caller);

    let order = query.sort.as_deref().map(|text| parse_sort(text, &RewardField::ALL)).transpose()?;
    let Some((field, is_descending)) = order else {
        let seek = query.seek::<NodeId>()?;
        let freshness = app.await_freshness(level).await?;
        let read = app.read_limited(freshness, &app.capacity.lists, move |state| {
            rewards_by_key(&query, seek, limit, shows_addresses, state)
        });
        return read.await;
    };

    let page = SortedPage::new(is_descending, query.seek()?, limit);
    let freshness = app.await_freshness(level).await?;
    app.fold_members(
        freshness,
        page,
        move |page, node, member, _| query.add_if_matching(page, field, node, member),
        move |page, state| sorted_rewards(page, shows_addresses, state),
    )
    .await
}

/// A page in the order of the public keys.
fn rewards_by_key(
    query: &RewardsQuery,
    seek: Option<Seek<NodeId>>,
    limit: usize,
    shows_addresses: bool,
    state: &Cluster,
) -> Rewards {
    let (nodes, links) = filtered_page_of_map(&state.members.by_key, seek, limit, |node: &NodeId, member: &Member| {
        query.matches(node, member).then_some(*node)
    });

    let rewards = reward_views(&nodes, shows_addresses, state);
    Rewards { rewards, links, total: None, total_issued: state.ledger.issued.0 }
}

fn sorted_rewards(sorted: SortedPage, shows_addresses: bool, state: &Cluster) -> Rewards {
    let total = Some(sorted.total);
    let page = sorted.into_page();
    let nodes: Vec<NodeId> = page.items.iter().map(|position| position.node).collect();

    let rewards = reward_views(&nodes, shows_addresses, state);
    Rewards { rewards, links: page_links(&page), total, total_issued: state.ledger.issued.0 }
}

fn reward_views(nodes: &[NodeId], shows_addresses: bool, state: &Cluster) -> Vec<RewardView> {
    let mut views = Vec::new();
    for node in nodes {
        if let Some(member) = state.members.get(node) {
            views.push(RewardView::of(node, member, shows_addresses));
        }
    }
    views
}
