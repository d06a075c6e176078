//! The rows of a payout, in pages or as a CSV file.
//!
//! A plain page and a part of a file read only their own rows. A search or a sort reads all rows that the caller may
//! see, and cuts the page from the result.

use std::ops::Range;

use api::action::ActionKind;
use api::hint;
use api::paging::PageLinks;
use api::points::{PayoutRowView, PayoutRows, PayoutSum, PayoutView};
use api::problem::{Code, Problem};
use api::sorting::{SortValue, parse_sort};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::{IntoResponse as _, Response};
use kernel::NodeId;
use kernel::base::plain;
use kernel::base::text::trim_copied;
use kernel::model::points::{Payout, PayoutRow};
use rest::access::Caller;
use rest::input::QueryParams;
use rest::list_query;
use rest::paging::MAX_PAGE_ITEMS;
use store::Seek;

use super::{find, read_all_rows, read_rows};
use crate::App;
use crate::access::own::{OwnNodes, not_own};
use crate::csv_file::{self, Format};
use crate::path::PathParam;
use crate::response::{Freshness, ReadResponse};

list_query! {
    /// Parameters of the rows of a payout.
    pub struct RowsQuery {
        /// Only the rows with this text in the name or the address, or at the start of the key or the owner key.
        /// Capitals make no difference.
        pub search: Option<String>,
        /// `name` sorts by name, with `home-2` before `home-10`, and `-name` in reverse. The default is the order of the
        /// keys.
        pub sort: Option<String>,
        ..page,
        /// `json`, or `csv` for one file with all rows, without pages. The default follows the `Accept` header.
        #[param(inline)]
        pub format: Option<Format>,
    }
}

pub async fn rows(
    State(app): State<App>,
    PathParam(name): PathParam<String>,
    caller: Caller,
    headers: HeaderMap,
    QueryParams(query): QueryParams<RowsQuery>,
) -> Result<Response, Problem> {
    let is_csv = Format::requested(query.format, &headers) == Format::Csv;
    let limit = query.limit(MAX_PAGE_ITEMS)?;
    let seek = query.seek::<u64>()?;
    if is_csv && (query.limit.is_some() || seek.is_some()) {
        return Err(csv_file::has_no_pages());
    }

    let sort = query.sort.as_deref().map(|text| parse_sort(text, &[("name", ())])).transpose()?;
    // `None` keeps the order of the keys.
    let is_descending = sort.map(|((), is_descending)| is_descending);
    let is_selection = query.search.is_some() || is_descending.is_some();
    if is_csv && is_selection {
        return Err(Problem::new(Code::BadQuery, "a CSV file has all rows: `search` and `sort` are not allowed"));
    }

    // An error of the lookup waits for the access checks, because it reveals whether the payout exists.
    let lookup = find(&app, name, query.level()).await;
    let address_scope = OwnNodes::of_address_reader(&app, caller).await?;
    if is_csv && address_scope.is_some() {
        let problem = Problem::new(Code::NoToken, "the file has the addresses of all nodes, which are not public");
        return Err(problem.hint(hint![
            "use an operator's token; ",
            ActionKind::ShowEarnings,
            " shows your own payouts"
        ]));
    }

    // In a private network, a key token is limited to its own nodes in everything, not only in addresses.
    let read_scope = address_scope.as_ref().filter(|_| caller.only_about(&app).is_some());
    // Anybody can create a key, so one without nodes or rows must learn nothing.
    let is_stranger = read_scope.is_some_and(OwnNodes::is_empty);
    let ReadResponse { freshness, applied, body: payout } =
        lookup.map_err(|problem| if is_stranger { not_own() } else { problem })?;

    if is_csv {
        let mut response = csv_response(app, payout).await?;
        freshness.set_header(applied, &mut response);
        return Ok(response);
    }

    let body = if is_selection || read_scope.is_some() {
        let visible = match read_scope {
            Some(own) => read_own_rows(&app, &payout, own).await?,
            None => {
                let rows = hide_addresses(read_all_rows(&app, &payout).await?, address_scope.as_ref());
                rows.into_iter().enumerate().collect()
            }
        };
        if is_stranger && visible.is_empty() {
            return Err(not_own());
        }

        let search = query.search.unwrap_or_default();
        let selected = app.capacity.lists.run(app.capacity_timeout(), move || {
            let found = select(visible, &search, is_descending);
            view_selection(&payout, &found, seek, limit)
        });
        selected.await?
    } else {
        let (positions, links) = page(seek, limit, payout.paid.members as usize);
        let rows = view_rows(&app, &payout, positions, address_scope.as_ref()).await?;
        PayoutRows { payout: PayoutView::of(&payout), rows, total: None, links }
    };

    Ok(ReadResponse { freshness, applied, body }.into_response())
}

async fn read_own_rows(app: &App, payout: &Payout, own: &OwnNodes) -> Result<Vec<(usize, PayoutRow)>, Problem> {
    let payout = payout.clone();
    let keys = own.keys().collect();
    let read = app.history(Freshness::LOCAL, move |store| store.payout_rows_of(&payout, &keys), |rows, _| rows);

    let mut rows = read.await?.body;
    rows.retain(|(_, row)| own.has_row(row));
    Ok(rows)
}

/// Hides the addresses of the nodes outside of the scope. Call it before a search, which would otherwise reveal them.
fn hide_addresses(mut rows: Vec<PayoutRow>, address_scope: Option<&OwnNodes>) -> Vec<PayoutRow> {
    if let Some(own) = address_scope {
        rows.iter_mut().for_each(|row| own.hide_address(row));
    }
    rows
}

async fn view_rows(
    app: &App,
    payout: &Payout,
    positions: Range<usize>,
    address_scope: Option<&OwnNodes>,
) -> Result<Vec<PayoutRowView>, Problem> {
    let rows = hide_addresses(read_rows(app, payout.number, positions.clone()).await?, address_scope);
    Ok(positions.zip(&rows).map(|(position, row)| PayoutRowView::of(payout, position, row)).collect())
}

/// The rows that a search finds, each with its position. They are sorted by name if a direction is given.
fn select(rows: Vec<(usize, PayoutRow)>, search: &str, is_descending: Option<bool>) -> Vec<(usize, PayoutRow)> {
    let search = trim_copied(search).to_lowercase();
    let mut found: Vec<_> = rows.into_iter().filter(|(_, row)| matches_search(row, &search)).collect();

    if let Some(is_descending) = is_descending {
        // Rows without a name come last in both directions, so they sort first if the list is reversed afterwards.
        found.sort_by_cached_key(|(_, row)| (row.name.is_empty() != is_descending, SortValue::of_name(&row.name)));
        if is_descending {
            found.reverse();
        }
    }
    found
}

/// `search` must be in lower case.
fn matches_search(row: &PayoutRow, search: &str) -> bool {
    search.is_empty()
        || row.name.to_lowercase().contains(search)
        || row.address.as_str().to_lowercase().contains(search)
        || key_starts_with(&row.node, search)
        || row.owner.is_some_and(|owner| key_starts_with(&owner, search))
}

/// Whether the hex digits of a key begin with `prefix`. The first digit mostly decides, so the key is not formatted.
fn key_starts_with(key: &NodeId, prefix: &str) -> bool {
    let mut digits = key.0.into_iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
    prefix.chars().all(|wanted| digits.next().and_then(|digit| char::from_digit(u32::from(digit), 16)) == Some(wanted))
}

/// One page of the selected rows, with the sum of all of them.
fn view_selection(payout: &Payout, found: &[(usize, PayoutRow)], seek: Option<Seek<u64>>, limit: usize) -> PayoutRows {
    let (places, links) = page(seek, limit, found.len());
    let on_page = found.get(places).unwrap_or_default();
    let rows = on_page.iter().map(|(position, row)| PayoutRowView::of(payout, *position, row)).collect();
    PayoutRows { payout: PayoutView::of(payout), rows, total: Some(PayoutSum::of(payout, found)), links }
}

/// The positions of a page among `count` rows, and its links. Positions count from 0, and links from 1.
fn page(seek: Option<Seek<u64>>, limit: usize, count: usize) -> (Range<usize>, PageLinks) {
    let within = |position: u64| usize::try_from(position).unwrap_or(usize::MAX).min(count);
    let positions = match seek.unwrap_or(Seek::After(0)) {
        Seek::After(row) => {
            let start = within(row);
            start..count.min(start + limit)
        }
        Seek::Before(row) => {
            let end = within(row.saturating_sub(1));
            end.saturating_sub(limit)..end
        }
    };

    let next = (positions.end < count).then(|| positions.end.to_string());
    let previous = (positions.start > 0).then(|| (positions.start + 1).to_string());
    (positions, PageLinks { next, previous })
}

/// The columns of a CSV file.
const COLUMNS: [&str; 6] = ["node", "name", "address", "points", "amount", "returned"];

/// Leaves out the cells of the columns that a payout does not need.
fn needed_cells<T>(payout: &Payout, cells: [T; COLUMNS.len()]) -> impl Iterator<Item = T> + use<T> {
    let is_needed = [true, true, true, true, payout.price.is_some(), payout.returned.is_some()];
    cells.into_iter().zip(is_needed).filter(|(_, is_needed)| *is_needed).map(|(cell, _)| cell)
}

async fn csv_response(app: App, payout: Payout) -> Result<Response, Problem> {
    let name = payout.name.clone();
    let first = read_csv(app.clone(), payout.clone(), 0).await?;
    let body = csv_file::in_parts(first, move |start| read_csv(app.clone(), payout.clone(), start));
    Ok(csv_file::response(&["payout", &name, "rows"], body))
}

async fn read_csv(app: App, payout: Payout, start: usize) -> Result<csv_file::Part<usize>, Problem> {
    let count = payout.paid.members as usize;
    let end = count.min(start + usize::from(MAX_PAGE_ITEMS));
    let rows = view_rows(&app, &payout, start..end, None).await?;

    let header = (start == 0).then(|| needed_cells(&payout, COLUMNS));
    let lines = rows.into_iter().map(|row| needed_cells(&payout, csv_cells(row)));
    let text = csv_file::lines(header, lines)?;
    Ok((text, (end < count).then_some(end)))
}

fn csv_cells(row: PayoutRowView) -> [String; COLUMNS.len()] {
    [
        row.node.into(),
        plain::for_spreadsheet(&row.name.unwrap_or_default()),
        plain::address_for_spreadsheet(&row.address),
        row.points.to_string(),
        row.amount.unwrap_or_default(),
        row.returned.to_string(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_starts_with_the_prefixes_of_its_text() {
        let key = NodeId([0x0a; 32]);
        let text = key.to_string();
        let too_long = format!("{text}0");

        for prefix in ["", "0", "0a", "0a0", "a", "0b", "0A", "m0", "0ä", text.as_str(), too_long.as_str()] {
            assert_eq!(key_starts_with(&key, prefix), text.starts_with(prefix), "{prefix}");
        }
    }

    #[test]
    fn pages_of_rows_lead_to_their_neighbours() {
        let page = |seek| {
            let (positions, PageLinks { next, previous }) = page(seek, 4, 10);
            format!("{} {positions:?} {}", previous.as_deref().unwrap_or("-"), next.as_deref().unwrap_or("-"))
        };

        assert_eq!(page(None), "- 0..4 4");
        assert_eq!(page(Some(Seek::After(4))), "5 4..8 8");
        assert_eq!(page(Some(Seek::After(8))), "9 8..10 -");
        assert_eq!(page(Some(Seek::Before(9))), "5 4..8 8");
        assert_eq!(page(Some(Seek::Before(3))), "- 0..2 2");
        assert_eq!(page(Some(Seek::After(u64::MAX))), "11 10..10 -");
        assert_eq!(page(Some(Seek::Before(u64::MAX))), "7 6..10 -");
    }
}
