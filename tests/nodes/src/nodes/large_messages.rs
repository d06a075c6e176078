//! Tests that strangers cannot fill a super's memory with large messages.

use std::convert::Infallible;

use bytes::Bytes;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use net::dial::{LocalEndpoint, dial};
use net::known_peers::KnownPeers;
use tokio_stream::StreamExt as _;
use tower::ServiceExt as _;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_super_closes_a_connection_when_unfinished_messages_exceed_its_limit() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    let at = super_1.grpc_address().unwrap();
    let to = PeerAddress { key: None, host: at.ip().to_string(), port: at.port() };
    let key = NodeKey::from_seed(&[9; 32]);
    let known = KnownPeers::in_memory();
    let faults = NetworkFaults::default();

    let mut calls = JoinSet::new();
    // Each call begins a message of 8 MiB, so 16 of them reach the limit.
    for _ in 0..17 {
        let connect = async || dial(&key, &known, &faults, &to, LocalEndpoint::ANY, HANG).await;
        let (channel, _) = repeat(connect).await.unwrap();
        let prefix = tokio_stream::once(Ok::<_, Infallible>(Frame::data(Bytes::from_static(&[0, 0, 0x80, 0, 0]))));
        let body = tonic::body::Body::new(StreamBody::new(prefix.chain(tokio_stream::pending())));
        let request = ::http::Request::post("/pingward.v1.Intake/Forward").header("content-type", "application/grpc");
        let response = channel.clone().oneshot(request.body(body).unwrap()).await.unwrap();
        calls.spawn(async move { (response.into_body().collect().await.is_err(), channel) });
    }

    let (is_cut_off, _) = timeout(HANG, calls.join_next()).await.unwrap().unwrap().unwrap();
    assert!(is_cut_off);

    let mut nodes = lab.followers(1, &super_1).await;
    all_earn(&super_1, &nodes, 0).await;
    assert!(calls.try_join_next().is_none(), "more connections were closed than necessary");

    drop(calls);
    nodes.push(super_1);
    end(nodes).await;
}
