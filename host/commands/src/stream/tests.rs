use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::*;

const FULL: (u16, &str) = (503, r#"{"status":503,"code":"too_many_streams","detail":"no stream is free"}"#);
const STOPPING: (u16, &str) = (503, r#"{"status":503,"code":"stopping","detail":"it is stopping"}"#);
const REFUSED: (u16, &str) = (403, r#"{"status":403,"code":"forbidden","detail":"it is refused"}"#);

/// Starts a node that gives these answers in turn. Its task returns the query and `Last-Event-ID` of each request.
async fn node(answers: &[(u16, &'static str)]) -> (ApiClient, JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let api = ApiClient::url(&listener.local_addr().unwrap().to_string()).unwrap();
    let answers = answers.to_vec();

    let task = tokio::spawn(async move {
        let mut requests = Vec::new();
        for (status, body) in answers {
            let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
            let mut request = String::new();
            while let Some(line) = lines.next_line().await.unwrap().filter(|line| !line.is_empty()) {
                request.extend(line.strip_prefix("GET /v1/events?").and_then(|rest| rest.split(' ').next()));
                request.extend(line.strip_prefix("last-event-id:"));
            }
            requests.push(request);
            let answer = format!("HTTP/1.1 {status} -\r\nconnection: close\r\n\r\n{body}");
            let mark: &[u8] = if status == 200 { rest::end_mark::MARK } else { b"" };
            lines.into_inner().write_all(&[answer.as_bytes(), mark].concat()).await.unwrap();
        }
        requests
    });
    (api, task)
}

/// Follows the nodes, and returns the kinds of the events and the last error.
async fn follow(apis: Vec<ApiClient>) -> (Vec<String>, String) {
    let mut kinds = Vec::new();
    let show = |event: Event| {
        kinds.push(event.kind);
        Ok(())
    };
    let failure = LiveStream::new(apis, op::Events.with("recent=2")).follow(show).await;
    (kinds, failure.message)
}

#[tokio::test]
async fn a_stream_continues_after_its_last_complete_event_or_position() {
    let cut = "id: 7-1\nevent: a\n\nid: 7-2\nevent: b";
    let answers = [(200, cut), STOPPING, (200, ""), (200, "id: 7-2\nevent: b\n\nid: 7-9\n\n"), REFUSED];
    let (api, requests) = node(&answers).await;

    assert_eq!(follow(vec![api]).await, (vec!["a".into(), "b".into()], "it is refused".into()));
    assert_eq!(requests.await.unwrap(), ["recent=2", "recent=2 7-1", "recent=2 7-1", "recent=2 7-1", "recent=2 7-9"]);
}

#[tokio::test]
async fn without_a_free_stream_the_stored_events_are_read_until_one_is_free() {
    // A read of the stored events can be refused too.
    let answers = [FULL, FULL, FULL, (200, "id: 7-1\nevent: a\n\n"), (200, "id: 7-2\nevent: b\n\n"), REFUSED];
    let (api, requests) = node(&answers).await;

    assert_eq!(follow(vec![api]).await.0, ["a", "b"]);
    assert_eq!(requests.await.unwrap()[2..], ["recent=2", "recent=2&follow=false", "recent=2 7-1", "recent=2 7-2"]);
}

#[tokio::test]
async fn the_next_node_is_used_only_if_the_stream_cannot_be_opened_again() {
    let (first, at_first) = node(&[(200, "id: 7-1\nevent: a\n\n"), STOPPING]).await;
    let (second, at_second) = node(&[(200, "id: 8-5\nevent: lagged\n\n"), REFUSED]).await;

    assert_eq!(follow(vec![first, second]).await.0, ["a", "lagged"]);
    assert_eq!(at_first.await.unwrap(), ["recent=2", "recent=2 7-1"]);
    assert_eq!(at_second.await.unwrap(), ["recent=2 7-1", "recent=2 8-5"]);
}

#[tokio::test]
async fn a_command_fails_if_no_node_has_ever_opened_its_stream() {
    let (first, _) = node(&[STOPPING]).await;
    let (second, _) = node(&[(502, "<html>")]).await;
    assert_eq!(follow(vec![first, second]).await, (vec![], "the answer is not JSON (status 502)".into()));
}
