//! Conditional requests. Reads return a tag (`ETag`); a change with `If-Match` applies only if the tag is still
//! current.
//!
//! The tag is part of the command and is checked when the command is applied, so no other change can happen in between.
//! A tag covers values that operators change, but not values that change in every round: see `kernel::apply::tags`.
//! So a read returns 304 (not modified) only if the tag covers the complete response.
//!
//! All tags are weak (`W/"…"`), because they cover values and not bytes: responses with one tag can differ in their
//! compression, or in the number of the round.

use api::op;
use api::operation::Operation as _;
use api::problem::{Code, Problem};
use axum::extract::{FromRequestParts, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::Response;
use kernel::{Digest, LogIndex};
use utoipa::openapi::path::{Operation, ParameterBuilder, ParameterIn};
use utoipa::openapi::schema::{SchemaType, Type};
use utoipa::openapi::{ObjectBuilder, RefOr, Required};

use crate::body::omitted_body;

/// Routes whose changes support `If-Match`.
const IF_MATCH_ROUTES: [&str; 21] = [
    op::SetSettings::PATH,
    op::SetClass::PATH,
    op::SetLabels::PATH,
    op::ApproveEndpoint::PATH,
    op::Ban::PATH,
    op::LiftBans::PATH,
    op::AddMaintenance::PATH,
    op::LiftMaintenance::PATH,
    op::AdmitKey::PATH,
    op::RevokeOperator::PATH,
    op::SetPage::PATH,
    op::ActivateAll::PATH,
    op::AcceptPolicy::PATH,
    op::Activate::PATH,
    op::Rollback::PATH,
    op::SetShadow::PATH,
    op::AddSuper::PATH,
    op::RemoveSuper::PATH,
    op::PromoteSuper::PATH,
    op::AddValidator::PATH,
    op::RemoveValidator::PATH,
];

/// The text of a tag between its quotes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tag(String);

impl From<Digest> for Tag {
    fn from(digest: Digest) -> Self {
        Self(digest.to_string())
    }
}

impl From<LogIndex> for Tag {
    fn from(index: LogIndex) -> Self {
        Self(index.to_string())
    }
}

impl Tag {
    /// The tag of a response that also depends on a value on which changes do not depend. `If-Match` ignores that part.
    pub fn with_variant(digest: Digest, variant: u64) -> Self {
        Self(format!("{digest}/{variant}"))
    }

    /// The digest in a tag that a client sent, without quotes.
    pub fn digest_in(text: &str) -> Option<Digest> {
        text.split_once('/').map_or(text, |(digest, _)| digest).parse().ok()
    }

    /// The value for the header `ETag`.
    fn header_text(&self) -> String {
        format!("W/\"{}\"", self.0)
    }

    /// Adds this tag to the response to a read. The response becomes a 304 if the client has the tag.
    pub fn respond(&self, known: &IfNoneMatch, mut response: Response) -> Response {
        let headers = response.headers_mut();
        if let Ok(value) = HeaderValue::try_from(self.header_text()) {
            headers.insert(header::ETAG, value);
        }
        // A 304 must repeat this header of its 200, but compression adds it only to a response with a large body.
        headers.append(header::VARY, header::ACCEPT_ENCODING.into());

        if known.has(self) {
            headers.remove(header::CONTENT_TYPE);
            headers.remove(header::CONTENT_LENGTH);
            *response.status_mut() = StatusCode::NOT_MODIFIED;
            *response.body_mut() = omitted_body();
        }
        response
    }

    /// The error for a change that is based on an outdated read.
    pub fn changed_problem(self, resource: &str) -> Problem {
        Problem::changed(self.header_text(), resource)
    }
}

/// The tags in a header. A list and a repeated header are the same.
///
/// `W/"a"` and `"a"` are the same tag. RFC 9110 would never match a weak tag in `If-Match`, because the bytes of the
/// response can differ. But a change in this API depends on values, not on bytes.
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

        let tags = tags.into_iter().map(|tag| tag.trim_start_matches("W/").trim_matches('"').to_owned());
        Ok(Some(Self::Of(tags.collect())))
    }
}

/// The tags that a client already has.
#[derive(Clone, Debug, Default)]
pub struct IfNoneMatch(Option<TagList>);

impl IfNoneMatch {
    /// Whether the client has the response with this tag.
    fn has(&self, tag: &Tag) -> bool {
        match &self.0 {
            None => false,
            Some(TagList::Any) => true,
            Some(TagList::Of(known)) => known.contains(&tag.0),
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
pub(crate) fn reject_unused_if_match(route: &str, request: &Request) -> Result<(), Problem> {
    let is_unused = !request.method().is_safe()
        && request.headers().contains_key(header::IF_MATCH)
        && !IF_MATCH_ROUTES.contains(&route);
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
