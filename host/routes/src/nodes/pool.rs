//! The pool of checked endpoints, for load balancers and service discovery.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::problem::Problem;
use api::view::{OldPoolView, OldReason, PoolEntryView, PoolState, PoolView, nonzero_round};
use axum::extract::State;
use axum::response::IntoResponse;
use kernel::State as Cluster;
use kernel::checks::CheckMode;
use kernel::checks::pool::PoolEntry;
use kernel::checks::service::Endpoint;
use kernel::policies::decide::Slot;
use kernel::{Digest, LogIndex, NodeId, RoundId};
use parking_lot::{Mutex, RwLock, RwLockUpgradableReadGuard};
use rest::input::{POOL_HEADER, QueryParams, ReadLevel};
use rest::tag::{IfNoneMatch, Tag};
use serde::{Deserialize, Serialize};
use supernode::SuperPart;
use utoipa::{IntoParams, ToSchema};

use crate::App;
use crate::conditions::Tagged;
use crate::response::{ReadResponse, Rendered};

/// The list is stale if no round was settled for this many intervals and [`ELECTION_MS`].
const STALE_ROUNDS: u64 = 3;
/// Time for a change of leader, which can take longer than several short rounds.
const ELECTION_MS: u64 = 5_000;

/// The pool of the latest state that anybody asked about. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct PoolCache(Arc<RwLock<(LogIndex, Arc<PoolSnapshot>)>>);

impl PoolCache {
    /// Reads the pool, at most once for each log index.
    pub fn of(&self, state: &Cluster) -> Arc<PoolSnapshot> {
        let cached = self.0.upgradable_read();
        if cached.0 == state.meta.applied {
            return Arc::clone(&cached.1);
        }
        let rows: Vec<Row> = state.pool().into_iter().map(Row::from).collect();
        let old = OldPoolView::of(state);
        // Most commands do not change the pool, and then its listings stay valid.
        let snapshot = if rows == cached.1.rows && old == cached.1.old {
            Arc::clone(&cached.1)
        } else {
            Arc::new(PoolSnapshot { rows, old, listings: Mutex::default() })
        };
        *RwLockUpgradableReadGuard::upgrade(cached) = (state.meta.applied, Arc::clone(&snapshot));
        snapshot
    }

    /// Like [`PoolCache::of`]; `None` if that would have to read the pool.
    fn stored(&self, state: &Cluster) -> Option<Arc<PoolSnapshot>> {
        let cached = self.0.try_read()?;
        (cached.0 == state.meta.applied).then(|| Arc::clone(&cached.1))
    }
}

/// A copy of the pool.
#[derive(Debug, Default)]
pub struct PoolSnapshot {
    /// In order of key.
    rows: Vec<Row>,
    /// Set if the pool is old on all supers.
    old: Option<OldPoolView>,
    /// The latest listing of each selection that a client has asked for.
    listings: Mutex<BTreeMap<Selection, Arc<Listing>>>,
}

/// A format, and a class or `None` for all classes.
type Selection = (PoolFormat, Option<u32>);

#[derive(Debug, PartialEq, Eq)]
struct Row {
    node: NodeId,
    name: String,
    class: u32,
    endpoint: Endpoint,
    is_old: bool,
}

impl From<PoolEntry<'_>> for Row {
    fn from(PoolEntry { node, member, endpoint, is_old }: PoolEntry<'_>) -> Self {
        Self { node: *node, name: member.profile.name.clone(), class: member.profile.class, endpoint, is_old }
    }
}

/// A response that is ready to be sent.
#[derive(Debug)]
struct Listing {
    /// The fields besides the entries.
    head: PoolView,
    tag: Tag,
    body: Rendered,
}

impl PoolSnapshot {
    pub const fn len(&self) -> usize {
        self.rows.len()
    }

    pub const fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub fn contains(&self, node: &NodeId) -> bool {
        self.rows.binary_search_by_key(&node, |row| &row.node).is_ok()
    }

    fn stored_listing(&self, selection: Selection, head: &PoolView) -> Option<Arc<Listing>> {
        self.listings.lock().get(&selection).filter(|listing| listing.head == *head).cloned()
    }

    /// Renders and stores a listing. This takes long, so the state must not be locked.
    fn render_listing(&self, selection: Selection, head: PoolView) -> Arc<Listing> {
        let (format, class) = selection;
        let rows = self.rows.iter().filter(|row| class.is_none_or(|class| class == row.class));
        let entries: Vec<_> =
            rows.map(|row| PoolEntryView::new(&row.node, &row.name, row.class, &row.endpoint, row.is_old)).collect();
        // Clients can name any number of classes that have no entries.
        let is_stored = class.is_none() || !entries.is_empty();
        let entries_digest = (!entries.is_empty()).then(|| digest(&entries).to_string());
        let tag = digest(&(format, head.state, &head.old, &head.transport, entries_digest)).into();
        let body = render(format, PoolView { entries, ..head.clone() });
        let listing = Arc::new(Listing { head, tag, body });
        if is_stored {
            self.listings.lock().insert(selection, Arc::clone(&listing));
        }
        listing
    }
}

fn digest(value: &impl Serialize) -> Digest {
    Digest::of(&Rendered::json(value).bytes)
}

/// The form of the list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PoolFormat {
    #[default]
    Json,
    HttpSd,
    Lines,
}

/// Parameters of the pool.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct PoolQuery {
    /// Only members with this class.
    pub class: Option<u32>,
    /// `json` is the default. `http_sd` is an array for the HTTP service discovery of Prometheus, with the labels
    /// `__meta_pingward_node`, `_name`, `_class`, `_path` and `_server_name`. `lines` has one `host:port` per line.
    #[param(inline)]
    pub format: Option<PoolFormat>,
    /// How fresh the data must be; the default is `linearizable`. The response header `Pingward-Read` has the level
    /// used and the applied log index.
    pub read: Option<ReadLevel>,
}

/// An endpoint in the format `http_sd`.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct TargetGroup {
    /// One `host:port`.
    pub targets: Vec<String>,
    /// Labels whose names begin with `__meta_pingward_`.
    pub labels: BTreeMap<String, String>,
}

impl From<&PoolEntryView> for TargetGroup {
    fn from(entry: &PoolEntryView) -> Self {
        let labels = [
            ("node", Some(entry.node.clone())),
            ("name", entry.name.clone()),
            ("class", Some(entry.class.to_string())),
            ("path", entry.path.clone()),
            ("server_name", entry.server_name.clone()),
        ];
        let labels = labels.into_iter().filter_map(|(name, value)| Some((format!("__meta_pingward_{name}"), value?)));
        Self { targets: vec![entry.address.clone()], labels: labels.collect() }
    }
}

/// The pool as JSON. Its form depends on `format`.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(untagged)]
pub enum PoolAnswer {
    /// The default.
    Pool(PoolView),
    /// With `http_sd`.
    Targets(Vec<TargetGroup>),
}

/// Returns the checked endpoints that may get traffic, all in one response.
///
/// The `ETag` covers the entries, `state`, `old` and `transport`, but not the round. In every format, the header
/// `Pingward-Pool` has the `state`. A super that is cut off answers `no_leader`, or with `read=local` a `stale` list.
#[utoipa::path(get, path = "/v1/pool", tag = "read",
    params(PoolQuery, ("If-None-Match" = Option<String>, Header, description = "Tag of an earlier read; gives 304 if nothing changed since")),
    responses((status = 200, content((PoolAnswer = "application/json"), (String = "text/plain"))),
        (status = 304, description = "nothing changed since the read with this tag")))]
pub async fn pool(
    State(app): State<App>,
    known: IfNoneMatch,
    QueryParams(query): QueryParams<PoolQuery>,
) -> Result<impl IntoResponse, Problem> {
    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;
    let selection = (query.format.unwrap_or_default(), query.class);
    let (has_leader, now_ms) = leader_and_time(&app.part);
    let stored = app.part.group.try_read(|state| {
        let snapshot = app.caches.pool.stored(state)?;
        let head = without_entries(state, &snapshot, has_leader, now_ms);
        Some((state.meta.applied, snapshot.stored_listing(selection, &head)?))
    });
    let (applied, listing) = match stored.ok().flatten() {
        Some(stored) => stored,
        None => {
            let (part, pool) = (Arc::clone(&app.part), app.caches.pool.clone());
            let work = move || {
                let (applied, snapshot, head) = part.group.read(|state| {
                    let snapshot = pool.of(state);
                    let head = without_entries(state, &snapshot, has_leader, now_ms);
                    (state.meta.applied, snapshot, head)
                });
                let stored = snapshot.stored_listing(selection, &head);
                (applied, stored.unwrap_or_else(|| snapshot.render_listing(selection, head)))
            };
            app.capacity.lists.run(app.capacity_timeout(), work).await?
        }
    };
    let read = ReadResponse { freshness, applied, body: (listing.tag.clone(), listing.body.clone()) };
    Ok(([(POOL_HEADER, listing.head.state.name())], Tagged::cacheable(read, &known)))
}

/// Whether this super has a leader, and the cluster's time in ms since 1970.
pub(crate) fn leader_and_time(part: &SuperPart) -> (bool, u64) {
    let has_leader = part.group.leadership().borrow().leader.is_some();
    (has_leader, part.group.now_ms())
}

/// Why this super's data is old; `None` if it is current.
pub(crate) fn own_trouble(state: &Cluster, has_leader: bool, now_ms: u64) -> Option<OldReason> {
    let stale_ms = state.round_end_ms(state.meta.settled.plus(STALE_ROUNDS)).saturating_add(ELECTION_MS);
    let is_late = state.meta.settled > RoundId(0) && now_ms > stale_ms;
    if has_leader { is_late.then_some(OldReason::NoRounds) } else { Some(OldReason::NoLeader) }
}

fn without_entries(state: &Cluster, pool: &PoolSnapshot, has_leader: bool, now_ms: u64) -> PoolView {
    let meta = &state.meta;
    let settled_ms = nonzero_round(meta.settled).map(|_| meta.settled_ms);
    let transport = state.active(Slot::Check).and_then(|(_, row)| row.description.transport);
    let is_on = state.check_mode() != CheckMode::Off;
    let trouble = own_trouble(state, has_leader, now_ms).filter(|_| is_on || !has_leader);
    let shared = pool.old.clone();
    let (since, since_ms) =
        shared.as_ref().map_or((meta.settled, meta.settled_ms), |old| (RoundId(old.since_round), old.since_ms));
    let old = trouble.map(|reason| OldPoolView::new(since, since_ms, reason)).or(shared);
    PoolView {
        state: match old {
            Some(_) => PoolState::Stale,
            None if is_on => PoolState::Current,
            None => PoolState::Off,
        },
        old,
        round: meta.settled.0,
        settled_ms,
        trusted_round: nonzero_round(meta.trusted),
        transport: transport.map(|transport| transport.name().into()),
        entries: Vec::new(),
    }
}

fn render(format: PoolFormat, view: PoolView) -> Rendered {
    let entries = view.entries.iter();
    match format {
        PoolFormat::Json => Rendered::json(&PoolAnswer::Pool(view)),
        PoolFormat::HttpSd => Rendered::json(&PoolAnswer::Targets(entries.map(TargetGroup::from).collect())),
        PoolFormat::Lines => Rendered::text(entries.flat_map(|entry| [entry.address.as_str(), "\n"]).collect()),
    }
}

#[cfg(test)]
mod tests {
    use kernel::Settings;

    use super::*;
    use supernode::test_cluster::TestCluster;

    #[test]
    fn the_pool_is_stale_without_a_leader_or_without_rounds() {
        let mut state = TestCluster::new(Settings::default(), 1).state;
        state.meta.settings.set_unchecked("checks.mode", "observe").unwrap();
        let pool = PoolSnapshot::default();
        let after = |ms: u64, has_leader| without_entries(&state, &pool, has_leader, state.meta.settled_ms + ms).state;
        assert_eq!(after(35_000, true), PoolState::Current);
        assert_eq!([after(35_001, true), after(0, false)], [PoolState::Stale; 2]);
    }
}
