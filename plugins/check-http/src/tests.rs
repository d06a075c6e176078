use pingward_sdk::check::Outcome::{self, Failed, Passed, Unknown};
use pingward_sdk::testing::Trial;
use proptest::prelude::*;

use super::*;

mod mirrors;

/// The time at which the replies of the tests were requested.
const NOW: i64 = 1_767_225_600;
const STATUS: &str = "answered {number}";
const AGE: &str = "{seconds} behind, limit 6 h";
const COMPRESSED: &str = "the body is compressed, although the request did not ask for that";
/// The digest of `abc` from FIPS 180-2, and that of no bytes.
const FILES: &str = r#"{"files":{
    "/abc":"ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad",
    "/empty":"sha256:E3B0C44298FC1C149AFBF4C8996FB92427AE41E4649B934CA495991B7852B855"}}"#;

fn trial(config: &str) -> Trial<Http> {
    Trial::new(config).unwrap()
}

fn following(request: Request) -> Request {
    request.header(REDIRECTS, "same-host")
}

fn as_written(request: Request) -> Request {
    following(request).header(PATH, "as-written")
}

fn ok(body: impl AsRef<[u8]>) -> Reply {
    Reply::http(200, body)
}

fn truncated(reply: Reply) -> Reply {
    Reply { truncated: true, ..reply }
}

fn encoded(name: &str, reply: Reply) -> Reply {
    Reply { headers: vec![("content-encoding".into(), name.into())], ..reply }
}

#[test]
fn without_a_config_the_status_decides_once_the_body_has_begun() {
    let trial = trial("{}");
    assert_eq!((trial.check.transport(), trial.request()), (Transport::Http, as_written(Request::get("/").read(1))));
    assert_eq!(trial.judge(&truncated(encoded("gzip", ok("")))), (Passed, STATUS, 200));
    assert_eq!(trial.judge(&Reply::http(204, "")), (Passed, STATUS, 204));
    assert_eq!(trial.judge(&Reply::http(404, "")), (Failed, STATUS, 404));
    let redirect = "answered {number}, a redirect, which this check does not follow";
    assert_eq!(trial.judge(&Reply::http(301, "")), (Failed, redirect, 301));
}

#[test]
fn the_config_can_list_the_statuses() {
    let trial = trial(r#"{"method":"HEAD","path":"/a?b","statuses":[301,401],"tls":true}"#);
    assert_eq!((trial.check.transport(), trial.request()), (Transport::Https, Request::head("/a?b").read(1)));
    assert_eq!([301, 401, 200].map(|status| trial.judge(&Reply::http(status, "")).0), [Passed, Passed, Failed]);
}

#[test]
fn a_required_text_must_be_in_the_part_that_was_read() {
    let trial = trial(r#"{"contains":"ready\n"}"#);
    assert_eq!(trial.request().reply_bytes, REPLY_BYTES);
    assert_eq!(trial.judge(&truncated(ok(b"\xff ready\n"))), (Passed, STATUS, 200));
    assert_eq!(trial.judge(&Reply::http(503, "ready\n")), (Failed, STATUS, 503));
    assert_eq!(trial.judge(&encoded("identity", ok("down"))), (Failed, r#"the body lacks "ready\n""#, 0));
    assert_eq!(trial.judge(&truncated(ok("x"))), (Failed, r#"the first 64 KiB of the body lack "ready\n""#, 0));
    assert_eq!(trial.judge(&encoded("gzip", ok(b"\x1f\x8b"))), (Failed, COMPRESSED, 0));
}

#[test]
fn a_text_that_is_missed_in_another_encoding_names_that_cause() {
    let other = (Failed, "the body is not UTF-8, so the check cannot find the required text", 0);
    let latin = ok(b"<h1>\xdcbersicht</h1>");
    let umlaut = trial(r#"{"contains":"Übersicht"}"#);
    assert_eq!(umlaut.judge(&latin), other);
    assert_eq!(umlaut.judge(&ok("<h1>Übersicht</h1>")), (Passed, STATUS, 200));
    assert!(umlaut.judge(&truncated(ok(b"<h1>\xc3"))).1.starts_with("the first 64 KiB of the body lack"));
    assert_eq!(trial(r#"{"max_age":"6h","path":"/a","time_after":"Übersicht"}"#).judge(&latin), other);

    let ascii = trial(r#"{"contains":"ok"}"#);
    assert_eq!(ascii.judge(&ok(b"\xff\xfeo\0k\0")), other);
    assert_eq!(ascii.judge(&latin), (Failed, r#"the body lacks "ok""#, 0));
}

#[test]
fn a_time_is_read_in_every_usual_form() {
    let trial = trial(r#"{"max_age":"6h","path":"/lastsync"}"#);
    for body in [
        "1767222000",
        "\u{feff} 1767222000\r\n",
        "1767222000.999\n",
        "1767222000999",
        "1767222000999999",
        "1767222000999999999",
        "0x6955aaf0",
        "\"1767222000\"",
        "2025-12-31T23:00:00Z",
        "2025-12-31t23:00:00.123456789z",
        "2026-01-01 00:30:00+01:30\n",
        "2025-12-31T18:00:00-0500",
        "2025-12-31 23:00:00 UTC",
        "2025-12-31-23-00\n",
        "20251231230000",
        "1767222000 Wed Dec 31 23:00:00 2025 UTC\n",
        "Wed Dec 31 23:00:00 UTC 2025\nCreator: dak\nArchive serial: 2025123104\n",
        "Wed 31 Dec 2025 11:00:00 PM UTC",
        "Thu Jan  1 12:00:00 AM +0100 2026",
        "Thu, 01 Jan 2026 00:00:00 +0100 (CET)",
        "-----BEGIN PGP SIGNED MESSAGE-----\n\nOrigin: Debian\nDate: Wed, 31 Dec 2025 23:00:00 UTC\n",
        "<?xml version=\"1.0\"?>\n<repomd>\n  <revision>1767222000</revision>\n  <data type=\"primary\">",
        "<repomd><revision>9.3</revision><data><timestamp>1767222000</timestamp>",
    ] {
        assert_eq!(trial.judge(&ok(body)), (Passed, AGE, 3_600), "{body}");
    }

    assert_eq!(trial.judge(&truncated(ok(b"1767222000\nand more\xc3"))), (Passed, AGE, 3_600));

    let text = trial.check.no_number_text();
    let no_time = (Failed, text.as_str(), 0);
    for body in [
        "",
        "404 Not Found",
        "1767222000.",
        "1.767222e9",
        "-1",
        "0x-1",
        "99999999999999999999",
        "2025-12-31 23:00:00 CET",
        "Wed Dec 31 23:00:00 CST 2025",
        "Wed Dec 32 23:00:00 UTC 2025",
        "2025-02-29T00:00:00Z",
        "2025-13-01T00:00:00Z",
        "2025-00-01T00:00:00Z",
        "2025-12-00T00:00:00Z",
        "2025-12-31T24:00:00Z",
        "2025-12-31T23:00:00+01",
    ] {
        assert_eq!(trial.judge(&ok(body)), no_time, "{body}");
    }
    assert_eq!(trial.judge(&truncated(ok("1767222000"))), no_time);
    assert_eq!(trial.judge(&encoded("br", ok("x"))), (Failed, COMPRESSED, 0));
}

#[test]
fn dates_follow_the_calendar() {
    for (date, seconds) in [
        ("1970-01-01T00:00:00Z", 0),
        ("2000-02-29T12:00:00Z", 951_825_600),
        ("2024-03-01T00:00:00Z", 1_709_251_200),
        ("2100-03-01T00:00:00Z", 4_107_542_400),
    ] {
        assert_eq!(time::leading(date), Some(seconds), "{date}");
    }
    assert_eq!(time::leading("2100-02-29T00:00:00Z"), None);
}

#[test]
fn a_time_must_be_neither_too_old_nor_in_the_future() {
    for config in [r#"{"max_age":"6h"}"#, r#"{"max_age":21600}"#, r#"{"max_age":"21600","number":"body"}"#] {
        let trial = trial(config);
        let judge = |age: i64| trial.judge(&ok((NOW - age).to_string()));

        assert_eq!(judge(21_600), (Passed, AGE, 21_600));
        assert_eq!(judge(21_601), (Failed, AGE, 21_601));
        assert_eq!(judge(-300), (Passed, AGE, 0));

        let ahead = "the time is {seconds} in the future, limit 5 min";
        assert_eq!([judge(-301), judge(-86_401)], [(Unknown, ahead, 301), (Failed, ahead, 86_401)]);
    }
}

#[test]
fn json_rpc_gives_the_height() {
    let trial = trial(r#"{"body":"{\"method\":\"eth_blockNumber\"}","number":"/result"}"#);
    let request = Request::post("/", r#"{"method":"eth_blockNumber"}"#).header("content-type", "application/json");
    assert_eq!(trial.request(), as_written(request));

    for result in [r#""0x12ab""#, r#""4779""#, "4779", "4779.5"] {
        let reply = ok(format!(r#"{{"jsonrpc":"2.0","id":1,"result":{result}}}"#));
        assert_eq!(trial.judge(&reply), (Passed, "reported {number}", 4_779), "{result}");
    }

    for body in [r#"{"error":{"result":1}}"#, r#"{"result":null}"#, r#"{"result":"0x8000000000000000"}"#, "4779"] {
        assert_eq!(trial.judge(&ok(body)), (Failed, "the body is not JSON with a number at /result", 0), "{body}");
    }
}

#[test]
fn a_node_must_follow_the_chain_and_its_height_is_the_value() {
    let trial = trial(r#"{"chain_id":10}"#);
    assert_eq!(
        trial.request(),
        as_written(Request::post("/", chain::BATCH).header("content-type", "application/json"))
    );

    let height = r#"{"id": 1, "result": "0x12ab"}"#;
    let chain = r#"{"id":2,"result":"0xa"}"#;
    for body in [format!("[{height},{chain}]"), format!("[{chain},{height}]")] {
        assert_eq!(trial.judge(&ok(body)), (Passed, "reported {number}", 4_779));
    }

    let other = "follows another chain: its chain ID is {number}, and must be 10";
    assert_eq!(trial.judge(&ok(format!(r#"[{height},{{"id":2,"result":"0x5"}}]"#))), (Failed, other, 5));
    for body in [height.into(), format!("[{height}]"), format!(r#"[{{"id":1,"error":{{}}}},{chain}]"#)] {
        assert_eq!(trial.judge(&ok(body)), (Failed, trial.check.no_number_text().as_str(), 0));
    }
}

#[test]
fn the_time_of_a_large_block_is_read_from_its_start() {
    let trial = trial(r#"{"body":"[]","headers":{"Content-Type":"x"},"max_age":"6h","number":"/result/timestamp"}"#);
    assert_eq!(trial.request(), as_written(Request::post("/", "[]").header("Content-Type", "x")));
    let block = ok(r#"{"result":{"timestamp":"0x6955aaf0","transactions":["0x"#);
    assert_eq!(trial.judge(&truncated(block)), (Passed, AGE, 3_600));
}

#[test]
fn the_seed_chooses_a_file_and_the_reason_names_it() {
    let trial = trial(FILES);
    let second = Seed([1; 32]);
    assert_eq!([trial.request(), trial.check.prepare(&second, 0)], ["/abc", "/empty"].map(Request::get).map(following));

    assert_eq!(trial.judge(&ok("abc")), (Passed, "answered {number} for /abc", 200));
    assert_eq!(trial.judge(&encoded("gzip", truncated(ok("abc")))).0, Passed);
    assert_eq!(trial.judge(&Reply { seed: second, ..ok("") }), (Passed, "answered {number} for /empty", 200));

    assert_eq!(trial.judge(&Reply { seed: second, ..ok("abc") }), (Failed, "/empty has another SHA-256", 0));
    assert_eq!(trial.judge(&Reply::http(404, "abc")), (Failed, "answered {number} for /abc", 404));
    assert_eq!(trial.judge(&truncated(ok("abd"))), (Failed, "the first 64 KiB of /abc have another SHA-256", 0));
    assert_eq!(trial.judge(&encoded("gzip", ok("x"))), (Failed, COMPRESSED, 0));
}

#[test]
fn one_check_reads_the_time_and_a_file() {
    let trial = trial(&FILES.replacen('{', r#"{"max_age":"6h","path":"/lastsync","#, 1));
    assert_eq!(trial.request(), following(Request::get("/lastsync")).header(SECOND_PATH, "/abc"));

    let second = |reply| Reply { headers: vec![("pingward-reply".into(), "second".into())], ..reply };
    assert_eq!(trial.judge(&ok(NOW.to_string())), (Passed, AGE, 0));
    assert_eq!(trial.judge(&second(ok("abc"))), (Passed, "answered {number} for /abc", 200));
    assert_eq!([ok("abc"), second(ok(NOW.to_string()))].map(|reply| trial.judge(&reply).0), [Failed; 2]);
}

#[test]
fn the_config_chooses_the_redirects_and_the_reason_says_why_one_was_not_followed() {
    assert_eq!(trial(r#"{"path":"/","redirects":"none"}"#).request(), Request::get("/").read(1));
    let trial = trial(r#"{"path":"/","redirects":"any-host"}"#);
    assert_eq!(trial.request(), Request::get("/").read(1).header(REDIRECTS, "any-host"));
    let reply = Reply { headers: vec![("pingward-not-followed".into(), "leaves-tls".into())], ..Reply::http(302, "") };
    assert_eq!(trial.judge(&reply), (Failed, "answered {number}, a redirect from HTTPS to HTTP", 302));
}

#[test]
fn the_largest_configs_stay_within_the_limits_of_reasons() {
    let long = "x".repeat(150);
    let files = |count| (0..count).map(|n| format!(r#""/{n}{long}":"{:064}""#, 0)).collect::<Vec<_>>().join(",");
    let page = format!(r#"{{"contains":"{long}","max_age":1,"number":"/{long}"}}"#);
    for config in [format!(r#"{{"files":{{{}}}}}"#, files(300)), page] {
        let trial = trial(&config);
        assert!(trial.reasons().len() <= 1_000 && trial.reasons().iter().all(|text| text.len() <= 200));
    }

    let error = Trial::<Http>::new(&format!(r#"{{"files":{{{}}}}}"#, files(301))).unwrap_err();
    assert_eq!(error, "`files` has 301 entries; it may have 1 to 300");
}

#[test]
fn a_bad_config_is_refused_with_its_key() {
    let large = format!(r#"{{"body":"{}"}}"#, "x".repeat(4_042));

    for (config, start) in [
        (r#"{"paht":"/"}"#, "unknown key `paht`; did you mean `path`?"),
        (r#"{"path":"lastsync"}"#, "`path` is \"lastsync\"; it must begin with /"),
        (r#"{"path":"/a b"}"#, "`path` is \"/a b\"; it must begin with / and be percent-encoded"),
        (r#"{"contains":1}"#, "`contains` must be a text"),
        (r#"{"statuses":[]}"#, "`statuses` must be a list of numbers from 200 to 599"),
        (r#"{"statuses":[200,600]}"#, "`statuses` must be a list"),
        (r#"{"method":"PUT"}"#, "`method` is \"PUT\"; it may be \"GET\", \"HEAD\" or \"POST\""),
        (r#"{"body":"x","method":"GET"}"#, "`body` needs the `method` \"POST\""),
        (r#"{"max_age":1,"method":"HEAD"}"#, "`max_age` needs the body of the reply"),
        (r#"{"number":"result"}"#, "`number` must be \"body\", or a JSON pointer"),
        (r#"{"time_after":"at"}"#, "`time_after` needs `max_age`"),
        (r#"{"max_age":1,"time_after":""}"#, "`time_after` is empty"),
        (r#"{"max_age":1,"number":"/a","time_after":"at"}"#, "`time_after` and a JSON pointer"),
        (r#"{"max_age":0}"#, "`max_age` must be whole seconds"),
        (r#"{"max_age":"500ms"}"#, "`max_age` must be whole seconds"),
        (r#"{"headers":["a"]}"#, "`headers` must be a table of texts"),
        (r#"{"headers":{"Host":"a"}}"#, "`headers` has \"Host\"; remove it, because each follower sets its own"),
        (r#"{"headers":{"expect":"a"}}"#, "`headers` has \"expect\"; remove it"),
        (r#"{"headers":{"a b":"a"}}"#, "`headers` has \"a b\"; a name may have only"),
        (r#"{"headers":{"a":"a\r\nb: c"}}"#, "`headers` has \"a\"; its value must be printable ASCII"),
        (r#"{"files":{}}"#, "`files` has 0 entries"),
        (r#"{"files":{"/a":"abc"}}"#, "`files` needs 64 hex digits for /a"),
        (r#"{"files":{"a":""}}"#, "a path in `files` is \"a\""),
        (&large, "the path, `headers` and `body` make a request of 4097 bytes; the limit is 4096"),
        (r#"{"chain_id":0}"#, "`chain_id` is 0"),
        (r#"{"chain_id":1,"max_age":60}"#, "`chain_id` and `max_age` exclude each other"),
        (r#"{"redirects":"all"}"#, "`redirects` is \"all\"; it may be"),
    ] {
        let error = Trial::<Http>::new(config).unwrap_err();
        assert!(error.starts_with(start) && error.len() <= 200, "{config}: {error}");
    }
}

/// Bytes, and texts that come close to a number, a time or JSON.
fn body() -> impl Strategy<Value = Vec<u8>> {
    let texts = prop_oneof![
        "[\" ]?-?(0x)?[0-9a-f]{0,21}[.\"]?[0-9]{0,2}",
        "[0-9é]{4}-[01][0-9]-[0-3][0-9]T[0-2][0-9]:[0-6]0:[0-6]0(\\.[0-9]{0,3})?(Z|é|[+-][0-9:é]{0,5})",
        "(Jan |Feb, |Thu |[0-9]{1,4} |[0-9]{2}:[0-9]{2} |PM |UTC |é|<revision>|Date:|\n|9:00 |déc\\. ){0,9}",
        r#"(\{"a":|\[|\]|\}|,|"|\\|1|é|"b":| ){0,12}"#,
    ];
    prop_oneof![1 => any::<Vec<u8>>(), 3 => texts.prop_map(String::into_bytes)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn every_reply_gets_a_verdict_with_a_reason(
        body in body(),
        status in prop_oneof![4 => Just(200), 1 => any::<u16>()],
        sent_us in prop_oneof![Just(0), Just(u64::MAX), any::<u64>()],
        (seed, truncated) in any::<([u8; 32], bool)>(),
    ) {
        let reply = Reply { seed: Seed(seed), status, body, truncated, sent_us, ..Reply::default() };
        for config in [r#"{"contains":"é"}"#, r#"{"number":"body"}"#, r#"{"max_age":1}"#, r#"{"max_age":1,"number":"/a/1"}"#, r#"{"max_age":1,"time_after":"é"}"#, FILES] {
            let trial = trial(config);
            let (outcome, reason, _) = trial.judge(&reply);
            prop_assert!(!reason.is_empty());
            prop_assert!(outcome == Failed || status / 100 == 2 && (outcome == Passed || reason.contains("future")));
        }
    }
}
