//! Confirms the end of an export from a node before release 0.11.0, whose streams end alike for every reason.

use api::view::{RecordsPage, Status};
use rest::watch::RecordPosition;

use super::{Printer, RETRY_HINT};
use crate::client::{ApiClient, printable};
use crate::failure::Failure;
use crate::text::note;

/// Maximum number of further streams.
const MAX_STREAMS: usize = 100;

impl Printer<'_> {
    /// Continues after the last record until the node has no more, and compares that place with the node's status.
    pub(super) async fn confirm_end(&mut self, api: &ApiClient) -> Result<(), Failure> {
        self.warn_of_restore(api).await?;

        let kept = api.read::<Status>("/v1/status").await?.kept;
        let mut end = None;
        if let Some(kept) = kept {
            self.faults.extend(kept.records_failure.or(kept.records_incomplete).as_deref().map(printable));
            // Otherwise no record at the end is sent.
            if kept.last_sequence.is_some() && self.watch.author.is_none() {
                end = kept.complete_to;
            }
        }

        for _ in 0..MAX_STREAMS {
            let before = self.place.clone();
            self.print_existing(api).await?;

            let position = self.place.as_deref().and_then(|place| place.parse::<RecordPosition>().ok());
            let reached = position.map(|position| position.sealed_at.0);
            let is_current = position.is_some_and(|position| position.genesis.is_none());
            let has_passed_end = is_current && end.is_some() && reached > end;
            if has_passed_end || self.place == before && reached >= end {
                return Ok(());
            }
            if self.place == before {
                break;
            }
        }
        Err(Failure::new("the stream ended before the node's last record", RETRY_HINT))
    }

    /// Such a node takes a place without an incarnation for one of the current incarnation.
    async fn warn_of_restore(&self, api: &ApiClient) -> Result<(), Failure> {
        if self.watch.after.as_ref().is_none_or(|after| after == "0" || after.contains(':')) {
            return Ok(());
        }

        let oldest: RecordsPage = api.read("/v1/records?after=0&limit=1").await?;
        if oldest.next.is_some_and(|position| position.contains(':')) {
            note("warning: if --after is from before the last restore, this node has skipped records; upgrade it");
        }
        Ok(())
    }
}
