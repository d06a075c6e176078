//! For whom a task works, so that each limit knows whose share to use.
//!
//! Nearly every function of a route can reach a limit. So the requester is a variable of the task, and no parameter.

use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};

use api::problem::{Code, Problem};
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{ConnectInfo, Request};
use axum::http::request::Parts;
use axum::response::Response;
use http_body::{Frame, SizeHint};
use net::listen::bodies::hold;
use net::listen::http::ConnectionCloser;
use net::share::{Client, Share, Shared};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use crate::App;
use crate::access::OperatorAuth;
use crate::capacity::Capacity;
use crate::input::ReadLevel;

tokio::task_local! {
    static REQUESTER: Requester;
}

/// The client of the current request. The default stands for the node itself.
#[derive(Clone, Debug, Default)]
pub struct Requester {
    pub(crate) client: Client,
    pub(crate) capacity: Option<Arc<Capacity>>,
    /// Ends the request, and closes its connection unless that serves other clients too.
    must_end: CancellationToken,
}

impl Requester {
    pub fn current() -> Self {
        REQUESTER.try_with(Self::clone).unwrap_or_default()
    }

    /// The client of a request. With `checks_token`, an operator's token gives it the reserve.
    async fn of(app: &App, request: &mut Parts, checks_token: bool) -> Self {
        let address = request.extensions.get::<ConnectInfo<SocketAddr>>().map(|ConnectInfo(address)| address.ip());
        let closer = request.extensions.get::<ConnectionCloser>();
        let is_socket = matches!(request.extensions.get(), Some(OperatorAuth::Socket));
        let requester = Self {
            client: Client::new(address, is_socket),
            capacity: Some(Arc::clone(&app.capacity)),
            must_end: closer.map(|closer| closer.0.clone()).unwrap_or_default(),
        };
        if is_socket || !checks_token {
            return requester;
        }

        // This only chooses the reserve, and must not wait for a leader. The guard of the route reports a wrong token.
        let operator = requester.clone().scope(OperatorAuth::by_token(app, &request.headers, ReadLevel::Local)).await;
        let client = Client::new(address, matches!(operator, Ok(Some(_))));
        // The admin token does not depend on the state, so the guard need not hash it again.
        if let Ok(Some(admin @ OperatorAuth::AdminToken(_))) = operator {
            request.extensions.insert(admin);
        }
        Self { client, ..requester }
    }

    /// Lets `work` use the shares of this client, for example in a task that a request has started.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        REQUESTER.scope(self, work)
    }

    /// Takes a part of a resource. If that part must give way to another client, the request ends.
    pub fn take(&self, resource: &Shared, amount: usize) -> Option<Share> {
        resource.take(self.client, amount, &self.must_end)
    }

    /// Ends the request, because its client does not read.
    pub(crate) fn disconnect(&self) {
        self.must_end.cancel();
    }
}

/// Answers a request within the share of its client. A request that `is_exempt` counts only if it must wait for a read.
pub(crate) async fn serve<F: Future<Output = Result<Response, Problem>>>(
    app: &App,
    request: Request,
    is_exempt: bool,
    respond: impl FnOnce(Request) -> F,
) -> Result<Response, Problem> {
    let (mut parts, body) = request.into_parts();
    let requester = Requester::of(app, &mut parts, !is_exempt).await;
    let request = Request::from_parts(parts, body);
    if is_exempt {
        return requester.scope(respond(request)).await;
    }

    let share = requester.take(&app.capacity.requests, 1).ok_or_else(over_share)?;
    let is_read = request.method().is_safe();
    let displaced = || if is_read { over_share() } else { interrupted_change() };
    let response = {
        // Unless it is pinned here, each request has room for this large future twice.
        let responding = pin!(requester.clone().scope(respond(request)));
        requester.must_end.run_until_cancelled(responding).await.ok_or_else(displaced)??
    };

    let must_end = Box::pin(requester.must_end.clone().cancelled_owned());
    Ok(response.map(|body| Body::new(ServedBody { body, requester, must_end, share: Arc::new(share) })))
}

fn interrupted_change() -> Problem {
    Problem::new(Code::OutcomeUnknown, "this node ended the request to make room for others; it may have been applied")
}

fn over_share() -> Problem {
    Problem::new(Code::Busy, "this node is processing its maximum number of requests")
        .hint("retry with fewer requests at once; if this is the address of a proxy, add it to rest.trusted_proxies")
}

/// The body of a response. It belongs to its request until the last byte is sent.
struct ServedBody {
    body: Body,
    requester: Requester,
    must_end: Pin<Box<WaitForCancellationFutureOwned>>,
    share: Arc<Share>,
}

impl HttpBody for ServedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Self { body, requester, must_end, share } = self.get_mut();
        // An error, so that the client does not take a part for the whole.
        if must_end.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Some(Err(axum::Error::new("the node has ended this response"))));
        }

        // A download reads its next part when it is polled.
        let frame = REQUESTER.sync_scope(requester.clone(), || Pin::new(body).poll_frame(cx));
        frame.map_ok(|frame| frame.map_data(|bytes| hold(bytes, Arc::clone(share))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
