//! The pool of checked endpoints, for load balancers and service discovery.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use api::problem::Problem;
use api::view::{AddressFamily, OldPoolView, OldReason, PoolEntryView, PoolState, PoolView, non_empty, nonzero_round};
use axum::extract::State;
use axum::response::IntoResponse;
use kernel::State as Cluster;
use kernel::checks::CheckMode;
use kernel::checks::exchange::Transport;
use kernel::checks::pool::PoolEntry;
use kernel::checks::service::{Endpoint, Host};
use kernel::members::labels::LabelFilter;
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
use crate::nodes::labels::LabelFilters;
use crate::response::{ReadResponse, Rendered};

/// The list is stale if no round was settled for this many intervals and [`ELECTION_MS`].
const STALE_ROUNDS: u64 = 3;
/// Time for a change of leader, which can take longer than several short rounds.
const ELECTION_MS: u64 = 5_000;
/// Limits of the stored listings with a filter, of which clients can ask for any number. One for each country fits.
const FILTERED_LISTINGS: usize = 1_024;
const FILTERED_BYTES: usize = 32 << 20;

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
        let check = check_transport(state);
        let rows: Vec<Row> = state.pool().into_iter().map(|entry| Row::new(entry, check)).collect();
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
    /// The listings that clients have asked for in the latest round.
    listings: Mutex<BTreeMap<Selection, Arc<Listing>>>,
}

/// A format, and the conditions that all entries must meet.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Selection {
    format: PoolFormat,
    class: Option<u32>,
    family: Option<AddressFamily>,
    labels: LabelFilters,
}

impl Selection {
    const fn is_filtered(&self) -> bool {
        self.class.is_some() || self.family.is_some() || !self.labels.0.is_empty()
    }

    fn has(&self, row: &Row) -> bool {
        let has_label = |filter: &LabelFilter| {
            row.labels.iter().any(|(key, value)| *key == filter.key && filter.matches_value(value))
        };
        self.class.is_none_or(|class| class == row.class)
            && self.family.is_none_or(|family| row.ip.is_some_and(|ip| family.has(ip)))
            && self.labels.0.iter().all(has_label)
    }
}

#[derive(Debug, PartialEq, Eq)]
struct Row {
    node: NodeId,
    name: String,
    class: u32,
    scheme: Option<Transport>,
    endpoint: Endpoint,
    ip: Option<IpAddr>,
    is_old: bool,
    labels: Vec<(String, String)>,
}

impl Row {
    /// `check` is the transport of the active check.
    fn new(PoolEntry { node, member, endpoint, address, is_old }: PoolEntry<'_>, check: Option<Transport>) -> Self {
        Self {
            node: *node,
            name: member.profile.name.clone(),
            class: member.profile.class,
            scheme: check.map(|check| endpoint.transport(check)),
            endpoint,
            ip: address.map(Into::into),
            is_old,
            labels: member.labels().into_iter().map(|(key, value)| (key.into(), value.into())).collect(),
        }
    }

    fn view(&self) -> PoolEntryView {
        let endpoint = &self.endpoint;
        PoolEntryView {
            node: self.node.to_string(),
            name: non_empty(&self.name),
            class: self.class,
            scheme: self.scheme.map(|scheme| scheme.name().into()),
            address: endpoint.address(),
            host: match &endpoint.host {
                Host::Ip(ip) => IpAddr::from(*ip).to_string(),
                Host::Name(name) => name.clone(),
            },
            ip: self.ip.map(|ip| ip.to_string()),
            port: endpoint.service.port,
            path: non_empty(&endpoint.service.path),
            server_name: endpoint.server_name().map(Into::into),
            old: self.is_old,
            labels: self.labels.iter().cloned().collect(),
        }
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

    fn stored_listing(&self, selection: &Selection, head: &PoolView) -> Option<Arc<Listing>> {
        self.listings.lock().get(selection).filter(|listing| listing.head == *head).cloned()
    }

    /// Renders and stores a listing. This takes long, so the state must not be locked.
    fn render_listing(&self, selection: Selection, head: PoolView) -> Arc<Listing> {
        let entries: Vec<_> = self.rows.iter().filter(|row| selection.has(row)).map(Row::view).collect();
        // Filters that match nothing would only take the place of useful ones.
        let is_useful = !selection.is_filtered() || !entries.is_empty();
        let entries_digest = (!entries.is_empty()).then(|| digest(&entries).to_string());
        let tag = digest(&(selection.format, head.state, &head.old, &head.transport, entries_digest)).into();
        let body = render(selection.format, PoolView { entries, ..head.clone() });
        let listing = Arc::new(Listing { head, tag, body });
        if is_useful {
            self.store(selection, &listing);
        }
        listing
    }

    fn store(&self, selection: Selection, listing: &Arc<Listing>) {
        let mut listings = self.listings.lock();
        listings.retain(|_, stored| stored.head == listing.head);
        let filtered = listings.iter().filter(|(selection, _)| selection.is_filtered());
        let bytes: usize = filtered.map(|(_, stored)| stored.body.bytes.len()).sum();
        if !selection.is_filtered() || (listings.len() < FILTERED_LISTINGS && bytes < FILTERED_BYTES) {
            listings.insert(selection, Arc::clone(listing));
        }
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
    /// Only members with this label, as `KEY=VALUE`. Join several with `;`, and a member must have all.
    #[param(value_type = Option<String>)]
    pub label: Option<LabelFilters>,
    /// Only members that passed at an address of this family.
    #[param(inline)]
    pub family: Option<AddressFamily>,
    /// `json` is the default. `http_sd` is an array for the HTTP service discovery of Prometheus, with the labels
    /// `__meta_pingward_node`, `_name`, `_class`, `_scheme`, `_ip`, `_path`, `_server_name` and `_label_KEY`.
    /// `lines` has one `host:port` per line.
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
            ("scheme", entry.scheme.clone()),
            ("ip", entry.ip.clone()),
            ("path", entry.path.clone()),
            ("server_name", entry.server_name.clone()),
        ];
        let labels = labels.into_iter().filter_map(|(name, value)| Some((format!("__meta_pingward_{name}"), value?)));
        let own = entry.labels.iter().map(|(key, value)| (format!("__meta_pingward_label_{key}"), value.clone()));
        Self { targets: vec![entry.address.clone()], labels: labels.chain(own).collect() }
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
    let labels = query.label.unwrap_or_default();
    let selection =
        Selection { format: query.format.unwrap_or_default(), class: query.class, family: query.family, labels };
    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;
    let (has_leader, now_ms) = leader_and_time(&app.part);
    let stored = app.part.group.try_read(|state| {
        let snapshot = app.caches.pool.stored(state)?;
        let head = without_entries(state, &snapshot, has_leader, now_ms);
        Some((state.meta.applied, snapshot.stored_listing(&selection, &head)?))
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
                let stored = snapshot.stored_listing(&selection, &head);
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

fn check_transport(state: &Cluster) -> Option<Transport> {
    state.active(Slot::Check).and_then(|(_, row)| row.description.transport)
}

fn without_entries(state: &Cluster, pool: &PoolSnapshot, has_leader: bool, now_ms: u64) -> PoolView {
    let meta = &state.meta;
    let settled_ms = nonzero_round(meta.settled).map(|_| meta.settled_ms);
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
        transport: check_transport(state).map(|transport| transport.name().into()),
        entries: Vec::new(),
    }
}

fn render(format: PoolFormat, view: PoolView) -> Rendered {
    let entries = view.entries.iter();
    match format {
        PoolFormat::Json => Rendered::json(&PoolAnswer::Pool(view)),
        PoolFormat::HttpSd => Rendered::json(&PoolAnswer::Targets(entries.map(TargetGroup::from).collect())),
        PoolFormat::Lines => {
            // Members with different paths can share a host and port.
            let mut seen = BTreeSet::new();
            let addresses = entries.map(|entry| entry.address.as_str()).filter(|address| seen.insert(*address));
            Rendered::text(addresses.flat_map(|address| [address, "\n"]).collect())
        }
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

    #[test]
    fn filters_fill_the_cache_only_up_to_its_limit_and_for_one_round() {
        let state = TestCluster::new(Settings::default(), 1).state;
        let pool = PoolSnapshot::default();
        let head = without_entries(&state, &pool, true, 0);
        let of_class = |class| Selection { class: Some(class), ..Selection::default() };
        let small = pool.render_listing(of_class(0), head.clone());
        assert!(pool.listings.lock().is_empty(), "a filter without entries is stored");
        (0..2_000).for_each(|class| pool.store(of_class(class), &small));
        assert_eq!(pool.listings.lock().len(), FILTERED_LISTINGS);
        pool.render_listing(Selection::default(), head.clone());
        assert!(pool.stored_listing(&Selection::default(), &head).is_some());

        let (head, body) = (PoolView { round: head.round + 1, ..head }, Rendered::text("a".repeat(FILTERED_BYTES / 2)));
        let large = Arc::new(Listing { head, tag: small.tag.clone(), body });
        (0..5).for_each(|class| pool.store(of_class(class), &large));
        assert_eq!(pool.listings.lock().len(), 2);
    }
}
