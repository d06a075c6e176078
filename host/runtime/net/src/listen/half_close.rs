//! Answers clients that close their sending direction after the request, as `nc -N` does.
//!
//! hyper drops a request as soon as the client's data ends. It can also ignore the end (`half_close`), but then it
//! detects only with its next write that a client has closed the connection. Until then, an event stream would use
//! capacity. So during an event stream, hyper sees the end at once, and otherwise when the answer is sent.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use axum::body::{Body, HttpBody as _};
use axum::response::Response;
use http::Request;
use http::header::CONTENT_TYPE;
use http_body_util::BodyExt as _;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The progress of the current request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// No request, an incomplete one, or an event stream. hyper may see the end of the client's data.
    #[default]
    Open,
    /// The request is complete, and its answer is not.
    Answering,
    /// The answer is complete, but not all of it is written to the socket.
    Flushing,
}

#[derive(Debug, Default)]
struct State {
    phase: Phase,
    /// Wakes hyper, from which the end of the client's data was hidden.
    hidden_end: Option<Waker>,
}

/// The current request of an HTTP/1 connection, shared by its service and its socket.
#[derive(Clone, Debug, Default)]
pub struct CurrentRequest(Arc<Mutex<State>>);

impl CurrentRequest {
    fn set(&self, phase: Phase) {
        let mut state = self.0.lock();
        state.phase = phase;
        let waker = if phase == Phase::Open { state.hidden_end.take() } else { None };
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Must be called for each request before it is served.
    pub fn track_request(&self, request: Request<Body>) -> Request<Body> {
        if request.body().is_end_stream() {
            self.set(Phase::Answering);
            return request;
        }
        // Handlers drop the body when they have read it.
        let received = OnDrop { request: self.clone(), phase: Phase::Answering };
        request.map(|body| with_guard(body, received))
    }

    /// Must be called for each answer before it is sent.
    pub fn track_response(&self, response: Response) -> Response {
        let content_type = response.headers().get(CONTENT_TYPE);
        if content_type.is_some_and(|value| value.as_bytes().starts_with(b"text/event-stream")) {
            self.set(Phase::Open);
            return response;
        }
        let sent = OnDrop { request: self.clone(), phase: Phase::Flushing };
        response.map(|body| with_guard(body, sent))
    }
}

/// Starts a phase when it is dropped.
struct OnDrop {
    request: CurrentRequest,
    phase: Phase,
}

impl Drop for OnDrop {
    fn drop(&mut self) {
        self.request.set(self.phase);
    }
}

/// Keeps `guard` until the body is dropped, which is when its last byte was taken from it.
fn with_guard(body: Body, guard: impl Send + 'static) -> Body {
    Body::new(body.map_err(move |error| {
        let _guard = &guard;
        error
    }))
}

/// A socket that reports the end of the client's data only when no answer is in progress.
#[derive(Debug)]
pub struct HalfClosable<I> {
    io: I,
    request: CurrentRequest,
}

impl<I> HalfClosable<I> {
    /// Wraps the socket of a connection.
    pub const fn new(io: I, request: CurrentRequest) -> Self {
        Self { io, request }
    }
}

impl<I: AsyncRead + Unpin> AsyncRead for HalfClosable<I> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let filled = buf.filled().len();
        ready!(Pin::new(&mut self.io).poll_read(cx, buf))?;

        if buf.filled().len() == filled && buf.remaining() > 0 {
            let mut state = self.request.0.lock();
            if state.phase != Phase::Open {
                state.hidden_end = Some(cx.waker().clone());
                return Poll::Pending;
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<I: AsyncWrite + Unpin> AsyncWrite for HalfClosable<I> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    // hyper flushes the socket only when its own buffer is empty.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.io).poll_flush(cx))?;
        let phase = self.request.0.lock().phase;
        if phase == Phase::Flushing {
            self.request.set(Phase::Open);
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
