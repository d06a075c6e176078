//! The responses of routes: `ReadResponse` adds a header with the freshness of its data, `ChangeResponse` a status.

use api::json::to_json_text;
use axum::body::Bytes;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use kernel::{LogIndex, State};
use rest::compression::CompressedOnce;
use rest::input::READ_HEADER;
use rest::signature::Sends;
use serde::Serialize;
use utoipa::ToSchema;

/// The freshness of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Freshness(&'static str);

impl Freshness {
    /// The state that this super has applied.
    pub const LOCAL: Self = Self("local");
    /// Not older than any earlier response of any super. Only `App::await_linearizable` may return this, because it
    /// waits until the state is fresh enough.
    pub(crate) const LINEARIZABLE: Self = Self("linearizable");

    /// Reads the state, and records its freshness and log index.
    pub fn read<T>(self, state: &State, read_state: impl FnOnce(&State) -> T) -> ReadResponse<T> {
        ReadResponse { freshness: self, applied: state.group.applied, body: read_state(state) }
    }

    /// Sets the freshness header of a response, such as `Pingward-Read: local; applied=42`.
    pub fn set_header(self, applied: LogIndex, response: &mut Response) {
        if let Ok(value) = HeaderValue::from_str(&format!("{}; applied={applied}", self.0)) {
            response.headers_mut().insert(READ_HEADER, value);
        }
    }
}

/// A result with its freshness and log index.
#[derive(Clone, Debug)]
pub struct ReadResponse<T> {
    /// How fresh the data is.
    pub freshness: Freshness,
    /// The last log index that was applied when the data was read.
    pub applied: LogIndex,
    /// The result.
    pub body: T,
}

impl<A, T> ReadResponse<(A, T)> {
    /// Separates a pair into its first value and a response with the second.
    pub fn split(self) -> (A, ReadResponse<T>) {
        let (first, body) = self.body;
        (first, ReadResponse { freshness: self.freshness, applied: self.applied, body })
    }
}

impl<T, E> ReadResponse<Result<T, E>> {
    /// Moves the result out of the response, like `Option::transpose`.
    pub fn transpose(self) -> Result<ReadResponse<T>, E> {
        let freshness = self.freshness;
        let applied = self.applied;
        self.body.map(|body| ReadResponse { freshness, applied, body })
    }
}

impl<T: Serialize> IntoResponse for ReadResponse<T> {
    fn into_response(self) -> Response {
        let mut response = Json(self.body).into_response();
        self.freshness.set_header(self.applied, &mut response);
        response
    }
}

/// A body that is serialised in advance, because that would take too long on the threads that serve requests.
/// Its clones share one compressed copy.
#[derive(Clone, Debug)]
pub struct Rendered {
    content_type: &'static str,
    pub bytes: Bytes,
    compressed: CompressedOnce,
}

impl Rendered {
    fn new(content_type: &'static str, text: String) -> Self {
        Self { content_type, bytes: text.into(), compressed: CompressedOnce::default() }
    }

    pub fn json(view: &impl Serialize) -> Self {
        Self::new("application/json", to_json_text(view))
    }

    pub fn svg(image: String) -> Self {
        Self::new("image/svg+xml", image)
    }

    pub fn text(text: String) -> Self {
        Self::new("text/plain; charset=utf-8", text)
    }
}

impl IntoResponse for ReadResponse<Rendered> {
    fn into_response(self) -> Response {
        let Rendered { content_type, bytes, compressed } = self.body;
        let mut response = ([(header::CONTENT_TYPE, content_type)], Extension(compressed), bytes).into_response();
        self.freshness.set_header(self.applied, &mut response);
        response
    }
}

/// The status and body of a completed change.
#[derive(Clone, Debug)]
pub struct ChangeResponse<T>(pub StatusCode, pub T);

impl<T: Serialize> IntoResponse for ChangeResponse<T> {
    fn into_response(self) -> Response {
        (self.0, Json(self.1)).into_response()
    }
}

impl<Answer: ToSchema> Sends<Answer> for ReadResponse<Answer> {}
impl<Answer> Sends<Answer> for ReadResponse<Rendered> {}
impl<Answer> Sends<Answer> for ChangeResponse<Answer> {}
