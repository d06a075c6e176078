//! Reads that return a tag, and changes that depend on one. [`rest::tag`] explains tags.

use api::problem::{Code, Problem};
use axum::extract::FromRequestParts;
use axum::http::header;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use kernel::{Digest, LogIndex, NodeId, Operate, Operation};
use rest::access::OperatorAuth;
use rest::idempotency::IdempotencyKey;
use rest::repeats::RepeatMark;
use rest::signature::Sends;
use rest::tag::{IfNoneMatch, Tag, TagList};

use crate::App;
use crate::response::ReadResponse;

/// The response to a read, with its tag.
#[derive(Clone, Debug)]
pub struct Tagged<T> {
    read: ReadResponse<T>,
    tag: Option<Tag>,
    /// The tags that the client has already.
    known: IfNoneMatch,
}

impl<Answer> Sends<Answer> for Tagged<Answer> {}

impl<T> Tagged<T> {
    /// A response that the tag covers completely. It is empty with status 304 if the client has the same tag.
    pub fn cacheable(read: ReadResponse<(impl Into<Tag>, T)>, known: &IfNoneMatch) -> Self {
        let (tag, read) = read.split();
        Self { read, tag: Some(tag.into()), known: known.clone() }
    }

    /// A response with values that the tag does not cover. It is always sent completely.
    pub fn uncached(read: ReadResponse<(Option<impl Into<Tag>>, T)>) -> Self {
        let (tag, read) = read.split();
        Self { read, tag: tag.map(Into::into), known: IfNoneMatch::default() }
    }
}

impl<T> IntoResponse for Tagged<T>
where
    ReadResponse<T>: IntoResponse,
{
    fn into_response(self) -> Response {
        let response = self.read.into_response();
        match self.tag {
            Some(tag) => tag.respond(&self.known, response),
            None => response,
        }
    }
}

/// The tags on which a change depends: one of them must be current. Empty if the change applies in any case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IfMatch(Vec<String>);

impl IfMatch {
    /// Makes the change depend on this tag, unless the client has named its own.
    pub fn set_if_empty(&mut self, tag: Digest) {
        if self.0.is_empty() {
            self.0.push(tag.to_string());
        }
    }

    /// The tag that must be current when an operation on the replicated state is applied.
    ///
    /// # Errors
    /// `bad_if_match` if the operation accepts a tag only after an upgrade; `no_leader`, only if the client sent several tags.
    pub async fn tag_for(&self, app: &App, operation: &Operation) -> Result<Option<Digest>, Problem> {
        // A tag in another format becomes a digest that never matches.
        let mut tags = self.0.iter().map(|tag| Tag::digest_in(tag).unwrap_or(Digest([0; 32])));
        let Some(first) = tags.next() else { return Ok(None) };

        let target = operation.properties().target;
        if target.is_some_and(|target| !app.part.group.read(|state| state.accepts_tag(target))) {
            let detail = "this change supports If-Match only after all supers are upgraded";
            return Err(Problem::new(Code::BadIfMatch, detail).hint("send it without that header"));
        }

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

/// The operator who requests a change, with the conditions of the request and what identifies a repeat of it.
#[derive(Clone, Debug)]
pub struct ChangeAuthor {
    /// How the operator authenticated.
    pub operator: OperatorAuth,
    /// The tag that must be current.
    pub if_match: IfMatch,
    /// Digest of the idempotency key.
    pub key: Option<Digest>,
    /// The digest by which a repeat is recognised; `None` = that of the operation and its reason.
    pub request: Option<Digest>,
    /// The nodes that must be members.
    pub members: Vec<NodeId>,
    /// Marks the response if the request turns out to be a repeat.
    pub repeat: RepeatMark,
}

impl ChangeAuthor {
    pub fn about_members(self, members: Vec<NodeId>) -> Self {
        Self { members, ..self }
    }

    /// This operator's decision at a time, ms since 1970.
    pub fn decide(&self, operation: Operation, reason: String, now_ms: u64) -> Operate {
        Operate { by: self.operator.method(), reason, now_ms, operation, author: Some(self.operator.author()) }
    }
}

impl FromRequestParts<App> for ChangeAuthor {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let by = OperatorAuth::from_request_parts(parts, app).await?;
        let key = IdempotencyKey::read(&parts.headers)?.map(|key| by.key_digest(&key));
        let if_match = IfMatch::from_request_parts(parts, app).await?;
        let repeat = RepeatMark::of(&parts.extensions);
        Ok(Self { operator: by, if_match, key, request: None, members: Vec::new(), repeat })
    }
}
