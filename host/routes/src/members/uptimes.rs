//! The uptimes of members, for tables. The console reads all in one answer, to rank them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use api::members::{PageUptimes, Percent};
use api::problem::Problem;
use axum::extract::State;
use kernel::model::members::Member;
use kernel::{MemberNumber, NodeId, RoundId, State as Cluster};
use rest::input::{QueryParams, ReadLevel};
use serde::Deserialize;
use store::{PRESENCE_DAYS, Store, StoreError};
use utoipa::IntoParams;

use super::list::KeyList;
use crate::App;
use crate::response::{Freshness, ReadResponse, Rendered};
use crate::rounds::days::expected_rounds;

const DAY_MS: u64 = 86_400_000;
/// The console's table has the same limit.
const MAX_MEMBERS: usize = 50_000;

/// Parameters of the uptimes.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct UptimesQuery {
    /// Only these members: up to 100 keys, first digits of keys or names, separated by commas.
    #[param(value_type = Option<String>)]
    pub keys: Option<KeyList>,
    /// How fresh the data must be; the default is `linearizable`. The response header `Pingward-Read` has the level
    /// used and the applied log index.
    pub read: Option<ReadLevel>,
}

/// The members whose uptimes are read, copied from the state.
#[derive(Debug, Default)]
struct Members {
    keys: BTreeMap<MemberNumber, NodeId>,
    /// The rounds in which each member was expected to be up.
    expected: BTreeMap<MemberNumber, RangeInclusive<RoundId>>,
}

impl Members {
    /// The members among these keys.
    fn of(keys: &KeyList, state: &Cluster) -> Self {
        let mut members = Self::default();
        for key in &keys.members(state) {
            if let Some(member) = state.members.get(key) {
                members.add(key, member, state);
            }
        }
        members
    }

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

pub async fn page_uptimes(
    State(app): State<App>,
    QueryParams(query): QueryParams<UptimesQuery>,
) -> Result<ReadResponse<Rendered>, Problem> {
    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;
    if query.keys.is_none() {
        return app.caches.uptimes.get(&app, freshness, read(&app, freshness, None)).await;
    }

    let ReadResponse { applied, body, .. } = read(&app, freshness, query.keys).await?;
    Ok(ReadResponse { freshness, applied, body: Rendered::json(&body) })
}

/// Without `keys`, it reads all members.
async fn read(app: &App, freshness: Freshness, keys: Option<KeyList>) -> Result<ReadResponse<PageUptimes>, Problem> {
    let (members, stamp_ms) = match keys {
        Some(keys) => app.read(freshness, move |state| (Members::of(&keys, state), state.clock.stamp_ms)).await?.body,
        None => {
            let all = Members::default();
            app.fold_members(freshness, all, Members::add, |all, state| (all, state.clock.stamp_ms)).await?.body
        }
    };

    let today = app.part.group.now_ms().max(stamp_ms) / DAY_MS;
    let first_day = today.saturating_sub(PRESENCE_DAYS - 1);
    app.history(freshness, move |store| members.read_uptimes(store, first_day), |uptimes, _| uptimes).await
}
