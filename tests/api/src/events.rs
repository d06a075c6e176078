use api::events::EventKind;
use axum::body::Body;
use axum::http::Request;
use http_body_util::BodyExt as _;
use kernel::model::access::OperatorRole;
use kernel::{Digest, Operation};
use rest::bus::{Audience, Events, STORED_EVENTS, Start};
use serde_json::Value;
use test_support::event_source::{EventSource, Message};
use tower::ServiceExt as _;

use super::rig::{RUN, Rig, key};

/// Connects as a browser.
async fn connect(rig: &Rig, path: &str, source: &EventSource) -> Body {
    let request = source.header().into_iter().fold(Request::get(path), |request, (name, id)| request.header(name, id));
    let response = rig.router.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    response.into_body()
}

/// Reads a connection until it ends.
async fn read(body: Body, source: &mut EventSource) -> Vec<Message> {
    source.connect().read(&body.collect().await.unwrap().to_bytes())
}

/// Reads a stream until it ends, because the node stops. Returns the id, kind and data of each event.
async fn stream(rig: &Rig, path: &str, last: Option<&str>) -> Vec<(String, String, Value)> {
    let mut source = EventSource::after(last.unwrap_or_default());
    let body = connect(rig, path, &source).await;
    rig.events.close();
    let messages = read(body, &mut source).await.into_iter();
    messages.map(|message| (message.id, message.kind, serde_json::from_str(&message.data).unwrap())).collect()
}

/// Reads the stored events as a browser that loses its connection after them. With each call, it reconnects with the
/// same URL and the last id.
async fn reconnect(rig: &Rig, query: &str, source: &mut EventSource) -> Vec<String> {
    let body = connect(rig, &format!("/v1/events?follow=false&{query}"), source).await;
    read(body, source).await.into_iter().map(|message| message.kind).collect()
}

async fn rig_with_ban() -> Rig {
    let mut rig = Rig::new().await.with_followers(2).await;
    rig.settle(&[1]).await;
    rig.settle(&[1]).await;
    rig
}

#[tokio::test]
async fn a_ban_is_sent_as_an_event() {
    let rig = rig_with_ban().await;
    let events = stream(&rig, "/v1/events?recent=1000", None).await;
    let node = key(1).id().to_string();
    let of_node: Vec<_> = events.iter().filter(|(_, _, data)| data["node"] == node).collect();
    let sent_events: Vec<_> =
        of_node.iter().map(|(_, kind, data)| (kind.as_str(), data["to"].as_str().unwrap())).collect();
    assert_eq!(sent_events, [("standing", "warned"), ("standing", "banned"), ("ban", "banned")]);
    assert_eq!((&of_node[2].2["until_round"], &of_node[2].2["name"]), (&8.into(), &"follower-1".into()));
    let rounds: Vec<_> =
        events.iter().filter(|(_, kind, _)| kind == "round").map(|(_, _, data)| data["round"].clone()).collect();
    assert_eq!(rounds, [1, 2, 3]);
    assert!(events.iter().all(|(_, _, data)| data["time_ms"].is_u64() && data.get("ip").is_none()), "{events:?}");
}

#[tokio::test]
async fn a_client_that_reconnects_receives_each_event_once() {
    let rig = rig_with_ban().await;
    let all = stream(&rig, "/v1/events?recent=1000&follow=false", None).await;
    let rig = rig_with_ban().await;
    let last = all[2].0.clone();
    let rest = stream(&rig, "/v1/events?recent=1000", Some(&last)).await;
    let ids = |events: &[(String, String, Value)]| events.iter().map(|(id, ..)| id.clone()).collect::<Vec<_>>();
    assert_eq!(ids(&rest), ids(&all)[3..]);
    assert_eq!(all[0].0, format!("{RUN}-1"));
}

#[tokio::test]
async fn a_client_with_an_unknown_last_event_id_receives_lagged() {
    for last in ["5-3", "nonsense", "77-999"] {
        let rig = rig_with_ban().await;
        let events = stream(&rig, "/v1/events", Some(last)).await;
        assert_eq!(events[0].1, "lagged", "{last}");
        assert!(events[0].2["hint"].as_str().unwrap().contains("reload the data"));
    }
}

#[test]
fn a_node_does_not_know_the_ids_of_others_that_started_in_the_same_millisecond() {
    let subscribe = |start| Events::starting_at(7).subscribe(start, &EventKind::ALL, Audience::Visitors).unwrap();
    let position = subscribe(Start::Now).position();
    assert!((0..3).any(|_| subscribe(Start::After(position)).skip_gap().is_some()));
}

#[tokio::test]
async fn a_browser_receives_what_happens_before_its_first_event() {
    let mut rig = Rig::new().await.with_followers(2).await;
    let mut source = EventSource::default();
    assert!(reconnect(&rig, "kinds=ban", &mut source).await.is_empty());
    rig.settle(&[1]).await;
    rig.settle(&[1]).await;
    assert_eq!(reconnect(&rig, "kinds=ban", &mut source).await, ["ban"]);
    assert!(reconnect(&rig, "kinds=ban", &mut source).await.is_empty());
}

#[tokio::test]
async fn a_browser_that_reconnects_with_its_first_url_receives_only_new_events() {
    for query in [format!("after={RUN}-1"), "recent=3".into()] {
        let mut rig = rig_with_ban().await;
        let mut source = EventSource::default();
        assert!(reconnect(&rig, &query, &mut source).await.len() >= 3, "{query}");
        assert!(reconnect(&rig, &query, &mut source).await.is_empty(), "{query}");
        rig.settle(&[]).await;
        assert_eq!(reconnect(&rig, &query, &mut source).await, ["round"], "{query}");
    }
}

#[tokio::test]
async fn a_browser_learns_once_that_it_missed_an_event_of_its_kinds() {
    let rig = rig_with_ban().await;
    let (mut bans, mut claims) = (EventSource::after(&format!("{RUN}-1")), EventSource::after(&format!("{RUN}-1")));
    for _ in 0..STORED_EVENTS {
        rig.events.publish(EventKind::Round, 1, serde_json::json!({}));
    }
    assert_eq!(reconnect(&rig, "kinds=ban", &mut bans).await, ["lagged"]);
    assert!(reconnect(&rig, "kinds=ban", &mut bans).await.is_empty());
    assert!(reconnect(&rig, "kinds=claim", &mut claims).await.is_empty());
}

#[tokio::test]
async fn recent_events_are_counted_after_filtering() {
    let mut rig = rig_with_ban().await;
    for _ in 0..3 {
        rig.settle(&[]).await;
    }
    assert_eq!(reconnect(&rig, "kinds=ban&recent=1", &mut EventSource::default()).await, ["ban"]);
    assert_eq!(reconnect(&rig, "kinds=round&recent=2", &mut EventSource::default()).await, ["round", "round"]);
}

#[tokio::test]
async fn a_record_stream_resumes_from_the_header_rather_than_the_url() {
    let rig = Rig::new().await;
    let path = "/v1/records/watch?after=0&follow=false";
    for (last, start) in [("", "0-4294967295"), ("0-5", "0-5")] {
        let mut source = EventSource::after(last);
        let body = connect(&rig, path, &source).await;
        assert_eq!(read(body, &mut source).await, []);
        assert_eq!(source.header(), Some(("last-event-id", start)));
    }
}

#[tokio::test]
async fn kinds_can_be_filtered_and_unknown_kinds_are_rejected() {
    let rig = rig_with_ban().await;
    let events = stream(&rig, "/v1/events?recent=1000&kinds=ban", None).await;
    assert_eq!(events.iter().map(|(_, kind, _)| kind.as_str()).collect::<Vec<_>>(), ["ban"]);
    for query in ["kinds=bans", "after=x", "since=1", "recent=maybe", "recent=5&after=77-1"] {
        assert_eq!(rig.get(&format!("/v1/events?{query}")).await.code(), "bad_query", "{query}");
    }
    assert_eq!(rig.get("/v1/events").await.code(), "stopping");
}

#[tokio::test]
async fn record_streams_are_limited_and_disconnecting_frees_capacity() {
    let rig = Rig::new().await;
    let open = async || {
        let request = Request::get("/v1/records/watch").body(Body::empty()).unwrap();
        rig.router.clone().oneshot(request).await.unwrap()
    };
    let mut streams = Vec::new();
    let refused = loop {
        let answer = open().await;
        if !answer.status().is_success() {
            break answer.status();
        }
        streams.push(answer);
    };
    assert_eq!((streams.len(), refused.as_u16()), (64, 503));
    streams.pop();
    while !open().await.status().is_success() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn only_operators_read_the_changes_of_operators_and_tokens() {
    let mut rig = Rig::new().await;
    let auditor = rig.add_operator("auditor", OperatorRole::Auditor, None).await;
    rig.add_operator("dana", OperatorRole::Admin, None).await;
    rig.decide(Operation::RevokeOperator("dana".into())).await;
    let digest = Digest::of(b"a token");
    rig.decide(Operation::Invite { digest, valid_ms: 60_000, uses: 1, terms: Default::default() }).await;
    rig.publish();

    for path in
        ["/v1/changes", "/v1/changes?search=dana", "/v1/changes?topic=access", "/v1/events?after=0&follow=false"]
    {
        let for_visitor = rig.get(path).await.text;
        assert!(!for_visitor.contains("dana") && !for_visitor.contains("join token"), "{path}: {for_visitor}");
        assert!(
            rig.with_token(&auditor, "GET", path, &Value::Null).await.text.contains("revoked the admin dana"),
            "{path}"
        );
    }
}

#[tokio::test]
async fn the_stream_of_an_operator_ends_with_the_token_also_where_reads_are_public() {
    let rig = Rig::new().await;
    let token = rig.add_operator("dana", OperatorRole::Admin, None).await;
    let request = Request::get("/v1/events").header("authorization", format!("Bearer {token}"));
    let response = rig.router.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();

    rig.decide(Operation::RevokeOperator("dana".into())).await;
    assert!(response.into_body().collect().await.is_err());
}
