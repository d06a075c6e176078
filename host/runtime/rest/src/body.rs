//! Prepares the body of a response for sending.

use std::convert::Infallible;

use api::problem::{Code, Problem};
use axum::body::{Body, Bytes, HttpBody as _};
use axum::http::{HeaderValue, header};
use axum::response::Response;
use net::listen::bodies::hold;
use net::share::Share;

use crate::App;
use crate::capacity::SMALL_BYTES;
use crate::compression::{self, CompressedOnce};
use crate::requester::Requester;

/// An empty body for a 304 or a response to HEAD. For a body of known size, a router would add `Content-Length: 0`,
/// which is not the length of the full response.
pub(crate) fn omitted_body() -> Body {
    Body::from_stream(futures_util::stream::empty::<Result<Bytes, Infallible>>())
}

/// Counts the memory of a large response until it is sent, and compresses a text. Streams have limits of their own.
pub(crate) async fn prepare_body(app: &App, response: Response, wants_gzip: bool) -> Result<Response, Problem> {
    if response.body().size_hint().exact().is_none_or(|bytes| bytes < compression::MIN_BYTES as u64) {
        return Ok(response);
    }
    let (mut head, body) = response.into_parts();
    let mut bytes = axum::body::to_bytes(body, usize::MAX).await.map_err(|_| Problem::of(Code::Internal))?;

    let is_large = bytes.len() > SMALL_BYTES;
    let share = is_large.then(|| take_unsent(app, bytes.len())).transpose()?;

    if compression::is_text(&head.headers) {
        if !head.headers.get_all(header::VARY).iter().any(|name| name == header::ACCEPT_ENCODING.as_str()) {
            head.headers.append(header::VARY, header::ACCEPT_ENCODING.into());
        }
        let stored = head.extensions.remove::<CompressedOnce>().unwrap_or_default();
        if wants_gzip && let Some(compressed) = stored.get(app, bytes.clone()).await? {
            bytes = compressed;
            head.headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            head.headers.remove(header::CONTENT_LENGTH);
        }
    }

    if let Some(share) = share {
        bytes = hold(bytes, share);
    }
    Ok(Response::from_parts(head, bytes.into()))
}

fn take_unsent(app: &App, bytes: usize) -> Result<Share, Problem> {
    Requester::current().take(&app.capacity.unsent, bytes).ok_or_else(|| {
        Problem::new(Code::Busy, "clients have not yet read earlier responses")
            .hint("read those responses or close their connections")
    })
}
