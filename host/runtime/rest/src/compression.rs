//! Compresses large texts with gzip, for clients that accept it.
//!
//! That takes up to tens of milliseconds, so it waits for its turn like a read. Streams are not compressed, because
//! their events would be delayed.

use std::io::Read as _;
use std::sync::{Arc, OnceLock};

use api::problem::{Code, Problem};
use axum::body::Bytes;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::Response;
use flate2::Compression;
use flate2::bufread::GzEncoder;

use crate::App;
use crate::capacity::SMALL_BYTES;

/// Smaller responses fit into one packet, so compression would gain nothing.
pub(crate) const MIN_BYTES: usize = 1_024;

const TEXT_TYPES: [&str; 6] =
    ["application/json", "application/openmetrics-text", "text/plain", "text/html", "text/css", "text/javascript"];

/// The compressed form of a body that many clients get. Store it beside the body, and add it to the extensions of each
/// response with that body. Clones share the form.
#[derive(Clone, Debug, Default)]
pub struct CompressedOnce(Arc<OnceLock<Bytes>>);

impl CompressedOnce {
    /// The compressed form of `text`, which is made at the first call; `None` if the client's turn does not come in
    /// time. The plain text is then a better answer than `busy`.
    pub(crate) async fn get(self, app: &App, text: Bytes) -> Result<Option<Bytes>, Problem> {
        if let Some(compressed) = self.0.get() {
            return Ok(Some(compressed.clone()));
        }

        let compress = move || match self.0.get() {
            // Another request has made it while this one waited.
            Some(compressed) => Ok(compressed.clone()),
            None => gzip(&text).map(|compressed| self.0.get_or_init(|| compressed).clone()),
        };
        match app.capacity.compression.run(app.capacity_timeout(), compress).await {
            Err(problem) if problem.code == Code::Busy => Ok(None),
            compressed => compressed?.map(Some),
        }
    }
}

/// Compresses a large text while its handler still has its turn. The response carries the result until it is sent.
///
/// # Errors
/// `internal` if the body cannot be read or compressed.
pub async fn compress_ahead(app: &App, response: Response) -> Result<Response, Problem> {
    let (mut head, body) = response.into_parts();
    let text = axum::body::to_bytes(body, usize::MAX).await.map_err(|_| Problem::of(Code::Internal))?;

    if text.len() > SMALL_BYTES {
        let compressed = CompressedOnce::default();
        head.extensions.insert(compressed.clone());
        compressed.get(app, text.clone()).await?;
    }
    Ok(Response::from_parts(head, text.into()))
}

/// The fastest level saves nearly as much as the best one.
fn gzip(text: &[u8]) -> Result<Bytes, Problem> {
    let mut compressed = Vec::new();
    GzEncoder::new(text, Compression::fast()).read_to_end(&mut compressed).map_err(|error| {
        tracing::error!(%error, "cannot compress a response");
        Problem::of(Code::Internal)
    })?;
    Ok(compressed.into())
}

/// Whether a response with these headers is text. Compression gains little for other content.
pub(crate) fn is_text(response: &HeaderMap) -> bool {
    let content_type = response.get(header::CONTENT_TYPE).map(HeaderValue::as_bytes).unwrap_or_default();
    TEXT_TYPES.iter().any(|kind| content_type.starts_with(kind.as_bytes()))
}

/// Whether a request accepts gzip (RFC 9110, section 12.5.3).
pub(crate) fn accepts_gzip(request: &HeaderMap) -> bool {
    let lists = request.get_all(header::ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    let codings: Vec<_> = lists.flat_map(|list| list.split(',')).map(parse_coding).collect();
    let weight = |wanted: &str| codings.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, q)| *q);

    let gzip = weight("gzip").or_else(|| weight("x-gzip")).or_else(|| weight("*")).unwrap_or(0.0);
    gzip > 0.0 && gzip >= weight("identity").unwrap_or(0.0)
}

/// Reads an item such as `gzip;q=0.5`. A weight that is no number refuses the coding.
fn parse_coding(item: &str) -> (&str, f32) {
    let Some((name, parameter)) = item.split_once(';') else { return (item.trim(), 1.0) };
    let weight = parameter.split_once('=').and_then(|(_, weight)| weight.trim().parse().ok());
    (name.trim(), weight.unwrap_or(0.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_gets_gzip_unless_it_refuses_it_or_prefers_plain_text() {
        let accepts =
            |value| accepts_gzip(&HeaderMap::from_iter([(header::ACCEPT_ENCODING, HeaderValue::from_static(value))]));
        for value in ["gzip", "br, GZIP", "deflate, gzip ; q=0.5", "*", "x-gzip", "gzip, identity"] {
            assert!(accepts(value), "{value}");
        }
        for value in ["", "identity", "br", "gzip;q=0", "*, gzip;q=0.0", "gzip;q=0.5, identity", "gzip;q=x"] {
            assert!(!accepts(value), "{value}");
        }
        assert!(!accepts_gzip(&HeaderMap::new()));
    }
}
