//! Sends sealed batches to one node.

use std::sync::Arc;
use std::time::Duration;

use kernel::model::records::{RecordSet, SealedBatch};
use kernel::{LogIndex, NodeId};
use records::feed::{PAGE_BATCHES, PAGE_BYTES};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tonic::Status;
use wire::pb;
use wire::records::{SealedPart, Wanted, write_sealed_part};

use super::{RecordServer, read_failed};

/// If no new batch is sealed for this time, the server sends the log index of the last sent batch as a heartbeat.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
/// Time between two checks whether a validator that was cut off may send its heartbeat.
const CUT_OFF_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct BatchStream {
    pub(super) server: RecordServer,
    pub(super) node: NodeId,
    pub(super) out: mpsc::Sender<Result<pb::SealedPart, Status>>,
}

impl BatchStream {
    /// Sends until all wanted batches are sent, or the node may no longer read.
    pub(super) async fn run(&self, wanted: Wanted) {
        let sent = match wanted {
            Wanted::After(after) => self.send_after(after).await,
            Wanted::Only(records) => self.send_only(records).await,
        };
        if let Err(status) = sent {
            let _gone = self.out.send(Err(status)).await;
        }
    }

    async fn send_after(&self, after: LogIndex) -> Result<(), Status> {
        let store = Arc::clone(self.server.sync.stores().current());
        let mut reader = self.server.signer.feed().read_after(after, store);
        let mut has_caught_up = false;

        loop {
            let wait = if has_caught_up || reader.is_behind() { HEARTBEAT_INTERVAL } else { Duration::ZERO };
            let page = match timeout(wait, reader.next()).await {
                Ok(page) => page.map_err(read_failed)?,
                // A gap, a slow disk or a lost leader must not pass for the end. Without heartbeats, the client leaves.
                Err(_) if reader.is_behind() => continue,
                Err(_) if self.server.sync.may_miss_seals() => {
                    has_caught_up = false;
                    sleep(CUT_OFF_INTERVAL).await;
                    continue;
                }
                Err(_) => {
                    has_caught_up = true;
                    self.server.readers.check(self.node).await?;
                    self.send(&SealedPart::SentUpTo(reader.position())).await?;
                    continue;
                }
            };

            self.server.readers.check(self.node).await?;
            for batch in page {
                if !self.is_withdrawn(&batch) {
                    self.send_batch(SealedBatch::clone(&batch)).await?;
                }
            }
        }
    }

    /// Sends the newest batches first, so that a node with limits can stop when it is full.
    async fn send_only(&self, records: RecordSet) -> Result<(), Status> {
        for genesis in self.server.sync.incarnations().into_iter().rev() {
            let Some(store) = self.server.sync.stores().get(genesis) else { continue };
            let ranges: Vec<_> = records.within(genesis).ranges().rev().collect();
            for (_, mut left) in ranges {
                while !left.is_empty() {
                    let store = Arc::clone(&store);
                    let range = left.clone();
                    let page =
                        tokio::task::spawn_blocking(move || store.newest_within(range, PAGE_BYTES, PAGE_BATCHES));
                    let page = page.await.map_err(read_failed)?.map_err(read_failed)?;
                    let Some(below) = page.last().and_then(|oldest| oldest.first_sequence().checked_sub(1)) else {
                        break;
                    };
                    left = *left.start()..=below;

                    self.server.readers.check(self.node).await?;
                    for batch in page.into_iter().filter(|batch| !self.is_withdrawn(batch)) {
                        self.send_batch(batch).await?;
                    }
                }
            }
        }
        Ok(())
    }

    fn is_withdrawn(&self, batch: &SealedBatch) -> bool {
        self.server.sync.is_withdrawn(&batch.certificate.attestation)
    }

    async fn send_batch(&self, mut batch: SealedBatch) -> Result<(), Status> {
        batch.withhold_refused();
        self.send(&SealedPart::Batch(Box::new(batch))).await
    }

    async fn send(&self, part: &SealedPart) -> Result<(), Status> {
        self.out.send(Ok(write_sealed_part(part))).await.map_err(|_| Status::cancelled("the node has disconnected"))
    }
}
