//! The policies and the points on the network's front page. Every visitor reads this, so it is computed once a round.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use api::json::non_empty;
use api::members::points_of;
use api::policies::{Decision, Earner, PageDecisions, PagePoints, PagePolicy};
use api::problem::Problem;
use axum::extract::State;
use kernel::model::members::Member;
use kernel::model::policies::Slot;
use kernel::{Move, NodeId, State as Cluster};
use rest::input::{QueryParams, ReadQuery};
use store::{Store, StoreError};
use views::name_of;

use super::decisions::{RewardCache, of_round, read_moves};
use super::withheld::Ownerless;
use crate::App;
use crate::response::{ReadResponse, Rendered};

const TOP_EARNERS: usize = 3;
/// The search for the latest change to each standing goes back this number of changes, and to the start of that round.
const LATEST_MOVES: usize = 200;

pub async fn page_decisions(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<Rendered>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    let caches = Arc::clone(&app.caches);

    let read = async {
        let points =
            app.fold_members(freshness, PointSums::default(), PointSums::add, PointSums::into_view).await?.body;
        let ownerless = Ownerless::read(&app, freshness).await?;
        app.history(
            freshness,
            move |store| Latest::read(store, &caches.rewards, &ownerless),
            |latest, state| latest.into_view(points, state),
        )
        .await
    };
    app.caches.latest_decisions.get(&app, freshness, read).await
}

#[derive(Debug, Default)]
struct PointSums {
    claimed: i64,
    paid_out: i64,
    /// The members with the most points, highest first.
    top: BTreeSet<(Reverse<i64>, NodeId)>,
}

impl PointSums {
    fn add(&mut self, node: &NodeId, member: &Member, _: &Cluster) {
        self.claimed = self.claimed.saturating_add(member.hot.claimed.0);
        self.paid_out = self.paid_out.saturating_add(member.paid_out().0);

        let points = points_of(member);
        if points > 0 {
            self.top.insert((Reverse(points), *node));
        }
        if self.top.len() > TOP_EARNERS {
            self.top.pop_last();
        }
    }

    fn into_view(self, state: &Cluster) -> Option<PagePoints> {
        let issued = state.ledger.issued.0;
        if issued <= 0 {
            return None;
        }

        let mut top = Vec::new();
        for (Reverse(points), node) in self.top {
            top.push(Earner { node: node.to_string(), name: name_of(state, &node), points });
        }

        Some(PagePoints {
            issued,
            claimed: self.claimed,
            claimed_to_wallets: self.claimed.saturating_sub(self.paid_out),
            paid_out: state.paid_points().0,
            top,
        })
    }
}

/// The latest decisions in history.
#[derive(Debug, Default)]
struct Latest {
    rewards: Vec<Decision>,
    checks: Vec<Decision>,
    moves: Vec<LatestMove>,
}

/// The latest change to one standing.
#[derive(Debug)]
struct LatestMove {
    moved: Move,
    /// The number of changes to the same standing in its round.
    count: u64,
}

impl Latest {
    fn read(store: &Store, cache: &RewardCache, ownerless: &Ownerless) -> Result<Self, StoreError> {
        let Some(head) = store.rounds(None, 1)?.items.pop() else { return Ok(Self::default()) };

        let moves = latest_moves(store)?;
        let rewards = of_round(store, cache, ownerless, Slot::Reward, &head)?;
        let checks = of_round(store, cache, ownerless, Slot::Check, &head)?;
        Ok(Self { rewards, checks, moves })
    }

    fn into_view(self, points: Option<PagePoints>, state: &Cluster) -> PageDecisions {
        let mut policies = Vec::new();
        if state.running_check().is_some() {
            policies.extend(page_policy(Slot::Check, self.checks, &[], state));
        }
        if points.is_some() {
            policies.extend(page_policy(Slot::Reward, self.rewards, &[], state));
        }
        policies.extend(page_policy(Slot::Ban, Vec::new(), &self.moves, state));
        policies.extend(page_policy(Slot::Signing, Vec::new(), &[], state));

        PageDecisions { policies, points }
    }
}

/// The latest change to each standing, newest first.
fn latest_moves(store: &Store) -> Result<Vec<LatestMove>, StoreError> {
    let page = store.moves(None, None, LATEST_MOVES)?;
    let Some(oldest) = page.items.first() else { return Ok(Vec::new()) };

    let mut moves: Vec<LatestMove> = Vec::new();
    read_moves(store, oldest.round, |moved| match moves.iter_mut().find(|latest| latest.moved.to == moved.to) {
        Some(latest) => latest.count += u64::from(latest.moved.round == moved.round),
        None => moves.push(LatestMove { moved: moved.clone(), count: 1 }),
    })?;
    Ok(moves)
}

/// `None` if the slot has no active policy.
fn page_policy(slot: Slot, decisions: Vec<Decision>, moves: &[LatestMove], state: &Cluster) -> Option<PagePolicy> {
    let (_, row) = state.active(slot)?;
    Some(PagePolicy {
        slot: slot.name(),
        name: non_empty(&row.description.name),
        decisions,
        moves: moves.iter().map(|latest| views::move_view(&latest.moved, state)).collect(),
        move_counts: moves.iter().map(|latest| (latest.moved.to.name().to_owned(), latest.count)).collect(),
    })
}
