//! Admitted, expelled and replaced keys, and the owners of nodes, as JSON.

use std::borrow::Cow;

use kernel::NodeId;
use kernel::model::members::{KeyStatus, Member, Terms};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::paging::PageLinks;
use crate::typed::Typed;

/// What a new member gets with its invitation or admission.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TermsView {
    /// Its class; null if no follower is invited or admitted.
    pub class: Option<u32>,
    /// The key that owns its points; null if that is its own key.
    #[schema(value_type = Option<String>)]
    pub owner: Option<Typed<NodeId>>,
    /// Its approved endpoint; null if it gets none.
    pub endpoint: Option<String>,
    /// The name that checks of this endpoint send in the header `Host` and in TLS; null if there is none.
    pub server_name: Option<String>,
}

impl From<&Terms> for TermsView {
    fn from(terms: &Terms) -> Self {
        let endpoint = terms.endpoint.as_ref();
        Self {
            class: Some(terms.class),
            owner: terms.owner.map(Into::into),
            endpoint: endpoint.map(ToString::to_string),
            server_name: endpoint.and_then(|endpoint| endpoint.server_name()).map(Into::into),
        }
    }
}

/// A key that is admitted and has not joined yet, or that is refused permanently.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct KeyView {
    /// The public key, 64 hex digits.
    #[schema(value_type = String)]
    pub key: Typed<NodeId>,
    /// Display name of its member; null if there is none.
    pub name: Option<String>,
    /// `admitted`, `expelled` or `replaced`.
    pub status: Cow<'static, str>,
    /// When it was expelled or replaced, ms since 1970; otherwise null.
    pub time_ms: Option<u64>,
    /// Why it was expelled; otherwise null.
    pub reason: Option<String>,
    /// The key that replaced it; otherwise null.
    #[schema(value_type = Option<String>)]
    pub successor: Option<Typed<NodeId>>,
    /// The terms of an admitted key.
    #[serde(flatten)]
    pub terms: TermsView,
}

impl KeyView {
    /// The value of the field `status`.
    pub const fn status_name(status: &KeyStatus) -> &'static str {
        match status {
            KeyStatus::Admitted(_) => "admitted",
            KeyStatus::Expelled { .. } => "expelled",
            KeyStatus::Replaced { .. } => "replaced",
        }
    }
}

/// A page of keys.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Keys {
    /// The keys, in ascending order.
    pub keys: Vec<KeyView>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: PageLinks,
}

/// An earlier key of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FormerKey {
    /// The public key, 64 hex digits.
    #[schema(value_type = String)]
    pub key: Typed<NodeId>,
    /// When it was replaced, ms since 1970.
    pub replaced_ms: u64,
}

impl FormerKey {
    /// The earlier keys of a member, oldest first.
    pub fn all_of(member: &Member) -> Vec<Self> {
        member.former_keys().iter().map(|(key, ms)| Self { key: key.into(), replaced_ms: *ms }).collect()
    }
}

/// The keys of a node, and its payout address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Ownership {
    /// The node's current key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The key that owns its points; null if that is its own key.
    #[schema(value_type = Option<String>)]
    pub owner: Option<Typed<NodeId>>,
    /// The address to which its points are paid out; null if it has none.
    pub payout_address: Option<String>,
    /// The key that replaces `node` at the next settlement; null if there is none.
    #[schema(value_type = Option<String>)]
    pub next_key: Option<Typed<NodeId>>,
    /// Its last 16 earlier keys, oldest first.
    pub former_keys: Vec<FormerKey>,
}

/// The terms under which a key may join.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AdmitBody {
    /// The class of a new member; the default is 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<u32>,
    /// The key that owns the points of a new member, 64 hex digits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub owner: Option<Typed<NodeId>>,
    /// The approved endpoint of a new member, `HOST:PORT` or `HOST:PORT/PATH`. It needs the role `admin`.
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

/// The reason for an expulsion.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ExpelBody {
    /// Reason for the change log and the node's owner, at most 200 characters.
    pub reason: String,
}
