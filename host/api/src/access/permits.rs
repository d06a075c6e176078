//! The permits in join tokens.

use kernel::model::access::{Permit, TrustedRole};
use kernel::{Digest, NodeId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::members::TermsView;
use crate::typed::Typed;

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

/// A role that needs a permit.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum PermitRole {
    /// A super.
    Super,
    /// A validator.
    Validator,
    /// A follower: the permit is an invitation.
    Follower,
}

/// A new permit.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IssuePermit {
    /// SHA-256 of a new random secret.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
    /// The role that the node gets.
    pub role: PermitRole,
    /// How long the permit is valid, ms; at most 30 days.
    pub valid_ms: u64,
    /// Number of keys that an invitation admits; the default is 1. Only for `follower`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    pub uses: Option<u32>,
    /// The class of a new member; the default is 0. Only for `follower`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<u32>,
    /// The key that owns the points of a new member, 64 hex digits. Only for `follower`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub owner: Option<Typed<NodeId>>,
    /// The approved endpoint of a new member, `HOST:PORT` or `HOST:PORT/PATH`. It needs the role `admin`. Only for
    /// `follower`, with one use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// With `endpoint`: the name for the header `Host` and for TLS; the default is the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Accept an `endpoint` that seems to contain a key. It becomes public.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub declare_public: bool,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// A permit to revoke.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RevokePermit {
    /// SHA-256 of its secret, as in the list of permits.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}
