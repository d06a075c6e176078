//! Reads the REST API of a node under test over loopback.

use http::{Request, Response};
use http_body_util::{BodyExt as _, Empty};
use hyper::body::{Bytes, Incoming};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpStream;

use server::Node;

use crate::kit::requests::{RequestError as _, repeat};

/// Sends a GET request and returns the response before its body has arrived.
pub async fn open(node: &Node, route: &str) -> Response<Incoming> {
    let send = async || {
        let stream = TcpStream::connect(node.rest_address()).await.unwrap();
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        let request = Request::get(route).header("host", "localhost").body(Empty::<Bytes>::new()).unwrap();
        sender.send_request(request).await
    };
    repeat(send).await.unwrap()
}

/// Sends a GET request and returns the whole response as JSON. That can be a problem, unless it is a temporary one.
pub async fn get(node: &Node, route: &str) -> Value {
    let read = async || {
        let body = open(node, route).await.into_body().collect().await.unwrap().to_bytes();
        let answer: Value = serde_json::from_slice(&body).unwrap();
        if answer.is_temporary() { Err(answer) } else { Ok(answer) }
    };
    repeat(read).await.unwrap()
}
