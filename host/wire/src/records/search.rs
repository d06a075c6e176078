//! A search for records that a node passes to a validator.

use kernel::Genesis;
use kernel::rules::records::absence::Unsearched;
use kernel::rules::records::filter::RecordFilter;
use minicbor::{Decode, Encode};

use super::{RecordWithProof, decode, encode};
use crate::message::Malformed;
use crate::pb;

/// Maximum number of records in a page.
const PAGE_RECORDS: usize = 1_000;

/// A search in one cluster incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordQuery {
    #[n(0)]
    pub genesis: Genesis,
    #[n(1)]
    pub filter: RecordFilter,
    /// The page begins next to this sequence number.
    #[n(2)]
    pub from: u64,
    /// Whether it goes towards older records.
    #[n(3)]
    pub is_backward: bool,
    /// Maximum number of records. With 0, the page only tells whether there are any.
    #[n(4)]
    pub limit: usize,
}

impl RecordQuery {
    /// Whether a record may be among the results.
    pub fn accepts(&self, found: &RecordWithProof) -> bool {
        let sequence = found.proof.sequence();
        found.genesis() == self.genesis
            && (if self.is_backward { sequence < self.from } else { sequence > self.from })
            && self.filter.matches(&found.record, &found.proof.verdict, found.ordered_ms)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct SearchPage {
    /// In the direction of the query.
    #[n(0)]
    pub records: Vec<RecordWithProof>,
    /// Whether further records match.
    #[n(1)]
    pub has_more: bool,
    /// Whether the node has all sealed records that could be on this page.
    #[n(2)]
    pub is_complete: bool,
    /// The records that the node could not search.
    #[n(3)]
    pub unsearched: Unsearched,
}

pub fn write_search_request(cluster: &str, query: &RecordQuery) -> pb::SearchRequest {
    pb::SearchRequest { cluster: cluster.into(), query: encode(query) }
}

pub fn read_search_request(from: &pb::SearchRequest) -> Result<RecordQuery, Malformed> {
    let query: RecordQuery = decode(&from.query, "a search that cannot be read")?;
    if query.limit > PAGE_RECORDS { Err(Malformed("a search for too many records")) } else { Ok(query) }
}

pub fn write_search_answer(page: &SearchPage) -> pb::SearchAnswer {
    pb::SearchAnswer { page: encode(page) }
}

pub fn read_search_answer(from: &pb::SearchAnswer) -> Result<SearchPage, Malformed> {
    let page: SearchPage = decode(&from.page, "a page of records that cannot be read")?;
    if page.records.len() > PAGE_RECORDS { Err(Malformed("a page with too many records")) } else { Ok(page) }
}
