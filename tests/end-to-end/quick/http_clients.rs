//! Submits and follows records as a program with an ordinary HTTP library does.

use std::path::Path;

use api::header::Header;
use cluster::kit::{Answer, Process, Site, get, request, seal_record, start_super, until};
use kernel::base::envelope::RECORD_TYPE;
use net::keys::NodeKey;
use serde_json::{Value, json};

const BYTES: (&str, &str) = ("content-type", "application/octet-stream");

/// A super, a validator and a follower, which accepts unsigned records. One record is sealed.
struct Notary {
    leader: Site,
    follower: Site,
    _super: Process,
    _validator: Process,
}

impl Notary {
    /// Also returns the follower's process.
    fn start(folder: &Path) -> (Self, Process) {
        let (leader, running) = start_super(folder, "");
        let site = Site::of_validator(folder, "validator-1", &leader);
        let validator = site.start();
        leader.add_validator(&site);

        let follower = Site::of_follower(folder, "follower-1", &leader);
        follower.add_config("[records]\nraw = \"open\"\n");
        let process = follower.start();
        seal_record(&follower, "first");
        (Self { leader, follower, _super: running, _validator: validator }, process)
    }

    /// An envelope with a new nonce.
    fn sign(&self, author: u8, body: &[u8]) -> Vec<u8> {
        let status = get(&self.leader.api, "/v1/status");
        let header = Header {
            cluster: status["cluster"].as_str().unwrap().into(),
            nonce: api::header::random_nonce().unwrap(),
            expires_ms: status["time_ms"].as_u64().unwrap() + 600_000,
        };
        serde_json::to_vec(&NodeKey::from_seed(&[author; 32]).envelope(RECORD_TYPE, &header.payload(body))).unwrap()
    }

    /// Repeats a request until its outcome is known.
    fn post(&self, query: &str, headers: &[(&str, &str)], body: &[u8]) -> Answer {
        let path = format!("/v1/records{query}");
        until("a definite answer", || {
            request(&self.follower.api, "POST", &path, headers, body).ok().filter(|answer| answer.status < 500)
        })
    }

    fn seal(&self, headers: &[(&str, &str)], body: &[u8]) -> Value {
        let answer = until("a seal", || Some(self.post("?wait=sealed", headers, body)).filter(|it| it.status != 202));
        assert_eq!(answer.status, 201, "{}", answer.text);
        answer.json
    }
}

/// The sequence numbers in the stream after a position. Fails if the stream says that it lacks records.
fn followed(api: &str, after: &str) -> Vec<u64> {
    let text = request(api, "GET", &format!("/v1/records/watch?follow=false&after={after}"), &[], b"").unwrap().text;
    assert!(!text.contains("event: lagged"), "after {after}: {text}");
    let records = text.lines().filter_map(|line| line.strip_prefix("data: "));
    records.map(|data| serde_json::from_str::<Value>(data).unwrap()["sequence"].as_u64().unwrap()).collect()
}

#[test]
fn a_key_makes_one_record_for_each_author_also_after_a_crash() {
    let folder = tempfile::tempdir().unwrap();
    let (notary, follower) = Notary::start(folder.path());
    let key = [("idempotency-key", "invoice-17")];

    let first = notary.seal(&key, &notary.sign(1, b"17 euros"));
    assert_eq!(notary.seal(&key, &notary.sign(1, b"17 euros"))["digest"], first["digest"]);
    let of_others = [notary.seal(&key, &notary.sign(2, b"other")), notary.seal(&key, b"unsigned")];
    assert_eq!(of_others.map(|receipt| receipt["sequence"].clone()), [3, 4]);

    follower.kill();
    let _follower = notary.follower.start();
    let again = notary.seal(&key, &notary.sign(1, b"17 euros"));
    for field in ["digest", "sequence", "header", "signature"] {
        assert_eq!(again[field], first[field], "{field}");
    }
    for other_body in [notary.sign(1, b"18 euros"), b"another".to_vec()] {
        assert_eq!(notary.post("", &key, &other_body).json["code"], "key_used");
    }

    // A refused request does not use up its key.
    let key = [("idempotency-key", "invoice-18")];
    let cluster = get(&notary.leader.api, "/v1/status")["cluster"].as_str().unwrap().into();
    let payload = Header { cluster, nonce: String::new(), expires_ms: 1 }.payload(b"too late");
    let expired = serde_json::to_vec(&NodeKey::from_seed(&[1; 32]).envelope(RECORD_TYPE, &payload)).unwrap();
    assert_eq!(notary.post("", &key, &expired).json["code"], "expired");
    assert_eq!(notary.seal(&key, &notary.sign(1, b"18 euros"))["sequence"], 5);
}

#[test]
fn any_bytes_are_recorded_and_the_stream_continues_any_page_of_the_list() {
    let folder = tempfile::tempdir().unwrap();
    let (notary, _follower) = Notary::start(folder.path());
    let documents = [
        json!({ "event": "paid", "payload": { "invoice": 17 }, "signature": "sha256=5257a869" }),
        json!({ "payloadType": "application/vnd.in-toto+json", "payload": "e30=", "signatures": [{ "sig": "AAAA" }] }),
        json!({ "payload_type": "order", "dry_run": true }),
    ];

    for (number, document) in documents.iter().enumerate() {
        let body = document.to_string().into_bytes();
        let refusal = notary.post("", &[("content-type", "application/json")], &body);
        assert!(refusal.json["hint"].as_str().unwrap().contains(BYTES.1), "{}", refusal.text);
        assert_eq!(notary.seal(&[BYTES, ("idempotency-key", &number.to_string())], &body)["signature"], Value::Null);
    }
    let author = NodeKey::from_seed(&[1; 32]).id().to_string();
    assert_eq!(notary.seal(&[BYTES, ("content-encoding", "Identity")], &notary.sign(1, b"signed"))["author"], author);
    for coding in ["gzip", "identity, br"] {
        let refusal = notary.post("", &[BYTES, ("content-encoding", coding)], b"\x1f\x8b");
        assert_eq!((refusal.status, &refusal.json["code"]), (415, &json!("body_encoded")), "{}", refusal.text);
    }

    for body in [vec![0; 65_537], notary.sign(1, &vec![0; 65_537]), vec![0; 100_000]] {
        let refusal = notary.post("", &[BYTES], &body);
        assert_eq!((refusal.status, &refusal.json["limit_bytes"]), (413, &json!(65_536)), "{}", refusal.text);
    }

    // Records that arrive together share a batch, or overtake each other.
    let envelopes = [(); 15].map(|()| notary.sign(1, b"more"));
    std::thread::scope(|scope| {
        let api = &notary.follower.api;
        for envelope in &envelopes {
            scope.spawn(move || {
                request(api, "POST", "/v1/records?wait=sealed", &[], envelope).unwrap();
                let page = get(api, "/v1/records?after=0");
                let listed = page["records"].as_array().unwrap().iter().map(|record| &record["sequence"]);
                let hole = (1_u64..).zip(listed).find(|(expected, listed)| *listed != expected);
                let is_named = |(hole, _)| page["waiting"].as_u64().is_some_and(|waiting| waiting <= hole);
                assert!(hole.is_none_or(is_named), "{page}");
            });
        }
    });
    envelopes.iter().for_each(|envelope| _ = notary.seal(&[], envelope));

    for api in [&notary.follower.api, &notary.leader.api] {
        until("all records", || (get(api, "/v1/records?after=0")["records"][19].is_object()).then_some(()));
        for limit in 1..20 {
            let page = get(api, &format!("/v1/records?after=0&limit={limit}"));
            let mut later = followed(api, page["next"].as_str().unwrap());
            later.sort_unstable();
            assert_eq!(later, Vec::from_iter(limit + 1..=20));
        }
        assert!(followed(api, "20").is_empty());

        let beyond = request(api, "GET", "/v1/records/watch?follow=false&after=21", &[], b"").unwrap();
        assert!(beyond.text.contains("ends_at"), "{}", beyond.text);
        // The other stream has positions of its own, and takes none of a list.
        assert_eq!(request(api, "GET", "/v1/events?follow=false&after=3", &[], b"").unwrap().status, 400);
    }
}

#[test]
fn a_node_says_that_its_record_is_waiting_and_answers_before_it_stops() {
    let folder = tempfile::tempdir().unwrap();
    let (notary, follower) = Notary::start(folder.path());
    // Without a signature of a second validator, nothing is sealed.
    let absent = Site::of_validator(folder.path(), "validator-2", &notary.leader);
    let second = absent.start();
    notary.leader.add_validator(&absent);
    second.kill();

    let envelope = notary.sign(1, b"waits");
    let digest = notary.post("", &[], &envelope).json["digest"].as_str().unwrap().to_owned();
    for path in [&digest[..], &digest["sha256:".len()..][..12]] {
        let read = || request(&notary.follower.api, "GET", &format!("/v1/records/{path}"), &[], b"").ok();
        let problem = until("a 404", || read().filter(|answer| answer.json["code"] == "unknown_record")).json;
        assert_eq!((&problem["state"], &problem["sequence"]), (&json!("ordered"), &json!(2)), "{problem}");
    }

    let stream = request(&notary.follower.api, "GET", "/v1/records/watch?follow=false&after=2", &[], b"").unwrap();
    assert!(stream.text.contains(":2\n") && !stream.text.contains("ends_at"), "{}", stream.text);

    let api = notary.follower.api.clone();
    let envelope = notary.sign(1, b"waits too");
    let waiting = std::thread::spawn(move || request(&api, "POST", "/v1/records?wait=sealed", &[], &envelope));
    until("its order", || get(&notary.leader.api, "/v1/records?after=2")["records"][0].is_object().then_some(()));
    follower.stop();
    assert_eq!(waiting.join().unwrap().unwrap().status, 202);
}
