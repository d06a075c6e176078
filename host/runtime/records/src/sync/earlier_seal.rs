//! Completes a batch that this validator signed before a restore, and whose seal never arrived.

use futures_util::future::BoxFuture;
use kernel::model::records::SealedBatch;

use super::{AcceptError, RecordSync};

impl RecordSync {
    /// Joins a seal with the stored contents of its batch. Without them, the node later copies the batch from another validator.
    pub fn store_earlier_seal(self, seal: SealedBatch) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let batch = seal.number();
            if let Err(error) = self.complete_batch(seal).await {
                tracing::error!(batch, %error, "cannot store a seal from before the restore; restart this validator to retry");
            }
        })
    }

    async fn complete_batch(&self, mut batch: SealedBatch) -> Result<(), AcceptError> {
        let Some(store) = self.stores.get(batch.genesis()) else { return Ok(()) };
        let number = batch.number();
        let read = tokio::task::spawn_blocking(move || store.contents(number));
        let Some(contents) = read.await.map_err(|_| AcceptError::Panicked)?? else { return Ok(()) };

        batch.records = contents.records.iter().map(|submitted| submitted.record.clone().into()).collect();
        self.accept(vec![batch]).await?;
        Ok(())
    }
}
