//! The uptimes of all members in one answer, by which the console ranks them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use api::problem::Problem;
use api::view::Percent;
use axum::extract::State;
use kernel::members::Member;
use kernel::{MemberNumber, NodeId, RoundId, State as Cluster};
use rest::input::{QueryParams, ReadQuery};
use serde::Serialize;
use store::{PRESENCE_DAYS, Store, StoreError};
use utoipa::ToSchema;

use crate::App;
use crate::response::{Freshness, ReadResponse, Rendered};
use crate::rounds::days::expected_rounds;

const DAY_MS: u64 = 86_400_000;
/// The console's table has the same limit.
const MAX_MEMBERS: usize = 50_000;

/// The uptimes of the first 50,000 members in the order of their keys.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct PageUptimes {
    /// By public key, the `total.percent` of `/v1/nodes/{node}/days`. A member without one is left out.
    pub uptimes: BTreeMap<String, Percent>,
}

/// The members whose uptimes are read, copied from the state.
#[derive(Debug, Default)]
struct Members {
    keys: BTreeMap<MemberNumber, NodeId>,
    /// The rounds in which each member was expected to be up.
    expected: BTreeMap<MemberNumber, RangeInclusive<RoundId>>,
}

impl Members {
    fn add(&mut self, node: &NodeId, member: &Member, state: &Cluster) {
        if self.keys.len() < MAX_MEMBERS {
            self.keys.insert(member.profile.number, *node);
            self.expected.insert(member.profile.number, expected_rounds(node, member, state));
        }
    }

    fn read_uptimes(&self, store: &Store, first_day: u64) -> Result<PageUptimes, StoreError> {
        let totals = store.member_presence_totals(&self.expected, first_day)?;

        let mut uptimes = BTreeMap::new();
        for (number, weights) in &totals {
            if let Some(key) = self.keys.get(number)
                && let Some(percent) = Percent::of_uptime(weights)
            {
                uptimes.insert(key.to_string(), percent);
            }
        }
        Ok(PageUptimes { uptimes })
    }
}

/// Returns each member's uptime in the last 90 days.
#[utoipa::path(get, path = "/v1/page/uptimes", tag = "read", params(ReadQuery), responses((status = 200, body = PageUptimes)))]
pub async fn page_uptimes(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<Rendered>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    app.caches.uptimes.get(&app, freshness, read(&app, freshness)).await
}

async fn read(app: &App, freshness: Freshness) -> Result<ReadResponse<PageUptimes>, Problem> {
    let folded =
        app.fold_members(freshness, Members::default(), Members::add, |members, state| (members, state.meta.stamp_ms));
    let (members, stamp_ms) = folded.await?.body;

    let today = app.part.group.now_ms().max(stamp_ms) / DAY_MS;
    let first_day = today.saturating_sub(PRESENCE_DAYS - 1);
    app.history(freshness, move |store| members.read_uptimes(store, first_day), |uptimes, _| uptimes).await
}
