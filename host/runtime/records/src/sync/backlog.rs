//! Lets a follower that is far behind continue at the present. Its stream begins with the oldest batches, which it
//! would only delete again. [`super::repair`] then copies the newest ones first, and stops at the limits.

use config::PeerAddress;
use kernel::LogIndex;
use kernel::model::records::RecordSet;

use super::stream::StreamError;
use super::{AcceptError, RecordSync};

impl RecordSync {
    /// The seal after which to follow this validator, if the records up to it may exceed the limits.
    pub(super) async fn skip_backlog(&self, to: &PeerAddress) -> Result<Option<LogIndex>, StreamError> {
        let offered = self.holdings_of(to).await?;

        let store = self.stores.current();
        let own = store.holdings().map_err(AcceptError::Store)?;
        let oldest_ms = store.oldest_ms().map_err(AcceptError::Store)?;

        let last = self.last_sequence(&offered.stored);
        let backlog = last.saturating_sub(self.last_sequence(&own.stored));
        if self.stores.retention().limits().keeps_backlog(backlog, oldest_ms) {
            return Ok(None);
        }

        // The skipped records must count as missing before the stream makes this node current.
        let mut state = self.state.lock();
        state.offered.stored = offered.stored.union(&state.offered.stored);
        state.skipped_to = Some(last);
        drop(state);

        self.report_gap();
        Ok(Some(offered.as_of))
    }

    pub(super) fn is_copying_backlog(&self) -> bool {
        self.state.lock().skipped_to.is_some()
    }

    /// The highest sequence number of the current incarnation; 0 = none.
    pub(super) fn last_sequence(&self, records: &RecordSet) -> u64 {
        records.within(self.cluster.genesis).ranges().next_back().map_or(0, |(_, range)| *range.end())
    }
}
