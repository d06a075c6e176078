//! What all streams of server-sent events have in common: how they begin, resume and pass proxies.
//!
//! A client that loses its connection must be able to resume without a gap, also before it has received an event. So a
//! stream begins with its position, as an event with an `id` but without data. Browsers remember the id and show
//! nothing (HTML standard, section 9.2.6). Positions also follow when the stream skips what the client does not want.

use std::borrow::Cow;
use std::io;
use std::time::Duration;

use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use tokio::sync::mpsc;
use tokio_stream::Stream;

/// Interval of keep-alive comments, so that proxies don't close an idle stream.
const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// Interval at which a stream that sends nothing else sends its position, if the position has changed. It is shorter
/// than [`KEEP_ALIVE`], so that a position replaces the comment.
pub const POSITION_INTERVAL: Duration = Duration::from_secs(10);
/// How long browsers wait before they reconnect.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// nginx buffers responses by default, so events would arrive late or never. This header turns that off.
const ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");
/// `no-transform` stops proxies that compress responses, because they buffer them too.
const CACHING: &str = "no-cache, no-transform";

/// An item of a stream. An error aborts the response.
pub type Item = io::Result<Event>;

/// Ends a stream with an error when it is dropped, so that a client does not take a part for the whole.
pub struct AbortGuard<T>(Option<(mpsc::OwnedPermit<T>, T)>);

impl<T> AbortGuard<T> {
    /// Creates a channel with one more slot, which the guard keeps for `error`.
    pub fn channel(capacity: usize, error: T) -> (mpsc::Sender<T>, mpsc::Receiver<T>, Self) {
        let (sender, receiver) = mpsc::channel(capacity + 1);
        let slot = sender.clone().try_reserve_owned().expect("a new channel has a free slot");
        (sender, receiver, Self(Some((slot, error))))
    }

    /// Lets the stream end normally.
    pub fn disarm(&mut self) {
        self.0 = None;
    }
}

impl<T> Drop for AbortGuard<T> {
    fn drop(&mut self) {
        if let Some((slot, error)) = self.0.take() {
            slot.send(error);
        }
    }
}

/// The last item of a stream that ends early.
pub fn aborted() -> Item {
    Err(io::Error::other("the stream ended early"))
}

/// The id of the last event that a client received before it reconnected. It takes precedence over a position in the
/// query, because browsers reconnect with their first URL.
pub fn last_event_id(headers: &HeaderMap) -> Option<Cow<'_, str>> {
    let id = headers.get("last-event-id").map(|value| String::from_utf8_lossy(value.as_bytes()));
    id.filter(|id| !id.is_empty())
}

/// The first event of a stream, to which the caller adds the position.
pub fn first_event() -> Event {
    Event::default().comment("pingward").retry(RETRY_DELAY)
}

/// The response with a stream. Its head is sent at once.
pub fn respond(lines: impl Stream<Item = Item> + Send + 'static) -> Response {
    let headers =
        [(header::CACHE_CONTROL, HeaderValue::from_static(CACHING)), (ACCEL_BUFFERING, HeaderValue::from_static("no"))];
    let lines = Sse::new(lines).keep_alive(KeepAlive::new().interval(KEEP_ALIVE));
    (headers, lines).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_last_event_id_is_none() {
        let headers = |id| {
            let header = (HeaderName::from_static("last-event-id"), HeaderValue::from_static(id));
            HeaderMap::from_iter([header])
        };
        assert_eq!(last_event_id(&HeaderMap::new()), None);
        assert_eq!(last_event_id(&headers("")), None);
        assert_eq!(last_event_id(&headers("7-1")), Some("7-1".into()));
    }

    #[tokio::test]
    async fn proxies_neither_buffer_nor_compress_nor_cache_a_stream() {
        let response = respond(tokio_stream::empty());
        assert_eq!(response.headers()["x-accel-buffering"], "no");
        assert_eq!(response.headers()["cache-control"], "no-cache, no-transform");
        assert_eq!(response.headers()["content-type"], "text/event-stream");
    }
}
