//! Compresses responses with gzip, for clients that accept it.

use axum::extract::Request;
use axum::http::{Extensions, HeaderMap, HeaderValue, StatusCode, Version, header};
use tower_http::CompressionLevel;
use tower_http::compression::CompressionLayer;
use tower_http::compression::predicate::{Predicate, SizeAbove};

/// Smaller responses fit into one packet, so compression would gain nothing.
const MIN_BYTES: u64 = 1_024;

/// Compresses large texts. The fastest level saves nearly as much as the best one, and pings need the CPU too.
pub fn layer() -> CompressionLayer<impl Predicate> {
    let predicate = SizeAbove::new(MIN_BYTES).and(is_compressible);
    CompressionLayer::new().quality(CompressionLevel::Fastest).compress_when(predicate)
}

/// Whether the content is text that is complete. Compression would delay the events of a stream, and gains little for
/// other content.
fn is_compressible(_: StatusCode, _: Version, headers: &HeaderMap, _: &Extensions) -> bool {
    let kinds = [
        "application/json",
        "application/problem+json",
        "application/openmetrics-text",
        "text/plain",
        "text/html",
        "text/css",
        "text/javascript",
    ];

    let content_type = headers.get(header::CONTENT_TYPE).map(HeaderValue::as_bytes).unwrap_or_default();
    kinds.iter().any(|kind| content_type.starts_with(kind.as_bytes()))
}

/// Prepares a request for [`layer`].
pub fn adapt_request(request: &mut Request) {
    // The layer answers 406 if the client accepts no available encoding. After a change, that would be misleading.
    if !request.method().is_safe() {
        request.headers_mut().remove(header::ACCEPT_ENCODING);
    }
}
