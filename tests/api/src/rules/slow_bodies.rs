//! Every route with a body waits for one that arrives at 8 kbit/s, and refuses one that stalls or trickles.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::Request;
use rest::App;
use rest::serve::RESPONSE_TIMEOUT;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;

use super::{Operation, assert_none, samples};
use crate::rig::{TOKEN, ask};

/// Sends spaces for 90 s, which is longer than each time limit of a request. It skips that time.
async fn send_slowly(body: mpsc::UnboundedSender<Result<Bytes, Infallible>>, bytes_per_s: usize) {
    for _ in 0..90 {
        tokio::time::advance(Duration::from_secs(1)).await;
        tokio::task::yield_now().await;
        if body.send(Ok(vec![b' '; bytes_per_s].into())).is_err() {
            return;
        }
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn every_route_waits_for_a_slow_body_and_not_for_one_that_trickles() {
    steady_time::start();
    let rig = samples::rig().await;
    let router = App { response_timeout: RESPONSE_TIMEOUT, capacity: Arc::default(), ..rig.app.clone() }.router();
    let has_body = |operation: &Operation| operation.described["requestBody"].is_object();

    let mut findings = Vec::new();
    for operation in Operation::all().into_iter().filter(|one| has_body(one) && !one.is_of_other_roles()) {
        for (bytes_per_s, is_cut) in [(1_000, false), (100, true), (0, true)] {
            let (sender, pieces) = mpsc::unbounded_channel();
            let body = Body::from_stream(UnboundedReceiverStream::new(pieces));
            let request = Request::builder().method(operation.method.as_str()).uri(operation.example_path());
            let request = request.header("authorization", format!("Bearer {TOKEN}")).body(body).unwrap();

            let (answer, ()) = tokio::join!(ask(&router, request), send_slowly(sender, bytes_per_s));
            let status = answer.status.as_u16();
            if (status == 408) != is_cut || status == 504 {
                findings.push(format!("{}: {status} at {bytes_per_s} bytes per second", operation.id()));
            }
        }
    }
    assert_none(&findings);
}
