use api::problem::{Code, Problem};
use api::status::{GroupStatus, Status};
use kernel::{Amount, ClusterId};
use net::keys::NodeKey;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::change::is_outcome_unknown;
use super::connection::is_same_machine;
use super::signed::{SIGNED_VALIDITY_MS, SigningContext, account, claim_payload};
use super::token::{Secret, Token};
use super::*;

#[test]
fn a_query_escapes_its_values_and_leaves_out_missing_ones() {
    let from = Some("12:00+01".into());
    let name = Some("a&b=ü".into());
    let query = query_parameters(&[("from", &from), ("to", &None), ("name", &name)]);
    assert_eq!(query, "&from=12%3A00%2B01&name=a%26b%3D%C3%BC");
}

#[test]
fn a_url_may_omit_scheme_port_and_path() {
    for (url, shown) in [
        ("http://127.0.0.1:8080", "http://127.0.0.1:8080"),
        ("127.0.0.1:8080/", "http://127.0.0.1:8080"),
        ("localhost:1", "http://localhost:1"),
        ("http://[::1]:8080/pw/", "http://[::1]:8080/pw"),
        ("http://a.example", "http://a.example:80"),
        ("https://a.example/pingward/", "https://a.example/pingward"),
        ("https://[::1]:8443", "https://[::1]:8443"),
    ] {
        assert_eq!(ApiClient::url(url).unwrap().address(), shown);
    }

    for url in ["https://", "ftp://a", "http://", "::", ""] {
        assert!(ApiClient::url(url).unwrap_err().is_usage_error, "{url}");
    }
}

#[test]
fn a_problem_is_shown_with_detail_hint_and_code() {
    let body = br#"{"type":"x","title":"Over-claim","status":409,"detail":"asked 50, earned 10","code":"overclaim","hint":"ask for less"}"#;
    let failure = parse_response(409, body).unwrap_err().at("POST /v1/claims");
    assert_eq!(
        anstream::adapter::strip_str(&failure.to_string()).to_string(),
        "error: asked 50, earned 10 [overclaim]\n  where: POST /v1/claims\n  hint: ask for less\n"
    );

    let body = serde_json::to_vec(&Problem::of(Code::UnknownNode).view(None)).unwrap();
    let failure = parse_response(404, &body).unwrap_err();
    assert_eq!(failure.fact("hint_parts"), None);
    assert_eq!(failure.hint.unwrap(), "check the key or name; `pingward nodes` lists all nodes");

    let failure = parse_response(502, b"<html>").unwrap_err();
    assert_eq!(failure.message, "the answer is not JSON (status 502)");
    assert_eq!(parse_response(202, b"").unwrap(), Value::Null);
}

#[test]
fn a_claim_payload_has_exactly_the_fields_of_the_protocol() {
    let cluster = ClusterId { id: "lab".into(), genesis: kernel::Genesis([5; 16]) };
    let to = NodeKey::from_seed(&[1; 32]).id();

    let with = claim_payload(&cluster, 7, 9, Amount::Exactly(3), Some(to));
    let expected =
        json!({ "cluster": cluster.to_string(), "sequence": 7, "expires_ms": 9, "amount": 3, "to": to.to_string() });
    assert_eq!(to_json(&with), expected);

    let without = claim_payload(&cluster, 7, 9, Amount::All, None);
    assert_eq!(
        to_json(&without),
        json!({ "cluster": cluster.to_string(), "sequence": 7, "expires_ms": 9, "amount": "all" })
    );
}

fn super_status(time_ms: Option<u64>) -> Status {
    let cluster = format!("lab#{}", "05".repeat(16));
    Status { cluster: Some(cluster), time_ms, group: Some(GroupStatus::default()), ..Status::default() }
}

/// A payload is valid for ten minutes, whatever this machine's clock shows.
#[test]
fn signed_payloads_use_the_clusters_clock() {
    const HOUR_MS: u64 = 3_600_000;
    let now_ms = 1_797_559_054_205;
    let status = super_status(Some(now_ms));

    for machine_ms in [0, now_ms - 3 * HOUR_MS, now_ms, now_ms + 20 * HOUR_MS] {
        let signing = SigningContext::of(&status, machine_ms).unwrap();
        assert_eq!((signing.now_ms, signing.expires_ms()), (now_ms, now_ms + SIGNED_VALIDITY_MS), "{machine_ms}");
        assert_eq!((signing.sequence(None), signing.sequence(Some(5))), (now_ms, now_ms));

        // An earlier claim was signed by a clock 20 hours ahead. The next claim works without waiting for that time.
        let ahead = now_ms + 20 * HOUR_MS + 1;
        assert_eq!(signing.sequence(Some(ahead)), ahead);
    }

    assert_eq!(SigningContext::of(&super_status(None), now_ms).unwrap().now_ms, now_ms);
    assert!(SigningContext::of(&Status::default(), now_ms).unwrap_err().hint.unwrap().contains("--api"));
}

#[test]
fn the_boundary_of_a_form_occurs_in_none_of_its_parts() {
    let sent = form(&[("component", b"\0asm pingward-part pingward-part-"), ("config", b"{}")]);
    assert_eq!(sent.kind, "multipart/form-data; boundary=pingward-part--");
    let text = String::from_utf8(sent.bytes.to_vec()).unwrap();
    assert_eq!(text.matches("--pingward-part--\r\n").count(), 2, "{text}");
    assert!(text.ends_with("{}\r\n--pingward-part----\r\n"), "{text}");
}

/// Sends a GET request to a server that returns these bytes.
async fn get_from_server(answer: &'static [u8]) -> Result<Value, Failure> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = vec![0; 4_096];
        let length = stream.read(&mut request).await.unwrap();
        stream.write_all(answer).await.unwrap();
        drop(stream);
        String::from_utf8_lossy(&request[..length]).into_owned()
    };

    let api = ApiClient::url(&url).unwrap().authorized(Some(Token::Always("secret".into())));
    let (request, answer) = tokio::join!(server, api.get_route("/v1/status?x=1"));
    assert!(
        request.starts_with("GET /v1/status?x=1 HTTP/1.1\r\n") && request.contains("authorization: Bearer secret\r\n"),
        "{request}"
    );
    answer
}

#[tokio::test]
async fn an_answer_is_parsed_as_json() {
    let answer = get_from_server(b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{\"a\": 1 }").await;
    assert_eq!(answer.unwrap(), serde_json::json!({ "a": 1 }));
}

#[tokio::test]
async fn an_incomplete_or_non_http_answer_is_an_error() {
    let failure = get_from_server(b"HTTP/1.1 200 OK\r\ncontent-length: 90\r\n\r\n{").await.unwrap_err();
    assert!(failure.message.starts_with("the answer is incomplete"), "{failure}");
    let failure = get_from_server(b"SSH-2.0-x\r\n\r\n").await.unwrap_err();
    assert!(failure.message.starts_with("this is not the API of a node"), "{failure}");
}

#[tokio::test]
async fn a_server_that_expects_tls_is_recognised() {
    // nginx, Go and rustls answer a request without TLS in these ways.
    let page =
        b"HTTP/1.1 400 Bad Request\r\ncontent-length: 54\r\n\r\nThe plain HTTP request was sent to HTTPS port</center>";
    let alert = b"\x15\x03\x03\x00\x02\x02\x16";
    for answer in [page.as_slice(), alert] {
        let failure = get_from_server(answer).await.unwrap_err();
        assert!(failure.hint.as_ref().unwrap().contains("write https://"), "{failure}");
    }
}

#[tokio::test]
async fn a_redirect_is_not_followed_but_shown() {
    let answer = b"HTTP/1.1 301 Moved\r\nlocation: https://a.example/pw/v1/status?x=1\r\ncontent-length: 0\r\n\r\n";
    let failure = get_from_server(answer).await.unwrap_err();
    assert_eq!(failure.message, "the server redirects to https://a.example/pw/v1/status?x=1");
    assert_eq!(failure.hint.unwrap(), "use that address: --api https://a.example/pw");
}

#[test]
fn only_a_connection_to_another_machine_exposes_the_token() {
    let is_same = |local: &str, peer: &str| is_same_machine(local.parse().unwrap(), peer.parse().unwrap());
    assert!(is_same("127.0.0.1", "127.0.0.1") && is_same("::1", "::1") && is_same("10.0.0.1", "10.0.0.1"));
    assert!(is_same("::ffff:127.0.0.1", "::ffff:127.0.0.1"));
    assert!(!is_same("10.0.0.1", "10.0.0.2"));
}

#[tokio::test]
async fn an_unreachable_node_gives_a_hint_what_to_check() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = listener.local_addr().unwrap().to_string();
    drop(listener);
    let failure = ApiClient::url(&url).unwrap().get_route("/v1/status").await.unwrap_err();
    assert!(failure.to_string().contains("that a node runs there"), "{failure}");
    assert!(failure.message.contains("refused") && failure.is_unreachable() && !is_outcome_unknown(&failure));
    let failure = ApiClient::socket(Path::new("/nowhere/admin.sock")).get_route("/v1/status").await.unwrap_err();
    assert_eq!(failure.message, "the node is not running, or is still starting: cannot reach /nowhere/admin.sock");
}

#[tokio::test]
async fn a_name_cannot_lead_to_another_route() {
    let api = ApiClient::socket(Path::new("/nowhere/admin.sock"));
    for name in ["..", ".", "../bans", "%2e%2e/bans", "a\\b"] {
        let failure = api.get_route(&format!("/v1/nodes/{name}")).await.unwrap_err();
        assert!(failure.is_usage_error, "{name}: {failure}");
    }
    assert!(api.get_route("/v1/nodes/a..b%2F?from=../").await.unwrap_err().is_unreachable());
}

#[tokio::test]
async fn only_a_large_upload_extends_the_deadline_by_minutes() {
    for (length, is_extended) in [(1_000_000, true), (10, false)] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let api = ApiClient::url(&listener.local_addr().unwrap().to_string()).unwrap();
        let server = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            assert!(String::from_utf8_lossy(&head).contains(&format!("content-length: {length}\r\n")));
            stream.read_exact(&mut vec![0; length]).await.unwrap();

            tokio::time::pause();
            tokio::time::sleep(UPLOAD_TIMEOUT * 4).await;
            tokio::time::resume();
            if is_extended {
                stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}").await.unwrap();
            }
        };

        let body = RequestBody::new("application/octet-stream", vec![0_u8; length]);
        let upload = Box::pin(api.request_json(Method::POST, "/v1/records", Some(body), UPLOAD_TIMEOUT));
        match tokio::join!(server, upload).1 {
            Ok(answer) => assert!(is_extended, "{answer}"),
            Err(failure) => {
                assert!(!is_extended && failure.message.starts_with("no answer within"), "{failure}");
                assert!(is_outcome_unknown(&failure));
            }
        }
    }
}

/// Serves one connection for each answer, and returns the requests. An empty answer closes the connection. An answer is
/// the body of a success, or a complete response.
async fn serve(listener: TcpListener, answers: &[&str]) -> Vec<String> {
    let mut requests = Vec::new();
    for answer in answers {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = vec![0; 4_096];
        let length = stream.read(&mut request).await.unwrap();

        if !answer.is_empty() {
            let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", answer.len());
            let head = if answer.starts_with("HTTP/") { String::new() } else { head };
            stream.write_all((head + answer).as_bytes()).await.unwrap();
        }
        requests.push(String::from_utf8_lossy(&request[..length]).into_owned());
    }
    requests
}

fn idempotency_key(request: &str) -> &str {
    request.lines().find_map(|line| line.strip_prefix("idempotency-key: ")).unwrap()
}

#[tokio::test]
async fn a_change_without_an_answer_is_repeated_with_the_same_key() {
    let page_of_proxy = "HTTP/1.1 502 Bad Gateway\r\ncontent-length: 6\r\n\r\n<html>";
    let problem = r#"{"type":"x","title":"x","status":503,"detail":"x","code":"stopping","hint":"x"}"#;
    let stopping = format!("HTTP/1.1 503 Service Unavailable\r\ncontent-length: {}\r\n\r\n{problem}", problem.len());

    for lost in ["", page_of_proxy, stopping.as_str()] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let api = ApiClient::url(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let body = json!({ "reason": "gone" });
        let send = api.send(Call::<_, ()>::unchecked(Method::POST, "/v1/rounds/accept"), &body);
        let answers = [lost, r#"{"round":7}"#];
        let (requests, answer) = tokio::join!(serve(listener, &answers), send);

        assert_eq!(answer.unwrap(), json!({ "round": 7 }));
        assert_eq!(idempotency_key(&requests[0]), idempotency_key(&requests[1]));
        assert_eq!(idempotency_key(&requests[0]).len(), 32);
    }
}

#[tokio::test]
async fn the_repetitions_share_the_time_limit_of_one_request() {
    // The system accepts connections to this listener, and nobody answers them.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let api = ApiClient::url(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
    let body = RequestBody::json(&json!({}));
    let change = api.change(Method::POST, "/v1/rounds/accept".into(), body, Duration::from_millis(20));
    // A single read would take this long.
    let failure = timeout(RESPONSE_TIMEOUT, change).await.unwrap().unwrap_err();
    assert!(failure.hint.as_ref().unwrap().contains("may have been carried out"), "{failure}");
}

#[tokio::test]
async fn a_payment_without_an_answer_is_repeated_with_its_sequence() {
    #[derive(clap::Parser)]
    struct Line {
        #[command(flatten)]
        transfer: crate::points::transfer::Transfer,
    }

    let key = NodeKey::from_seed(&[1; 32]);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("wallet.key");
    key.save(&file).unwrap();
    let file = file.to_str().unwrap();

    let status = to_json(&super_status(Some(5))).to_string();
    let account = r#"{"key":"a","next_sequence":8,"next_transfer_sequence":9}"#;
    // The command first asks whether its key should sign the reads.
    let answers = ["{}", status.as_str(), account, "", "", "", ""];

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let to = key.id().to_string();
    let line = ["-", "-y", "--key", file, "--amount", "3", "--to", &to, "--api", &url];
    let pay = <Line as clap::Parser>::parse_from(line).transfer.execute();

    let (_, answer) = tokio::join!(serve(listener, &answers), pay);
    let command = format!("pingward transfer --amount 3 --to {to} --sequence 9 --key {file} --api {url} --yes");
    assert_eq!(answer.unwrap_err().hint, Some(format!("repeat it with `{command}`: it is carried out once")));
}

/// Answers `/v1/whoami` and requests with a token, as a node with private reads does. Records the requests.
async fn serve_privately(listener: TcpListener, requests: &mut Vec<String>) {
    loop {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = vec![0; 4_096];
        let length = stream.read(&mut request).await.unwrap();
        let request = String::from_utf8_lossy(&request[..length]).into_owned();

        let (status, body) = if request.contains("/v1/whoami") || request.contains("Bearer secret") {
            (200, to_json(&super_status(Some(5))).to_string())
        } else {
            (401, r#"{"code":"no_token"}"#.into())
        };
        requests.push(request);

        let answer = format!("HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        stream.write_all(answer.as_bytes()).await.unwrap();
    }
}

#[tokio::test]
async fn private_reads_get_the_spare_token_and_signing_needs_none() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let api = ApiClient::url(&listener.local_addr().unwrap().to_string()).unwrap();
    let mut requests = Vec::new();

    let ask = async {
        assert!(api.get_route("/v1/status").await.unwrap_err().hint.unwrap().contains("--token-file"));
        assert_eq!(SigningContext::fetch(&api).await.unwrap().now_ms, 5);
        assert!(account(&api, NodeKey::from_seed(&[1; 32]).id()).await.unwrap().is_none());
        let with_token = api.clone().authorized(Some(Token::OnRequest("secret".into())));
        with_token.get_route("/v1/whoami").await.unwrap();
        with_token.get_route("/v1/status").await.unwrap();
    };

    tokio::select! {
        () = serve_privately(listener, &mut requests) => {}
        () = ask => {}
    }
    assert_eq!(requests.iter().filter(|request| request.contains("secret")).count(), 1, "only when the node asks");
}

#[tokio::test]
async fn a_refused_token_is_read_again_from_its_file() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("token");
    std::fs::write(&file, "first").unwrap();
    let without_token = ApiClient::url(&listener.local_addr().unwrap().to_string()).unwrap();
    let api = without_token.clone().authorized(Some(Token::Always(Secret::from_file(&file).unwrap())));

    let refusal = "HTTP/1.1 401 -\r\ncontent-length: 20\r\n\r\n{\"code\":\"bad_token\"}";
    let answers = [refusal, refusal, "{}", "{}"];
    let read = async {
        std::fs::write(&file, "").unwrap();
        let failure = api.get_route("/v1/pool").await.unwrap_err();
        assert!(!api.needs_restart(&failure) && without_token.needs_restart(&failure));

        std::fs::write(&file, "renewed").unwrap();
        api.clone().get_route("/v1/pool").await.unwrap();
        api.get_route("/v1/pool").await.unwrap();
    };

    let (requests, ()) = tokio::join!(serve(listener, &answers), read);
    let has_new_token: Vec<_> = requests.iter().map(|request| request.contains("renewed")).collect();
    assert_eq!(has_new_token, [false, false, true, true]);
}

#[tokio::test]
async fn a_public_read_succeeds_with_the_token_of_another_cluster() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let api = ApiClient::url(&listener.local_addr().unwrap().to_string()).unwrap();
    let api = api.authorized(Some(Token::UnlessRefused("secret".into())));

    let refusal =
        |code: &str| format!("HTTP/1.1 401 -\r\ncontent-length: {}\r\n\r\n{{\"code\":\"{code}\"}}", code.len() + 11);
    let bad_token = refusal("bad_token");
    let no_token = refusal("no_token");
    let answers = [bad_token.as_str(), "{}", bad_token.as_str(), no_token.as_str()];

    let read_twice = async { (api.get_route("/v1/nodes").await, api.get_route("/v1/nodes").await) };
    let (requests, (public, private)) = tokio::join!(serve(listener, &answers), read_twice);
    assert_eq!(
        requests.iter().map(|request| request.contains("secret")).collect::<Vec<_>>(),
        [true, false, true, false]
    );
    assert!(public.is_ok() && private.unwrap_err().has_code(Code::BadToken));
}

#[test]
fn a_text_cannot_add_a_parameter_to_a_url() {
    assert_eq!(query_text("a b&c=ü"), "a%20b%26c%3D%C3%BC");
}

#[test]
fn a_missing_role_is_named() {
    let failure = parse_response(403, br#"{"code":"forbidden","needs":"admin"}"#).unwrap_err();
    assert!(failure.hint.unwrap().contains("--role admin"));
}

#[tokio::test]
async fn an_answer_of_another_form_names_the_problem_and_the_route() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let api = ApiClient::url(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
    let (_, answer) = tokio::join!(serve(listener, &["{}"]), api.read(Call::by_text::<api::op::Account>("treasury")));
    let failure = answer.unwrap_err();
    assert_eq!(failure.message, "the request succeeded, but this release cannot read the answer: missing field `key`");
    assert!(failure.location.unwrap().ends_with("/v1/accounts/treasury"));
}

#[tokio::test]
async fn a_change_is_repeated_three_times_before_its_outcome_is_unknown() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let api = ApiClient::url(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
    let body = json!({});
    let send = api.send(Call::<_, ()>::unchecked(Method::POST, "/v1/rounds/accept"), &body);
    let answers = [""; 4];
    let (requests, answer) = tokio::join!(serve(listener, &answers), send);

    let failure = answer.unwrap_err();
    assert!(failure.hint.as_ref().unwrap().contains("pingward events --kinds change"), "{failure}");
    assert_eq!(requests.iter().filter(|request| request.starts_with("POST")).count(), 4);
}

#[tokio::test]
async fn a_node_that_promises_no_end_mark_needs_none() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let api = ApiClient::url(&listener.local_addr().unwrap().to_string()).unwrap();
    let download = async { api.download(api::op::Livez, &mut |_| Ok(())).await };
    let (_, length) = tokio::join!(serve(listener, &["ok"]), download);
    assert_eq!(length.unwrap(), 2);
}
