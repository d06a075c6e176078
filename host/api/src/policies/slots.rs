//! Policies as JSON.

mod failure;

use config::builtin;
use kernel::model::checks::Transport;
use kernel::model::policies::{FaultKind, Slot};
use kernel::rules::policies::IncomingMemory;
use kernel::{Digest, NodeId};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::{Difference, HandoverView, MemoriesView, PolicyAbout};
use crate::approvals::ApprovalsView;
use crate::kinds::{PolicyState, Readiness};
use crate::typed::Typed;

pub use failure::{FailureView, FaultyRounds, PreviousPolicy, policy_label};

/// The policies of all slots.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PoliciesView {
    /// The slots, by name.
    pub slots: Slots,
    /// The components of which the supers have only a part so far; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uploads: Vec<UploadView>,
}

/// A component that one super is sending to the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UploadView {
    /// SHA-256 of the whole component.
    #[schema(value_type = String)]
    pub component: Typed<Digest>,
    /// Size of the whole component.
    pub bytes: u64,
    /// The bytes that a majority of the supers has stored.
    pub received_bytes: u64,
}

/// The slots of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Slots {
    /// The slot of the policy that decides the points for a round, and the tariff.
    pub reward: SlotView,
    /// The slot of the policy that decides the standing of members.
    pub ban: SlotView,
    /// The slot of the policy that decides whether a record is signed or refused.
    pub signing: SlotView,
    /// The slot of the component that checks the services of members; absent while it is empty.
    #[serde(default, skip_serializing_if = "SlotView::is_empty")]
    pub check: SlotView,
}

impl Slots {
    /// The policies of one slot.
    pub const fn get(&self, slot: Slot) -> &SlotView {
        match slot {
            Slot::Reward => &self.reward,
            Slot::Ban => &self.ban,
            Slot::Signing => &self.signing,
            Slot::Check => &self.check,
        }
    }
}

/// A slot and its policies.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SlotView {
    /// The policy that decides the next round; null if the slot is neutral.
    pub active: Option<PolicyView>,
    /// The policy that was active before; null if there is none. A rollback activates it, unless `rolled_back` is set.
    pub previous: Option<PolicyView>,
    /// Whether an operator has rolled back the previous policy. Only an activation brings it back.
    #[serde(default)]
    pub rolled_back: bool,
    /// Policies that are staged and not in use yet.
    pub staged: Vec<PolicyView>,
    /// The policy that is simulated beside the active one, without effect; null if there is none.
    pub shadow: Option<PolicyView>,
    /// The next change of the active policy; null if there is none.
    pub scheduled: Option<ScheduledView>,
    /// Deterministic faults within the last ten rounds.
    pub faults: Vec<SlotFault>,
    /// The latest fault of each policy and kind, oldest first. An operator's activation or rollback empties the list.
    pub failures: Vec<FailureView>,
    /// Number of all faults since the cluster was created.
    pub faults_total: u64,
    /// Whether moves are paused until an operator accepts them, because they exceed the limit over time.
    pub held: bool,
    /// What the slot's policies have stored. Null in the slots `signing` and `check`.
    pub memory: Option<MemoriesView>,
}

/// A policy: a component with its config.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PolicyView {
    /// Identifies the policy: SHA-256 of `component` and `config_digest`.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
    /// SHA-256 of the component's bytes.
    #[schema(value_type = String)]
    pub component: Typed<Digest>,
    /// SHA-256 of the config.
    #[schema(value_type = String)]
    pub config_digest: Typed<Digest>,
    /// The policy's config.
    #[schema(value_type = Object)]
    pub config: Value,
    /// The policy's name, from its own description.
    pub name: Option<String>,
    /// The policy's version, from its own description.
    pub version: Option<String>,
    /// Bytes that it stores per member.
    pub memory_bytes: u32,
    /// Name of the memory's layout, followed by ` adds to NAME` or ` extends NAME` for each older layout that the policy takes over.
    pub memory_schema: Option<String>,
    /// The memory with which it would begin if it replaced the active policy now: `taken_over` from that policy,
    /// `restored` from a saved memory, or `empty`. Null for the active policy, and for one without memory.
    #[schema(value_type = Option<String>)]
    pub incoming_memory: Option<Typed<IncomingMemory>>,
    /// More about that memory, and about strikes. Null for the active policy.
    pub handover: Option<HandoverView>,
    /// The same for a rollback, which prefers the memory of the policy's own schema. Null unless a rollback would return to it.
    pub rollback_handover: Option<HandoverView>,
    /// How a check reaches a service: `http`, `https`, `tcp`, `tls` or `udp`. Null in other slots.
    #[schema(value_type = Option<String>)]
    pub transport: Option<Typed<Transport>>,
    /// `active`, `previous`, `scheduled`, `shadow` or `staged`.
    #[schema(value_type = String)]
    pub state: Typed<PolicyState>,
    /// Whether its component is built into this release.
    pub builtin: bool,
    /// Whether each super has compiled and self-tested the policy.
    pub replicas: Vec<ReplicaView>,
    /// The same for validators; only in the signing slot, where a quorum must be ready before activation.
    pub validators: Vec<ReplicaView>,
    /// Who has approved `digest`, and who has not; null if policies need no approval.
    pub approvals: Option<ApprovalsView>,
    /// What the policy does, and what its config means.
    pub about: PolicyAbout,
    /// What changes if it replaces the active policy, by an activation or a rollback. Empty for the active one.
    pub diff: Vec<Difference>,
}

/// The readiness of a policy on a super or validator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReplicaView {
    /// Public key of the super or validator.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// `ready`; `waiting` if it is compiling or does not answer; `failed` if it cannot run the policy.
    #[schema(value_type = String)]
    pub state: Typed<Readiness>,
    /// Why it cannot run the policy; null if it can.
    pub why: Option<String>,
}

impl ReplicaView {
    /// Name and state in one line, for messages.
    pub fn summary(&self) -> String {
        let name = self.name.as_deref().unwrap_or(&self.node);
        self.why.as_ref().map_or_else(|| format!("{name} ({})", self.state), |why| format!("{name} ({why})"))
    }
}

/// A failure of a slot's policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SlotFault {
    /// The round in which the policy failed.
    pub round: u64,
    /// Kind of the fault, as in `GET /v1/rounds/{round}`; null if the round is no longer stored.
    #[schema(value_type = Option<String>)]
    pub kind: Option<Typed<FaultKind>>,
    /// Description of the fault; null if the round is no longer stored.
    pub message: Option<String>,
}

/// A scheduled change of a slot's active policy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ScheduledView {
    /// Digest of the policy; null if the slot becomes neutral, which happens only below feature level 15.
    #[schema(value_type = Option<String>)]
    pub digest: Option<Typed<Digest>>,
    /// The policy with its details.
    pub policy: Option<PolicyView>,
    /// The first round that it decides.
    pub round: u64,
    /// Estimated start of that round, ms since 1970. It moves if the length of rounds changes.
    pub from_ms: u64,
    /// Whether the cluster reverts to it automatically, which happens only below feature level 16.
    pub returned: bool,
    /// Whether it was activated without the notice period of the settings.
    pub emergency: bool,
    /// Whether a rollback would only cancel this change, and keep the active policy.
    pub cancellable: bool,
}

impl SlotView {
    /// The policy to which a rollback would return, once no activation is scheduled.
    pub fn rollback_target(&self) -> Option<&PolicyView> {
        self.previous.as_ref().filter(|_| !self.rolled_back)
    }

    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl PolicyView {
    /// Whether its component is one that a release has shipped under this name. The policy's own name proves nothing,
    /// unless a super of a later release vouches for the component.
    pub fn is_builtin(&self, name: &str) -> bool {
        self.component.known().is_some_and(|component| builtin::is_any_version(name, &component))
            || self.builtin && self.name.as_deref() == Some(name)
    }
}
