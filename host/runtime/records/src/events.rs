//! The events of stored records.

use kernel::model::records::Verdict;
use net::cluster_time::system_time_ms;
use rest::bus::Events;
use tokio_util::sync::CancellationToken;

use crate::feed::NewBatches;

/// Reports each sealed batch that is stored here as an event.
pub(crate) async fn publish_sealed_batches(mut batches: NewBatches, events: Events, draining: CancellationToken) {
    while let Some(next) = draining.run_until_cancelled(batches.next()).await {
        // Events may be lost, so missed batches are skipped.
        let Some(batch) = next else { continue };
        let refused = batch.verdicts.iter().filter(|verdict| **verdict != Verdict::Signed).count();
        let position = (batch.number(), batch.first_sequence(), batch.certificate.attestation.count);
        events.publish_sealed_batch(system_time_ms(), position, refused, batch.ordered_ms);
    }
}
