//! Where a stream reads sealed records from.

use api::records::RecordView;
use futures_util::future::BoxFuture;
use kernel::{LogIndex, NodeId};

use super::{After, RecordPosition, Remark};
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
    /// Set if the client's position is a sequence number.
    pub sequence: Option<StartSequence>,
}

/// The stream follows the seals, and a later batch can be sealed before an earlier one. So a stream that continues after a
/// sequence number starts with the first seal of that record or a later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StartSequence {
    pub number: u64,
    /// Whether the node knows no record with this number or a higher one.
    pub is_beyond_end: bool,
}

impl Start {
    /// For a position that belongs to no known incarnation.
    pub const UNKNOWN: Self = Self { after: RecordPosition::OLDEST, is_certain: false, sequence: None };

    pub const fn certain(after: RecordPosition) -> Self {
        Self { after, is_certain: true, sequence: None }
    }

    /// For a sequence number, if the node has the records up to `last`.
    pub const fn at_sequence(after: RecordPosition, number: u64, last: u64) -> Self {
        Self { after, is_certain: true, sequence: Some(StartSequence { number, is_beyond_end: number > last }) }
    }

    /// Whether the client's position is later than the node's last record.
    pub fn is_beyond(self, end: RecordPosition) -> bool {
        self.sequence.map_or_else(|| self.after.is_after(end), |sequence| sequence.is_beyond_end)
    }

    /// Whether a record comes before the client's sequence number, or is the one with that number. `end` is the position
    /// after which records are new: the client cannot have listed an earlier record that is sealed only then.
    pub fn skips(self, at: RecordPosition, sequence: u64, end: Option<RecordPosition>) -> bool {
        let Some(StartSequence { number, is_beyond_end }) = self.sequence else { return false };
        let is_same_incarnation = self.after.genesis.is_none_or(|genesis| at.genesis == Some(genesis));
        let is_late = sequence < number && !is_beyond_end && end.is_some_and(|end| at.is_after(end));
        is_same_incarnation && sequence <= number && !is_late
    }
}

/// A super's state, or the store of another node.
pub trait Source: Send + Sync {
    /// The position after which records are new. `None` if a node that has just started does not know it yet.
    fn end(&self) -> Option<RecordPosition>;

    /// Waits until [`Self::end`] is known.
    fn wait_for_end(&mut self) -> BoxFuture<'_, RecordPosition>;

    /// Finds a client's position in the order of the seals, and its incarnation.
    fn locate(&self, after: After) -> Answer<'_, Start>;

    /// Limits the pages to the records that are sealed by now.
    fn begin_export(&mut self) -> Answer<'_, ()>;

    /// After the last page of an export: what its pages have left out.
    fn finish_export(&mut self, start: Start) -> Answer<'_, Vec<Remark>>;

    /// The next records after a position; with an `author`, only its records. `None` if there is nothing new.
    fn page(&mut self, after: RecordPosition, author: Option<NodeId>) -> Answer<'_, Option<Page>>;

    /// Why the node stores no new records. A stream asks regularly while it waits for some.
    fn obstacle(&mut self) -> Option<Remark> {
        None
    }

    /// Waits for more records. `false` if there will be none.
    fn wait_for_more(&mut self, after: RecordPosition) -> BoxFuture<'_, bool>;
}

/// A log index before all seals. Unlike a client that starts at 0, one that starts here is told of the missing ones.
pub const BEFORE_SEALS: LogIndex = LogIndex(1);

/// Whether a seal is missing between a client's position and a batch. `previous` is the seal before this batch. A
/// client that starts with the oldest stored record, at log index 0, misses nothing.
pub fn is_gap(after: RecordPosition, previous: LogIndex) -> bool {
    after.sealed_at > LogIndex(0) && previous > after.sealed_at
}
