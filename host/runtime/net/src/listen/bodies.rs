//! The bodies of requests and answers, as the listener needs them.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use http::Request;
use http::header::EXPECT;
use http_body_util::BodyExt as _;
use hyper::body::{Frame, Incoming, SizeHint};
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::activity::{Work, WorkGuard};
use super::calls::CallPlace;

/// The rest of a refused request is discarded for at most this time.
const DISCARD_TIME: Duration = Duration::from_secs(30);
/// Discarding ends after this time without a byte.
const DISCARD_SILENCE: Duration = Duration::from_secs(5);

type PolledFrame = Poll<Option<Result<Frame<Bytes>, axum::Error>>>;

/// Keeps `guard` as long as these bytes. A server drops a body when it has taken the bytes, long before a slow client
/// has read them.
pub fn hold(bytes: Bytes, guard: impl Send + 'static) -> Bytes {
    struct Held<G> {
        bytes: Bytes,
        _guard: G,
    }
    impl<G> AsRef<[u8]> for Held<G> {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    Bytes::from_owner(Held { bytes, _guard: guard })
}

/// An answer that keeps its connection active until its last byte is written.
pub(super) struct AnswerBody {
    pub(super) body: Body,
    pub(super) call: WorkGuard,
    /// What its bytes count as until they are written.
    pub(super) bytes_count_as: Work,
    /// Only over HTTP/2.
    pub(super) place: Option<CallPlace>,
}

impl HttpBody for AnswerBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> PolledFrame {
        let frame = Pin::new(&mut self.body).poll_frame(cx);
        frame.map_ok(|frame| {
            frame.map_data(|bytes| hold(bytes, (self.call.activity.start(self.bytes_count_as), self.place.clone())))
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A request whose rest is read and discarded if a route answers early. Otherwise the stream or the connection would be
/// reset, and many clients would report that in place of the answer.
pub(super) struct RequestBody {
    body: Body,
    /// False after the end, and while the client waits for `100 Continue`.
    is_arriving: bool,
    /// Only over HTTP/2, where the call stays open while the rest is discarded.
    place: Option<CallPlace>,
}

impl RequestBody {
    pub(super) fn wrap(request: Request<Incoming>, place: Option<CallPlace>) -> Request<Body> {
        if request.body().is_end_stream() {
            return request.map(Body::new);
        }
        let is_arriving = !request.headers().contains_key(EXPECT);
        request.map(|body| Body::new(Self { body: Body::new(body), is_arriving, place }))
    }
}

impl HttpBody for RequestBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> PolledFrame {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        self.is_arriving = matches!(frame, Some(Ok(_)));
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        if self.is_arriving
            && let Ok(runtime) = Handle::try_current()
        {
            let mut rest = std::mem::take(&mut self.body);
            let place = self.place.take();
            let discarding = async move {
                while let Ok(Some(Ok(_))) = timeout(DISCARD_SILENCE, rest.frame()).await {}
                drop(place);
            };
            runtime.spawn(timeout(DISCARD_TIME, discarding));
        }
    }
}
