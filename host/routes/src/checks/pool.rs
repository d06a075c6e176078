//! The pool of checked endpoints, for load balancers and service discovery.
//!
//! Clients poll the pool often, so it is cached at two levels:
//!
//! 1. [`PoolCache`] has a [`PoolSnapshot`] of the members, and replaces it only when the pool changes. It reads the members
//!    only when their [`PoolBasis`] has changed.
//! 2. Each snapshot has the responses that were rendered from it, by format and filter. A response is valid until its
//!    *head* changes. The head is a [`PoolView`] without entries: it has the round, and says whether the pool is stale.
//!
//! A stale pool is called `old` in the API. The cause lies either with the whole cluster, for example if all checks
//! failed, or with this super alone: see [`own_trouble`].

mod members;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::checks::{
    AddressFamily, OldPoolView, OldReason, Order, PoolAnswer, PoolState, PoolView, Server, TargetGroup, URL,
    check_transport, mirror_list,
};
use api::json::nonzero_round;
use api::problem::Problem;
use axum::extract::State;
use axum::response::IntoResponse as _;
use kernel::model::checks::CheckMode;
use kernel::rules::checks::pool_basis::PoolBasis;
use kernel::{Digest, LogIndex, RoundId, State as Cluster};
use parking_lot::{Mutex, RwLock, RwLockUpgradableReadGuard};
use rest::input::{POOL_HEADER, QueryParams, ReadLevel};
use rest::tag::{IfNoneMatch, Tag};
use serde::{Deserialize, Serialize};
use supernode::SuperPart;
use utoipa::{IntoParams, ToSchema};

use self::members::{Filter, Members};
use crate::App;
use crate::conditions::Tagged;
use crate::members::labels::LabelFilters;
use crate::response::{ReadResponse, Rendered};

pub(crate) use self::members::is_published;

/// The list is stale if no round was settled for this many intervals and [`ELECTION_MS`].
const STALE_ROUNDS: u64 = 3;
/// Time for a change of leader, which can take longer than several short rounds.
const ELECTION_MS: u64 = 5_000;
/// Limits of the stored responses with a filter, of which clients can ask for any number. One for each country fits.
const FILTERED_RESPONSES: usize = 1_024;
const FILTERED_BYTES: usize = 32 << 20;

/// The pool of the latest state that anybody asked about. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct PoolCache(Arc<RwLock<CachedPool>>);

#[derive(Debug, Default)]
struct CachedPool {
    /// The last log index that was applied when the basis was copied.
    applied: LogIndex,
    basis: PoolBasis,
    snapshot: Arc<PoolSnapshot>,
}

impl PoolCache {
    /// The pool of a state.
    pub fn of(&self, state: &Cluster) -> Arc<PoolSnapshot> {
        let cached = self.0.upgradable_read();
        if cached.applied == state.group.applied {
            return Arc::clone(&cached.snapshot);
        }

        let basis = PoolBasis::of(state);
        let snapshot =
            if basis.matches(&cached.basis) { Arc::clone(&cached.snapshot) } else { cached.snapshot.renew(&basis) };

        *RwLockUpgradableReadGuard::upgrade(cached) =
            CachedPool { applied: state.group.applied, basis, snapshot: Arc::clone(&snapshot) };
        snapshot
    }

    /// Like [`PoolCache::of`]; `None` if that would have to read the pool.
    fn stored(&self, state: &Cluster) -> Option<Arc<PoolSnapshot>> {
        let cached = self.0.try_read()?;
        (cached.applied == state.group.applied).then(|| Arc::clone(&cached.snapshot))
    }
}

/// A copy of the pool.
#[derive(Debug, Default)]
pub struct PoolSnapshot {
    members: Members,
    /// Set if the pool is old on all supers.
    old_in_cluster: Option<OldPoolView>,
    /// The responses that clients have asked for in the latest round.
    responses: Mutex<BTreeMap<Selection, Arc<Response>>>,
}

/// A format, and the conditions that all entries must meet.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Selection {
    format: PoolFormat,
    filter: Filter,
    sample: Option<u16>,
}

impl Selection {
    fn is_filtered(&self) -> bool {
        self.filter != Filter::default() || self.sample.is_some()
    }
}

/// A response that is ready to be sent.
#[derive(Debug)]
struct Response {
    /// The fields besides the entries.
    head: PoolView,
    tag: Tag,
    body: Rendered,
}

impl PoolSnapshot {
    /// Reads the pool. Most rounds do not change it, and then this snapshot stays, with its responses.
    fn renew(self: &Arc<Self>, basis: &PoolBasis) -> Arc<Self> {
        let state = basis.state();
        let members = Members::of(&state);
        let old_in_cluster = views::old_pool_view(&state);

        if members == self.members && old_in_cluster == self.old_in_cluster {
            return Arc::clone(self);
        }
        Arc::new(Self { members, old_in_cluster, responses: Mutex::default() })
    }

    pub const fn len(&self) -> usize {
        self.members.pool_size()
    }

    fn stored_response(&self, selection: &Selection, head: &PoolView) -> Option<Arc<Response>> {
        self.responses.lock().get(selection).filter(|response| response.head == *head).cloned()
    }

    /// Renders and stores a response. This takes long, so the state must not be locked.
    fn render_response(&self, selection: Selection, head: PoolView) -> Arc<Response> {
        let (entries, candidates) = self.members.select(&selection.filter);
        // Filters that match nothing would only take the place of useful ones.
        let is_useful = !selection.is_filtered() || !entries.is_empty() || !candidates.is_empty();

        let scope = Some(self.members.scope(&selection.filter));
        let mut view = PoolView { scope, entries, candidates: Some(candidates), ..head.clone() };
        if let Some(size) = selection.sample {
            view = view.sample(size.into());
        }
        let (body, content) = render_with_digest(selection.format, view);
        let tag = etag(selection.format, &head, content);

        let response = Arc::new(Response { head, tag, body });
        if is_useful {
            self.store(selection, &response);
        }
        response
    }

    /// Drops the responses with another head, and stores this one. The limits apply only if it has a filter.
    fn store(&self, selection: Selection, response: &Arc<Response>) {
        let mut responses = self.responses.lock();
        responses.retain(|_, stored| stored.head == response.head);

        let filtered = responses.iter().filter(|(selection, _)| selection.is_filtered());
        let filtered_bytes: usize = filtered.map(|(_, stored)| stored.body.bytes.len()).sum();
        let is_below_limits = responses.len() < FILTERED_RESPONSES && filtered_bytes < FILTERED_BYTES;
        if is_below_limits || !selection.is_filtered() {
            responses.insert(selection, Arc::clone(response));
        }
    }
}

/// Returns the body, and a digest of the members in it.
fn render_with_digest(format: PoolFormat, view: PoolView) -> (Rendered, Digest) {
    if format == PoolFormat::Json {
        // This body also has the round, which the digest must not cover.
        let content = json_digest(&(&view.scope, &view.entries, &view.candidates, view.rest));
        return (render(format, view), content);
    }

    let body = render(format, view);
    let content = Digest::of(&body.bytes);
    (body, content)
}

/// The tag leaves out the round, so that a client gets 304 for as long as the pool stays the same.
fn etag(format: PoolFormat, head: &PoolView, content: Digest) -> Tag {
    json_digest(&(format, head.state, &head.old, &head.transport, content.to_string())).into()
}

fn json_digest(value: &impl Serialize) -> Digest {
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
    Urls,
}

/// Parameters of the pool.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct PoolQuery {
    /// Only members with this class.
    pub class: Option<u32>,
    /// Only members with this label, as `KEY=VALUE`. Join several with `;`, and a member must have all.
    #[param(value_type = Option<String>)]
    pub label: Option<LabelFilters>,
    /// Only members of the list with this name.
    pub list: Option<String>,
    /// Only members that passed at an address of this family.
    #[param(inline)]
    pub family: Option<AddressFamily>,
    /// Only this number of entries, for a table: the first ones by name, in that order. `rest` counts the others.
    pub sample: Option<u16>,
    /// `json` is the default. `http_sd` is an array for the HTTP service discovery of Prometheus, with the labels
    /// `__meta_pingward_node`, `_name`, `_class`, `_scheme`, `_ip`, `_path`, `_server_name` and `_label_KEY`.
    /// `lines` has one `host:port` per line. `urls` is a mirror list with one URL per line, whose order changes daily.
    #[param(inline)]
    pub format: Option<PoolFormat>,
    /// How fresh the data must be; the default is `linearizable`. The response header `Pingward-Read` has the level
    /// used and the applied log index.
    pub read: Option<ReadLevel>,
}

pub async fn pool(
    State(app): State<App>,
    known: IfNoneMatch,
    QueryParams(query): QueryParams<PoolQuery>,
) -> Result<axum::response::Response, Problem> {
    let labels = query.label.unwrap_or_default();
    let filter = Filter { class: query.class, family: query.family, labels, list: query.list };
    let selection = Selection { format: query.format.unwrap_or_default(), filter, sample: query.sample };

    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;
    let (has_leader, now_ms) = leader_and_time(&app.part);

    // A stored response is sent at once. Anything else can block, and so runs on another thread.
    let stored = app.part.group.try_read(|state| {
        let snapshot = app.caches.pool.stored(state)?;
        let head = read_head(state, &snapshot, has_leader, now_ms);
        Some((state.group.applied, snapshot.stored_response(&selection, &head)?))
    });
    let (applied, response) = match stored.ok().flatten() {
        Some(stored) => stored,
        None => {
            let part = Arc::clone(&app.part);
            let pool = app.caches.pool.clone();
            app.capacity
                .lists
                .run(app.capacity_timeout(), move || read_response(&part, &pool, selection, has_leader, now_ms))
                .await?
        }
    };

    let read = ReadResponse { freshness, applied, body: (response.tag.clone(), response.body.clone()) };
    Ok(([(POOL_HEADER, response.head.state.name())], Tagged::cacheable(read, &known)).into_response())
}

/// Reads the pool, and renders the response unless it is stored. Blocks the thread.
fn read_response(
    part: &SuperPart,
    pool: &PoolCache,
    selection: Selection,
    has_leader: bool,
    now_ms: u64,
) -> (LogIndex, Arc<Response>) {
    let (applied, snapshot, head) = part.group.read(|state| {
        let snapshot = pool.of(state);
        let head = read_head(state, &snapshot, has_leader, now_ms);
        (state.group.applied, snapshot, head)
    });

    let stored = snapshot.stored_response(&selection, &head);
    let response = stored.unwrap_or_else(|| snapshot.render_response(selection, head));
    (applied, response)
}

/// Whether this super has a leader, and the cluster's time in ms since 1970.
pub(crate) fn leader_and_time(part: &SuperPart) -> (bool, u64) {
    let has_leader = part.group.leadership().borrow().leader.is_some();
    (has_leader, part.group.now_ms())
}

/// Why this super's data is old; `None` if it is current.
pub(crate) fn own_trouble(state: &Cluster, has_leader: bool, now_ms: u64) -> Option<OldReason> {
    let stale_ms = state.round_end_ms(state.rounds.settled.plus(STALE_ROUNDS)).saturating_add(ELECTION_MS);
    let is_late = state.rounds.settled > RoundId(0) && now_ms > stale_ms;

    if !has_leader {
        Some(OldReason::NoLeader)
    } else if is_late {
        Some(OldReason::NoRounds)
    } else {
        None
    }
}

/// The fields of a response that depend on neither its format nor its filter.
fn read_head(state: &Cluster, pool: &PoolSnapshot, has_leader: bool, now_ms: u64) -> PoolView {
    let settled_ms = nonzero_round(state.rounds.settled).map(|_| state.rounds.settled_ms);
    let checks_are_on = state.check_mode() != CheckMode::Off;

    // Late rounds matter only while checks are on. A missing leader always matters.
    let own_reason = if checks_are_on || !has_leader { own_trouble(state, has_leader, now_ms) } else { None };
    let old = match (own_reason, &pool.old_in_cluster) {
        (None, old_in_cluster) => old_in_cluster.clone(),
        // This super's reason replaces that of the cluster, but the pool is no younger for it.
        (Some(reason), Some(old)) => Some(OldPoolView::new(RoundId(old.since_round), old.since_ms, reason)),
        (Some(reason), None) => Some(OldPoolView::new(state.rounds.settled, state.rounds.settled_ms, reason)),
    };

    PoolView {
        state: match old {
            Some(_) => PoolState::Stale,
            None if checks_are_on => PoolState::Current,
            None => PoolState::Off,
        },
        old,
        round: state.rounds.settled.0,
        settled_ms,
        trusted_round: nonzero_round(state.rounds.trusted),
        transport: views::active_transport(state).map(Into::into),
        scope: None,
        candidates: None,
        entries: Vec::new(),
        rest: None,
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
        PoolFormat::Urls => Rendered::text(urls(&view)),
    }
}

/// The mirror list. It leaves out servers under a name that only their follower declares: supers never resolve such a
/// name, so they do not know where it would send visitors.
fn urls(pool: &PoolView) -> String {
    let servers: Vec<_> = pool.entries.iter().filter_map(|entry| Server::parse(entry, check_transport(pool))).collect();
    let (unchecked, checked): (Vec<&Server>, Vec<&Server>) =
        servers.iter().partition(|server| server.has_unchecked_name());

    // The order depends only on the replicated state, so that all supers serve the same list with the same tag.
    let order = Order::new("", pool.settled_ms.unwrap_or_default());
    let mut text: String = mirror_list(checked, URL, &order).into_iter().map(|(_, line)| line).collect();

    for server in unchecked {
        let remark = format!("# {} is left out: its server name is not its approved host\n", server.title);
        text.push_str(&remark);
    }
    text
}

#[cfg(test)]
mod tests {
    use kernel::Settings;
    use supernode::test_cluster::TestCluster;

    use super::*;

    #[test]
    fn the_pool_is_stale_without_a_leader_or_without_rounds() {
        let mut state = TestCluster::new(Settings::default(), 1).state;
        state.settings.for_test().active.set_unchecked("checks.mode", "observe").unwrap();
        let pool = PoolSnapshot::default();
        let after = |ms: u64, has_leader| read_head(&state, &pool, has_leader, state.rounds.settled_ms + ms).state;
        assert_eq!(after(35_000, true), PoolState::Current);
        assert_eq!([after(35_001, true), after(0, false)], [PoolState::Stale; 2]);
    }

    #[test]
    fn filters_fill_the_cache_only_up_to_its_limit_and_for_one_round() {
        let state = TestCluster::new(Settings::default(), 1).state;
        let pool = PoolSnapshot::default();
        let head = read_head(&state, &pool, true, 0);
        let of_class =
            |class| Selection { filter: Filter { class: Some(class), ..Filter::default() }, ..Selection::default() };

        let small = pool.render_response(of_class(0), head.clone());
        assert!(pool.responses.lock().is_empty(), "a filter without entries is stored");

        (0..2_000).for_each(|class| pool.store(of_class(class), &small));
        assert_eq!(pool.responses.lock().len(), FILTERED_RESPONSES);

        pool.render_response(Selection::default(), head.clone());
        assert!(pool.stored_response(&Selection::default(), &head).is_some());

        let head = PoolView { round: head.round + 1, ..head };
        let body = Rendered::text("a".repeat(FILTERED_BYTES / 2));
        let large = Arc::new(Response { head, tag: small.tag.clone(), body });
        (0..5).for_each(|class| pool.store(of_class(class), &large));
        assert_eq!(pool.responses.lock().len(), 2);
    }
}
