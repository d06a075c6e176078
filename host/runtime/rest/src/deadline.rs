//! The time limit of a request. While a route waits for the body, the client must make [progress](net::progress). The
//! node's own time for the response starts again with each byte that arrives.

use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

use api::problem::{Code, Problem};
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::Request;
use axum::response::Response;
use http_body::{Frame, SizeHint};
use net::progress::{Allowance, STALL_TIMEOUT};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// Serves a request until its body stalls, or until its response takes longer than `response_timeout`.
pub(crate) async fn limit<F: Future<Output = Result<Response, Problem>>>(
    request: Request,
    response_timeout: Duration,
    serve: impl FnOnce(Request) -> F,
) -> Result<Response, Problem> {
    let (allowance, mut client) = watch::channel(Allowance::new(STALL_TIMEOUT));
    let has_body = !request.body().is_end_stream();
    let request = if has_body { request.map(|body| Body::new(WatchedBody { body, allowance })) } else { request };

    let mut serving = pin!(serve(request));
    loop {
        let body_deadline = client.borrow_and_update().deadline();
        let deadline = body_deadline.unwrap_or_else(|| Instant::now() + response_timeout);
        tokio::select! {
            biased;
            response = &mut serving => return response,
            Ok(()) = client.changed() => {}
            () = sleep_until(deadline) => {
                return Err(if body_deadline.is_some() { stalled() } else { Problem::of(Code::OutcomeUnknown) });
            }
        }
    }
}

fn stalled() -> Problem {
    Problem::new(Code::BodyTimeout, Code::BodyTimeout.row().cause)
}

struct WatchedBody {
    body: Body,
    allowance: watch::Sender<Allowance>,
}

impl HttpBody for WatchedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        self.allowance.send_if_modified(|allowance| {
            // Another notification would wake the request's task, which would then poll again for ever.
            if polled.is_pending() && allowance.deadline().is_some() {
                return false;
            }

            allowance.set_waiting(polled.is_pending());
            if let Poll::Ready(Some(Ok(frame))) = &polled {
                allowance.earn(frame.data_ref().map_or(0, Bytes::len));
            }
            true
        });
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
