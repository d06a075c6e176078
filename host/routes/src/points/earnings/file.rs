//! Earnings as a CSV file, of which only a few periods are in memory at a time.
//!
//! The file is sent in parts of a few periods each. The notes about all periods come first, so there are two passes:
//! 1. Before the response begins, [`respond`] reads every part and collects the caveats for the notes. This also finds a
//!    request that takes too much work. Only the sums of the first part are kept.
//! 2. While the response is sent, [`later_part`] reads each further part again and writes its lines. A failure in this
//!    pass aborts the response.

use std::ops::Range;
use std::sync::Arc;

use api::points::{Earnings, SumStatus};
use api::problem::{Code, Problem};
use axum::response::Response;
use rest::capacity::blocking;
use store::Store;

use super::{OwnedHistory, Request, caveats, too_many_rows};
use crate::App;
use crate::csv_file::{self, Format, Part};
use crate::response::{Freshness, ReadResponse};

/// Nodes times periods in one part, whose lines then have about 10 MB. A part has at least one period.
const PART_SUMS: usize = 100_000;

/// What is read for a file.
struct Query {
    app: App,
    request: Request,
    owned: OwnedHistory,
}

impl Query {
    /// The periods of the part that begins with `first_period`. A period is an index into the calendar of the request.
    fn periods(&self, first_period: usize) -> Range<usize> {
        let count = (PART_SUMS / self.request.nodes.len().max(1)).max(1);
        first_period..self.request.calendar.names.len().min(first_period + count)
    }

    /// The first period of the next part; `None` after the last part.
    fn next_part(&self, first_period: usize) -> Option<usize> {
        Some(self.periods(first_period).end).filter(|next| *next < self.request.calendar.names.len())
    }

    async fn sums(self: &Arc<Self>, first_period: usize) -> Result<store::Earnings, Problem> {
        let query = Arc::clone(self);
        let read = move |store: &Store| query.request.sums(store, &query.owned, query.periods(first_period));
        self.app.history(Freshness::LOCAL, read, |sums, _| sums).await?.body.ok_or_else(too_many_rows)
    }

    /// Only the first part has the header and the notes.
    async fn lines(
        self: &Arc<Self>,
        first_period: usize,
        sums: store::Earnings,
        notes: Vec<String>,
    ) -> Result<Part<usize>, Problem> {
        let query = Arc::clone(self);
        let write = move || {
            let earnings = query.request.view(first_period, &sums, Vec::new(), notes);
            csv_file::lines((first_period == 0).then_some(Earnings::CSV_COLUMNS), earnings.csv_rows())
        };
        Ok((blocking(write).await??, self.next_part(first_period)))
    }
}

pub(super) async fn respond(app: App, freshness: Freshness, request: Request) -> Result<Response, Problem> {
    let prepared = app.history(freshness, move |store| request.prepare(store, Format::Csv), |prepared, _| prepared);
    let ReadResponse { applied, body: (request, owned), .. } = prepared.await?.transpose()?;
    let query = Arc::new(Query { app, request, owned });

    let first_sums = query.sums(0).await?;
    let mut all_caveats = first_sums.caveats.clone();
    let mut next = query.next_part(0);
    while let Some(first_period) = next {
        all_caveats.extend(query.sums(first_period).await?.caveats);
        next = query.next_part(first_period);
    }

    let notes = query.request.notes(&query.owned, &all_caveats);
    let statuses: Arc<[SumStatus]> = all_caveats.iter().map(caveats::status).collect();
    let name = file_name(&query.request);

    let first_part = query.lines(0, first_sums, notes.clone()).await?;
    let body = csv_file::in_parts(first_part, move |first_period| {
        later_part(Arc::clone(&query), Arc::clone(&statuses), first_period)
    });

    let words: Vec<&str> = name.iter().map(String::as_str).collect();
    let mut response = csv_file::with_notes(csv_file::response(&words, body), &notes);
    freshness.set_header(applied, &mut response);
    Ok(response)
}

/// Reads and writes a part in the second pass. `statuses` has the status of every period from the first pass.
async fn later_part(
    query: Arc<Query>,
    statuses: Arc<[SumStatus]>,
    first_period: usize,
) -> Result<Part<usize>, Problem> {
    let sums = query.sums(first_period).await?;

    let mut pairs = sums.caveats.iter().map(caveats::status).zip(statuses.iter().copied().skip(first_period));
    if pairs.any(|(status, noted)| is_worse_than_noted(status, noted)) {
        return Err(Problem::new(Code::Internal, "history of these periods was deleted while the file was sent"));
    }
    query.lines(first_period, sums, Vec::new()).await
}

/// Whether a period has become less reliable than the notes say, which are already sent. An open period needs no note.
fn is_worse_than_noted(status: SumStatus, noted: SumStatus) -> bool {
    status > noted.max(SumStatus::Open)
}

/// The words of the file's name.
fn file_name(request: &Request) -> Vec<String> {
    let subject = match (request.owner, request.nodes.as_slice()) {
        (Some(owner), _) => format!("owner-{}", csv_file::word_for(&owner.to_string(), None)),
        (None, [node]) => csv_file::word_for(&node.earner.node.to_string(), node.name.as_deref()),
        (None, nodes) => format!("{}-nodes", nodes.len()),
    };

    let mut words = vec!["earnings".to_owned(), subject];
    match request.calendar.names.as_slice() {
        [first, .., last] => words.extend([first.clone(), "to".to_owned(), last.clone()]),
        periods => words.extend_from_slice(periods),
    }
    words
}
