//! What nodes earned by day or month, as JSON or as a CSV file.
//!
//! The route finds the nodes of a [`Selection`] in the state, and `calendar` gives the periods. A [`Request`] then
//! reads the sums from history. `caveats` says how exact they are, and `payments` adds what payouts paid for them.
//! `file` sends the CSV file in parts.

mod calendar;
pub(super) mod caveats;
mod file;
mod payments;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use api::action::ActionKind;
use api::hint;
use api::json::non_empty;
use api::points::{Amounts, Earnings, EarningsBy, EarningsPeriod, NodeEarnings, Payment};
use api::problem::{Code, Problem};
use api::text::{by_name, format_utc};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::{IntoResponse as _, Response};
use kernel::model::members::{Member, PastOwner};
use kernel::rules::points::payout::coverage::Candidate;
use kernel::{NodeId, RoundId, State as Cluster};
use rest::access::Caller;
use rest::input::{QueryParams, ReadLevel};
use serde::Deserialize;
use store::{Caveat, Earner, Store, StoreError};
use utoipa::IntoParams;

use crate::App;
use crate::access::own::{OwnNodes, not_own};
use crate::csv_file::Format;
use crate::response::{Freshness, Rendered};
use crate::short_ids::{Origin, find_nodes};

pub use calendar::Calendar;
pub(super) use calendar::parse_zone;

/// Maximum number of items in `keys`.
const MAX_KEYS: usize = 1_000;
/// Maximum number of nodes times periods in JSON, which then has 16 to 60 MB.
const MAX_JSON_SUMS: usize = 200_000;
/// The same for a CSV file: 100 days of 20,000 nodes. All of them are read before the response begins.
const MAX_CSV_SUMS: usize = 2_000_000;

/// Ascending times, ms since 1970.
type Times = Vec<Range<u64>>;

/// Parameters of earnings.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct EarningsQuery {
    /// Up to 1000 nodes, separated by commas: keys, their first digits, or names. A replaced key stands for the node's
    /// current one. One of `keys`, `owner` and `all` is required. A request's head has at most 16 KiB, and proxies often
    /// accept only 8 KiB, so send at most 100 whole keys in one request.
    pub keys: Option<String>,
    /// The nodes of this owner key, 64 hex digits. Each counts for the time in which the key owned it.
    pub owner: Option<String>,
    /// `true` selects all members. Removed ones are not included.
    pub all: Option<bool>,
    /// `day`, which is the default, or `month`.
    #[param(inline)]
    pub by: Option<EarningsBy>,
    /// The time zone of days and months, such as `Europe/Berlin` or `+05:30`. The default is `UTC`.
    pub tz: Option<String>,
    /// The first day or month in that zone, such as `2026-01-31` or `2026-01`, or a time such as `2026-01-31T12:00:00Z`.
    /// By default there are 31 days or 12 months, but none before the cluster's first round.
    pub from: Option<String>,
    /// The last day or month, or the time before which the periods end. The default is the current day or month.
    pub to: Option<String>,
    /// `json`, or `csv` for a file with one line for each period and node. The default follows the `Accept` header.
    #[param(inline)]
    pub format: Option<Format>,
    /// How fresh the data must be; the default is `linearizable`. The response header `Pingward-Read` has the level
    /// used and the applied log index.
    pub read: Option<ReadLevel>,
}

pub async fn earnings(
    State(app): State<App>,
    caller: Caller,
    headers: HeaderMap,
    QueryParams(query): QueryParams<EarningsQuery>,
) -> Result<Response, Problem> {
    let period = (query.from.as_deref(), query.to.as_deref());
    let now_ms = app.part.group.now_ms();
    let calendar = Calendar::parse(query.by.unwrap_or_default(), query.tz.as_deref(), period, now_ms)?;
    let selection = Selection::parse(&query)?;

    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;
    let address_scope = OwnNodes::of_address_reader(&app, caller).await?;
    // In a private network, a key token is limited to its own nodes in everything, not only in addresses.
    let mut read_scope = None;
    if let Some(caller_key) = caller.only_about(&app) {
        selection.check_access(caller_key)?;
        read_scope = address_scope.as_ref();
    }

    let nodes = selection.find(&app, freshness, read_scope).await?;
    let owner = if let Selection::Owner(owner) = selection { Some(owner) } else { None };
    let Range { start, end } = calendar.times();
    let payouts = app.read(freshness, move |state| state.payout_candidates(start, end)).await?.body;
    let request = Request { nodes, owner, calendar, has_start: query.from.is_some(), payouts, address_scope };

    if Format::requested(query.format, &headers) == Format::Csv {
        return Box::pin(file::respond(app, freshness, request)).await;
    }

    // The answer can have megabytes, so it is written before the state is locked.
    let read = move |store: &Store| request.answer(store).map(|answer| answer.map(|sums| Rendered::json(&sums)));
    Ok(app.history(freshness, read, |answer, _| answer).await?.transpose()?.into_response())
}

/// The nodes that a query names.
enum Selection<'a> {
    Keys(Vec<&'a str>),
    Owner(NodeId),
    All,
}

impl<'a> Selection<'a> {
    fn parse(query: &'a EarningsQuery) -> Result<Self, Problem> {
        match (&query.keys, &query.owner, query.all.unwrap_or(false)) {
            (Some(keys), None, false) => {
                let keys: Vec<_> = keys.split(',').map(str::trim).filter(|key| !key.is_empty()).collect();
                match keys.len() {
                    1..=MAX_KEYS => Ok(Self::Keys(keys)),
                    _ => Err(Problem::new(Code::BadQuery, format!("keys: name 1 to {MAX_KEYS} nodes"))),
                }
            }
            (None, Some(owner), false) => NodeId::parse(owner)
                .map(Self::Owner)
                .map_err(|error| Problem::new(Code::BadQuery, format!("owner: {error}"))),
            (None, None, true) => Ok(Self::All),
            _ => Err(Problem::new(Code::BadQuery, "use either `keys` or `owner`, or `all=true`")
                .hint("`keys=home-1,home-2` names nodes, and `owner=KEY` stands for all nodes of an owner key")),
        }
    }

    /// Refuses a selection that goes beyond the nodes of the caller's key. [`Self::find`] checks a list of keys.
    fn check_access(&self, caller_key: NodeId) -> Result<(), Problem> {
        match self {
            Self::Keys(_) => Ok(()),
            Self::Owner(owner) if *owner == caller_key => Ok(()),
            Self::Owner(_) | Self::All => Err(not_own()),
        }
    }

    /// The nodes, each once, ordered by name and key. With a `scope`, a list of keys may name only nodes in it.
    async fn find(&self, app: &App, freshness: Freshness, scope: Option<&OwnNodes>) -> Result<Vec<Node>, Problem> {
        let nodes = match self {
            Self::Keys(texts) => {
                let keys: Vec<NodeId> = match scope {
                    Some(own) => texts.iter().map(|text| own.find(text)).collect::<Result<_, _>>()?,
                    None => find_nodes(app, Origin::Query("keys"), texts).await?,
                };
                app.read(freshness, move |state| current_nodes(&keys, state)).await?.body
            }
            Self::All => app.fold_members(freshness, Vec::new(), add_node, |nodes, _| nodes).await?.body,
            &Self::Owner(owner) => {
                let owned = app.read(freshness, move |state| owned_nodes(owner, state)).await?.body;
                let all = app.history(
                    freshness,
                    move |store| store.past_nodes(&owner),
                    move |past: Vec<PastOwner>, state| with_former_nodes(owned, &past, state),
                );
                all.await?.body
            }
        };

        // Each list above is in the order of its keys, so only the names are left to sort by.
        Ok(by_name(nodes, |node| node.name.as_deref()))
    }
}

/// The nodes of these keys, each once. A replaced key stands for the node's current one.
fn current_nodes(keys: &[NodeId], state: &Cluster) -> Vec<Node> {
    let current: BTreeSet<_> = keys.iter().map(|key| state.latest_key(key)).collect();
    current.iter().map(|key| Node::of(key, state.members.get(key))).collect()
}

fn add_node(nodes: &mut Vec<Node>, key: &NodeId, member: &Member, _: &Cluster) {
    nodes.push(Node::of(key, Some(member)));
}

fn owned_nodes(owner: NodeId, state: &Cluster) -> Vec<Node> {
    state.owned_by(owner).map(|(key, member)| Node::of(key, Some(member))).collect()
}

/// Adds the nodes that the owner has lost. A node that the owner got back counts as owned.
fn with_former_nodes(owned: Vec<Node>, past: &[PastOwner], state: &Cluster) -> Vec<Node> {
    let former = past.iter().map(|row| Node::former(row, state));
    let by_key: BTreeMap<_, _> = former.chain(owned).map(|node| (node.earner.node, node)).collect();
    by_key.into_values().collect()
}

/// What the state knows about a node.
pub struct Node {
    earner: Earner,
    name: Option<String>,
    earned: Option<i64>,
    /// False if no payout can have paid it, which spares the search of later payouts.
    may_be_paid: bool,
    /// When the requested owner lost it, ms since 1970.
    lost_ms: Option<u64>,
}

impl Node {
    /// Reads a node, which may have been removed.
    pub fn of(key: &NodeId, member: Option<&Member>) -> Self {
        Self {
            earner: Earner { node: *key, member: member.map(|member| member.profile.number) },
            name: member.and_then(|member| non_empty(&member.profile.name)),
            earned: member.map(|member| member.hot.earned.0),
            may_be_paid: member.is_none_or(|member| member.hot.claimed.0 > 0),
            lost_ms: None,
        }
    }

    /// A node as its past owner knew it. Its balance belongs to somebody else.
    fn former(row: &PastOwner, state: &Cluster) -> Self {
        let key = state.latest_key(&row.node);
        Self {
            name: non_empty(&row.name),
            earned: None,
            lost_ms: Some(row.now_ms),
            ..Self::of(&key, state.members.get(&key))
        }
    }
}

/// The nodes and periods that a client asks for.
pub struct Request {
    pub nodes: Vec<Node>,
    /// The owner key by which the nodes were selected.
    pub owner: Option<NodeId>,
    pub calendar: Calendar,
    /// Whether the client chose the first period.
    pub has_start: bool,
    /// The payouts that may have rows of the nodes.
    pub payouts: Vec<Candidate>,
    /// The client may see only the payout addresses of these nodes; `None` if it may see all.
    pub address_scope: Option<OwnNodes>,
}

/// The part of the nodes' history that counts for the requested owner; without an owner, all of it.
struct OwnedHistory {
    /// For each node that stays in the request, the times in which its income counts.
    times: Vec<Times>,
    /// Where the owner's sums differ from those of the nodes.
    notes: Vec<String>,
    /// The current and earlier keys of the nodes that count from their start. It includes dropped nodes, because a
    /// payout row without an owner counts for the node's first owner, whenever the row was paid.
    payout_keys: BTreeSet<NodeId>,
}

impl Request {
    /// Reads the sums. The inner error is a mistake in the request.
    pub fn answer(self, store: &Store) -> Result<Result<Earnings, Problem>, StoreError> {
        let (request, owned) = match self.prepare(store, Format::Json)? {
            Ok(prepared) => prepared,
            Err(problem) => return Ok(Err(problem)),
        };

        let Some(sums) = request.sums(store, &owned, 0..request.calendar.names.len())? else {
            return Ok(Err(too_many_rows()));
        };
        let Some(payouts) = request.payments(store, &sums, &owned.payout_keys)? else {
            return Ok(Err(too_many_rows()));
        };
        Ok(Ok(request.view(0, &sums, payouts, request.notes(&owned, &sums.caveats))))
    }

    /// Settles which nodes and periods the answer has. The inner error is a mistake in the request.
    fn prepare(mut self, store: &Store, format: Format) -> Result<Result<(Self, OwnedHistory), Problem>, StoreError> {
        if let Some(node) = self.find_unknown_node(store)? {
            let detail = format!("keys: {node} is not a follower, and history has none with this key");
            let hint = hint!["for the nodes of an owner key, use ", ActionKind::ForOwner];
            return Ok(Err(Problem::new(Code::UnknownNode, detail).hint(hint).with("node", node.to_string())));
        }

        // The default periods do not begin before the cluster's first round.
        if !self.has_start
            && let Some(first) = store.lines_since()?.filter(|since| since.round == Some(RoundId(1)))
        {
            self.calendar.skip_until(first.now_ms);
        }

        let owned = self.limit_to_owner(store)?;
        Ok(check_size(self.nodes.len(), self.calendar.names.len(), format).map(|()| (self, owned)))
    }

    /// The sums of some of the periods; `None` if reading them would take too long.
    fn sums(
        &self,
        store: &Store,
        owned: &OwnedHistory,
        periods: Range<usize>,
    ) -> Result<Option<store::Earnings>, StoreError> {
        let earners: Vec<_> = self.nodes.iter().map(|node| node.earner).collect();
        let edges_ms = self.calendar.edges_ms.get(periods.start..=periods.end).unwrap_or_default();
        store.earnings_within(&earners, &owned.times, edges_ms)
    }

    /// `of_periods` has the caveats of all periods.
    fn notes(&self, owned: &OwnedHistory, of_periods: &[BTreeSet<Caveat>]) -> Vec<String> {
        let mut notes = caveats::notes(self.calendar.names.iter().map(String::as_str).zip(of_periods));
        notes.extend_from_slice(&owned.notes);
        notes
    }

    /// The first requested key that neither the state nor history knows.
    fn find_unknown_node(&self, store: &Store) -> Result<Option<NodeId>, StoreError> {
        for Node { earner, lost_ms, .. } in &self.nodes {
            if lost_ms.is_none() && earner.member.is_none() && store.past_numbers(&earner.node)?.is_empty() {
                return Ok(Some(earner.node));
            }
        }
        Ok(None)
    }

    /// What the payouts paid; `None` if they have too many rows.
    fn payments(
        &self,
        store: &Store,
        sums: &store::Earnings,
        payout_keys: &BTreeSet<NodeId>,
    ) -> Result<Option<Vec<Payment>>, StoreError> {
        // Later payouts are searched for each node that earned in the periods. A row can have an earlier key of the
        // node, so this maps each of its keys to the current one.
        let mut current_keys = BTreeMap::new();
        for (node, income) in self.nodes.iter().zip(&sums.income) {
            let may_have_rows = node.may_be_paid && !self.payouts.is_empty();
            if may_have_rows && income.iter().any(|sum| views::amounts(sum).points > 0) {
                let current = node.earner.node;
                current_keys.extend(store.keys_of(current)?.into_iter().map(|key| (key, current)));
            }
        }
        payments::read(store, &self.payouts, payout_keys, current_keys, self.owner, self.address_scope.as_ref())
    }

    /// Finds which income and which payout rows count for the owner. It also drops the nodes that the owner lost before
    /// the periods.
    fn limit_to_owner(&mut self, store: &Store) -> Result<OwnedHistory, StoreError> {
        let period = self.calendar.times();
        let mut all_times = Vec::new();
        let mut payout_keys = BTreeSet::new();
        for node in std::mem::take(&mut self.nodes) {
            let owns_now = node.lost_ms.is_none();
            let times = match self.owner {
                Some(owner) => store.owned_times(owner, node.earner, owns_now)?,
                None => std::iter::once(0..u64::MAX).collect(),
            };
            if times.first().is_some_and(|time| time.start == 0) {
                payout_keys.extend(store.keys_of(node.earner.node)?);
            }
            if node.lost_ms.is_none_or(|lost_ms| lost_ms >= period.start) {
                all_times.push(times);
                self.nodes.push(node);
            }
        }

        let notes = match self.owner {
            Some(_) => owner_notes(&all_times, &period, store.owners_known_since()?),
            None => Vec::new(),
        };
        Ok(OwnedHistory { times: all_times, notes, payout_keys })
    }

    /// The answer for the periods of `sums`, which begin with the period `first`.
    fn view(&self, first: usize, sums: &store::Earnings, payouts: Vec<Payment>, notes: Vec<String>) -> Earnings {
        let Calendar { by, zone_name, names, edges_ms } = &self.calendar;

        let spans = edges_ms.iter().zip(edges_ms.iter().skip(1));
        let mut periods = Vec::new();
        for ((name, (&from_ms, &to_ms)), of_period) in names.iter().zip(spans).skip(first).zip(&sums.caveats) {
            let status = caveats::status(of_period);
            periods.push(EarningsPeriod { period: name.clone(), from_ms, to_ms, status, total: Amounts::default() });
        }

        let mut nodes = Vec::with_capacity(self.nodes.len());
        for (Node { earner, name, earned, lost_ms, .. }, income) in self.nodes.iter().zip(&sums.income) {
            let amounts: Vec<_> = income.iter().map(views::amounts).collect();
            for (period, amounts) in periods.iter_mut().zip(&amounts) {
                period.total = period.total.plus(*amounts);
            }
            let total = amounts.iter().copied().fold(Amounts::default(), Amounts::plus);
            nodes.push(NodeEarnings {
                node: earner.node.into(),
                name: name.clone(),
                earned: *earned,
                former: lost_ms.is_some(),
                total,
                periods: amounts,
            });
        }

        let total = nodes.iter().map(|node| node.total).fold(Amounts::default(), Amounts::plus);
        let status = periods.iter().map(|period| period.status).max().unwrap_or_default();
        Earnings { by: *by, tz: zone_name.clone(), periods, nodes, total, status, payouts, notes }
    }
}

fn check_size(nodes: usize, periods: usize, format: Format) -> Result<(), Problem> {
    let sums = nodes.saturating_mul(periods);
    let max = if format == Format::Json { MAX_JSON_SUMS } else { MAX_CSV_SUMS };
    if sums <= max {
        return Ok(());
    }

    let problem = Problem::new(Code::BadQuery, format!("{nodes} nodes in {periods} periods are more than {max} sums"));
    Err(if sums <= MAX_CSV_SUMS {
        problem.hint("use `format=csv`, a later `from`, fewer nodes, or `by=month`").with("fits_csv", true)
    } else {
        problem.hint("use a later `from`, fewer nodes, or `by=month`")
    })
}

fn too_many_rows() -> Problem {
    Problem::new(Code::BadQuery, "these periods have too many single rounds or movements for one answer")
        .hint("use a shorter time between `from` and `to`, or fewer nodes")
}

/// Says where an owner's sums differ from those of the nodes. `times` has an item for each node.
fn owner_notes(times: &[Times], period: &Range<u64>, known_since_ms: u64) -> Vec<String> {
    let mut notes = Vec::new();

    let changed_owner = times.iter().filter(|times| !covers(times, period)).count();
    match changed_owner {
        0 if times.is_empty() => notes.push("This key owns no node.".into()),
        0 => {}
        1 => notes.push("1 node has changed its owner, and counts only while this key owned it.".into()),
        count => {
            notes.push(format!("{count} nodes have changed their owner, and count only while this key owned them."))
        }
    }

    if period.start < known_since_ms {
        let time =
            if known_since_ms == u64::MAX { "its next feature level".into() } else { format_utc(known_since_ms) };
        notes.push(format!(
            "The cluster has no record of owners before {time}. A node that changed its owner earlier counts wholly for \
             the new one, and a removed one is missing: ask by the node's key."
        ));
    }

    notes
}

/// Whether one of the times includes the whole period.
fn covers(times: &[Range<u64>], period: &Range<u64>) -> bool {
    times.iter().any(|time| time.start <= period.start && period.end <= time.end)
}
