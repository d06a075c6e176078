//! Conditional requests. Reads return a tag (`ETag`); a change with `If-Match` applies only if the tag is still
//! current.
//!
//! The tag is part of the command and is checked when the command is applied, so no other change can happen in between.
//! A tag covers values that operators change, but not values that change in every round: see `kernel::operator::tags`. So a read
//! returns 304 (not modified) only if the tag covers the complete response.

use api::problem::{Code, Problem};
use axum::extract::{FromRequestParts, MatchedPath, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use kernel::base::id::{Digest, LogIndex};
use kernel::machine::command::Operation;
use serde::Serialize;

use super::App;
use super::access::OperatorAuth;
use super::idempotency::IdempotencyKey;
use super::response::ReadResponse;

/// Routes whose changes support `If-Match`.
const IF_MATCH_ROUTES: [&str; 11] = [
    "/v1/settings",
    "/v1/nodes/{node}/class",
    "/v1/policies/{slot}/accept",
    "/v1/policies/{slot}/activate",
    "/v1/policies/{slot}/rollback",
    "/v1/policies/{slot}/shadow",
    "/v1/cluster/members",
    "/v1/cluster/members/{node}",
    "/v1/cluster/members/{node}/promote",
    "/v1/validators",
    "/v1/validators/{node}",
];

/// The value of a tag in headers, including the quotes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tag(String);

impl From<Digest> for Tag {
    fn from(digest: Digest) -> Self {
        Self(format!("\"{digest}\""))
    }
}

impl From<LogIndex> for Tag {
    fn from(index: LogIndex) -> Self {
        Self(format!("\"{index}\""))
    }
}

impl Tag {
    /// The value for the header `ETag`.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The error for a change that is based on an outdated read.
    pub fn changed_problem(self, resource: &str) -> Problem {
        Problem::changed(self.0, resource)
    }
}

/// The response to a read, with its tag.
#[derive(Clone, Debug)]
pub struct Tagged<T> {
    read: ReadResponse<T>,
    tag: Option<Tag>,
    unchanged: bool,
}

impl<T> Tagged<T> {
    /// A response that the tag covers completely. It is empty with status 304 if the client has the same tag.
    pub fn cacheable(read: ReadResponse<(impl Into<Tag>, T)>, known: &IfNoneMatch) -> Self {
        let (tag, read) = read.split();
        let tag = tag.into();
        let unchanged = known.has(&tag);
        Self { read, tag: Some(tag), unchanged }
    }

    /// A response with values that the tag does not cover. It is always sent completely.
    pub fn uncached(read: ReadResponse<(Option<impl Into<Tag>>, T)>) -> Self {
        let (tag, read) = read.split();
        Self { read, tag: tag.map(Into::into), unchanged: false }
    }
}

impl<T: Serialize> IntoResponse for Tagged<T> {
    fn into_response(self) -> Response {
        let mut response = self.read.into_response();
        if self.unchanged {
            let (mut parts, _) = response.into_parts();
            parts.status = StatusCode::NOT_MODIFIED;
            parts.headers.remove(header::CONTENT_TYPE);
            parts.headers.remove(header::CONTENT_LENGTH);
            response = Response::from_parts(parts, axum::body::Body::empty());
        }
        if let Some(value) = self.tag.and_then(|tag| HeaderValue::from_str(&tag.0).ok()) {
            response.headers_mut().insert(header::ETAG, value);
        }
        response
    }
}

/// The tags in a header. A list and a repeated header are the same.
///
/// `W/"a"` matches `"a"`: proxies write this weak form when they compress a response. RFC 9110 would ignore it in
/// `If-Match`, because the bytes of the response can differ. But the tags of this API cover values, not bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
enum TagList {
    /// `*`: any tag.
    Any,
    /// These tags, without quotes.
    Of(Vec<String>),
}

impl TagList {
    /// Reads a header; `None` if the request does not have it.
    fn read(headers: &HeaderMap, name: &HeaderName) -> Result<Option<Self>, Problem> {
        let mut tags = Vec::new();
        for value in headers.get_all(name) {
            let text =
                value.to_str().map_err(|_| Problem::new(Code::BadIfMatch, format!("{name} is not plain text")))?;
            tags.extend(text.split(',').map(str::trim).filter(|tag| !tag.is_empty()));
        }
        if tags.contains(&"*") {
            return Ok(Some(Self::Any));
        }
        if tags.is_empty() {
            let is_missing = !headers.contains_key(name);
            return if is_missing { Ok(None) } else { Err(Problem::new(Code::BadIfMatch, format!("{name} is empty"))) };
        }
        let tags = tags.into_iter().map(|tag| tag.strip_prefix("W/").unwrap_or(tag).trim_matches('"').to_owned());
        Ok(Some(Self::Of(tags.collect())))
    }
}

/// The tags that a client already has.
#[derive(Clone, Debug, Default)]
pub struct IfNoneMatch(Option<TagList>);

impl IfNoneMatch {
    /// Whether the client has the response with this tag.
    pub fn has(&self, tag: &Tag) -> bool {
        match &self.0 {
            None => false,
            Some(TagList::Any) => true,
            Some(TagList::Of(known)) => known.iter().any(|known| known == tag.0.trim_matches('"')),
        }
    }
}

impl FromRequestParts<App> for IfNoneMatch {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, _: &App) -> Result<Self, Problem> {
        TagList::read(&parts.headers, &header::IF_NONE_MATCH).map(Self)
    }
}

/// The tags on which a change depends: one of them must be current. Empty if the change applies in any case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IfMatch(Vec<String>);

impl IfMatch {
    /// The tag that must be current when an operation on the replicated state is applied.
    ///
    /// # Errors
    /// `no_leader`, only if the client sent several tags.
    pub async fn tag_for(&self, app: &App, operation: &Operation) -> Result<Option<Digest>, Problem> {
        // A tag in another format becomes a digest that never matches.
        let mut tags = self.0.iter().map(|tag| tag.parse().unwrap_or(Digest([0; 32])));
        let Some(first) = tags.next() else { return Ok(None) };
        let others: Vec<Digest> = tags.collect();
        if others.is_empty() {
            return Ok(Some(first));
        }
        // A command has one tag. So choose the current one if the client accepts it.
        let operation = operation.clone();
        let current = app.read(app.await_linearizable().await?, move |state| state.tag_for(&operation)).await?.body;
        Ok(Some(current.filter(|current| others.contains(current)).unwrap_or(first)))
    }

    /// The log index that must be current when the group of supers changes. `current` is the one that this super knows.
    pub fn log_index(&self, current: Option<LogIndex>) -> Option<LogIndex> {
        // A tag in another format becomes an index that never matches.
        let indexes: Vec<LogIndex> = self.0.iter().map(|tag| LogIndex(tag.parse().unwrap_or(u64::MAX))).collect();
        current.filter(|current| indexes.contains(current)).or_else(|| indexes.first().copied())
    }
}

impl FromRequestParts<App> for IfMatch {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, _: &App) -> Result<Self, Problem> {
        Ok(match TagList::read(&parts.headers, &header::IF_MATCH)? {
            // `*` matches any tag. These routes return their own error if the resource does not exist.
            None | Some(TagList::Any) => Self::default(),
            Some(TagList::Of(tags)) => Self(tags),
        })
    }
}

#[derive(Clone, Debug)]
pub struct ChangeAuthor {
    /// How the operator authenticated.
    pub operator: OperatorAuth,
    /// The tag that must be current.
    pub if_match: IfMatch,
    /// Digest of the idempotency key.
    pub key: Option<Digest>,
}

impl FromRequestParts<App> for ChangeAuthor {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let by = OperatorAuth::from_request_parts(parts, app).await?;
        let key = IdempotencyKey::read(&parts.headers)?.map(|key| key.digest());
        Ok(Self { operator: by, if_match: IfMatch::from_request_parts(parts, app).await?, key })
    }
}

/// Rejects `If-Match` on routes that would ignore it.
pub async fn reject_unused_if_match(request: Request, next: Next) -> Response {
    let route = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    let is_unused = !request.method().is_safe()
        && request.headers().contains_key(header::IF_MATCH)
        && route.is_some_and(|route| !IF_MATCH_ROUTES.contains(&route));
    if is_unused {
        return Problem::new(Code::BadIfMatch, "this route does not support If-Match").into_response();
    }
    next.run(request).await
}
