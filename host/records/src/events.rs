//! The events of stored records.

use api::events::Events;
use kernel::records::certificate::Verdict;
use net::cluster_time::system_time_ms;
use tokio_util::sync::CancellationToken;

use crate::RecordsPart;

/// Maximum number of sealed batches that one update publishes as events.
const MAX_EVENTS: usize = 256;
/// Maximum size of these batches, bytes.
const MAX_EVENT_BYTES: usize = 4 << 20;

/// Reports each sealed batch that is stored here as an event.
pub(crate) async fn publish_sealed_batches(part: RecordsPart, events: Events, draining: CancellationToken) {
    let mut sealed = part.sealed_index.clone();
    let mut published_to = *sealed.borrow_and_update();
    loop {
        tokio::select! {
            () = draining.cancelled() => return,
            changed = sealed.changed() => if changed.is_err() {
                return;
            },
        }
        let Some(store) = part.store.borrow().clone() else { continue };
        let (from, to) = (published_to, *sealed.borrow_and_update());
        let page = tokio::task::spawn_blocking(move || store.after(from, MAX_EVENT_BYTES, MAX_EVENTS)).await;
        let Ok(Ok(page)) = page else { continue };
        for batch in &page {
            let refused = batch.verdicts.iter().filter(|verdict| **verdict != Verdict::Signed).count();
            let count = batch.certificate.attestation.count;
            let position = (batch.number(), batch.first_sequence(), count);
            events.publish_sealed_batch(system_time_ms(), position, refused, batch.ordered_ms);
        }
        // If more batches were stored than one update may report, the rest is skipped.
        published_to = to;
    }
}
