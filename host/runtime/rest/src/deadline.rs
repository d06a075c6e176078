//! The time limit of a request. While a route waits for the body, the client must make [progress](net::progress). The
//! node's own time for the response starts again with each byte that arrives.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use api::problem::{Code, Problem};
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::Request;
use axum::response::Response;
use http_body::{Frame, SizeHint};
use net::progress::{Allowance, STALL_TIMEOUT};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// Serves a request until its body stalls, or until its response takes longer than `response_timeout`.
pub(crate) async fn limit<F: Future<Output = Result<Response, Problem>>>(
    request: Request,
    response_timeout: Duration,
    serve: impl FnOnce(Request) -> F,
) -> Result<Response, Problem> {
    let began = Instant::now();
    let progress = Arc::new(Mutex::new(Progress { allowance: Allowance::new(STALL_TIMEOUT), last_read: began }));
    let has_body = !request.body().is_end_stream();
    let watch = |body| Body::new(WatchedBody { body, progress: Arc::clone(&progress) });

    let mut serving = pin!(serve(if has_body { request.map(watch) } else { request }));
    let mut timer = pin!(sleep_until(began));
    poll_fn(|cx| {
        if let Poll::Ready(response) = serving.as_mut().poll(cx) {
            return Poll::Ready(response);
        }

        // A route reads the body while it is polled, so the deadline cannot change at another time.
        let Progress { allowance, last_read } = *progress.lock();
        let deadline = allowance.deadline().unwrap_or(last_read + response_timeout);
        if timer.deadline() != deadline {
            timer.as_mut().reset(deadline);
        }
        ready!(timer.as_mut().poll(cx));
        Poll::Ready(Err(if allowance.deadline().is_some() { stalled() } else { Problem::of(Code::OutcomeUnknown) }))
    })
    .await
}

fn stalled() -> Problem {
    Problem::new(Code::BodyTimeout, Code::BodyTimeout.row().cause)
}

#[derive(Clone, Copy)]
struct Progress {
    allowance: Allowance,
    last_read: Instant,
}

struct WatchedBody {
    body: Body,
    progress: Arc<Mutex<Progress>>,
}

impl HttpBody for WatchedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        let mut progress = self.progress.lock();
        // Otherwise an allowance that has run out would get a new deadline each time that the timer wakes the task.
        if polled.is_pending() && progress.allowance.deadline().is_some() {
            return polled;
        }

        progress.last_read = Instant::now();
        progress.allowance.set_waiting(polled.is_pending());
        if let Poll::Ready(Some(Ok(frame))) = &polled {
            progress.allowance.earn(frame.data_ref().map_or(0, Bytes::len));
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
