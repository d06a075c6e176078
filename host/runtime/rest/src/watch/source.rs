//! Where a stream reads sealed records from.

use api::view::RecordView;
use futures_util::future::BoxFuture;
use kernel::LogIndex;

use super::{RecordPosition, Remark};
use crate::Answer;

/// Number of batches read at once per client: a batch with its views can take 4 MiB.
pub const BATCHES_PER_PAGE: usize = 1;

/// The next records.
pub struct Page {
    /// Whether records between the requested position and this page are no longer stored.
    pub has_gap: bool,
    /// The records with their positions.
    pub records: Vec<(RecordPosition, RecordView)>,
    /// The position up to which the page is complete.
    pub last: RecordPosition,
}

/// Where a stream starts for a client's position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Start {
    pub after: RecordPosition,
    /// `false` if the client may mean a later position.
    pub is_certain: bool,
}

impl Start {
    /// For a position that belongs to no known incarnation.
    pub const UNKNOWN: Self = Self { after: RecordPosition::OLDEST, is_certain: false };

    pub const fn certain(after: RecordPosition) -> Self {
        Self { after, is_certain: true }
    }
}

/// A super's state, or the store of another node.
pub trait Source: Send + Sync {
    /// The position after which records are new. `None` if a node that has just started does not know it yet.
    fn end(&self) -> Option<RecordPosition>;

    /// Waits until [`Self::end`] is known.
    fn wait_for_end(&mut self) -> BoxFuture<'_, RecordPosition>;

    /// Finds the incarnation of a client's position.
    fn locate(&self, after: RecordPosition) -> Answer<'_, Start>;

    /// Limits the pages to the records that are sealed by now.
    fn begin_export(&mut self) -> Answer<'_, ()>;

    /// After the last page of an export: what its pages have left out.
    fn finish_export(&mut self, start: RecordPosition) -> Answer<'_, Vec<Remark>>;

    /// The next records after a position. `None` if there is nothing new.
    fn page(&mut self, after: RecordPosition) -> Answer<'_, Option<Page>>;

    /// Waits for more records. `false` if there will be none.
    fn wait_for_more(&mut self, after: RecordPosition) -> BoxFuture<'_, bool>;
}

/// Whether a seal is missing between a client's position and a batch. `previous` is the seal before this batch. A
/// client that starts with the oldest stored record, at log index 0, misses nothing.
pub fn is_gap(after: RecordPosition, previous: LogIndex) -> bool {
    after.sealed_at > LogIndex(0) && previous > after.sealed_at
}
