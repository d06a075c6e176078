//! Marks the end of a response for a client that asks for it.
//!
//! Over HTTP/1.0, which nginx uses by default, a stream ends with its connection. Such a proxy reports a broken
//! connection to its client as a normal end. Only a mark within the body passes every proxy.

use axum::body::{Body, Bytes};
use axum::http::{HeaderName, HeaderValue, Method, Request, StatusCode, header};
use axum::response::Response;
use futures_util::stream::{self, StreamExt as _};

/// In a request, this header asks for the mark. In a response, it promises the mark.
pub const HEADER: HeaderName = HeaderName::from_static("pingward-end-mark");
/// The last bytes of a whole body. No text has the first byte, so a client need not hold back any text.
pub const MARK: &[u8] = b"\0pingward-end\n";

pub(crate) fn is_requested(request: &Request<Body>) -> bool {
    request.method() == Method::GET && request.headers().get(HEADER).is_some_and(|value| value == "true")
}

/// Appends the mark to a successful response, unless its body ends with an error.
pub(crate) fn append(mut response: Response) -> Response {
    if response.status() != StatusCode::OK {
        return response;
    }

    let headers = response.headers_mut();
    headers.insert(HEADER, HeaderValue::from_static("true"));
    headers.append(header::VARY, HEADER.into());
    let length = headers.remove(header::CONTENT_LENGTH);
    if let Some(length) = length.and_then(|value| value.to_str().ok()?.parse::<u64>().ok()) {
        headers.insert(header::CONTENT_LENGTH, (length + MARK.len() as u64).into());
    }

    response.map(|body| {
        Body::from_stream(
            stream::unfold(Some(body.into_data_stream()), |chunks| async {
                let mut chunks = chunks?;
                Some(match chunks.next().await {
                    Some(Ok(chunk)) => (Ok(chunk), Some(chunks)),
                    Some(Err(error)) => (Err(error), None),
                    None => (Ok(Bytes::from_static(MARK)), None),
                })
            })
            .fuse(),
        )
    })
}
