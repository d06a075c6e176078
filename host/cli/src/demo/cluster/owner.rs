//! The demo's owner: takes some good followers under an owner key, names a payout address, and gets one payout.
//!
//! Each step follows from the cluster's state, so a step that fails is repeated after the next round.

use api::payload::{All, ClaimAmount, ClaimPayload, OwnerPayload, Payload, PayoutAddressPayload};
use commands::access::signed::{Request, Signer};
use kernel::model::points::PayoutRequest;
use kernel::{Amount, AuthMethod, Command, NodeId, Operate};
use net::keys::NodeKey;

use super::Cluster;
use super::member::DemoNode;
use crate::client::{ApiClient, SigningContext};
use crate::demo::Options;
use crate::failure::Failure;

/// The first followers get no owner, so that users can try every command of an owner with their keys.
const FOLLOWERS_WITHOUT_OWNER: usize = 4;
const MAX_NODES: usize = 12;
const ADDRESS: &str = "0x1111111111111111111111111111111111111111";
const PAYOUT: &str = "demo";
/// How long a request is valid.
const EXPIRES_MS: u64 = 60_000;

pub(super) struct Owner {
    key: NodeKey,
    /// Set once the payout exists. From then on only users change owners and addresses.
    is_done: bool,
}

impl Owner {
    pub(super) fn new(options: &Options) -> Result<Self, Failure> {
        let key = match &options.data_dir {
            Some(dir) => NodeKey::load_or_create(&dir.join("owner.key")).map_err(anyhow::Error::new)?.0,
            None => NodeKey::generate().map_err(anyhow::Error::new)?,
        };
        Ok(Self { key, is_done: false })
    }
}

impl Cluster {
    fn owned_followers(&self) -> impl Iterator<Item = &DemoNode> {
        let good = self.followers.len().saturating_sub(self.flaky_count);
        self.followers.iter().take(good).skip(FOLLOWERS_WITHOUT_OWNER).take(MAX_NODES)
    }

    /// Starts the owner's next steps without waiting for them. Returns a line for the screen after the last one.
    pub fn advance_owner(&mut self) -> Option<String> {
        let names: Vec<_> = self.owned_followers().map(DemoNode::name).collect();
        if self.owner.is_done || names.is_empty() {
            return None;
        }

        if self.read(|state| state.payout(PAYOUT).is_some())? {
            let line = format!("script      the owner of {} got the payout `{PAYOUT}`", names.join(", "));
            self.owner.is_done = true;
            return Some(line);
        }

        let ready = self.owned_followers().filter(|follower| self.prepare_for_payout(follower).unwrap_or(false));
        if ready.count() == names.len() {
            let group = self.group()?;
            let operation = self.read(|state| state.assume_same_books(PayoutRequest::new(PAYOUT, 1)))?.into_operation();
            let by = AuthMethod::Console;
            let reason = "the demo's script".into();
            let operate = Operate { by, reason, now_ms: group.now_ms(), operation, author: None };
            tokio::spawn(async move { drop(group.propose(Command::Operate(operate)).await) });
        }
        None
    }

    /// Sends the next request about a follower. Returns whether a payout would have a row for it.
    fn prepare_for_payout(&self, follower: &DemoNode) -> Option<bool> {
        let node = follower.key.id();
        let owner = &self.owner.key;
        let (cluster, owner_now, has_address, has_points) = self.read(|state| {
            let member = state.members.get(&node)?;
            let cluster = state.group.cluster.to_string();
            Some((cluster, member.owner_key(), member.payout_address().is_some(), member.hot.earned.0 > 0))
        })??;

        let sequence = self.group()?.now_ms();
        let node = node.to_string();
        let expires_ms = sequence + EXPIRES_MS;
        if owner_now.is_none() {
            let payload = OwnerPayload { cluster, sequence, expires_ms, node: node.into(), owner: owner.id().into() };
            self.send_later(&payload, &[follower.key.clone().into(), owner.clone().into()]);
        } else if owner_now == Some(owner.id()) && !has_address {
            let node = Some(node);
            let address = Some(ADDRESS.into());
            let payload = PayoutAddressPayload { cluster, sequence, expires_ms, node: node.map(Into::into), address };
            self.send_later(&payload, &[owner.clone().into()]);
        }

        Some(has_address && has_points)
    }

    fn send_later(&self, payload: &impl Payload, signers: &[Signer]) {
        let Ok(api) = ApiClient::url(&self.rest_url()) else { return };
        let Ok(request) = Request::new(payload, signers) else { return };
        tokio::spawn(async move {
            if let Err(failure) = request.submit(&api, None).await {
                tracing::debug!(reason = failure.message, "owner's request not accepted");
            }
        });
    }

    /// Whether the demo's owner key must sign the claims of a node.
    pub(super) fn is_owned(&self, node: NodeId) -> bool {
        self.read(|state| state.members.get(&node)?.owner_key()).flatten() == Some(self.owner.key.id())
    }

    pub(super) async fn claim_as_owner(&self, node: NodeId, amount: Amount) -> Result<(), Failure> {
        let api = ApiClient::url(&self.rest_url())?;
        let SigningContext { cluster, now_ms, .. } = SigningContext::fetch(&api).await?;

        let payload = ClaimPayload {
            cluster: cluster.to_string(),
            sequence: now_ms,
            expires_ms: now_ms + EXPIRES_MS,
            node: Some(node.into()),
            amount: match amount {
                Amount::All => ClaimAmount::All(All::All),
                Amount::Exactly(points) => ClaimAmount::Exactly(points),
            },
            to: None,
        };

        let request = Request::new(&payload, &[self.owner.key.clone().into()])?;
        request.submit(&api, None).await.map(drop)
    }
}
