//! The group of supers as JSON.

use std::borrow::Cow;

use kernel::model::access::{Permit, TrustedRole};
use kernel::{Digest, NodeId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::TermsView;
use crate::typed::Typed;

/// A super of the group. Fields that only the leader knows are null when another super answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberView {
    /// The super's public key, 64 hex digits.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if the super has none.
    pub name: Option<String>,
    /// gRPC address, `host:port`.
    pub address: String,
    /// Replica number. A super that lost its disk returns with a new one.
    pub replica: u64,
    /// Seat number, 0 to 7; null for a learner.
    pub seat: Option<u8>,
    /// `voter` or `learner`.
    pub state: Cow<'static, str>,
    /// Whether this super is the leader; null if no leader is known.
    pub leader: Option<bool>,
    /// Number of log entries that it has not received yet.
    pub lag: Option<u64>,
    /// Whether it answered the leader recently.
    pub reachable: Option<bool>,
    /// Time since its last answer to the leader, ms; without a leader, since its last message to this super.
    pub silent_ms: Option<u64>,
    /// Why it cannot participate in the group; null if no problem is known.
    pub problem: Option<String>,
    /// Why the leader's last snapshot did not reach it; null unless the leader waits to send the next one.
    pub snapshot_failure: Option<String>,
    /// Whether it takes part in rounds. It does not after a start, while it compiles the active policies; other supers see
    /// that with the next round. Null for a learner.
    pub in_rounds: Option<bool>,
}

/// The group of supers.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Members {
    /// The supers, ordered by replica number.
    pub members: Vec<MemberView>,
}

/// A completed change of the group.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MemberChanged {
    /// Public key of the super.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Its replica number.
    pub replica: u64,
    /// Number of voters that can fail while the group still works; null if it is not known yet.
    pub failure_tolerance: Option<u64>,
}

/// The permission for one super or validator to join, or an invitation for followers.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct PermitView {
    /// SHA-256 of the secret in the join token.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
    /// `super`, `validator` or `follower`.
    #[schema(value_type = String)]
    pub role: Typed<TrustedRole>,
    /// The end of its validity, ms since 1970.
    pub expires_ms: u64,
    /// Public key of the node that used it last; null if it is unused.
    #[schema(value_type = Option<String>)]
    pub used_by: Option<Typed<NodeId>>,
    /// Number of keys that an invitation admits; null for other roles than `follower`.
    pub uses: Option<u32>,
    /// Number of keys that have joined with an invitation; null for other roles than `follower`.
    pub used: Option<u32>,
    /// The named operator with whose token it ends; null if there is none, as for every invitation.
    pub creator: Option<String>,
    /// The terms of an invitation.
    #[serde(flatten)]
    pub terms: TermsView,
}

impl From<&Permit> for PermitView {
    fn from(permit: &Permit) -> Self {
        let invitation = permit.invitation.as_ref();
        Self {
            digest: permit.digest.into(),
            role: permit.role.into(),
            expires_ms: permit.expires_ms,
            used_by: permit.used_by.map(Into::into),
            uses: invitation.map(|invitation| invitation.uses),
            used: invitation.map(|invitation| invitation.used),
            creator: permit.creator.clone(),
            terms: invitation.map(|invitation| (&invitation.terms).into()).unwrap_or_default(),
        }
    }
}

/// All permits that have not expired, at most 100 and as many invitations.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Permits {
    /// The permits, the oldest first.
    pub permits: Vec<PermitView>,
}
