//! Parsing of client input: size-limited bodies, queries and ids.

use std::error::Error as _;
use std::str::FromStr;

use api::problem::{Code, Problem};
use axum::body::Bytes;
use axum::extract::{FromRequest, FromRequestParts, Query, Request};
use axum::http::header;
use axum::http::request::Parts;
use config::json_input;
use http_body_util::BodyExt as _;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use utoipa::{IntoParams, ToSchema};

/// Response header with the freshness of a read.
pub const READ_HEADER: &str = "pingward-read";
/// Response header with one note about a file.
pub const NOTE_HEADER: &str = "pingward-note";
/// The response header with the state of the pool, which only the default format has in its body.
pub const POOL_HEADER: &str = "pingward-pool";
/// Maximum bytes of a body: an envelope with the largest record, in base64.
pub const BODY_BYTES: usize = 96 << 10;
/// Maximum bytes of a compensation: 10,000 lines with key, points, round and reason. A list of members whose bans are
/// lifted has the same limit.
pub const COMPENSATION_BYTES: usize = 4 << 20;

/// A JSON body of at most `LIMIT` bytes, in UTF-8 or UTF-16. An empty body counts as `{}`. The content type is ignored,
/// because only JSON is accepted.
#[derive(Clone, Debug)]
pub struct JsonBody<T, const LIMIT: usize = BODY_BYTES>(pub T);

impl<S: Sync, T: DeserializeOwned, const LIMIT: usize> FromRequest<S> for JsonBody<T, LIMIT> {
    type Rejection = Problem;
    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        let bytes = body(request, LIMIT).await?;
        json_input::parse_object(&bytes).map(Self).map_err(json_problem)
    }
}

pub(crate) fn json_problem(error: json_input::JsonInputError) -> Problem {
    Problem { hint: error.hint.map(Into::into), ..Problem::new(Code::BadJson, error.message) }
}

/// Reads a JSON object, such as an envelope or its payload.
pub fn parse_object<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    json_input::parse_object(bytes).map_err(|error| error.to_string())
}

/// Reads the complete body of a request, of at most `limit` bytes. [`serve`](crate::serve) ends a request whose
/// body stalls.
pub async fn body(request: Request, limit: usize) -> Result<Bytes, Problem> {
    let too_large = || {
        Problem::new(Code::BodyTooLarge, format!("this route accepts at most {limit} bytes"))
            .with("limit_bytes", u64::try_from(limit).unwrap_or(u64::MAX))
    };
    let content_length = request.headers().get(header::CONTENT_LENGTH).and_then(|value| value.to_str().ok());
    if content_length.and_then(|text| text.parse::<u64>().ok()).is_some_and(|bytes| bytes > limit as u64) {
        return Err(too_large());
    }

    let mut body = request.into_body();
    // Each piece is copied, because even a single byte would keep a whole buffer of the connection in memory.
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        let piece = frame.map_err(|_| Problem::of(Code::BodyTruncated))?.into_data().unwrap_or_default();
        if piece.len() > limit - bytes.len() {
            return Err(too_large());
        }
        bytes.extend_from_slice(&piece);
    }
    Ok(bytes.into())
}

/// The parameters of a query. [`crate::parameters`] has refused the unknown ones.
#[derive(Clone, Debug)]
pub struct QueryParams<T>(pub T);

impl<S: Sync, T: DeserializeOwned> FromRequestParts<S> for QueryParams<T> {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let query = Query::<T>::try_from_uri(&parts.uri);
        query.map(|Query(params)| Self(params)).map_err(|error| {
            Problem::new(Code::BadQuery, error.source().map_or_else(|| error.body_text(), ToString::to_string))
        })
    }
}

/// How fresh the data of a read must be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ReadLevel {
    /// The state that this super has applied. Available without a leader, but may be outdated.
    Local,
    /// Not older than any earlier response of any super.
    #[default]
    Linearizable,
}

/// Parameters of a read.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ReadQuery {
    /// How fresh the data must be; the default is `linearizable`. The response header `Pingward-Read` has the level
    /// used and the applied log index.
    pub read: Option<ReadLevel>,
}

impl ReadQuery {
    /// The requested freshness.
    pub fn level(&self) -> ReadLevel {
        self.read.unwrap_or_default()
    }
}

/// Parses an id in a text field.
pub fn parse_id<T: FromStr<Err = kernel::ParseIdError>>(field: &str, text: &str) -> Result<T, Problem> {
    text.parse().map_err(|error| Problem::new(Code::BadJson, format!("{field}: {error}")))
}
