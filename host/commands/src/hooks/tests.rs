use std::cell::RefCell;
use std::future::ready;

use api::notify::Kind;
use config::WebhookUrl;
use http_body_util::BodyExt as _;

use super::queue::{ATTEMPTS, CAPACITY};
use super::*;

fn message(text: &str, count: usize) -> Message {
    Message { notifications: vec![Notification::new(Kind::Banned, 1, text); count], dropped: 0 }
}

/// Delivers numbered notifications to a server whose first answers are `failures`. Returns the first number and the
/// count of dropped notifications in each attempt.
async fn attempts(count: usize, failures: &[u16]) -> Vec<(u64, usize)> {
    let (queue, seen) = (Queue::default(), RefCell::new(Vec::new()));
    (0..count).for_each(|number| queue.push(Notification::new(Kind::Banned, number as u64, "")));
    queue.close();
    let server = |message: Arc<Message>| {
        let status = failures.get(seen.borrow().len()).copied().unwrap_or(204);
        seen.borrow_mut().push((message.notifications[0].time_ms, message.dropped));
        ready(webhook::check_status(&http::Response::builder().status(status).body(()).unwrap()))
    };
    queue.deliver_all("test", server).await;
    seen.into_inner()
}

#[tokio::test(start_paused = true)]
async fn temporary_failures_are_retried_and_the_receiver_learns_of_every_loss() {
    assert_eq!(attempts(150, &[503, 429]).await, [(0, 0), (0, 0), (0, 0), (100, 0)]);
    assert_eq!(attempts(250, &[404, 302]).await, [(0, 0), (100, 100), (200, 200)]);
    assert_eq!(attempts(150, &[500; ATTEMPTS as usize]).await[ATTEMPTS as usize..], [(100, 100)]);
    assert_eq!(attempts(CAPACITY + 7, &[]).await[..2], [(7, 7), (107, 0)]);
}

#[test]
fn the_text_fits_a_chat_and_mentions_nobody() {
    let original = "@everyone <!channel> [click](https://a.example)";
    let body = message(original, 100).to_json();
    let text = body["content"].as_str().unwrap();
    assert!(!text.contains(['@', '<', '[']) && text.chars().count() < 2_000, "{text}");
    assert!(text.ends_with(&format!("and more: {} banned", 101 - text.lines().count())), "{text}");
    assert_eq!(body["notifications"][99]["text"], original);
}

#[tokio::test]
async fn the_request_for_google_chat_has_only_the_text() {
    let webhook = Webhook::new(WebhookUrl::parse("https://chat.googleapis.com?key=1").unwrap());
    let request = webhook.request(&message("hello", 1)).unwrap();
    assert_eq!(request.uri(), "/?key=1");
    assert_eq!(request.into_body().collect().await.unwrap().to_bytes(), r#"{"text":"pingward: hello"}"#);
}

#[tokio::test]
async fn a_command_gets_the_message_as_data() {
    let folder = tempfile::tempdir().unwrap();
    let hook = |script| CommandHook::new(&["sh", "-c", script].map(String::from), folder.path()).unwrap();
    let message = message("$(echo a) `echo b` \"; echo c", 1);
    hook("cat > input; printf %s \"$PINGWARD_TEXT\" > text").run(&message).await.unwrap();
    let read = |name| std::fs::read_to_string(folder.path().join(name)).unwrap();
    assert_eq!((read("input"), read("text")), (format!("{}\n", message.to_json()), message.text()));
    assert!(hook("exit 3").run(&message).await.unwrap_err().message.ends_with("status: 3"));
}

#[test]
fn each_line_ends_with_its_link() {
    let notification = Notification::new(Kind::Alert, 1, "no leader").linked_to(Some("http://[::1]:8080"));
    let body = Message { notifications: vec![notification], dropped: 0 }.to_json();
    assert_eq!(body["text"], "pingward: no leader http://[::1]:8080/");
    assert_eq!(body["notifications"][0]["link"], "http://[::1]:8080/");
}
