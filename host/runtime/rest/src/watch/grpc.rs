//! The stream of sealed records over gRPC.

use api::json::to_json;
use api::operation::Right;
use api::problem::Problem;
use axum::Router;
use axum::body::Body;
use axum::extract::{MatchedPath, State};
use axum::middleware::{Next, from_fn_with_state};
use futures_util::stream::BoxStream;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::time::timeout;
use tonic::{Code, Request, Response, Status};
use wire::pb;
use wire::pb::records_server::{Records, RecordsServer};

use super::{After, RecordPosition, RecordView, Remark, StreamItem, WatchParams, open_stream};
use crate::access::{OperatorAuth, guard};
use crate::input::ReadLevel;
use crate::{App, requester};

/// Maximum bytes of a request, which has a position and an author.
const REQUEST_BYTES: usize = 1 << 10;
const PATH: &str = "/pingward.v1.Records/{call}";
/// The route's name in metrics. It is fixed, because clients could otherwise create any number of metrics.
const ROUTE: &str = "/pingward.v1.Records";

/// The routes for gRPC clients.
pub fn router(app: &App) -> Router {
    let service = RecordsServer::new(WatchService { app: app.clone() }).max_decoding_message_size(REQUEST_BYTES);
    let unknown_service = async || {
        let message =
            "gRPC supports only pingward.v1.Records; requests for other routes must not have a gRPC content type";
        Status::unimplemented(message).into_http::<Body>()
    };
    let middleware = from_fn_with_state(app.clone(), track_request);
    Router::new().route_service(PATH, service).fallback(unknown_service).layer(middleware)
}

/// Counts and limits requests. It also limits the time until the response starts, because a client may send its request slowly.
async fn track_request(State(app): State<App>, request: http::Request<Body>, next: Next) -> http::Response<Body> {
    let route = request.extensions().get::<MatchedPath>().map_or("none", |_| ROUTE);
    let serving = requester::serve(&app, request, false, |request| next.run(request).map(Ok));
    let response = match timeout(app.response_timeout, serving).await {
        Ok(Ok(response)) => response,
        Ok(Err(busy)) => status(&busy).into_http(),
        Err(_) => Status::deadline_exceeded("the request did not arrive in time").into_http(),
    };
    app.context().metrics.count_request("POST", route, response.status().as_u16());
    response
}

/// Response header with the last position, if the client asked for one beyond it.
const ENDS_AT: &str = "pingward-ends-at";

struct WatchService {
    app: App,
}

type WatchItem = Result<pb::WatchedRecord, Status>;
type WatchStream = BoxStream<'static, WatchItem>;

impl StreamItem for WatchItem {
    /// gRPC clients resume from the id of their last record.
    fn first(_start: Option<After>) -> Option<Self> {
        None
    }

    fn record(position: RecordPosition, record: &RecordView) -> Self {
        Ok(pb::WatchedRecord { id: position.to_string(), record: to_json(record).to_string() })
    }

    /// Clients expect a record in each message.
    fn position(_position: RecordPosition) -> Option<Self> {
        None
    }

    fn failed(problem: &Problem) -> Self {
        Err(status(problem))
    }

    fn aborted() -> Self {
        Err(Status::unavailable("the stream ended early; continue after the last record"))
    }

    /// A remark can only be the status, which ends the stream.
    fn remark(remark: &Remark, is_final: bool) -> Option<Self> {
        (is_final && remark.fails_export()).then(|| Err(Status::failed_precondition(remark.text())))
    }
}

wire::service! {
    impl Records => WatchService {
        type WatchStream = WatchStream;
        fn watch(pb::WatchRequest) -> WatchStream;
    }
}

impl WatchService {
    /// Checks the right to read, which `/v1/records/watch` needs too. Returns the operator if a token is needed.
    async fn authorize(&self, headers: &http::HeaderMap) -> Result<Option<OperatorAuth>, Problem> {
        if Right::Read.role(self.app.context.public_reads).is_none() {
            return Ok(None);
        }
        guard::require(OperatorAuth::by_token(&self.app, headers, ReadLevel::Linearizable).await?, Right::Read)
            .map(Some)
    }

    /// The node's last position, if the client's is beyond it.
    async fn end_before(&self, after: Option<After>) -> Result<Option<RecordPosition>, Problem> {
        let source = self.app.context.part.records()?.source();
        let Some((after, end)) = after.zip(source.end()) else { return Ok(None) };
        Ok(source.locate(after).await?.is_beyond(end).then_some(end))
    }

    async fn watch(&self, request: Request<pb::WatchRequest>) -> Result<Response<WatchStream>, Status> {
        let operator = self.authorize(request.metadata().as_ref()).await.map_err(|problem| status(&problem))?;

        let pb::WatchRequest { after, author, no_follow } = request.get_ref();
        let after = Some(after.as_str()).filter(|text| !text.is_empty());
        let author = Some(author.as_str()).filter(|text| !text.is_empty());
        let params = WatchParams::parse(after, author, !no_follow).map_err(|problem| status(&problem))?;

        let ends_at = self.end_before(params.after).await.map_err(|problem| status(&problem))?;
        let stream = open_stream(&self.app, params).map_err(|problem| status(&problem))?;

        let ends_at = ends_at.and_then(|end| end.to_string().parse().ok());
        let mut response = Response::new(match operator {
            Some(operator) => guard::while_valid(&self.app, operator, stream, |why| Err(status(&why))).boxed(),
            None => stream.boxed(),
        });
        if let Some(ends_at) = ends_at {
            response.metadata_mut().insert(ENDS_AT, ends_at);
        }
        Ok(response)
    }
}

/// Converts a problem to a gRPC status.
fn status(problem: &Problem) -> Status {
    let code = match problem.code.row().status {
        400 => Code::InvalidArgument,
        401 => Code::Unauthenticated,
        // `wrong_role`: nodes of this role do not serve the stream.
        404 => Code::Unimplemented,
        402..500 => Code::FailedPrecondition,
        503 => Code::Unavailable,
        _ => Code::Internal,
    };
    Status::new(code, problem.summary())
}
