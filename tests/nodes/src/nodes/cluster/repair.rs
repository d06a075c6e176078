//! Follows the advice of a super that needs a repair.

use axum::body::Body;
use axum::http::Request;
use http_body_util::BodyExt as _;
use rest::App;
use rest::access::AdminAuth;
use serde_json::{Value, json};
use tower::ServiceExt as _;

use super::*;

/// Sends the request of a `pingward cluster` command to a super, until a busy machine no longer prevents it.
async fn run_command(node: &Node, command: &str) -> Value {
    let (path, body) = match command.split(' ').collect::<Vec<_>>()[..] {
        ["pingward", "cluster", "add", target] => {
            let (key, address) = target.split_once('@').unwrap();
            ("/v1/cluster/members".to_owned(), json!({ "node": key, "address": address }))
        }
        ["pingward", "cluster", "promote", key] => (format!("/v1/cluster/members/{key}/promote"), json!({})),
        _ => panic!("unexpected advice: {command}"),
    };

    let router = App::new(node.context(), AdminAuth::with_token("secret")).router();
    let send = async || {
        let request = Request::post(&path).header("authorization", "Bearer secret");
        let response = router.clone().oneshot(request.body(Body::from(body.to_string())).unwrap()).await.unwrap();
        let (head, body) = response.into_parts();
        let answer: Value = serde_json::from_slice(&body.collect().await.unwrap().to_bytes()).unwrap();
        if head.status.is_success() { Ok(answer) } else { Err(answer) }
    };
    repeat(send).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn after_the_advice_for_a_lost_disk_the_group_survives_another_failure() {
    let mut cluster = TestCluster::of(3, 500).await;
    cluster.kill(2).await;
    cluster.supers[2].disks = Disks::memory();
    cluster.start(2).await;
    let (leader, _) = cluster.leading().await;
    alerts::wait_for_alert(cluster.supers[leader].node(), |alert| alert.code == "super_silent").await;

    let lost = &cluster.supers[2];
    let advice = supernode::empty_super_advice(lost.key.id(), &lost.config.grpc.to_string());
    let mut tolerances = Vec::new();
    for command in advice.split('`').skip(1).step_by(2) {
        let answer = run_command(cluster.supers[leader].node(), command).await;
        tolerances.push(answer["failure_tolerance"].clone());
    }
    assert_eq!(tolerances[0], 0, "the lost replica does not answer, and the new one does not vote yet");

    // The list of members can lag behind the answer to the change.
    cluster.rounds(1).await;
    let members = cluster.leader().await.members().unwrap();
    assert_eq!(members.iter().map(|member| member.voter).collect::<Vec<_>>(), [true; 3]);

    cluster.kill(1).await;
    cluster.rounds(2).await;
    cluster.stop().await;
}
