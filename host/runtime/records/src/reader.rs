//! Reads the stored records for the API.

mod overtaken;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use api::action::ActionKind;
use api::hint;
use api::paging::SinceView;
use api::problem::{Code, Problem};
use api::records::{MissingRecords, RecordView, RecordsPage};
use kernel::rules::records::absence::{Absence, Unsearched};
use kernel::rules::records::filter::RecordFilter;
use kernel::{Digest, Genesis, IdPrefix};
use rest::capacity::{Reservation, blocking};
use rest::records::{InIncarnation, PAGE_BYTES, PageRequest, RecordReader};
use rest::watch::Source;
use rest::{Answer, store_failed};
use store::{Direction, Seek, StoreError};
use wire::records::{RecordQuery, RecordWithProof, SearchPage};

use self::overtaken::{Reach, wait_for_overtaken};
use crate::RecordsPart;
use crate::search::SEARCH_BYTES;
use crate::source::LocalStore;
use crate::sync::{AskError, RecordSync};

impl RecordReader for RecordsPart {
    fn complete(&self, prefix: IdPrefix) -> Answer<'_, BTreeSet<Digest>> {
        Box::pin(async move {
            let sync = self.searchable()?;
            let digests = prefix.digests();
            let read = blocking(move || {
                let (found, own) = sync.with_unsearched(|| {
                    sync.stores().all().iter().map(|store| store.digests_with(&prefix)).collect::<Result<Vec<_>, _>>()
                })?;
                Ok::<_, StoreError>((found, sync.absence(&own, [])))
            });
            let (found, absence) = read.await?.map_err(store_failed)?;

            let found: BTreeSet<Digest> = found.into_iter().flatten().collect();
            match absence {
                _ if !found.is_empty() => Ok(found),
                Absence::NeverSealed => {
                    Err(self.accepted.explain(Problem::of(Code::UnknownRecord), |digest| digests.contains(digest)))
                }
                Absence::Deleted => Err(Problem::of(Code::RecordDeleted)),
                Absence::Unreachable => {
                    Err(Problem::new(Code::UnknownRecordHere, "no record that is stored here begins with these digits")
                        .hint("use all 64 digits: the node then asks the validators"))
                }
            }
        })
    }

    fn get(&self, digest: Digest) -> Answer<'_, RecordView> {
        Box::pin(async move {
            let sync = self.searchable()?;
            if let Some(found) = find_stored(self, digest).await? {
                return Ok(RecordView::of(&found));
            }
            let answers = match sync.fetch_or_explain(digest).await {
                Ok(found) => return Ok(RecordView::of(&found)),
                Err(answers) => answers,
            };

            // The record may have arrived while the validators were asked.
            let again = blocking(move || match sync.with_unsearched(|| sync.find(digest)).map_err(store_failed)? {
                (Some(found), _) => Ok(RecordView::of(&found)),
                (None, own) => Err(not_found(&sync, &own, &answers)),
            });
            again.await?.map_err(|problem| self.accepted.explain(problem, |accepted| *accepted == digest))
        })
    }

    fn page<'a>(&'a self, request: PageRequest, reservation: &'a mut Reservation) -> Answer<'a, RecordsPage> {
        Box::pin(async move {
            match self.readable()? {
                Some(sync) => {
                    let listing = Listing::new(sync, request)?;
                    let waiting = wait_for_overtaken(&listing.sync, self.feed.complete_to(), self.ingress.now_ms());
                    listing.page(waiting.await?, reservation).await
                }
                None if *self.has_no_validators.borrow() => {
                    Ok(RecordsPage { complete: Some(true), ..RecordsPage::default() })
                }
                None => Ok(RecordsPage {
                    complete: Some(false),
                    missing: Some(MissingRecords::Unreachable),
                    ..RecordsPage::default()
                }),
            }
        })
    }

    fn source(&self) -> Box<dyn Source> {
        let part = self.clone();
        Box::new(LocalStore {
            sync: self.sync.clone(),
            sealed: self.feed.complete_to(),
            cluster: self.cluster.clone(),
            directory: self.directory.clone(),
            has_no_validators: self.has_no_validators.clone(),
            accepted: Arc::clone(&self.accepted),
            export: None,
            find_obstacle: Box::new(move || part.obstacle()),
            hindered_since: None,
        })
    }
}

impl RecordsPart {
    /// Fails with the answer for any record, if the node has no stores yet.
    fn searchable(&self) -> Result<RecordSync, Problem> {
        match self.readable()? {
            Some(sync) => Ok(sync),
            None if *self.has_no_validators.borrow() => Err(Problem::of(Code::UnknownRecord)),
            None => Err(unreachable("no super has told this node about the validators yet")),
        }
    }
}

/// The answer for a record that neither this node nor a validator has sent.
fn not_found(sync: &RecordSync, own: &Unsearched, answers: &[Result<Unsearched, AskError>]) -> Problem {
    let absence = sync.absence(own, answers.iter().flatten().cloned());
    sync.refresh_after(absence);

    match (absence, answers.iter().find_map(|answer| answer.as_ref().err())) {
        (Absence::NeverSealed, _) => Problem::of(Code::UnknownRecord),
        (Absence::Deleted, _) => Problem::of(Code::RecordDeleted),
        (Absence::Unreachable, None) => {
            unreachable("it is not stored here, and the validators lack records").hint(hint![
                "the record may exist: retry later; ",
                ActionKind::ListValidators,
                " counts the missing records"
            ])
        }
        (Absence::Unreachable, Some(why)) => {
            let detail = format!("it is not stored here, and fetching it from a validator failed: {why}");
            // A node that may not read gains nothing by a retry.
            if matches!(why, AskError::Call(error) if error.is_denied()) {
                return Problem::new(Code::UnknownRecordHere, detail).hint("ask a member or a validator");
            }
            unreachable(&detail)
        }
    }
}

fn unreachable(detail: &str) -> Problem {
    Problem::new(Code::NotReady, detail).hint("the record may exist: retry later, or ask another node")
}

/// Finds a record in this node's stores.
pub(crate) async fn find_stored(part: &RecordsPart, digest: Digest) -> Result<Option<RecordWithProof>, Problem> {
    let Some(sync) = part.sync.borrow().clone() else { return Ok(None) };
    blocking(move || sync.find(digest)).await?.map_err(store_failed)
}

/// A request for a list, which may span several incarnations.
struct Listing {
    sync: RecordSync,
    request: PageRequest,
    /// The oldest first. Positions in the last one have no genesis.
    incarnations: Vec<Genesis>,
}

/// An index into [`Listing::incarnations`], and a sequence number.
type Position = (usize, u64);

/// Where a list looks for its records.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sources {
    Store,
    /// The page is then as short as that of a validator, which would end the merged one anyway.
    StoreAndValidators,
}

impl Sources {
    const fn page_bytes(self) -> usize {
        match self {
            Self::Store => PAGE_BYTES,
            Self::StoreAndValidators => SEARCH_BYTES,
        }
    }
}

impl Listing {
    fn new(sync: RecordSync, request: PageRequest) -> Result<Self, Problem> {
        let known = sync.incarnations();
        let named = [request.incarnation, request.seek.and_then(|seek| seek.key().earlier)];
        if let Some(unknown) = named.into_iter().flatten().find(|genesis| !known.contains(genesis)) {
            let known: Vec<String> = known.iter().map(ToString::to_string).collect();
            let problem = Problem::new(Code::BadQuery, format!("cluster: no records of {unknown} are known here"));
            return Err(problem.hint(format!("the incarnations are, oldest first: {}", known.join(", "))));
        }
        Ok(Self { sync, request, incarnations: request.incarnation.map_or(known, |genesis| vec![genesis]) })
    }

    async fn page(&self, reach: Reach, reservation: &mut Reservation) -> Result<RecordsPage, Problem> {
        reservation.acquire().await?;
        if let Some(page) = self.page_from(Sources::Store, reach).await? {
            return Ok(page);
        }

        // The search begins again, so that a request holds no records while it waits.
        reservation.acquire_for_validators().await?;
        let page = self.page_from(Sources::StoreAndValidators, reach).await?;
        Ok(page.expect("there is no further source to ask for"))
    }

    /// `None` if the page needs the validators, and they are not among the sources.
    async fn page_from(&self, sources: Sources, reach: Reach) -> Result<Option<RecordsPage>, Problem> {
        let last = self.incarnations.len().saturating_sub(1);
        let has_current = self.incarnations.last() == Some(&self.sync.stores().current().genesis());
        let end = (last, if has_current { reach.last.saturating_add(1) } else { u64::MAX });
        let seek = match self.request.seek {
            None => Seek::Before(end),
            Some(Seek::After(InIncarnation { earlier: None, position: 0 })) => Seek::After((0, 0)),
            Some(seek) => seek.map(|cursor| (cursor.earlier.map_or(last, |it| self.index_of(it)), cursor.position)),
        };

        let is_backward = seek.direction() == Direction::Backward;
        let found = self.search(sources, end.min(*seek.key()), is_backward, self.request.limit).await?;
        let Some((SearchPage { mut records, mut has_more, .. }, absence)) = found else { return Ok(None) };
        if let Some(count) = records.iter().position(|found| self.position_of(found) >= end) {
            records.truncate(count);
            has_more = false;
        }

        let is_at_an_end = matches!(seek, Seek::After((0, 0))) || is_backward && *seek.key() >= end;
        let has_more_behind = match records.first() {
            Some(first) if !is_at_an_end => {
                let found = self.search(sources, self.position_of(first), !is_backward, 0).await?;
                let Some((behind, _)) = found else { return Ok(None) };
                behind.has_more
            }
            Some(_) | None => false,
        };

        let mut has_newer = has_more;
        let mut has_older = has_more_behind;
        if is_backward {
            records.reverse();
            std::mem::swap(&mut has_newer, &mut has_older);
        }

        // A client continues after this position, and would miss a waiting record before it.
        let passed = records.last().map(|found| self.position_of(found)).or((!is_backward).then(|| *seek.key()));
        let (since_ms, last_stored) = self.stored_span().await?;
        let is_beyond = matches!(seek, Seek::After((index, after)) if index == last && after > last_stored);
        Ok(Some(RecordsPage {
            next: records.last().filter(|_| has_newer).map(|found| self.cursor_of(found)),
            previous: records.first().filter(|_| has_older).map(|found| self.cursor_of(found)),
            since: since_ms.map(|time_ms| SinceView { round: None, time_ms }),
            ends_at: (is_beyond && records.is_empty()).then(|| last_stored.to_string()),
            complete: Some(absence == Absence::NeverSealed),
            missing: MissingRecords::of(absence),
            waiting: reach.waiting.filter(|waiting| has_current && Some((last, *waiting)) < passed),
            records: records.iter().map(RecordView::of).collect(),
        }))
    }

    /// Searches one incarnation after the other, from a position on. `None` as for [`Self::page_from`].
    async fn search(
        &self,
        sources: Sources,
        (start, sequence): Position,
        is_backward: bool,
        limit: usize,
    ) -> Result<Option<(SearchPage, Absence)>, Problem> {
        let mut order: Vec<_> = self.incarnations.iter().copied().enumerate().collect();
        order.retain(|(index, _)| if is_backward { *index <= start } else { *index >= start });
        if is_backward {
            order.reverse();
        }

        let mut all = SearchPage::default();
        let mut least_certain = Absence::NeverSealed;
        let mut bytes = 0;
        for (index, genesis) in order {
            let edge = if is_backward { u64::MAX } else { 0 };
            let from = if index == start { sequence } else { edge };
            let limit = if bytes > sources.page_bytes() { 0 } else { limit - all.records.len() };
            let query = RecordQuery { genesis, filter: self.request.filter, from, is_backward, limit };
            let own = self.search_store(query, sources.page_bytes().saturating_sub(bytes)).await?;

            // Without a filter, the list shows what this node stores.
            let mut others = Vec::new();
            if !own.is_complete && query.filter != RecordFilter::default() {
                if sources == Sources::Store {
                    return Ok(None);
                }
                others = self.sync.search_validators(&query).await;
            }
            let (page, absence) = self.sync.join_pages(&query, own, others);

            bytes += page.records.iter().map(RecordWithProof::bytes).sum::<usize>();
            all.records.extend(page.records);
            least_certain = least_certain.max(absence);
            if page.has_more {
                all.has_more = true;
                break;
            }
        }

        self.sync.refresh_after(least_certain);
        Ok(Some((all, least_certain)))
    }

    async fn search_store(&self, query: RecordQuery, max_bytes: usize) -> Result<SearchPage, Problem> {
        let sync = self.sync.clone();
        blocking(move || sync.search_store(&query, max_bytes)).await?.map_err(store_failed)
    }

    /// When the oldest stored record of the list was ordered, and the last stored sequence number of its last incarnation.
    async fn stored_span(&self) -> Result<(Option<u64>, u64), Problem> {
        let stores: Vec<_> = self.incarnations.iter().map(|genesis| self.sync.stores().get(*genesis)).collect();
        let read = blocking(move || {
            let oldest = stores.iter().flatten().find_map(|store| store.oldest_ms().transpose()).transpose()?;
            let totals = stores.last().and_then(Option::as_ref).map(|store| store.totals()).transpose()?;
            Ok::<_, StoreError>((oldest, totals.and_then(|totals| totals.last_sequence).unwrap_or(0)))
        });
        read.await?.map_err(store_failed)
    }

    fn index_of(&self, genesis: Genesis) -> usize {
        self.incarnations.iter().position(|known| *known == genesis).unwrap_or(0)
    }

    fn position_of(&self, found: &RecordWithProof) -> Position {
        (self.index_of(found.genesis()), found.proof.sequence())
    }

    fn cursor_of(&self, found: &RecordWithProof) -> String {
        let earlier = Some(found.genesis()).filter(|genesis| Some(genesis) != self.incarnations.last());
        InIncarnation { earlier, position: found.proof.sequence() }.to_string()
    }
}
