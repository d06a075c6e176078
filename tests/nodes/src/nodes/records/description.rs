//! Compares the responses of nodes of each role with the description of the API.

use ::http::StatusCode;
use test_support::openapi::{check_response, described_content};

use super::super::http::open;
use super::*;

/// Reads a path, checks the response, and returns its JSON; null for other types.
async fn read(node: &Node, path: &str) -> (StatusCode, Value) {
    let (head, body) = open(node, path).await.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    let text = std::str::from_utf8(&body).unwrap();
    let status = head.status.as_u16();
    let content_type = head.headers["content-type"].to_str().unwrap();
    let path = path.split('?').next().unwrap();

    if head.status.is_success() {
        let content = described_content("GET", path, status, content_type);
        assert!(content.is_object(), "{path}: {status} of type {content_type}");
    }
    check_response("GET", path, status, content_type, text);
    (head.status, serde_json::from_str(text).unwrap_or_default())
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_of_every_role_match_the_description() {
    let (cluster, validators) = start_cluster(1, 1).await;
    let followers = cluster.followers(1).await;

    let mut config = Config::in_memory(Role::Bootstrap, "bootstrap-1", &cluster.folder("bootstrap-1"));
    config.supers = cluster.addresses();
    let key = Some(NodeKey::from_seed(&[90; 32]));
    let bootstrap = node::start(config, StartOptions { key, ..StartOptions::default() }).await.unwrap();

    let supernode = cluster.supers()[0];
    let validator = validators[0].node();
    let follower = &followers[0];
    all_earn(supernode, &followers, 0).await;
    let (digest, _) = submit(follower, "hello").await;
    for node in [validator, follower] {
        wait_until_stored(node, digest).await;
    }

    let (_, api) = read(supernode, "/openapi.json").await;
    let member = follower.context().node.to_string();
    let paths = api["paths"].as_object().unwrap().iter().filter(|(_, item)| item["get"].is_object());
    let paths = paths.map(|(path, _)| {
        let path = path.replace("{node}", &member).replace("{key}", &member).replace("{slot}", "ban");
        let path = path.replace("{round}", "1").replace("{digest}", &digest.to_string());
        // Without this parameter, the streams do not end.
        if ["/v1/events", "/v1/records/watch"].contains(&path.as_str()) { format!("{path}?follow=false") } else { path }
    });
    let paths: Vec<String> = paths.collect();

    for (node, role) in
        [(supernode, "super"), (follower, "follower"), (validator, "validator"), (&bootstrap, "bootstrap")]
    {
        let mut found = 0;
        for path in &paths {
            found += usize::from(read(node, path).await.0.is_success());
        }
        assert!(found > 5, "{role}: only {found} of {} paths have a response", paths.len());
        let (_, status) = read(node, "/v1/status").await;
        assert_eq!(status["role"], role);
    }

    let (found, record) = read(follower, &format!("/v1/records/{digest}")).await;
    assert_eq!((found, &record["state"]), (StatusCode::OK, &Value::from("signed")));

    end(vec![bootstrap]).await;
    stop_all(cluster, validators, followers).await;
}
