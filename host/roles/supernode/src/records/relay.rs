//! Fetches sealed batches from a validator, for a backup. The client may not be able to reach the validators, and in a
//! closed network they would not know its key.
//!
//! The super checks no certificate. The client does, and turns to another validator if one is wrong.

use std::time::Duration;

use config::PeerAddress;
use kernel::ClusterId;
use kernel::base::cbor::Codec as _;
use kernel::model::records::{RecordSet, SealedBatch};
use net::call::CallError;
use net::dial::Dialer;
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use net::network_faults::NetworkFaults;
use tokio::time::timeout;
use wire::pb::keeper_client::KeeperClient;
use wire::records::{MESSAGE_BYTES, SealedPart, Wanted, read_sealed_part, write_follow_request};

/// A page ends with the batch that reaches this size.
const PAGE_BYTES: usize = 4 << 20;
/// A busy validator lets a node wait for up to 20 s, and the API must answer within 30 s.
const PAGE_TIME: Duration = Duration::from_secs(25);

/// Why a page has no batch, although the validator may store some.
#[derive(Debug, thiserror::Error)]
pub enum RelayError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("it is sending records to too many nodes")]
    TooManyStreams,
}

/// A super's client for the validators' record servers.
#[derive(Clone)]
pub struct Relay(Dialer);

impl Relay {
    pub fn new(key: NodeKey, network_faults: NetworkFaults) -> Self {
        // The state has the key of each validator, so no key needs to be stored.
        Self(Dialer { key, known: KnownPeers::in_memory(), network_faults })
    }

    /// Some of the wanted batches, the newest first. The page is empty only if the validator has sent all that it stores.
    pub async fn page(
        &self,
        cluster: &ClusterId,
        validator: &PeerAddress,
        wanted: RecordSet,
    ) -> Result<Vec<SealedBatch>, RelayError> {
        let mut page = Vec::new();
        let ended = timeout(PAGE_TIME, Box::pin(self.fill(&mut page, cluster, validator, wanted))).await;

        // After a part of a page, the next request meets the same error if it lasts.
        if page.is_empty() {
            ended.map_err(|_| CallError::Timeout)??;
        }
        Ok(page)
    }

    async fn fill(
        &self,
        page: &mut Vec<SealedBatch>,
        cluster: &ClusterId,
        validator: &PeerAddress,
        wanted: RecordSet,
    ) -> Result<(), RelayError> {
        let (channel, _) = self.0.connect(validator).await?;
        let mut client = KeeperClient::new(channel).max_decoding_message_size(MESSAGE_BYTES);
        let request = write_follow_request(&cluster.to_string(), &Wanted::Only(wanted));
        let mut parts = client.follow(request).await.map_err(CallError::Status)?.into_inner();

        let mut bytes = 0;
        while bytes < PAGE_BYTES {
            let Some(part) = parts.message().await.map_err(CallError::Status)? else { break };
            match read_sealed_part(part).map_err(CallError::Malformed)? {
                SealedPart::Batch(batch) => {
                    bytes += batch.to_cbor().len();
                    page.push(*batch);
                }
                SealedPart::TooManyStreams => return Err(RelayError::TooManyStreams),
                SealedPart::SentUpTo(_) => {}
            }
        }
        Ok(())
    }
}
