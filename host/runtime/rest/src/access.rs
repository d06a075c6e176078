//! Who sent a request, and what it may do.
//!
//! An operator uses the admin socket, the node's admin token, or a named token that the supers know by its digest.
//! Tokens are compared by their digests, so that the response time reveals nothing about them. Each operation declares a
//! [`Right`](api::operation::Right), and the [`guard`] checks it. A handler takes [`Caller`] or [`OperatorAuth`] only if
//! it needs to know who is asking.
//!
//! The key of a node, owner or author signs a [`KeyToken`]. It has no role, and opens only the routes with the right `Own`.

mod admin_token;
mod cross_site;
pub(crate) mod guard;
pub(crate) mod token_headers;
pub(crate) mod whoami;

use std::convert::Infallible;

use api::action::ActionKind;
use api::key_token::{self, KeyToken, Scope};
use api::operation::Operation as _;
use api::problem::{Code, Problem};
use api::{hint, op};
use axum::extract::{FromRequestParts, MatchedPath};
use axum::http::HeaderMap;
use axum::http::request::Parts;
use config::Role;
use kernel::base::format::format_duration;
use kernel::model::access::{NamedOperator, OperatorRole};
use kernel::{AuthMethod, Author, Digest, NodeId, State};

use crate::App;
use crate::directory::known_directory;
use crate::idempotency::IdempotencyKey;
use crate::input::ReadLevel;
use token_headers::read_token;

pub use admin_token::{AdminAuth, TokenError, generate_token};
pub use cross_site::reject_cross_site;
pub use token_headers::TOKEN_HEADER;

/// The routes that never ask the leader, so that operators can watch and back up a super that has none.
const LOCAL_ROUTES: [&str; 5] =
    [op::Status::PATH, op::Events::PATH, op::Profile::PATH, op::Metrics::PATH, op::BackupRecords::PATH];

/// An operator, and how it authenticated. As an extractor, it rejects all other clients.
#[derive(Clone, Debug)]
pub enum OperatorAuth {
    Socket,
    /// The digest of the node's admin token.
    AdminToken(Digest),
    Named(NamedOperator),
}

impl OperatorAuth {
    /// The value of `by` in commands and in the change log.
    pub const fn method(&self) -> AuthMethod {
        match self {
            Self::Socket => AuthMethod::Socket,
            Self::AdminToken(_) | Self::Named(_) => AuthMethod::Token,
        }
    }

    pub fn role(&self) -> OperatorRole {
        self.named().map_or(OperatorRole::Admin, |operator| operator.role)
    }

    pub const fn named(&self) -> Option<&NamedOperator> {
        match self {
            Self::Named(operator) => Some(operator),
            Self::Socket | Self::AdminToken(_) => None,
        }
    }

    /// The author of this operator's commands. The leader adds the super.
    pub fn author(&self) -> Author {
        Author { operator: self.named().map(|operator| (operator.name.clone(), operator.digest)), via: None }
    }

    /// The digest by which the cluster stores an idempotency key of this operator. Each named token has keys of its
    /// own, so nobody can read another's answer or use up another's key.
    pub fn key_digest(&self, key: &IdempotencyKey) -> Digest {
        // No key contains the byte 0xff, so these digests differ from those of the admin token and the socket.
        let scoped = |operator: &NamedOperator| [&[0xff][..], &operator.digest.0, key.0.as_bytes()].concat();
        self.named().map_or_else(|| key.digest(), |operator| Digest::of(&scoped(operator)))
    }

    /// The operator who sent a request; `None` if it has no token.
    async fn of(app: &App, parts: &mut Parts) -> Result<Option<Self>, Problem> {
        if let Some(known) = parts.extensions.get::<Self>() {
            return Ok(Some(known.clone()));
        }

        let operator = match Self::by_token(app, &parts.headers, token_level(parts)).await {
            // The hint for reads names `read=local`, which does not help a change.
            Err(problem) if problem.code == Code::NoLeader && !parts.method.is_safe() => {
                Err(Problem::of(Code::NoLeader))
            }
            checked => checked,
        }?;

        if let Some(operator) = &operator {
            parts.extensions.insert(operator.clone());
        }
        Ok(operator)
    }

    pub(crate) async fn by_token(app: &App, headers: &HeaderMap, level: ReadLevel) -> Result<Option<Self>, Problem> {
        let Some(token) = read_token(headers)?.filter(|token| !token.starts_with(key_token::PREFIX)) else {
            return Ok(None);
        };
        Self::by_digest(app, Digest::of(token.as_bytes()), level).await.map(Some)
    }

    async fn by_digest(app: &App, digest: Digest, level: ReadLevel) -> Result<Self, Problem> {
        if app.admin.digest() == Some(digest) {
            return Ok(Self::AdminToken(digest));
        }
        match app.context.part.clone().find_operator(app, digest, level).await? {
            Some((operator, now_ms)) if operator.is_expired(now_ms) => Err(expired_token(&operator, now_ms)),
            Some((operator, _)) => Ok(Self::Named(operator)),
            None => Err(unknown_token(app)),
        }
    }
}

impl<S: AsRef<App> + Sync> FromRequestParts<S> for OperatorAuth {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &S) -> Result<Self, Problem> {
        Self::of(app.as_ref(), parts).await?.ok_or_else(|| Problem::of(Code::NoToken))
    }
}

/// The client of a request. As an extractor, it checks a token even if the route needs none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Caller {
    /// `None` for a client that is no operator.
    pub role: Option<OperatorRole>,
    /// The key that has signed the token, and the token's end in ms since 1970.
    key_token: Option<(NodeId, u64)>,
}

impl Caller {
    /// Whether the client has a role, and so may read everything.
    pub const fn is_operator(self) -> bool {
        self.role.is_some()
    }

    /// The key that has signed the client's token.
    pub fn key(self) -> Option<NodeId> {
        self.key_token.map(|(key, _)| key)
    }

    /// The key about which alone the client may read; `None` if it may read about all.
    pub fn only_about(self, app: &App) -> Option<NodeId> {
        self.key().filter(|_| !app.context.public_reads)
    }

    /// Whether the client may see the current payout address of a member.
    pub fn sees_payout_address(self, node: &NodeId, state: &State) -> bool {
        !state.hides_payout_addresses() || self.is_operator() || self.owns(node, state)
    }

    /// Whether the client may see the readings and the `data` of a member. They are inputs of policies, which
    /// `rest.public_inputs` can give to everyone.
    pub fn sees_readings(self, node: &NodeId, public_inputs: bool, state: &State) -> bool {
        public_inputs || self.is_operator() || self.owns(node, state)
    }

    /// Whether the client has the key of a member, or of its owner.
    fn owns(self, node: &NodeId, state: &State) -> bool {
        self.key().zip(state.members.get(node)).is_some_and(|(key, member)| member.belongs_to(node, key))
    }

    async fn of(app: &App, parts: &mut Parts) -> Result<Self, Problem> {
        if let Some(known) = parts.extensions.get::<Self>() {
            return Ok(*known);
        }

        let role = OperatorAuth::of(app, parts).await?.map(|operator| operator.role());
        let key_token = match role {
            Some(_) => None,
            None => verify_key_token(app, parts).await?.map(|token| (token.key, token.expires_ms)),
        };

        parts.extensions.insert(Self { role, key_token });
        Ok(Self { role, key_token })
    }
}

impl<S: AsRef<App> + Sync> FromRequestParts<S> for Caller {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &S) -> Result<Self, Problem> {
        Self::of(app.as_ref(), parts).await
    }
}

/// [`Caller::only_about`] as an extractor. It ignores the token if reads are public, because an operator's token for the
/// supers must not make a public read fail on another node.
#[derive(Clone, Copy, Debug)]
pub struct OnlyAbout(pub Option<NodeId>);

impl<S: AsRef<App> + Sync> FromRequestParts<S> for OnlyAbout {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &S) -> Result<Self, Problem> {
        let app: &App = app.as_ref();
        if app.context.public_reads {
            return Ok(Self(None));
        }

        Ok(Self(Caller::of(app, parts).await?.only_about(app)))
    }
}

/// [`App::shows_addresses`] as an extractor. It asks for the [`KnownOperator`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Addresses {
    Shown,
    Hidden,
}

impl<S: AsRef<App> + Sync> FromRequestParts<S> for Addresses {
    type Rejection = Infallible;
    async fn from_request_parts(parts: &mut Parts, app: &S) -> Result<Self, Infallible> {
        let Ok(KnownOperator(operator)) = KnownOperator::from_request_parts(parts, app).await;
        let role = operator.map(|operator| operator.role());
        Ok(if app.as_ref().shows_addresses(Caller { role, key_token: None }) { Self::Shown } else { Self::Hidden })
    }
}

/// The operator who sent a request, if any. A token that this node does not know counts as none, for the same reason as
/// with [`OnlyAbout`].
#[derive(Clone, Debug)]
pub struct KnownOperator(pub Option<OperatorAuth>);

impl<S: AsRef<App> + Sync> FromRequestParts<S> for KnownOperator {
    type Rejection = Infallible;
    async fn from_request_parts(parts: &mut Parts, app: &S) -> Result<Self, Infallible> {
        Ok(Self(OperatorAuth::of(app.as_ref(), parts).await.ok().flatten()))
    }
}

/// How fresh the state must be against which a request's token is checked: as fresh as the state that it reads.
fn token_level(parts: &Parts) -> ReadLevel {
    let asks_for_local = parts.uri.query().is_some_and(|query| query.split('&').any(|pair| pair == "read=local"));
    let is_local_route =
        parts.extensions.get::<MatchedPath>().is_some_and(|path| LOCAL_ROUTES.contains(&path.as_str()));
    if parts.method.is_safe() && (asks_for_local || is_local_route) {
        ReadLevel::Local
    } else {
        ReadLevel::Linearizable
    }
}

fn needed_scope(parts: &Parts) -> Scope {
    match parts.extensions.get::<MatchedPath>().map(MatchedPath::as_str) {
        Some(op::Records::PATH | op::Record::PATH | op::Directory::PATH | op::ValidatorKeys::PATH) => Scope::Records,
        _ => Scope::Everything,
    }
}

async fn verify_key_token(app: &App, parts: &Parts) -> Result<Option<KeyToken>, Problem> {
    let Some(token) = read_token(&parts.headers)? else { return Ok(None) };
    let Some(now_ms) = app.context.part.now_ms() else {
        return Err(Problem::new(Code::BadToken, "this node accepts no key tokens").hint("ask a super of the cluster"));
    };

    let directory = known_directory(app).await?;
    KeyToken::verify(token, &directory.cluster, needed_scope(parts), now_ms).map(Some)
}

/// Only the holder of the token gets this error, so it may name the operator.
fn expired_token(operator: &NamedOperator, now_ms: u64) -> Problem {
    let NamedOperator { name, role, expires_ms, .. } = operator;
    // In whole seconds, and at least one.
    let ago = format_duration(now_ms.saturating_sub(expires_ms.unwrap_or(now_ms)).max(1_000) / 1_000 * 1_000);
    Problem::new(Code::BadToken, format!("the token of {name} expired {ago} ago"))
        .hint(hint!["ask an admin for a new one: ", ActionKind::AddOperator.of([name.to_string(), role.to_string()])])
        .with("expires_ms", *expires_ms)
}

/// The cluster forgets a revoked token, so this error cannot tell it from a wrong one.
fn unknown_token(app: &App) -> Problem {
    let (detail, hint) = match (app.context.role == Role::Super, app.admin.digest().is_some()) {
        (true, true) => (
            "the token is wrong or was revoked",
            hint![
                "use a token from ",
                ActionKind::AddOperator,
                ", or the content of data_dir/admin.token of this super"
            ],
        ),
        (true, false) => (
            "the token is wrong or was revoked; this super accepts no admin token",
            hint!["use a token from ", ActionKind::AddOperator, ", or the socket data_dir/admin.sock"],
        ),
        (false, true) => (
            "the token differs from the admin token of this node",
            "use the content of data_dir/admin.token of this node; only supers accept the tokens of named operators"
                .into(),
        ),
        (false, false) => (
            "this node accepts no admin token",
            "use the socket data_dir/admin.sock; only supers accept the tokens of named operators".into(),
        ),
    };

    Problem::new(Code::BadToken, detail).hint(hint)
}
