//! The connections on which a collector asks the other validators for their signatures.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use config::PeerAddress;
use futures_util::future::BoxFuture;
use kernel::NodeId;
use net::call::CallError;
use net::dial::Dialer;
use parking_lot::Mutex;
use tonic::transport::Channel;
use wire::pb;
use wire::pb::keeper_client::KeeperClient;
use wire::records::{self, AttestRequest, Attested};

use crate::signer::{SignatureClient, SignatureError};

/// Connections to the other validators, one for each.
#[derive(Clone)]
pub struct ValidatorConnections {
    dialer: Dialer,
    channels: Arc<Mutex<BTreeMap<NodeId, (String, Channel)>>>,
}

impl ValidatorConnections {
    /// Creates the pool. Connections are opened at their first use.
    pub fn new(dialer: Dialer) -> Self {
        Self { dialer, channels: Arc::default() }
    }

    async fn channel(&self, node: NodeId, address: &str) -> Result<Channel, SignatureError> {
        let known = self.channels.lock().get(&node).cloned();
        if let Some((known_address, channel)) = known
            && known_address == address
        {
            return Ok(channel);
        }

        let to = config::parse_address(address)
            .map_err(|source| SignatureError::Address { address: address.to_owned(), source })?;
        let (channel, _) = self.dialer.connect(&PeerAddress { key: Some(node), ..to }).await?;
        let mut channels = self.channels.lock();
        channels.insert(node, (address.to_owned(), channel.clone()));
        Ok(channel)
    }

    fn forget(&self, node: &NodeId) {
        self.channels.lock().remove(node);
    }

    /// Whether another validator answers on the connection that a collector would use.
    pub(crate) async fn is_reachable(&self, node: NodeId, address: &str, within: Duration) -> bool {
        let probing = async {
            let Ok(channel) = self.channel(node, address).await else { return false };
            // Every release refuses an empty request at once, without its disk or a super.
            let answer = KeeperClient::new(channel).attest(pb::AttestRequest::default()).await;
            answer.is_err_and(|status| status.code() == tonic::Code::InvalidArgument)
        };

        let has_answered = matches!(tokio::time::timeout(within, Box::pin(probing)).await, Ok(true));
        if !has_answered {
            self.forget(&node);
        }
        has_answered
    }

    async fn attest(self, node: NodeId, address: String, request: AttestRequest) -> Result<Attested, SignatureError> {
        // The connection may have broken since its last use. If so, reconnect and try again once.
        for _ in 0..2 {
            let mut client = KeeperClient::new(self.channel(node, &address).await?);
            match client.attest(records::write_attest_request(&request)).await {
                Ok(answer) => {
                    let answer = records::read_attest_answer(answer.into_inner()).map_err(CallError::Malformed)?;
                    return answer.map_err(SignatureError::Refused);
                }
                Err(status) => {
                    self.forget(&node);
                    if status.code() != tonic::Code::Unavailable && status.code() != tonic::Code::Unknown {
                        return Err(CallError::Status(status).into());
                    }
                }
            }
        }
        Err(SignatureError::Unreachable)
    }
}

impl SignatureClient for ValidatorConnections {
    fn request_signature(
        &self,
        node: NodeId,
        address: String,
        request: AttestRequest,
    ) -> BoxFuture<'static, Result<Attested, SignatureError>> {
        Box::pin(self.clone().attest(node, address, request))
    }
}
