//! Every request uses its client's share of the capacity, and a request with an operator's token uses the reserve.

use std::sync::Arc;

use axum::body::Body;
use axum::http::Request;
use rest::App;
use rest::requester::Requester;
use rest::serve::RESPONSE_TIMEOUT;
use tower::ServiceExt as _;

use super::{Operation, assert_none, samples};
use crate::rig::TOKEN;

#[tokio::test]
async fn every_route_refuses_a_client_without_a_share_and_answers_its_operator() {
    let rig = samples::rig().await;
    let app = App { response_timeout: RESPONSE_TIMEOUT, capacity: Arc::default(), ..rig.app.clone() };
    let router = app.router();
    let status_of = async |operation: &Operation, token: Option<&str>| {
        let mut request = Request::builder().method(operation.method.as_str()).uri(operation.example_path());
        if let Some(token) = token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let request = request.header("accept-encoding", "gzip").body(Body::empty()).unwrap();
        router.clone().oneshot(request).await.unwrap().status().as_u16()
    };

    // A profile would record for seconds, and health checks use no reserve.
    let operations = Operation::all();
    let reads = || {
        operations.iter().filter(|operation| {
            !operation.is_change() && !["/v1/profile", "/metrics"].contains(&operation.path.as_str())
        })
    };
    let mut statuses = Vec::new();
    for read in reads() {
        statuses.push(status_of(read, Some(TOKEN)).await);
    }

    let capacity = &app.capacity;
    let _all_at_once = [&capacity.requests, &capacity.unsent, &capacity.event_streams, &capacity.record_streams]
        .map(|resource| Requester::current().take(resource, usize::MAX / 2).unwrap());
    let _all_reads = [
        &capacity.lists,
        &capacity.history,
        &capacity.explanations,
        &capacity.counts,
        &capacity.replays,
        &capacity.compression,
    ]
    .map(|limiter| limiter.take_all());

    let mut findings = Vec::new();
    for (read, before) in reads().zip(statuses) {
        let status = status_of(read, Some(TOKEN)).await;
        if status != before {
            findings.push(format!("{}: an operator gets {status} instead of {before}", read.id()));
        }
    }

    let is_probe =
        |operation: &&Operation| ["/startupz", "/livez", "/readyz", "/metrics"].contains(&operation.path.as_str());
    for operation in operations.iter().filter(|operation| !is_probe(operation)) {
        let status = status_of(operation, None).await;
        if status != 503 {
            findings.push(format!("{}: a client without a share gets {status}", operation.id()));
        }
    }
    assert_none(&findings);
}
