//! Reads signed payloads into commands. The crate `api` has the same payloads for clients, with their documentation.
//!
//! A change of what is accepted here changes `apply`, and needs a new feature level.

use std::collections::BTreeSet;

use serde::Deserialize;

use crate::base::envelope::{
    APPROVAL_TYPE, APPROVERS_TYPE, CHANGE_APPROVAL_TYPE, CLAIM_TYPE, KEY_REPLACEMENT_TYPE, MAINTENANCE_END_TYPE,
    MAINTENANCE_TYPE, OBJECTION_TYPE, OWNER_TYPE, PAYOUT_ADDRESS_TYPE, RETIREMENT_TYPE, TRANSFER_TYPE,
};
use crate::model::access::signed::check_cluster;
use crate::model::access::signed::payloads::parse;
use crate::model::access::{Proof, ProofError};
use crate::model::approvals::{Approval, Approver, Approvers, Scope, request_digest};
use crate::model::members::{OwnerAction, OwnerRequest};
use crate::{Amount, Claim, ClusterId, Command, Digest, NodeId, Transfer};

/// Declares the payload of a request that has a sequence.
macro_rules! payload {
    ($name:ident { $($(#[$attribute:meta])* $field:ident: $kind:ty),* }) => {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct $name {
            cluster: String,
            sequence: u64,
            expires_ms: u64,
            $($(#[$attribute])* $field: $kind,)*
        }
    };
}

payload!(ClaimPayload { node: Option<String>, amount: ClaimAmount, to: Option<String> });
payload!(TransferPayload { to: String, amount: u64 });
payload!(MaintenancePayload { node: Option<String>, start_ms: Option<u64>, end_ms: Option<u64>, duration_ms: Option<u64> });
payload!(MaintenanceEndPayload { node: Option<String>, start_ms: Option<u64> });
payload!(ObjectionPayload { node: Option<String>, reason: String });
payload!(RetirementPayload { node: Option<String>, #[serde(default)] reason: String });
payload!(OwnerPayload { node: String, owner: String });
payload!(KeyReplacementPayload { node: String, new_key: String });
// Only an explicit `null` clears the address.
payload!(PayoutAddressPayload {
    node: Option<String>,
    #[serde(deserialize_with = "Option::deserialize")]
    address: Option<String>
});

#[derive(Deserialize)]
#[serde(untagged)]
enum ClaimAmount {
    Exactly(u64),
    All(All),
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum All {
    All,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ApprovalPayload {
    cluster: String,
    expires_ms: u64,
    slot: String,
    policy: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ChangeApprovalPayload {
    cluster: String,
    expires_ms: u64,
    request: u64,
    change: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ApproversPayload {
    cluster: String,
    expires_ms: u64,
    version: u64,
    threshold: u32,
    keys: Vec<NamedKey>,
    #[serde(default, deserialize_with = "not_null")]
    require: Option<Vec<String>>,
}

/// Earlier releases refuse the field with any value, so `null` must not look like its absence.
fn not_null<'de, D: serde::Deserializer<'de>>(field: D) -> Result<Option<Vec<String>>, D::Error> {
    Vec::deserialize(field).map(Some)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NamedKey {
    name: String,
    key: String,
}

fn invalid(field: &str, why: impl core::fmt::Display) -> ProofError {
    ProofError::Payload(format!("{field}: {why}"))
}

fn parse_key(field: &str, text: &str) -> Result<NodeId, ProofError> {
    NodeId::parse(text).map_err(|error| invalid(field, error))
}

fn key_or(field: &str, text: Option<&str>, default: NodeId) -> Result<NodeId, ProofError> {
    text.map_or(Ok(default), |text| parse_key(field, text))
}

impl Proof {
    /// Verifies the signatures, and returns the command that the payload asks for. `key` is the digest of the request's
    /// idempotency key.
    ///
    /// # Errors
    /// The first check that fails. Whether the signer may ask for this is not checked here.
    pub fn command(
        &self,
        payload_type: &str,
        cluster: &ClusterId,
        now_ms: u64,
        key: Option<Digest>,
    ) -> Result<Command, ProofError> {
        self.verify(payload_type)?;

        let (named, command) = match payload_type {
            CLAIM_TYPE => {
                let ClaimPayload { cluster, sequence, expires_ms, node, amount, to } = parse(&self.payload)?;
                let signer = self.author(None)?;
                let node = key_or("node", node.as_deref(), signer)?;
                let to = key_or("to", to.as_deref(), signer)?;
                let amount = match amount {
                    ClaimAmount::Exactly(points) => Amount::Exactly(points),
                    ClaimAmount::All(All::All) => Amount::All,
                };

                let digest = self.digest();
                let proof = self.boxed();
                let claim = Claim { node, sequence, expires_ms, amount, to, digest, now_ms, key, proof, via: None };
                (cluster, Command::Claim(claim))
            }
            TRANSFER_TYPE => {
                let TransferPayload { cluster, sequence, expires_ms, to, amount } = parse(&self.payload)?;
                let from = self.author(None)?;
                let to = parse_key("to", &to)?;
                let digest = self.digest();
                let proof = self.boxed();
                let transfer =
                    Transfer { from, sequence, expires_ms, to, amount, digest, now_ms, key, proof, via: None };
                (cluster, Command::Transfer(transfer))
            }
            APPROVAL_TYPE => {
                let ApprovalPayload { cluster, expires_ms, slot, policy } = parse(&self.payload)?;
                let slot = Some(slot.parse().map_err(|error| invalid("slot", error))?);
                let subject = policy.parse().map_err(|error| invalid("policy", error))?;
                let approval = Approval { slot, subject, expires_ms, now_ms, proof: self.clone(), via: None };
                (cluster, Command::Approve(Box::new(approval)))
            }
            CHANGE_APPROVAL_TYPE => {
                let ChangeApprovalPayload { cluster, expires_ms, request, change } = parse(&self.payload)?;
                let subject = request_digest(request, &change);
                let approval = Approval { slot: None, subject, expires_ms, now_ms, proof: self.clone(), via: None };
                (cluster, Command::Approve(Box::new(approval)))
            }
            _ => {
                let (cluster, sequence, expires_ms, node, action) = self.owner_payload(payload_type)?;
                let node = key_or("node", node.as_deref(), self.author(action.cosigner())?)?;
                let proof = self.boxed();
                let request = OwnerRequest { node, sequence, expires_ms, action, now_ms, key, proof, via: None };
                (cluster, Command::Owner(Box::new(request)))
            }
        };

        check_cluster(named, cluster).map(|()| command)
    }

    /// Cluster, sequence, expiry, node and action of an owner's request.
    fn owner_payload(&self, payload_type: &str) -> Result<(String, u64, u64, Option<String>, OwnerAction), ProofError> {
        Ok(match payload_type {
            MAINTENANCE_TYPE => {
                let MaintenancePayload { cluster, sequence, expires_ms, node, start_ms, end_ms, duration_ms } =
                    parse(&self.payload)?;
                let duration_ms = match (start_ms, end_ms, duration_ms) {
                    (_, None, Some(duration_ms)) => Ok(duration_ms),
                    (Some(start_ms), Some(end_ms), None) => {
                        end_ms.checked_sub(start_ms).ok_or("the end is before the start")
                    }
                    _ => Err("expected either `duration_ms`, or `start_ms` and `end_ms`"),
                };
                let duration_ms = duration_ms.map_err(ProofError::Window)?;
                (cluster, sequence, expires_ms, node, OwnerAction::DeclareMaintenance { start_ms, duration_ms })
            }
            MAINTENANCE_END_TYPE => {
                let MaintenanceEndPayload { cluster, sequence, expires_ms, node, start_ms } = parse(&self.payload)?;
                (cluster, sequence, expires_ms, node, OwnerAction::EndMaintenance { start_ms })
            }
            OBJECTION_TYPE => {
                let ObjectionPayload { cluster, sequence, expires_ms, node, reason } = parse(&self.payload)?;
                (cluster, sequence, expires_ms, node, OwnerAction::Object { reason })
            }
            RETIREMENT_TYPE => {
                let RetirementPayload { cluster, sequence, expires_ms, node, reason } = parse(&self.payload)?;
                (cluster, sequence, expires_ms, node, OwnerAction::Retire { reason })
            }
            OWNER_TYPE => {
                let OwnerPayload { cluster, sequence, expires_ms, node, owner } = parse(&self.payload)?;
                (
                    cluster,
                    sequence,
                    expires_ms,
                    Some(node),
                    OwnerAction::SetOwner { owner: parse_key("owner", &owner)? },
                )
            }
            KEY_REPLACEMENT_TYPE => {
                let KeyReplacementPayload { cluster, sequence, expires_ms, node, new_key } = parse(&self.payload)?;
                let action = OwnerAction::ReplaceKey { new_key: parse_key("new_key", &new_key)? };
                (cluster, sequence, expires_ms, Some(node), action)
            }
            PAYOUT_ADDRESS_TYPE => {
                let PayoutAddressPayload { cluster, sequence, expires_ms, node, address } = parse(&self.payload)?;
                (cluster, sequence, expires_ms, node, OwnerAction::SetPayoutAddress { address })
            }
            _ => return Err(ProofError::Type),
        })
    }

    /// Verifies the signatures of a new list of approvers, and returns the list with the payload's expiry.
    pub fn approvers(&self, cluster: &ClusterId) -> Result<(Approvers, u64), ProofError> {
        self.verify(APPROVERS_TYPE)?;
        let ApproversPayload { cluster: named, expires_ms, version, threshold, keys, require } = parse(&self.payload)?;
        check_cluster(named, cluster)?;

        let approver = |NamedKey { name, key }| Ok(Approver { name, key: parse_key("keys", &key)? });
        let keys = keys.into_iter().map(approver).collect::<Result<_, _>>()?;

        let scope = |name: &String| {
            Scope::parse(name).ok_or_else(|| invalid("require", "expected compensations, payouts or settings"))
        };
        let scopes = require.map(|names| names.iter().map(scope).collect::<Result<BTreeSet<_>, _>>()).transpose()?;
        Ok((Approvers { version, threshold, keys, scopes: scopes.map(Vec::from_iter) }, expires_ms))
    }
}
