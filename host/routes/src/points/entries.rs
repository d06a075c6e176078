//! Movements of points of an account, as pages of JSON or as one CSV file.

use api::period::Period;
use api::points::{Entries, EntriesTotal, EntryView};
use api::problem::{Code, Problem};
use api::text::{format_utc, note_cells};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::{IntoResponse as _, Response};
use kernel::base::plain;
use kernel::{LogIndex, MemberNumber, NodeId, RoundId, State as Cluster};
use rest::input::QueryParams;
use rest::list_query;
use rest::paging::{HISTORY_PAGE, MAX_PAGE_ITEMS, history_links};
use store::{AccountLine, Earner, LineKey, Page, Seek, Store, StoreError};
use views::name_of;

use crate::App;
use crate::csv_file::{self, Format};
use crate::path::PathParam;
use crate::points::accounts::{AccountOwner, unknown_account};
use crate::points::earnings::caveats;
use crate::response::{Freshness, ReadResponse};

list_query! {
    /// Parameters of the list of movements.
    pub struct EntriesQuery {
        ..page,
        /// Only movements since this time, such as `2026-01-01` (UTC) or `2026-01-01T00:00:00+01:00`. The list then
        /// begins with the oldest one.
        pub from: Option<String>,
        /// Only movements before this time. A date includes the whole day.
        pub to: Option<String>,
        /// `json`, or `csv` for one file with all movements, without pages. The default follows the `Accept` header.
        #[param(inline)]
        pub format: Option<Format>,
    }
}

pub async fn entries(
    State(app): State<App>,
    PathParam(owner): PathParam<AccountOwner>,
    headers: HeaderMap,
    QueryParams(query): QueryParams<EntriesQuery>,
) -> Result<Response, Problem> {
    let period = Period::parse(query.from.as_deref(), query.to.as_deref())?;
    let is_csv = Format::requested(query.format, &headers) == Format::Csv;
    let limit = query.limit(HISTORY_PAGE)?;
    let seek = query.seek::<LineKey>()?;
    if is_csv && (query.limit.is_some() || seek.is_some()) {
        return Err(csv_file::has_no_pages().hint("use `from` and `to` for a part of the movements"));
    }

    let freshness = app.await_freshness(query.level()).await?;
    let lookup = app.history(
        freshness,
        move |store| is_in_history(store, owner),
        move |is_in_history, state| Account::find(owner, is_in_history, state),
    );
    let ReadResponse { applied, body, .. } = lookup.await?;
    let account = body?;

    if is_csv {
        let mut response = csv_response(app, account, period, &query).await?;
        freshness.set_header(applied, &mut response);
        return Ok(response);
    }

    let has_total = seek.is_none() && period != Period::ALL;
    let response = app.history(
        freshness,
        move |store| {
            let total = if has_total { account.total(store, period)? } else { None };
            Ok((account.checked_page(store, period, seek, limit)?, total, store.lines_since()?))
        },
        move |(page_or_problem, total, since), state| {
            page_or_problem.map(|page| Entries {
                entries: page.items.iter().map(|item| views::entry_view(item, account.key(), state)).collect(),
                total,
                links: history_links(&page, seek.as_ref(), since, state),
            })
        },
    );
    Ok(response.await?.transpose()?.into_response())
}

fn is_in_history(store: &Store, owner: AccountOwner) -> Result<bool, StoreError> {
    match owner {
        AccountOwner::Treasury => Ok(true),
        AccountOwner::Key(key) => store.has_past_account(key),
    }
}

/// A page, or why the client's request is refused. A failure of the store is a separate [`StoreError`].
type PageOrProblem = Result<Page<AccountLine, LineKey>, Problem>;

/// An account that exists.
#[derive(Clone, Copy, Debug)]
struct Account {
    owner: AccountOwner,
    /// The member number of the owner; `None` if it is not a member.
    member: Option<MemberNumber>,
}

impl Account {
    /// Fails for a key that is no member, has no wallet, and is not in history.
    fn find(owner: AccountOwner, is_in_history: bool, state: &Cluster) -> Result<Self, Problem> {
        let AccountOwner::Key(key) = owner else { return Ok(Self { owner, member: None }) };

        let member = state.members.get(&key).map(|member| member.profile.number);
        if member.is_none() && !is_in_history && !state.ledger.wallets.contains_key(&key) {
            return Err(unknown_account(&key));
        }
        Ok(Self { owner, member })
    }

    /// The key; `None` for the treasury.
    const fn key(self) -> Option<NodeId> {
        match self.owner {
            AccountOwner::Key(key) => Some(key),
            AccountOwner::Treasury => None,
        }
    }

    /// The sums of a key's lines in a period.
    fn total(self, store: &Store, period: Period) -> Result<Option<EntriesTotal>, StoreError> {
        let Some(node) = self.key() else { return Ok(None) };
        let sums = store.earnings(&[Earner { node, member: self.member }], &[period.from_ms, period.to_ms])?;

        Ok(sums.and_then(|sums| {
            let income = sums.income.first()?.first()?;
            let of_period = sums.caveats.first()?;
            let earnings = views::amounts(income);
            Some(EntriesTotal {
                amount: earnings.points.saturating_add(income.moved),
                earnings,
                status: caveats::status(of_period),
                notes: caveats::notes([("this period", of_period)]),
            })
        }))
    }

    /// Reads a page for a client. History replaces old rounds with one sum per day, which cannot be divided. So this
    /// refuses a position, or an edge of the period, that lies within such a sum.
    fn checked_page(
        self,
        store: &Store,
        period: Period,
        seek: Option<Seek<LineKey>>,
        limit: usize,
    ) -> Result<PageOrProblem, StoreError> {
        let AccountOwner::Key(key) = self.owner else {
            return Ok(Ok(self.page_in_period(store, period, seek, limit)?));
        };

        // `None` means that the rounds around `seek` have become a sum since the client got that position.
        let page = store.continue_account(seek, |seek| self.page_in_period(store, period, seek, limit))?;

        // The edges are checked after the reading, because history can add up more rounds at any moment.
        for (parameter, edge_ms) in [("from", period.from_ms), ("to", period.to_ms)] {
            if period != Period::ALL
                && let Some(rounds) = store.sum_across(key, self.member, edge_ms)?
            {
                return Ok(Err(divided_sum(parameter, edge_ms, rounds)));
            }
        }

        Ok(page.ok_or_else(expired_position))
    }

    /// Reads a page of the lines in a period.
    fn page_in_period(
        self,
        store: &Store,
        period: Period,
        seek: Option<Seek<LineKey>>,
        limit: usize,
    ) -> Result<Page<AccountLine, LineKey>, StoreError> {
        if period == Period::ALL {
            return self.unfiltered_page(store, seek, limit);
        }

        // These keys are approximate: the lines next to them can lie outside of the period.
        let (start, end) = store.line_keys_between(period.from_ms, period.to_ms)?;
        let mut page = self.unfiltered_page(store, Some(seek.unwrap_or(Seek::After(start))), limit)?;

        let begins_before = page.items.first().is_some_and(|item| item.line.now_ms < period.from_ms);
        let ends_after = page.items.last().is_some_and(|item| item.line.now_ms >= period.to_ms);
        // No link leads to a page outside of the period, because that page would be empty.
        page.previous = page.previous.filter(|previous| *previous > start && !begins_before);
        page.next = page.next.filter(|next| *next < end && !ends_after);
        page.items.retain(|item| period.contains(item.line.now_ms));

        Ok(page)
    }

    /// Reads a page of the account's lines, whatever their time.
    fn unfiltered_page(
        self,
        store: &Store,
        seek: Option<Seek<LineKey>>,
        limit: usize,
    ) -> Result<Page<AccountLine, LineKey>, StoreError> {
        let mut page = match self.owner {
            AccountOwner::Key(key) => store.lines(key, self.member, seek, limit)?,
            AccountOwner::Treasury => {
                let Page { items, next, previous } = store.lines_of_treasury(seek, limit)?;
                let items = items.into_iter().map(AccountLine::from).collect();
                Page { items, next, previous }
            }
        };

        store.correct_dates(&mut page.items)?;
        Ok(page)
    }
}

/// The error for a position that lies within a sum. Continuing there would count some points twice, or miss them.
fn expired_position() -> Problem {
    Problem::new(Code::BadQuery, "the position has expired: its round is now part of the sum of a day")
        .hint("read that day again, with `from` and `to`")
}

/// The error for an edge of a period that lies within a sum. No sum goes beyond a day in UTC.
fn divided_sum(parameter: &str, edge_ms: u64, (first, last): (RoundId, RoundId)) -> Problem {
    const DAY_MS: u64 = 86_400_000;
    let midnight = edge_ms - edge_ms % DAY_MS;
    let [before, after] = [midnight, midnight.saturating_add(DAY_MS)].map(|ms| format_utc(ms).replace(' ', "T"));
    let detail = format!(
        "`{parameter}` lies within rounds {first} to {last}; history has only the sum of their rewards, which cannot be \
         divided"
    );
    Problem::new(Code::BadQuery, detail).hint(format!("use midnight in UTC as `{parameter}`: {before} or {after}"))
}

/// The columns of a CSV file. Programs may rely on their positions, so new ones go to the end.
const COLUMNS: [&str; 12] =
    ["time_utc", "round", "kind", "points", "from", "to", "reason", "policy", "index", "part", "amount", "notes"];

/// Sends all lines of a period, in a file whose name has the account and the period.
async fn csv_response(app: App, account: Account, period: Period, query: &EntriesQuery) -> Result<Response, Problem> {
    let subject = match account.key() {
        Some(key) => {
            let name = app.read(Freshness::LOCAL, move |state| name_of(state, &key)).await?.body;
            csv_file::word_for(&key.to_string(), name.as_deref())
        }
        None => "treasury".into(),
    };

    let mut words = vec!["entries", subject.as_str()];
    match (query.from.as_deref(), query.to.as_deref()) {
        (Some(from), Some(to)) if from == to => words.push(from),
        (Some(from), Some(to)) => words.extend([from, "to", to]),
        (Some(from), None) => words.extend(["from", from]),
        (None, Some(to)) => words.extend(["to", to]),
        (None, None) => {}
    }

    let total = app.history(Freshness::LOCAL, move |store| account.total(store, period), |total, _| total).await?.body;
    let notes = total.map(|total| total.notes).unwrap_or_default();

    let first = read_csv(app.clone(), account, period, CsvPage::First { notes: notes.clone() }).await?;
    let body = csv_file::in_parts(first, move |after| read_csv(app.clone(), account, period, CsvPage::After(after)));
    Ok(csv_file::with_notes(csv_file::response(&words, body), &notes))
}

/// Which page of a CSV file to read. Only the first one has the header and the notes.
enum CsvPage {
    First { notes: Vec<String> },
    After(LineKey),
}

/// Reads a page of a CSV file, and the position after which the next one begins.
async fn read_csv(
    app: App,
    account: Account,
    period: Period,
    wanted: CsvPage,
) -> Result<csv_file::Part<LineKey>, Problem> {
    let after = match &wanted {
        // A file begins with the oldest line. Without a period or a position, the store would return the newest page.
        CsvPage::First { .. } => (period == Period::ALL).then_some(LineKey { index: LogIndex(0), part: 0 }),
        CsvPage::After(key) => Some(*key),
    };
    let (header, notes) = match wanted {
        CsvPage::First { notes } => (Some(COLUMNS), notes),
        CsvPage::After(_) => (None, Vec::new()),
    };

    let response = app.history(
        Freshness::LOCAL,
        move |store| account.checked_page(store, period, after.map(Seek::After), MAX_PAGE_ITEMS.into()),
        move |page_or_problem, state| {
            let page = page_or_problem?;
            let items = page.items.iter().zip(note_cells(&notes));
            let rows = items.map(|(item, notes)| csv_line(views::entry_view(item, account.key(), state), notes));
            Ok::<_, Problem>((csv_file::lines(header, rows)?, page.next))
        },
    );
    response.await?.body
}

fn csv_line(entry: EntryView, notes: String) -> [String; COLUMNS.len()] {
    let optional = |text: Option<String>| text.map(|text| plain::for_spreadsheet(&text)).unwrap_or_default();
    [
        // Spreadsheet programs read a time without a zone as a time.
        format_utc(entry.time_ms).trim_end_matches('Z').into(),
        entry.round.map(|round| round.to_string()).unwrap_or_default(),
        entry.kind.into(),
        entry.points.to_string(),
        entry.from,
        entry.to,
        optional(entry.reason),
        optional(entry.policy.map(String::from)),
        entry.index.to_string(),
        entry.part.to_string(),
        entry.amount.to_string(),
        notes,
    ]
}
