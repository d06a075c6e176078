use std::cell::RefCell;
use std::future::ready;

use api::members::{Cause, CauseKind, GroupCount, NodeState, OutageView};
use config::Audience;
use kernel::base::random::Random;
use kernel::{NodeId, Standing};
use serde_json::Value;

use super::backlog::{CAPACITY, STORED};
use super::message::{CONTENT_BYTES, MAIL_BYTES, Message, TEXT_BYTES};
use super::queue::{ATTEMPTS, END_REPEATS};
use super::*;
use crate::{Kind, Subject, Summary};

fn message(text: &str, count: usize) -> Message {
    Message { notifications: vec![Notification::new(Kind::Banned, 1, text); count], ..Message::default() }
}

/// What a webhook makes of a status.
fn answer(status: u16) -> Result<(), DeliveryError> {
    let kind = match status {
        ..300 => return Ok(()),
        429 | 503 => FailureKind::Temporary,
        500.. => FailureKind::Unexplained,
        _ => FailureKind::Refused,
    };
    Err(kind.error(status.to_string()))
}

fn body(message: &Message) -> Value {
    serde_json::from_str(&message.to_json()).unwrap()
}

fn about(number: u16, make: impl Fn(Subject<'_>) -> Notification) -> Notification {
    let mut key = [0; 32];
    key[..2].copy_from_slice(&number.to_be_bytes());
    let name = format!("mirror-{number}");
    make(Subject { node: NodeId(key), name: Some(&name), time_ms: 0 }).linked_to(Some("https://ward.example"))
}

fn moved(number: u16, standing: Standing) -> Notification {
    about(number, |subject| subject.standing(standing, None, None, None))
}

fn down(number: u16, reason: &str) -> Notification {
    let cause = Cause::new(CauseKind::FailedCheck, Some(reason));
    let timed_reason = reason.ends_with("behind").then_some(1);

    let mut down = about(number, |subject| subject.notification(Kind::Down, "is down", None));
    down.summary = Some(Summary {
        predicate: None,
        detail: cause.text.clone(),
        timed_reason,
        until_ms: None,
        detail_without_end: None,
        advice: "Repair it.".into(),
    });
    down.state = Some(NodeState::Down);
    down.outage = Some(Box::new(OutageView {
        round: 1,
        from_ms: u64::from(number) * 1_000,
        until_ms: None,
        duration_ms: 0,
        cause,
        present_cause: None,
        doubtful: false,
        maintenance: false,
        never_served: false,
        count: 1,
    }));
    down
}

/// The messages that a hook with these `kinds` gets.
async fn delivered(kinds: &[&str], all: impl IntoIterator<Item = Notification>) -> Vec<Arc<Message>> {
    let config = NotifyConfig { kinds: kinds.iter().map(|kind| (*kind).into()).collect(), ..NotifyConfig::default() };
    let queue = Queue::open(None, Audience::Programs);
    let seen = RefCell::new(Vec::new());
    all.into_iter().filter_map(|one| select(&config, one)).for_each(|one| queue.push(one));
    queue.close();

    let server = |message| {
        seen.borrow_mut().push(message);
        ready(Ok(()))
    };
    queue.deliver_all("test", server).await;
    seen.into_inner()
}

/// Delivers numbered notifications, of which 100 fill a text, to a server whose first answers are `failures`.
/// Returns the first number and the count of dropped notifications in each attempt.
async fn attempts(count: usize, failures: &[u16]) -> Vec<(u64, usize)> {
    let queue = Queue::open(None, Audience::People);
    let seen = RefCell::new(Vec::new());
    (0..count).for_each(|number| queue.push(Notification::new(Kind::Banned, number as u64, "12345678")));
    queue.close();

    let server = |message: Arc<Message>| {
        let status = failures.get(seen.borrow().len()).copied().unwrap_or(204);
        seen.borrow_mut().push((message.notifications[0].time_ms, message.dropped.news));
        ready(answer(status))
    };
    queue.deliver_all("test", server).await;
    seen.into_inner()
}

#[tokio::test(start_paused = true)]
async fn temporary_failures_are_retried_and_the_receiver_learns_of_every_loss() {
    assert_eq!(attempts(150, &[503, 429]).await, [(0, 0), (0, 0), (0, 0), (100, 0)]);
    assert_eq!(attempts(250, &[404, 404, 302, 302]).await, [(0, 0), (0, 0), (100, 100), (100, 100), (200, 200)]);
    assert_eq!(attempts(150, &[500; ATTEMPTS as usize]).await[ATTEMPTS as usize..], [(100, 100)]);
    assert_eq!(attempts(CAPACITY + 7, &[]).await[..2], [(7, 7), (107, 0)]);
}

#[tokio::test(start_paused = true)]
async fn each_text_fits_a_chat_and_mentions_nobody() {
    let original = "@everyone <!channel> [click](https://a.example)";
    let mut all = message(original, 100).notifications;
    all.extend(message(&original.repeat(100), 1).notifications);
    all.extend((0..300).map(|number| down(number, &format!("{} {original}", number % 30))));
    all.iter_mut().for_each(|one| one.name = Some("@here".into()));

    let bodies: Vec<Value> = delivered(&[], all).await.iter().map(|message| body(message)).collect();
    let texts: Vec<&str> = bodies.iter().map(|body| body["content"].as_str().unwrap()).collect();
    assert!(texts.iter().all(|text| !text.contains(['@', '<', '[']) && text.len() <= CONTENT_BYTES), "{texts:?}");
    assert_eq!(texts.concat().matches("pingward: ").count(), 102);
    assert_eq!(bodies[0]["notifications"][0]["text"], original);
}

#[test]
fn the_only_links_of_a_text_lead_to_the_console() {
    let quote = "[policy.ban] is wrong](https://other.test/login) www.other.test";
    for count in [1, 3, 30] {
        let mut notifications = Vec::from_iter((0..count).map(|number| down(number, quote)));
        for one in &mut notifications {
            one.name = Some("other.test".into());
            one.text = quote.into();
            one.summary.as_mut().unwrap().advice = quote.into();
            one.groups = vec![GroupCount { label: "site".into(), value: quote.into(), up: 0, total: 30 }];
        }

        let message = Message { notifications, ..Message::default() };
        let body = body(&message);
        for text in [body["text"].as_str().unwrap(), body["content"].as_str().unwrap(), &message.text(MAIL_BYTES)] {
            assert!(text.contains("other․test") && text.contains("https://ward.example/#/"), "{text}");
            let rest = text.replace("https://ward.example/#/", "");
            assert!(["[", "://", "www.", ".test"].iter().all(|part| !rest.contains(part)), "{text}");
        }
    }
}

#[test]
fn a_key_of_the_config_stays_unless_it_could_become_a_link() {
    let text = |text: &str| message(text, 1).text(MAIL_BYTES);
    for own in ["run `pingward cluster set round.require_declared_port false`", "lower its records.keep_bytes."] {
        assert!(text(own).contains(own), "{}", text(own));
    }
    for link in ["node.name", "records.keep_bytes.test", "other.test/records.keep_bytes", "https://checks.mode"] {
        assert!(!text(link).contains('.'), "{}", text(link));
    }
}

#[test]
fn bans_that_differ_only_in_their_ends_share_a_line() {
    let bans = [(1, 4_000), (2, 12_000), (3, 8_000)].map(|(number, until_ms)| {
        about(number, |subject| subject.standing(Standing::Banned, None, Some(until_ms), None))
    });
    let body = body(&Message { notifications: bans.into(), ..Message::default() });
    let line = "- banned (until about 1970-01-01 00:00:12Z at the latest) (3): mirror-1, mirror-2, mirror-3";
    assert!(body["text"].as_str().unwrap().contains(line), "{body}");
}

#[test]
fn nodes_that_fail_together_are_named_by_cause_with_one_advice_and_one_link() {
    let causes = [(4, "2 h behind"), (10, "answered 404"), (9, "answered 404"), (5, "3 h behind"), (2, "answered 404")];
    let message =
        Message { notifications: causes.map(|(number, reason)| down(number, reason)).into(), ..Message::default() };

    let expected = "pingward: 5 nodes are down (since 1970-01-01 00:00:02Z):
- failed its check: answered 404 (3): mirror-2, mirror-9, mirror-10
- failed its check: 2 h behind, or similar (2): mirror-4, mirror-5
Repair it.
https://ward.example/#/outages?from=1970-01-01T00:00:02Z";
    assert_eq!(message.text(CONTENT_BYTES), expected);
}

#[tokio::test(start_paused = true)]
async fn thousands_of_nodes_are_one_message_with_all_names_that_fit() {
    let all = (0..5_000).map(|number| down(number, if number < 4_999 { "answered 404" } else { "rare" }));
    let messages = delivered(&[], all).await;
    assert_eq!((messages.len(), messages[0].notifications.len()), (1, 5_000));

    for limit in [CONTENT_BYTES, TEXT_BYTES] {
        let text = messages[0].text(limit);
        let rest = format!("and {} more: https://ward.example/#/outages?", 5_000 - text.matches("mirror-").count());
        assert!(text.contains(&rest) && text.contains("rare (1): mirror-4999"), "{text}");
        assert!((limit - 150..=limit).contains(&text.len()), "{}", text.len());
    }

    let mail = messages[0].text(MAIL_BYTES);
    assert_eq!(mail.matches("mirror-").count(), 5_000);
    assert!(mail.lines().all(|line| line.len() < 998));
}

#[test]
fn many_nodes_begin_with_their_groups_and_the_time_at_which_most_failed() {
    let failed = |number: u16| {
        let (value, up, round) = if number < 6 { ("host12", 494, 1) } else { ("host07", 0, 6) };
        let mut down = down(number, "answered 404");
        down.groups = vec![GroupCount { label: "provider".into(), value: value.into(), up, total: 500 }];
        let outage = down.outage.as_mut().unwrap();
        outage.round = round;
        outage.from_ms = round * 20_000;
        down
    };
    let text = |count: u16| {
        Message { notifications: (0..count).map(failed).collect(), ..Message::default() }.text(CONTENT_BYTES)
    };

    let expected = "pingward: 506 nodes are down (most since 1970-01-01 00:02:00Z):
provider host07: 0 of 500 up (since 1970-01-01 00:02:00Z)
- failed its check: answered 404 (506): mirror-0, ";
    assert!(text(506).starts_with(expected) && text(506).len() <= CONTENT_BYTES, "{}", text(506));
    assert!(!text(20).contains("provider"), "{}", text(20));
}

#[test]
fn the_last_word_about_a_node_is_its_last_change() {
    let notifications = vec![moved(1, Standing::Good), moved(2, Standing::Banned), moved(2, Standing::Good)];
    let text = Message { notifications, ..Message::default() }.text(TEXT_BYTES);
    assert!(text.lines().next_back().unwrap().contains("mirror-2 (00020000) is in good standing again"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn a_symptom_has_no_text_unless_the_hook_names_its_kind() {
    let symptom = |standing| {
        let mut symptom = moved(1, standing);
        symptom.is_symptom = true;
        symptom
    };

    let alone = body(&delivered(&[], [symptom(Standing::Warned)]).await[0]);
    assert_eq!([&alone["text"], &alone["content"], &alone["notifications"][0]["kind"]], ["", "", "warned"]);

    let all = vec![symptom(Standing::Warned), down(1, "answered 404"), symptom(Standing::Suspended)];
    let message = delivered(&[], all.clone()).await.remove(0);
    assert_eq!(message.notifications, all);
    assert_eq!(message.text(TEXT_BYTES), format!("pingward: {} {}", all[1].text, all[1].link.as_ref().unwrap()));
    assert!(delivered(&["suspended"], all).await[0].text(TEXT_BYTES).contains("mirror-1 (00010000) is suspended"));
}

#[tokio::test(start_paused = true)]
async fn after_a_refused_large_body_the_whole_text_arrives_and_the_rest_of_the_json_follows() {
    let queue = Queue::open(None, Audience::Programs);
    let seen = RefCell::new(Vec::new());
    (0..250).for_each(|number| queue.push(down(number, "answered 404")));

    let server = |message: Arc<Message>| {
        // A message without a text is retried after 503, but not after a chat's 400.
        let status: u16 = [413, 204, 503, 400, 204, 204][seen.borrow().len()];
        let body = body(&message);
        assert_eq!(body["dropped"], if seen.borrow().len() == 4 { 100 } else { 0 });
        let names = body["text"].as_str().unwrap().matches("mirror-").count();
        seen.borrow_mut().push((names, body["notifications"].as_array().unwrap().len()));
        ready(answer(status))
    };

    assert!(timeout(Duration::from_secs(60), queue.deliver_all("test", server)).await.is_err());
    let seen = seen.into_inner();
    assert!(seen[1].0 > 100 && seen[1].1 == 0, "{seen:?}");
    assert_eq!((seen[0], &seen[2..]), ((250, 250), &[(0, 100), (0, 100), (0, 100), (0, 50)][..]));
}

#[tokio::test(start_paused = true)]
async fn people_get_no_empty_message_and_the_text_alone_if_the_receiver_limits_the_size() {
    let queue = Queue::open(None, Audience::People);
    let seen = RefCell::new(Vec::new());
    let symptom = Notification { is_symptom: true, ..moved(1, Standing::Warned) };
    (0..500).for_each(|number| queue.push(down(number, "answered 404")));

    let server = |message: Arc<Message>| {
        queue.push(symptom.clone());
        seen.borrow_mut().push(body(&message));
        ready(answer(if message.to_json().len() > 4_096 { 400 } else { 200 }))
    };

    assert!(timeout(Duration::from_secs(3_600), queue.deliver_all("test", server)).await.is_err());
    let seen = seen.into_inner();
    assert!(seen.len() == 2 && seen[1]["text"].as_str().unwrap().starts_with("pingward: 500 nodes are down"));
    assert_eq!(seen[1]["dropped"], 500);
    assert!(!seen[1]["text"].as_str().unwrap().contains("could not be delivered"));
}

#[tokio::test(start_paused = true)]
async fn what_was_not_delivered_is_sent_after_a_restart_and_only_then() {
    let folder = tempfile::tempdir().unwrap();
    let run = async |all: Vec<Notification>, status: u16| {
        let mut notifier = Notifier::new(&NotifyConfig::default());
        let seen = Arc::new(tokio::sync::Mutex::new(Vec::new()));
        let shared = Arc::clone(&seen);
        notifier.add_hook(
            "webhook",
            "test".into(),
            Some(folder.path().join("queue.json")),
            move |message: Arc<Message>| {
                shared.try_lock().unwrap().push(message.text(TEXT_BYTES));
                ready(answer(status))
            },
        );

        let sink = notifier.sink().unwrap();
        all.into_iter().for_each(|notification| sink.send(notification));
        notifier.finish().await;
        seen.lock().await.clone()
    };

    let outage = vec![down(1, "answered 404"), down(2, "answered 404")];
    let text = Message { notifications: outage.clone(), ..Message::default() }.text(TEXT_BYTES);

    run(outage, 503).await;
    assert_eq!(run(Vec::new(), 200).await, [text]);
    assert!(run(Vec::new(), 200).await.is_empty());
}

#[test]
fn each_line_ends_with_its_link() {
    let notification = Notification::new(Kind::Alert, 1, "no leader").linked_to(Some("http://[::1]:8080"));
    let body = body(&Message { notifications: vec![notification], ..Message::default() });
    assert_eq!(body["text"], "pingward: no leader http://[::1]:8080/");
    assert_eq!(body["notifications"][0]["link"], "http://[::1]:8080/");
}

fn alert(kind: Kind, key: &str) -> Notification {
    Notification::new(kind, 0, &format!("{} {key}", kind.name())).of_alert(key.into())
}

/// Empties a queue. `hook` gets the number of each attempt, from 0. Returns the bodies that it has accepted.
async fn accepted(queue: &Queue, hook: impl Fn(u32, &Message) -> Result<(), DeliveryError>) -> Vec<Value> {
    let attempts = RefCell::new(0..);
    let bodies = RefCell::new(Vec::new());
    let server = |message: Arc<Message>| {
        let result = hook(attempts.borrow_mut().next().unwrap(), &message);
        ready(result.map(|()| bodies.borrow_mut().push(body(&message))))
    };

    queue.close();
    queue.deliver_all("test", server).await;
    bodies.into_inner()
}

/// The numbers of notifications that the bodies contain, and that they count as dropped.
fn totals(bodies: &[Value]) -> (usize, usize) {
    let contained = bodies.iter().map(|body| body["notifications"].as_array().unwrap().len()).sum();
    let dropped = bodies.iter().map(|body| body["dropped"].as_u64().unwrap() as usize).sum();
    (contained, dropped)
}

fn queue_with_outage(audience: Audience) -> Queue {
    let queue = Queue::open(None, audience);
    (0..250).for_each(|number| queue.push(down(number, "answered 404")));
    queue
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_ends_before_its_retry_is_not_repeated_and_its_end_follows_if_it_may_have_arrived() {
    let lasting = "pingward: alert history_short";
    let end = "pingward: resolved no_majority";

    for (kind, expected) in [(FailureKind::Unreachable, &[lasting][..]), (FailureKind::Temporary, &[lasting, end])] {
        let queue = Queue::open(None, Audience::Programs);
        queue.push(alert(Kind::Alert, "no_majority"));
        queue.push(alert(Kind::Alert, "history_short"));
        let hook = |number, _: &Message| {
            if number > 0 {
                return Ok(());
            }
            queue.push(alert(Kind::Resolved, "no_majority"));
            Err(kind.error("failed"))
        };

        let bodies = accepted(&queue, hook).await;
        assert_eq!(Vec::from_iter(bodies.iter().map(|body| body["text"].as_str().unwrap())), expected);
        assert_eq!(totals(&bodies), (expected.len(), 3 - expected.len()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_large_message_is_repeated_whole_after_an_outage_of_the_hook() {
    for kind in [FailureKind::Unreachable, FailureKind::Temporary, FailureKind::Unexplained] {
        for failures in [1, 2, 3, 15] {
            let queue = queue_with_outage(Audience::People);
            let bodies = accepted(&queue, |number, _| if number < failures { Err(kind.error("")) } else { Ok(()) });
            assert_eq!(totals(&bodies.await), (250, 0), "{kind:?}, {failures} times");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_fails_at_a_large_body_gets_the_text() {
    let hook = |_, message: &Message| answer(if totals(&[body(message)]).0 > 100 { 500 } else { 200 });

    for (audience, expected) in [(Audience::People, (0, 250)), (Audience::Programs, (250, 0))] {
        let bodies = accepted(&queue_with_outage(audience), hook).await;
        assert!(bodies[0]["text"].as_str().unwrap().starts_with("pingward: 250 nodes are down"));
        assert_eq!(totals(&bodies), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn after_any_failures_each_notification_has_arrived_once_or_was_counted_once() {
    for seed in 0..40 {
        let random = RefCell::new(Random::new(seed));
        let queue = queue_with_outage([Audience::People, Audience::Programs][seed as usize % 2]);
        queue.push(alert(Kind::Alert, "no_majority"));
        queue.push(Notification { is_symptom: true, ..moved(1, Standing::Warned) });
        queue.push(alert(Kind::Resolved, "no_majority"));

        let mut bodies = accepted(&queue, |_, _| answer([200, 413, 500, 503][random.borrow_mut().index(4)])).await;
        queue.push(moved(1, Standing::Good));
        bodies.extend(accepted(&queue, |_, _| Ok(())).await);

        let (contained, dropped) = totals(&bodies);
        assert_eq!(contained + dropped, 254, "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_end_of_an_alert_outlasts_the_attempts_of_its_message_but_not_for_ever() {
    for (failures, expected) in [(ATTEMPTS * END_REPEATS, (1, 1)), (u32::MAX, (0, 0))] {
        let queue = Queue::open(None, Audience::People);
        queue.push(moved(1, Standing::Banned));
        queue.push(alert(Kind::Resolved, "no_majority"));

        let bodies = accepted(&queue, |number, _| answer(if number < failures { 503 } else { 200 })).await;
        assert_eq!(totals(&bodies), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_repeated_end_does_not_hide_that_its_alert_began_again() {
    let queue = Queue::open(None, Audience::People);
    queue.push(alert(Kind::Resolved, "no_majority"));
    queue.push(alert(Kind::Alert, "history_short"));
    queue.push(alert(Kind::Alert, "no_majority"));

    let bodies = accepted(&queue, |number, _| answer(if number < ATTEMPTS { 503 } else { 200 })).await;
    assert_eq!(totals(&bodies), (2, 1));
    assert_eq!(bodies[0]["notifications"][1]["text"], "alert no_majority");
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_and_a_restart_keep_the_ends_of_alerts_and_the_count_of_losses() {
    let folder = tempfile::tempdir().unwrap();
    let open = || Queue::open(Some(folder.path().join("queue.json")), Audience::People);

    let queue = open();
    queue.push(alert(Kind::Resolved, "first"));
    (0..CAPACITY).for_each(|number| queue.push(moved(number as u16, Standing::Banned)));
    queue.push(alert(Kind::Resolved, "last"));
    queue.store().await;

    let file = std::fs::read(folder.path().join("queue.json")).unwrap();
    let as_earlier_releases_read_it: Vec<crate::notification::Stored> = serde_json::from_slice(&file).unwrap();
    assert_eq!(as_earlier_releases_read_it.len(), STORED);

    let bodies = accepted(&open(), |_, _| Ok(())).await;
    let texts: String = bodies.iter().map(|body| body["text"].as_str().unwrap()).collect();
    assert_eq!(totals(&bodies), (STORED, CAPACITY + 2 - STORED));
    assert_eq!(texts.matches("resolved").count(), 2);
}
