//! The payloads that the owner of a key signs, and sends in an [`Envelope`].
//!
//! Clients write these types. Only [`kernel::model::access::signed`] decides what a payload means, because every replica must agree.

use std::ops::RangeInclusive;

use axum::http::Method;
use config::json_input::parse_object;
use kernel::base::envelope;
use kernel::base::limits::APPROVERS;
use kernel::model::policies::Slot;
use kernel::{Digest, NodeId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::envelope::Envelope;
use crate::op;
use crate::operation::{Call, Operation as _};
use crate::typed::Typed;

/// A type of signed payload, and the route that accepts it.
#[derive(Clone, Debug)]
pub struct PayloadKind {
    /// The value of `payloadType` in its envelope.
    pub payload_type: &'static str,
    /// The method of its route.
    pub method: Method,
    /// The path of its route.
    pub path: &'static str,
    /// Number of signatures that its envelope needs.
    pub signatures: RangeInclusive<usize>,
    /// Describes an invalid payload, with the path of the field. The kernel's message has only line and column.
    pub(crate) describe_error: fn(&[u8]) -> Option<String>,
}

impl PayloadKind {
    /// A record. It is not in [`Self::ALL`], because its payload is not JSON and no super accepts it.
    pub const RECORD: Self = Self {
        payload_type: envelope::RECORD_TYPE,
        method: op::SubmitRecord::METHOD,
        path: op::SubmitRecord::PATH,
        signatures: 1..=1,
        describe_error: |bytes| crate::header::split(bytes).err().map(|error| error.to_string()),
    };

    /// The call that submits an envelope of this kind. The answer depends on the kind.
    pub fn call(&self) -> Call<Envelope, Value> {
        Call::unchecked(self.method.clone(), self.path)
    }

    /// The kind with this `payloadType`.
    pub fn find(payload_type: &str) -> Option<Self> {
        Self::ALL.into_iter().chain([Self::RECORD]).find(|kind| kind.payload_type == payload_type)
    }
}

/// A payload that people sign.
pub trait Payload: Serialize + DeserializeOwned {
    /// Its type and its route.
    const KIND: PayloadKind;
}

macro_rules! payloads {
    ($($payload:ident $payload_type:ident $operation:ident $signatures:expr;)*) => {
        $(impl Payload for $payload {
            const KIND: PayloadKind = PayloadKind {
                payload_type: envelope::$payload_type,
                method: op::$operation::METHOD,
                path: op::$operation::PATH,
                signatures: $signatures,
                describe_error: |bytes| parse_object::<Self>(bytes).err().map(|error| error.to_string()),
            };
        })*

        impl PayloadKind {
            /// All kinds whose payload is JSON.
            pub const ALL: [Self; [$(envelope::$payload_type),*].len()] = [$($payload::KIND),*];
        }
    };
}

payloads! {
    ClaimPayload CLAIM_TYPE Claim 1..=1;
    TransferPayload TRANSFER_TYPE Transfer 1..=1;
    MaintenancePayload MAINTENANCE_TYPE DeclareMaintenance 1..=1;
    MaintenanceEndPayload MAINTENANCE_END_TYPE EndMaintenance 1..=1;
    ObjectionPayload OBJECTION_TYPE SubmitObjection 1..=1;
    RetirementPayload RETIREMENT_TYPE Retire 1..=1;
    OwnerPayload OWNER_TYPE SetOwner 2..=2;
    KeyReplacementPayload KEY_REPLACEMENT_TYPE ReplaceKey 2..=2;
    PayoutAddressPayload PAYOUT_ADDRESS_TYPE SetPayoutAddress 1..=1;
    ApprovalPayload APPROVAL_TYPE ApprovePolicy 1..=APPROVERS;
    ChangeApprovalPayload CHANGE_APPROVAL_TYPE ApproveChange 1..=APPROVERS;
    ApproversPayload APPROVERS_TYPE SetApprovers 1..=APPROVERS;
}

/// The payload of a claim, type `application/vnd.pingward.claim+json`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClaimPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be above the last sequence of the node's claims; `next_sequence` of the node's account is valid.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// The node, 64 hex digits; the default is the signer. An owner key must name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub node: Option<Typed<NodeId>>,
    /// Number of points, at least 1, or `"all"` for all earned points. `"all"` is never an over-claim.
    pub amount: ClaimAmount,
    /// The wallet to credit, 64 hex digits; the default is the signer's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub to: Option<Typed<NodeId>>,
}

/// The amount of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged, expecting = "amount: expected a whole number of at least 1, or \"all\"")]
pub enum ClaimAmount {
    /// This number of points.
    Exactly(u64),
    /// All earned points.
    All(All),
}

/// The value `"all"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum All {
    /// All earned points.
    All,
}

/// The payload of a transfer, type `application/vnd.pingward.transfer+json`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be above the last sequence that this key used for transfers.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// The wallet to credit, 64 hex digits.
    #[schema(value_type = String)]
    pub to: Typed<NodeId>,
    /// Points to debit from the signer's wallet, at least 1.
    pub amount: u64,
}

/// The payload that declares maintenance, type `application/vnd.pingward.maintenance+json`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MaintenancePayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be at least `next_owner_sequence` of `GET /v1/nodes/{node}`; if the owner key signs,
    /// `next_owner_key_sequence`.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// The node, 64 hex digits; the default is the signer. An owner key must name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub node: Option<Typed<NodeId>>,
    /// Start of the window, ms since 1970; from one round to 90 days ahead. The default is one round ahead.
    pub start_ms: Option<u64>,
    /// End of the window, ms since 1970; only with `start_ms`.
    pub end_ms: Option<u64>,
    /// Length of the window, ms; instead of `end_ms`.
    pub duration_ms: Option<u64>,
}

/// The payload that ends maintenance, type `application/vnd.pingward.maintenance-end+json`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MaintenanceEndPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be at least `next_owner_sequence` of `GET /v1/nodes/{node}`; if the owner key signs,
    /// `next_owner_key_sequence`.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// The node, 64 hex digits; the default is the signer. An owner key must name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub node: Option<Typed<NodeId>>,
    /// Start of the window to end, ms since 1970. The default is the first window that is not over.
    pub start_ms: Option<u64>,
}

/// The payload of an objection, type `application/vnd.pingward.objection+json`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ObjectionPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be at least `next_owner_sequence` of `GET /v1/nodes/{node}`; if the owner key signs,
    /// `next_owner_key_sequence`.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// The node, 64 hex digits; the default is the signer. An owner key must name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub node: Option<Typed<NodeId>>,
    /// Why the decision is wrong: one public line of at most 1,000 characters.
    pub reason: String,
}

/// The payload of a retirement, type `application/vnd.pingward.retirement+json`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RetirementPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be at least `next_owner_sequence` of `GET /v1/nodes/{node}`; if the owner key signs,
    /// `next_owner_key_sequence`.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// The node, 64 hex digits; the default is the signer. An owner key must name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub node: Option<Typed<NodeId>>,
    /// Why the node is retired: one public line of at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The payload that gives a node an owner key, type `application/vnd.pingward.owner+json`.
///
/// Two keys sign it: the current owner, which at first is the node's own key, and the new owner.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OwnerPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be at least `next_owner_sequence` of `GET /v1/nodes/{node}`; if the owner key signs,
    /// `next_owner_key_sequence`.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// The node, 64 hex digits.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Public key of the new owner, 64 hex digits.
    #[schema(value_type = String)]
    pub owner: Typed<NodeId>,
}

/// The payload that replaces a node's key, type `application/vnd.pingward.key-replacement+json`.
///
/// Two keys sign it: the owner key and the new key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct KeyReplacementPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be at least `next_owner_key_sequence` of `GET /v1/nodes/{node}`.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// The node's current key, 64 hex digits.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Its new key, 64 hex digits.
    #[schema(value_type = String)]
    pub new_key: Typed<NodeId>,
}

/// The payload that sets the address to which a node's points are paid out, type
/// `application/vnd.pingward.payout-address+json`.
///
/// The owner key signs it, or the node's key if the node has no owner. A change of the owner clears the address.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PayoutAddressPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be at least `next_owner_sequence` of `GET /v1/nodes/{node}`; if the owner key signs,
    /// `next_owner_key_sequence`.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// The node, 64 hex digits; the default is the signer. An owner key must name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub node: Option<Typed<NodeId>>,
    /// One line of at most 256 bytes; `null` clears the address. The checksum of an Ethereum address is tested.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required = true)]
    pub address: Option<String>,
}

/// The payload that approves a policy, type `application/vnd.pingward.approval+json`. Each of its signers approves.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ApprovalPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Latest time to submit it, ms since 1970; at most 7 days ahead. A submitted approval does not expire.
    pub expires_ms: u64,
    /// `reward`, `ban`, `signing` or `check`.
    #[schema(value_type = String)]
    pub slot: Typed<Slot>,
    /// The `digest` of the staged policy, which covers its component and its config.
    #[schema(value_type = String)]
    pub policy: Typed<Digest>,
}

/// The payload that approves a request, type `application/vnd.pingward.change-approval+json`. Each of its signers approves.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeApprovalPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Latest time to submit it, ms since 1970; at most 7 days ahead.
    pub expires_ms: u64,
    /// The `number` of one of the `requests` of `GET /v1/approvers`.
    pub request: u64,
    /// The `change` of that request, unaltered.
    pub change: Vec<String>,
}

/// The payload that replaces the list of approvers, type `application/vnd.pingward.approvers+json`.
///
/// As many current approvers sign it as a policy needs. If there are none, the new list's own keys and threshold apply.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ApproversPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Time of expiry, ms since 1970; at most 7 days ahead.
    pub expires_ms: u64,
    /// Must be `next_version` of `GET /v1/approvers`.
    pub version: u64,
    /// Number of keys that must approve a policy; 0, with an empty list, ends the need for approvals.
    pub threshold: u32,
    /// The approvers, at most 16.
    pub keys: Vec<ApproverKey>,
    /// What needs approvals besides policies: any of `compensations`, `payouts` and `settings`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub require: Vec<String>,
}

/// An approver in a signed list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ApproverKey {
    /// Name of the key's holder: at most 32 characters of a-z, 0-9 and `-`.
    pub name: String,
    /// Public key, 64 hex digits.
    #[schema(value_type = String)]
    pub key: Typed<NodeId>,
}
