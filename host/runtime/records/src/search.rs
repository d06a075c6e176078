//! Searches the records of one cluster incarnation: in this node's store, and on the validators if that lacks some.
//!
//! A node may have deleted old records or missed new ones, so an empty result does not prove that nothing matches. Each
//! page of results therefore says which records could not be searched.
//!
//! The pages of several nodes are merged by sequence number. The merged page must not go beyond a page that has more:
//!
//! ```text
//! this node     3, 9   and no more
//! a validator   3, 5   and more
//! merged        3, 5   and more; 9 must wait, because the validator may have 7
//! ```

use std::collections::BTreeMap;
use std::mem::take;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use kernel::LogIndex;
use kernel::model::records::{Proofs, Record, RecordSet, SealedRecord};
use kernel::rules::records::absence::Absence;
use store::{Records, Seek, StoreError};
use wire::records::{RecordQuery, SearchPage, record_with_shared_proofs};

use crate::sync::RecordSync;

/// After an upgrade, a search helps to index the stored records for this time. Then it counts as incomplete.
const INDEX_WAIT: Duration = Duration::from_secs(2);

/// Maximum size of a validator's page for another node, bytes. The slowest line needs 6 s for it with its last record.
pub const SEARCH_BYTES: usize = 128 << 10;

/// A page also ends after this many bytes of batches. A search with one match in each batch would take seconds otherwise,
/// while other lists wait.
const READ_BYTES: usize = 64 << 20;

impl RecordSync {
    /// Searches this node's store. The page ends once its records and proofs have about `max_bytes`. It reads the disk.
    pub fn search_store(&self, query: &RecordQuery, max_bytes: usize) -> Result<SearchPage, StoreError> {
        let (mut page, mut unsearched) = self.with_unsearched(|| match self.stores().get(query.genesis) {
            Some(store) => read_page(self, &store, query, max_bytes),
            None => Ok(SearchPage { is_complete: true, ..SearchPage::default() }),
        })?;

        if !page.is_complete {
            unsearched.records.insert(query.genesis, 1..=u64::MAX);
        } else if let Some(store) = self.stores().get(query.genesis) {
            unsearched.records = unsearched.records.without(&before_period(&store, query)?);
        }

        page.is_complete = span_of(query, &page).intersection(&unsearched.records).is_empty();
        page.unsearched = unsearched;
        Ok(page)
    }

    /// Joins this node's page with those of other validators, and says why no further record is on it.
    pub(crate) fn join_pages(
        &self,
        query: &RecordQuery,
        mut own: SearchPage,
        mut pages: Vec<SearchPage>,
    ) -> (SearchPage, Absence) {
        let mut unsearched = take(&mut own.unsearched);
        let answers: Vec<_> = pages.iter_mut().map(|page| take(&mut page.unsearched)).collect();

        pages.insert(0, own);
        let merged = merge_pages(query, pages);
        unsearched.records = unsearched.records.intersection(&span_of(query, &merged));
        (merged, self.absence(&unsearched, answers))
    }
}

/// The page is complete if all stored records are indexed.
fn read_page(
    sync: &RecordSync,
    store: &Records,
    query: &RecordQuery,
    max_bytes: usize,
) -> Result<SearchPage, StoreError> {
    let mut is_indexed = query.filter.author.is_none() && query.filter.body.is_none();
    let start = Instant::now();
    while !is_indexed && start.elapsed() < INDEX_WAIT {
        is_indexed = !store.index_more()?;
    }

    let mut page = SearchPage::default();
    let (mut bytes, mut read_bytes) = (0, 0);
    let mut proofs = None::<(LogIndex, Proofs)>;
    let seek = if query.is_backward { Seek::Before(query.from) } else { Seek::After(query.from) };
    store.search(&query.filter, seek, &mut |batch, position| {
        if sync.is_withdrawn(&batch.certificate.attestation) {
            return ControlFlow::Continue(());
        }
        if page.records.len() >= query.limit || bytes > max_bytes || read_bytes > READ_BYTES {
            page.has_more = true;
            return ControlFlow::Break(());
        }

        proofs.take_if(|(at, _)| *at != batch.log_index);
        if proofs.is_none() {
            read_bytes += batch.records.iter().filter_map(SealedRecord::whole).map(Record::size_hint).sum::<usize>();
        }
        let (_, proofs) = proofs.get_or_insert_with(|| (batch.log_index, batch.proofs()));
        if let Some(found) = record_with_shared_proofs(batch, proofs, position) {
            bytes += found.bytes();
            page.records.push(found);
        }
        ControlFlow::Continue(())
    })?;

    page.is_complete = is_indexed;
    Ok(page)
}

/// The records that are older than all stored ones, if the query's period begins after those.
fn before_period(store: &Records, query: &RecordQuery) -> Result<RecordSet, StoreError> {
    let Some(from_ms) = query.filter.from_ms else { return Ok(RecordSet::default()) };
    let first = store.totals()?.first_sequence.unwrap_or(0);
    let older = RecordSet::of(query.genesis, 1..=first.saturating_sub(1)).union(&store.holdings()?.deleted);

    if store.oldest_ms()?.is_some_and(|oldest_ms| oldest_ms < from_ms) { Ok(older) } else { Ok(RecordSet::default()) }
}

/// The records that a page answers for. The next page begins after its last record.
fn span_of(query: &RecordQuery, page: &SearchPage) -> RecordSet {
    let mut end = if query.is_backward { 0 } else { u64::MAX };
    if page.has_more {
        let Some(last) = page.records.last() else { return RecordSet::default() };
        end = last.proof.sequence();
    }

    if query.is_backward {
        RecordSet::of(query.genesis, end..=query.from.saturating_sub(1))
    } else {
        RecordSet::of(query.genesis, query.from.saturating_add(1)..=end)
    }
}

/// Joins the answers of several nodes to one query. Each may have records that the others lack.
fn merge_pages(query: &RecordQuery, pages: Vec<SearchPage>) -> SearchPage {
    // The rank of a record in the direction of the query.
    let rank = |sequence: u64| sequence.abs_diff(query.from);
    let mut all = BTreeMap::new();
    let mut known_to = u64::MAX;
    let mut merged = SearchPage::default();

    for page in pages {
        merged.is_complete |= page.is_complete;
        merged.has_more |= page.has_more;
        // Beyond its last record, nothing is known of a page that goes on.
        if page.has_more
            && let Some(last) = page.records.last()
        {
            known_to = known_to.min(rank(last.proof.sequence()));
        }
        for found in page.records {
            all.entry(rank(found.proof.sequence())).or_insert(found);
        }
    }

    let count = all.len();
    merged.records =
        all.into_iter().take_while(|(rank, _)| *rank <= known_to).map(|(_, found)| found).take(query.limit).collect();
    merged.has_more |= merged.records.len() < count;
    merged
}

#[cfg(test)]
mod tests {
    use kernel::rules::records::filter::RecordFilter;
    use wire::records::record_with_proof;

    use super::*;
    use crate::testing::{GENESIS, batch};

    #[test]
    fn merged_pages_end_where_one_of_them_is_cut_off() {
        let page = |numbers: &[u64], has_more, is_complete| {
            let records =
                numbers.iter().filter_map(|number| record_with_proof(&batch(GENESIS, *number, 1), 0)).collect();
            SearchPage { records, has_more, is_complete, ..SearchPage::default() }
        };
        let merge = |from, is_backward, limit, pages| {
            let query = RecordQuery { genesis: GENESIS, filter: RecordFilter::default(), from, is_backward, limit };
            let merged = merge_pages(&query, pages);
            (merged.records.iter().map(|found| found.proof.sequence()).collect(), merged.has_more, merged.is_complete)
        };

        let own = page(&[1, 7, 9], false, false);
        let short = page(&[2, 7, 8], true, true);
        assert_eq!(merge(0, false, 9, vec![own.clone(), short.clone()]), (vec![1, 2, 7, 8], true, true));
        assert_eq!(merge(0, false, 2, vec![own.clone(), short]), (vec![1, 2], true, true));
        assert_eq!(merge(0, false, 9, vec![own, page(&[3], false, false)]), (vec![1, 3, 7, 9], false, false));

        let backward = vec![page(&[9, 2], false, false), page(&[8, 5], true, true)];
        assert_eq!(merge(u64::MAX, true, 9, backward), (vec![9, 8, 5], true, true));
    }
}
