//! A node on loopback refuses the names of other sites: in each role, on each route, and with each version of HTTP.

use ::http::{Request, StatusCode, Version};
use http_body_util::Empty;
use hyper::body::Bytes;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;

use super::super::http::get;
use super::*;

const VERSIONS: [Version; 2] = [Version::HTTP_11, Version::HTTP_2];
const FOREIGN: &str = "pages.example.org:8080";

/// Sends a request that names `host` as its version of HTTP does. Returns the status and the body.
async fn ask(node: &Node, version: Version, host: &str, method: &str, path: &str) -> (StatusCode, String) {
    let stream = TokioIo::new(TcpStream::connect(node.rest_address()).await.unwrap());
    let kind = if path.starts_with("/pingward.v1.") { "application/grpc" } else { "application/json" };
    // Only a trusted proxy may name another host.
    let request =
        Request::builder().method(method).header("content-type", kind).header("x-forwarded-host", "localhost");

    let response = if version == Version::HTTP_2 {
        let (mut sender, connection) = http2::handshake(TokioExecutor::new(), stream).await.unwrap();
        tokio::spawn(connection);
        sender.send_request(request.uri(format!("http://{host}{path}")).body(Empty::<Bytes>::new()).unwrap()).await
    } else {
        let (mut sender, connection) = http1::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        sender.send_request(request.uri(path).header("host", host).body(Empty::<Bytes>::new()).unwrap()).await
    };

    let (head, body) = response.unwrap().into_parts();
    let body = timeout(HANG, body.collect()).await.unwrap().unwrap().to_bytes();
    (head.status, String::from_utf8_lossy(&body).into())
}

async fn assert_status(node: &Node, host: &str, expected: StatusCode) {
    for version in VERSIONS {
        assert_eq!(ask(node, version, host, "GET", "/metrics").await.0, expected, "{host} {version:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_of_every_role_refuses_a_foreign_host_and_names_the_settings() {
    let (cluster, validators) = start_cluster(1, 1).await;
    let follower = cluster.follower(1).await;
    let mut config = Config::in_memory(Role::Bootstrap, "bootstrap-1", &cluster.folder("bootstrap-1"));
    config.supers = cluster.addresses();
    let bootstrap = node::start(config, StartOptions::default()).await.unwrap();

    let description = get(&follower, "/openapi.json").await;
    let mut routes = vec![("GET".to_owned(), "/".to_owned()), ("GET".into(), "/console/app.js".into())];
    routes.push(("POST".into(), "/pingward.v1.Records/Watch".into()));
    for (path, methods) in description["paths"].as_object().unwrap() {
        let methods = methods.as_object().unwrap().keys();
        routes.extend(methods.map(|method| (method.to_uppercase(), path.replace(['{', '}'], ""))));
    }
    assert!(routes.iter().any(|(_, path)| path == "/metrics"));

    for node in [cluster.supers()[0], validators[0].node(), &follower, &bootstrap] {
        for version in VERSIONS {
            for (method, path) in &routes {
                let (status, body) = ask(node, version, FOREIGN, method, path).await;
                let names_settings = body.contains("rest.public_url") && body.contains("rest.trusted_proxies");
                assert!(status == StatusCode::FORBIDDEN && names_settings, "{version:?} {method} {path}: {body}");
            }
        }
        for host in ["localhost:8080", "127.0.0.1", "[::1]:8080"] {
            assert_status(node, host, StatusCode::OK).await;
        }
    }

    stop_all(cluster, validators, vec![follower, bootstrap]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_setting_that_the_refusal_names_lets_a_host_pass() {
    let mut cluster = TestCluster::of(1, 500).await;

    cluster.kill(0).await;
    cluster.config_mut(0).public_url = Some("https://ward.example.org/super-1".into());
    cluster.config_mut(0).trusted_proxies = vec!["10.0.0.5/32".parse().unwrap()];
    cluster.start(0).await;
    assert_status(cluster.supers()[0], "ward.example.org", StatusCode::OK).await;
    assert_status(cluster.supers()[0], FOREIGN, StatusCode::FORBIDDEN).await;

    cluster.kill(0).await;
    cluster.config_mut(0).trusted_proxies = vec!["127.0.0.1/32".parse().unwrap()];
    cluster.start(0).await;
    assert_status(cluster.supers()[0], FOREIGN, StatusCode::OK).await;

    cluster.stop().await;
}
