//! Movements of points of an account, as pages of JSON or as one CSV file.

use std::io;

use api::period::Period;
use api::problem::{Code, Problem};
use api::view::{Entries, EntryView};
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse as _, Response};
use config::text::format_utc;
use futures_util::stream::try_unfold;
use kernel::base::id::{MemberNumber, RoundId};
use kernel::base::plain;
use rest::input::{QueryParams, ReadLevel};
use rest::paging;
use rest::paging::{HISTORY_PAGE, MAX_PAGE_ITEMS, history_links};
use serde::Deserialize;
use store::{AccountLine, LineKey, Page, Seek, Store, StoreError};
use utoipa::{IntoParams, ToSchema};

use super::App;
use super::accounts::{AccountOwner, unknown_account};
use super::response::Freshness;
use crate::routes::path::PathParam;

/// Parameters of the list of movements.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct EntriesQuery {
    /// Maximum number of items per page, 1 to 1000. A CSV file has no pages.
    #[param(minimum = 1, maximum = 1000)]
    pub limit: Option<u16>,
    /// Continue after this position, the `next` of the previous page; 0 starts with the oldest item.
    pub after: Option<String>,
    /// Return the items before this position, the `previous` of the page that follows.
    pub before: Option<String>,
    /// Only movements since this time, such as `2026-01-01` (UTC) or `2026-01-01T00:00:00+01:00`. The list then begins
    /// with the oldest one.
    pub from: Option<String>,
    /// Only movements before this time. A date includes the whole day.
    pub to: Option<String>,
    /// `json`, or `csv` for one file with all movements. The default follows the `Accept` header.
    #[param(inline)]
    pub format: Option<Format>,
    /// How fresh the data must be; the default is `linearizable`. The response header `Pingward-Read` has the level
    /// used and the applied log index.
    pub read: Option<ReadLevel>,
}

/// The format of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// Pages of JSON.
    Json,
    /// A file for spreadsheet programs.
    Csv,
}

impl Format {
    /// The format that a client accepts. Browsers accept everything, and get JSON.
    fn accepted(headers: &HeaderMap) -> Self {
        let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let mut types = accept.split(',').map(|range| range.split(';').next().unwrap_or_default().trim());
        let first =
            types.find(|name| name.eq_ignore_ascii_case("text/csv") || name.eq_ignore_ascii_case("application/json"));
        if first.is_some_and(|name| name.eq_ignore_ascii_case("text/csv")) { Self::Csv } else { Self::Json }
    }
}

/// Lists movements of a key's points, each with its round and policy.
///
/// Without a position, this is the newest page; within a page, the oldest comes first. Entries are stored for
/// `history.statements_days`; the rewards of rounds that history has deleted are one entry per day. A period
/// that would divide such an entry is refused.
///
/// For `treasury`, the payments of each round are omitted; their sum is `issued` of the round.
#[utoipa::path(get, path = "/v1/accounts/{key}/entries", tag = "read",
    params(("key" = String, Path, description = "Public key, 64 hex digits, or `treasury`"), EntriesQuery),
    responses((status = 200, description = "With `format=csv`: all movements as a file",
        content((Entries = "application/json"), (String = "text/csv")))))]
pub async fn entries(
    State(app): State<App>,
    PathParam(owner): PathParam<AccountOwner>,
    headers: HeaderMap,
    QueryParams(query): QueryParams<EntriesQuery>,
) -> Result<Response, Problem> {
    let period = Period::parse(query.from.as_deref(), query.to.as_deref())?;
    let is_csv = query.format.unwrap_or_else(|| Format::accepted(&headers)) == Format::Csv;
    let limit = paging::limit(query.limit, HISTORY_PAGE)?;
    let seek = paging::seek::<LineKey>(query.after.as_deref(), query.before.as_deref())?;
    if is_csv && (query.limit.is_some() || seek.is_some()) {
        return Err(Problem::new(
            Code::BadQuery,
            "a CSV file has no pages: `limit`, `after` and `before` are not allowed",
        )
        .hint("use `from` and `to` for a part of the movements"));
    }
    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;
    let is_in_history = move |store: &Store| match owner {
        AccountOwner::Treasury => Ok(true),
        AccountOwner::Key(key) => store.has_past_account(key),
    };
    let known = app.history(freshness, is_in_history, move |is_in_history, state| match owner {
        AccountOwner::Treasury => Ok(None),
        AccountOwner::Key(key) => match state.members.get(&key) {
            None if !is_in_history && !state.wallets.contains_key(&key) => Err(unknown_account(&key)),
            member => Ok(member.map(|member| member.profile.number)),
        },
    });
    let known = known.await?;
    let (applied, account) = (known.applied, Account { owner, member: known.body? });
    if is_csv {
        let mut response = csv_response(&app, account, period).await?;
        freshness.set_header(applied, &mut response);
        return Ok(response);
    }
    let page = app.history(
        freshness,
        move |store| Ok((account.read_checked(store, period, seek, limit)?, store.lines_since()?)),
        move |(page, since), state| {
            page.map(|page| Entries {
                entries: page.items.iter().map(|item| EntryView::of(item, state)).collect(),
                links: history_links(&page, seek.as_ref(), since, state),
            })
        },
    );
    Ok(page.await?.transpose()?.into_response())
}

/// An account that exists.
#[derive(Clone, Copy, Debug)]
struct Account {
    owner: AccountOwner,
    /// The member number of the owner; `None` if it is not a member.
    member: Option<MemberNumber>,
}

impl Account {
    /// Reads a page, unless its position or an edge of the period lies within rounds that were added up.
    fn read_checked(
        self,
        store: &Store,
        period: Period,
        seek: Option<Seek<LineKey>>,
        limit: usize,
    ) -> Result<Result<Page<AccountLine, LineKey>, Problem>, StoreError> {
        let page = match self.owner {
            AccountOwner::Treasury => Some(self.read(store, period, seek, limit)?),
            AccountOwner::Key(_) => store.continue_account(seek, |seek| self.read(store, period, seek, limit))?,
        };
        // The edges are checked after the reading, because history can add up more rounds at any moment.
        for (parameter, edge_ms) in [("from", period.from_ms), ("to", period.to_ms)] {
            if let AccountOwner::Key(key) = self.owner
                && period != Period::ALL
                && let Some(rounds) = store.sum_across(key, self.member, edge_ms)?
            {
                return Ok(Err(divided_sum(parameter, edge_ms, rounds)));
            }
        }
        Ok(page.ok_or_else(|| {
            Problem::new(Code::BadQuery, "the position has expired: its round is now part of the sum of a day")
                .hint("read that day again, with `from` and `to`")
        }))
    }

    /// Reads a page of the lines in a period.
    fn read(
        self,
        store: &Store,
        period: Period,
        seek: Option<Seek<LineKey>>,
        limit: usize,
    ) -> Result<Page<AccountLine, LineKey>, StoreError> {
        if period == Period::ALL {
            return self.read_all(store, seek, limit);
        }
        let (start, end) = store.line_keys_between(period.from_ms, period.to_ms)?;
        let mut page = self.read_all(store, Some(seek.unwrap_or(Seek::After(start))), limit)?;
        let time = |item: Option<&AccountLine>| item.map(|item| item.line.now_ms);
        let begins_before = time(page.items.first()).is_some_and(|at| at < period.from_ms);
        let ends_after = time(page.items.last()).is_some_and(|at| at >= period.to_ms);
        // Pages outside of the period have no items.
        page.previous = page.previous.filter(|previous| *previous > start && !begins_before);
        page.next = page.next.filter(|next| *next < end && !ends_after);
        page.items.retain(|item| period.contains(item.line.now_ms));
        Ok(page)
    }

    fn read_all(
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

/// The columns of a CSV file.
const COLUMNS: [&str; 10] = ["time_utc", "round", "kind", "points", "from", "to", "reason", "policy", "index", "part"];

/// Sends all lines of a period. Only one page of them is in memory at a time. The first page is read before the
/// response begins, so that the client gets an error if the history cannot be read.
async fn csv_response(app: &App, account: Account, period: Period) -> Result<Response, Problem> {
    let start = Seek::After(LineKey { index: kernel::base::id::LogIndex(0), part: 0 });
    let first = if period == Period::ALL { Some(start) } else { None };
    let (text, next) = read_csv(app, account, period, first, true).await?;
    let app = app.clone();
    let pages = try_unfold(Some((Some(text), next)), move |state| {
        let app = app.clone();
        async move {
            match state {
                None => Ok(None),
                Some((Some(text), next)) => Ok(Some((text, next.map(|next| (None, Some(next)))))),
                Some((None, next)) => {
                    let seek = next.map(Seek::After);
                    let read = read_csv(&app, account, period, seek, false).await;
                    let (text, next) = read.map_err(|problem| io::Error::other(problem.detail))?;
                    Ok::<_, io::Error>(Some((text, next.map(|next| (None, Some(next))))))
                }
            }
        }
    });
    let mut response = Response::new(Body::from_stream(pages));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/csv; charset=utf-8; header=present"));
    headers.insert(header::CONTENT_DISPOSITION, HeaderValue::from_static("attachment; filename=\"entries.csv\""));
    Ok(response)
}

/// Reads a page of a CSV file, and the position after which the next one begins.
async fn read_csv(
    app: &App,
    account: Account,
    period: Period,
    seek: Option<Seek<LineKey>>,
    with_header: bool,
) -> Result<(Bytes, Option<LineKey>), Problem> {
    let page = app.history(
        Freshness::LOCAL,
        move |store| account.read_checked(store, period, seek, MAX_PAGE_ITEMS.into()),
        move |page, state| {
            let page = page?;
            let entries = page.items.iter().map(|item| EntryView::of(item, state));
            Ok::<_, Problem>((write_csv(entries, with_header), page.next))
        },
    );
    let (text, next) = page.await?.body?;
    let text = text.map_err(|error| {
        tracing::error!(%error, "cannot write CSV");
        Problem::of(Code::Internal)
    })?;
    Ok((text.into(), next))
}

fn write_csv(entries: impl Iterator<Item = EntryView>, with_header: bool) -> Result<Vec<u8>, csv::Error> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    if with_header {
        writer.write_record(COLUMNS)?;
    }
    for entry in entries {
        // Spreadsheet programs read a time without a zone as a time.
        let time = format_utc(entry.time_ms);
        let optional = |text: Option<String>| text.map(|text| plain::for_spreadsheet(&text)).unwrap_or_default();
        writer.write_record([
            time.trim_end_matches('Z'),
            &entry.round.map(|round| round.to_string()).unwrap_or_default(),
            &entry.kind,
            &entry.points.to_string(),
            &entry.from,
            &entry.to,
            &optional(entry.reason),
            &optional(entry.policy),
            &entry.index.to_string(),
            &entry.part.to_string(),
        ])?;
    }
    writer.into_inner().map_err(|error| error.into_error().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_clients_that_prefer_csv_get_it() {
        let accepted = |accept: &'static str| {
            Format::accepted(&HeaderMap::from_iter([(header::ACCEPT, HeaderValue::from_static(accept))]))
        };
        assert_eq!(accepted("text/csv"), Format::Csv);
        assert_eq!(accepted("Text/CSV; q=0.9, */*"), Format::Csv);
        assert_eq!(accepted("application/json, text/csv"), Format::Json);
        assert_eq!(accepted("text/html,application/xhtml+xml,*/*;q=0.8"), Format::Json);
        assert_eq!(Format::accepted(&HeaderMap::new()), Format::Json);
    }
}
