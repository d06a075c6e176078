//! Conditional requests. Reads return a tag (`ETag`); a change with `If-Match` applies only if the tag is still
//! current.
//!
//! The tag is part of the command and is checked when the command is applied, so no other change can happen in between.
//! A tag covers values that operators change, but not values that change in every round: see `kernel::operator::tags`.
//! So a read returns 304 (not modified) only if the tag covers the complete response.

use api::problem::{Code, Problem};
use axum::extract::{FromRequestParts, MatchedPath, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, header};
use kernel::{Digest, LogIndex};
use utoipa::openapi::path::{Operation, ParameterBuilder, ParameterIn};
use utoipa::openapi::schema::{SchemaType, Type};
use utoipa::openapi::{ObjectBuilder, RefOr, Required};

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
    /// The tag of a response that also depends on a value on which changes do not depend. `If-Match` ignores that part.
    pub fn with_variant(digest: Digest, variant: u64) -> Self {
        Self(format!("\"{digest}/{variant}\""))
    }

    /// The digest in a tag that a client sent, without quotes.
    pub fn digest_in(text: &str) -> Option<Digest> {
        text.split_once('/').map_or(text, |(digest, _)| digest).parse().ok()
    }

    /// The value for the header `ETag`.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The error for a change that is based on an outdated read.
    pub fn changed_problem(self, resource: &str) -> Problem {
        Problem::changed(self.0, resource)
    }
}

/// The tags in a header. A list and a repeated header are the same.
///
/// `W/"a"` matches `"a"`: proxies write this weak form when they compress a response. RFC 9110 would ignore it in
/// `If-Match`, because the bytes of the response can differ. But the tags of this API cover values, not bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TagList {
    /// `*`: any tag.
    Any,
    /// These tags, without quotes.
    Of(Vec<String>),
}

impl TagList {
    /// Reads a header; `None` if the request does not have it.
    pub fn read(headers: &HeaderMap, name: &HeaderName) -> Result<Option<Self>, Problem> {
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

impl<S: Sync> FromRequestParts<S> for IfNoneMatch {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        TagList::read(&parts.headers, &header::IF_NONE_MATCH).map(Self)
    }
}

/// Rejects `If-Match` on routes that would ignore it.
pub(crate) fn reject_unused_if_match(request: &Request) -> Result<(), Problem> {
    let route = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    let is_unused = !request.method().is_safe()
        && request.headers().contains_key(header::IF_MATCH)
        && route.is_some_and(|route| !IF_MATCH_ROUTES.contains(&route));
    if is_unused {
        return Err(Problem::new(Code::BadIfMatch, "this route does not support If-Match"));
    }
    Ok(())
}

/// Adds `If-Match` to the description of a change, if its route supports that header.
pub(crate) fn describe_if_match(route: &str, change: &mut Operation) {
    if !IF_MATCH_ROUTES.contains(&route) {
        return;
    }
    let schema = ObjectBuilder::new().schema_type(SchemaType::Array(vec![Type::String, Type::Null])).build();
    let parameter = ParameterBuilder::new()
        .name("If-Match")
        .parameter_in(ParameterIn::Header)
        .required(Required::False)
        .description(Some("Tag of the read that the change is based on; an outdated tag gives 412 `changed`"))
        .schema(Some(schema))
        .build();
    change.parameters.get_or_insert_default().push(RefOr::T(parameter));
}
