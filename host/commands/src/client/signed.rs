//! Requests that a node's key signs: claims and transfers.

use api::payload::{All, ClaimAmount, ClaimPayload, TransferPayload};
use api::view::{AccountView, Status, to_json};
use futures_util::future::BoxFuture;
use http::Method;
use kernel::base::envelope::{CLAIM_TYPE, TRANSFER_TYPE};
use kernel::base::id::{ClusterId, NodeId};
use kernel::machine::command::Amount;
use net::cluster_time::system_time_ms;
use net::keys::NodeKey;
use serde_json::Value;

use super::ApiClient;
use super::change::is_outcome_unknown;
use crate::failure::Failure;

/// How long a signed claim or transfer is valid: long enough for clocks that differ, but short enough that a delayed
/// request is not carried out hours later.
pub(super) const SIGNED_VALIDITY_MS: u64 = 10 * 60 * 1_000;

/// The parts of a signed payload that come from the cluster: its id and its time. The time is read from a node, because
/// this machine's clock may be wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SigningContext {
    /// The cluster, `id#genesis`.
    pub cluster: ClusterId,
    /// The cluster's time, ms since 1970.
    pub now_ms: u64,
}

impl SigningContext {
    /// Reads the id and the time from a node.
    pub fn fetch(api: &ApiClient) -> BoxFuture<'_, Result<Self, Failure>> {
        Box::pin(async move { Self::of(&api.read("/v1/status").await?, system_time_ms()) })
    }

    /// Reads the id and the time from a node's status. `machine_ms` is this machine's time. It is used only if the
    /// status contains neither the cluster's time nor the time of the last settlement.
    pub(super) fn of(status: &Status, machine_ms: u64) -> Result<Self, Failure> {
        let cluster = status.cluster.as_ref().and_then(|cluster| cluster.parse().ok());
        let cluster = cluster.ok_or_else(|| {
            Failure::new(
                "the node does not know its cluster yet",
                "wait until it is connected, or ask a super with --api URL",
            )
        })?;
        let settled_ms = status.group.as_ref().and_then(|group| group.settled_ms);
        Ok(Self { cluster, now_ms: status.time_ms.or(settled_ms).unwrap_or(machine_ms) })
    }

    /// The default sequence: the cluster's time, or `next`, the lowest free sequence, if that is higher.
    pub(crate) fn sequence(&self, next: Option<u64>) -> u64 {
        self.now_ms.max(next.unwrap_or(0))
    }

    pub(crate) const fn expires_ms(&self) -> u64 {
        self.now_ms.saturating_add(SIGNED_VALIDITY_MS)
    }

    /// Signs and sends the payload that `payload` builds for an expiry. If the cluster has restarted the key's
    /// sequence, it may ask for a later expiry.
    pub(crate) async fn send(
        &self,
        api: &ApiClient,
        key: &NodeKey,
        (route, payload_type): (&str, &str),
        payload: impl Fn(u64) -> String,
    ) -> Result<Value, Failure> {
        let sign = |expires_ms| key.envelope(payload_type, payload(expires_ms).as_bytes());
        let answer = api.send(Method::POST, route, &sign(self.expires_ms())).await;
        let too_early = answer.as_ref().err().filter(|failure| failure.code.as_deref() == Some("expires_too_early"));
        match too_early.and_then(|failure| failure.more.as_ref()?.get("earliest_ms")?.as_u64()) {
            Some(earliest_ms) => api.send(Method::POST, route, &sign(earliest_ms)).await,
            None => answer,
        }
    }
}

/// A key's account; `None` if the cluster does not know the key.
pub fn account(api: &ApiClient, key: NodeId) -> BoxFuture<'_, Result<Option<AccountView>, Failure>> {
    Box::pin(async move {
        match api.read(&format!("/v1/accounts/{key}")).await {
            Err(failure) if failure.code.as_deref() == Some("unknown_account") => Ok(None),
            answer => answer.map(Some),
        }
    })
}

/// Claims a node's earned points, signed with its key. The default sequence is the next free one, and at least the
/// cluster's time in ms.
pub fn claim<'a>(
    api: &'a ApiClient,
    key: &'a NodeKey,
    amount: Amount,
    to: Option<NodeId>,
    sequence: Option<u64>,
) -> BoxFuture<'a, Result<Value, Failure>> {
    Box::pin(async move {
        let signing = SigningContext::fetch(api).await?;
        let sequence = match sequence {
            Some(sequence) => sequence,
            None => signing.sequence(account(api, key.id()).await?.and_then(|account| account.next_sequence)),
        };
        let payload = |expires_ms| claim_payload(&signing.cluster, sequence, expires_ms, amount, to);
        signing
            .send(api, key, ("/v1/claims", CLAIM_TYPE), payload)
            .await
            .map_err(|failure| with_sequence(failure, sequence))
    })
}

/// Moves points between wallets, signed with the payer's key. The default sequence is chosen as for a [`claim`].
pub fn transfer<'a>(
    api: &'a ApiClient,
    key: &'a NodeKey,
    amount: u64,
    to: NodeId,
    sequence: Option<u64>,
) -> BoxFuture<'a, Result<Value, Failure>> {
    Box::pin(async move {
        let signing = SigningContext::fetch(api).await?;
        let sequence = match sequence {
            Some(sequence) => sequence,
            None => signing.sequence(account(api, key.id()).await?.and_then(|account| account.next_transfer_sequence)),
        };
        let payload = |expires_ms| {
            let (cluster, to) = (signing.cluster.to_string(), to.to_string());
            to_json(&TransferPayload { cluster, sequence, expires_ms, to, amount }).to_string()
        };
        signing
            .send(api, key, ("/v1/transfers", TRANSFER_TYPE), payload)
            .await
            .map_err(|failure| with_sequence(failure, sequence))
    })
}

/// If a signed request may have been carried out, says how to repeat it safely. With another sequence, it would pay
/// again.
fn with_sequence(failure: Failure, sequence: u64) -> Failure {
    if !is_outcome_unknown(&failure) {
        return failure;
    }
    Failure { hint: Some(format!("repeat it with `--sequence {sequence}`: it is carried out once")), ..failure }
}

pub(super) fn claim_payload(
    cluster: &ClusterId,
    sequence: u64,
    expires_ms: u64,
    amount: Amount,
    to: Option<NodeId>,
) -> String {
    let amount = match amount {
        Amount::All => ClaimAmount::All(All::All),
        Amount::Exactly(points) => ClaimAmount::Exactly(points),
    };
    let (cluster, to) = (cluster.to_string(), to.map(|to| to.to_string()));
    to_json(&ClaimPayload { cluster, sequence, expires_ms, amount, to }).to_string()
}
