use tokio::sync::mpsc;

use super::*;
use crate::http1::{HEAD_BYTES, MAX_HEADERS};

const CHUNKED: &str = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";

/// Answers with the request.
async fn mirror() -> Endpoint {
    serve(|mut stream| async move {
        let head = read_head(&mut stream).await?;
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        stream.read_exact(&mut body).await?;
        stream.write_all(&[b"HTTP/1.1 200 OK\r\nX-Served-By: a\xff\r\n\r\n", head.as_bytes(), &body].concat()).await
    })
    .await
}

/// Answers with `first`, and then repeats `rest` with pauses of this length.
async fn endless(first: &'static str, rest: &'static str, pause: Duration) -> Endpoint {
    serve(move |mut stream| async move {
        read_head(&mut stream).await?;
        stream.write_all(first.as_bytes()).await?;
        let rest = if pause.is_zero() { rest.repeat(1_000) } else { rest.into() };
        while stream.write_all(rest.as_bytes()).await.is_ok() {
            tokio::time::sleep(pause).await;
        }
        std::io::Result::Ok(())
    })
    .await
}

#[tokio::test]
async fn a_request_has_the_name_and_the_prefix_of_the_endpoint() {
    let port = mirror().await.service.port;
    let endpoint = Endpoint::parse(&format!("127.0.0.1:{port}/debian"), "mirror.example.org").unwrap();
    let request = Request { path: "/lastsync?a=\"b\"".into(), ..get(1_000) };

    let reply = ask(Transport::Http, &endpoint, &request).await.unwrap();
    let expected = format!(
        "GET /debian/lastsync?a=%22b%22 HTTP/1.1\r\nhost: mirror.example.org:{port}\r\nconnection: close\r\n\
         accept-encoding: identity\r\naccept: */*\r\nuser-agent: pingward/{}\r\n\r\n",
        env!("CARGO_PKG_VERSION")
    );
    assert_eq!(String::from_utf8(reply.body).unwrap(), expected);
    assert_eq!((reply.seed, reply.status, reply.truncated), (SEED, 200, false));
    assert_eq!(reply.headers, [("x-served-by".into(), "a\u{fffd}".into())]);
    assert!(0 < reply.sent_us && reply.sent_us <= reply.received_us);
}

#[tokio::test]
async fn a_request_names_the_network_unless_the_check_sets_its_own_agent() {
    let endpoint = mirror().await;
    let prober = Prober::new();
    // A super's engine has a clone from before the network was set.
    let clone = prober.clone();
    let agents = async |request: Request| {
        let head =
            String::from_utf8(ask_with(&clone, Transport::Http, &endpoint, &request).await.unwrap().body).unwrap();
        head.lines().filter_map(|line| line.strip_prefix("user-agent: ")).map(String::from).collect::<Vec<_>>()
    };
    let program = concat!("pingward/", env!("CARGO_PKG_VERSION"));

    prober.set_network("mirrors", None);
    assert_eq!(agents(get(1_000)).await, [format!("{program} (network mirrors)")]);

    prober.set_network("mirrors", Some("https://status.example.org"));
    assert_eq!(agents(get(1_000)).await, [format!("{program} (network mirrors; +https://status.example.org)")]);

    let own = Request { headers: vec![("User-Agent".into(), "own".into())], ..get(1_000) };
    assert_eq!(agents(own).await, ["own"]);
}

#[tokio::test]
async fn a_post_has_a_length_and_may_name_its_own_agent() {
    let endpoint = mirror().await;
    for body in ["", "{}"] {
        let headers = vec![("User-Agent".into(), "ours".into())];
        let request = Request { method: "POST".into(), headers, body: body.into(), ..get(1_000) };
        let seen = String::from_utf8(ask(Transport::Http, &endpoint, &request).await.unwrap().body).unwrap();
        let end =
            format!("identity\r\ncontent-length: {}\r\naccept: */*\r\nuser-agent: ours\r\n\r\n{body}", body.len());
        assert!(seen.starts_with("POST / ") && seen.ends_with(&end), "{seen}");
    }
}

#[test]
fn the_host_header_omits_the_default_port() {
    for (transport, text, header) in [
        (Transport::Http, "a.example:80", "a.example"),
        (Transport::Https, "a.example:443", "a.example"),
        (Transport::Https, "a.example:80", "a.example:80"),
        (Transport::Http, "[::1]:8080", "[::1]:8080"),
    ] {
        assert_eq!(crate::http1::host_header(transport, &endpoint(text)), header);
    }
}

#[tokio::test]
async fn a_body_is_cut_at_the_limit_in_every_framing() {
    for response in [
        "HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello".to_owned(),
        "HTTP/1.0 200 OK\r\n\r\nhello".to_owned(),
        format!("{CHUNKED}2\r\nhe\r\n3\r\nllo\r\n0\r\n\r\n"),
        format!("HTTP/1.1 103 Early Hints\r\n\r\n{CHUNKED}5\r\nhello\r\n0\r\ndigest: a\r\n\r\n"),
    ] {
        let endpoint = answering(response.clone()).await;
        for (limit, body) in [(0, ""), (2, "he"), (4, "hell"), (5, "hello"), (6, "hello")] {
            let reply = ask(Transport::Http, &endpoint, &get(limit)).await.unwrap();
            assert_eq!((reply.status, reply.body, reply.truncated), (200, body.into(), limit < 5), "{response}");
        }
    }
}

#[tokio::test]
async fn a_reply_to_head_has_no_body() {
    let endpoint = answering("HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\n").await;
    let reply = ask(Transport::Http, &endpoint, &Request { method: "HEAD".into(), ..get(100) }).await.unwrap();
    assert_eq!((reply.status, reply.body.len(), reply.truncated), (200, 0, false));
}

#[tokio::test]
async fn a_redirect_is_not_followed_unasked_and_a_body_is_not_decompressed() {
    let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let location = other.local_addr().unwrap();
    let response = format!("HTTP/1.1 302 Found\r\nlocation: http://{location}/\r\ncontent-encoding: gzip\r\n\r\nraw");
    let reply = ask(Transport::Http, &answering(response).await, &get(100)).await.unwrap();
    assert_eq!((reply.status, reply.body), (302, b"raw".into()));
    other.set_nonblocking(true).unwrap();
    assert_eq!(other.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
}

#[tokio::test]
async fn flawed_headers_that_other_clients_accept_are_repaired_or_skipped() {
    for (lines, first) in [
        ("a: b;\r\n    c\r\n", "b; c"),
        ("a: b;\n\tc\r\n", "b; c"),
        ("a : b\r\n", "b"),
        ("no name: x\r\nno colon\r\na: b\r\n", "b"),
        ("set-cookie: x\u{1}y\r\na: b\r\n", "b"),
        (&"a: b\r\n".repeat(MAX_HEADERS), "b"),
    ] {
        let endpoint = answering(format!("HTTP/1.1 200 OK\r\n{lines}\r\nok")).await;
        let reply = ask(Transport::Http, &endpoint, &get(9)).await.unwrap();
        assert_eq!((reply.headers[0].1.as_str(), reply.body), (first, b"ok".into()), "{lines:.80}");
    }
}

#[tokio::test]
async fn a_broken_response_is_the_members_failure() {
    for (response, reason) in [
        (String::new(), HostReason::Closed),
        ("HTTP/1.1 200 OK\r\nserver".into(), HostReason::Closed),
        ("HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhell".into(), HostReason::Closed),
        (format!("{CHUNKED}5\r\nhello\r\n"), HostReason::Closed),
        (format!("{CHUNKED}five\r\nhello\r\n"), HostReason::NotHttp),
        ("hello\r\n\r\n".into(), HostReason::NotHttp),
        ("HTTP/1.1 200 OK\r\ncontent-length: five\r\n\r\n".into(), HostReason::NotHttp),
        (format!("HTTP/1.1 200 OK\r\na: {}\r\n\r\n", "b".repeat(HEAD_BYTES)), HostReason::HeadersTooLong),
        (format!("HTTP/1.1 200 OK\r\na: {}\r\n\r\n", "b".repeat(9 * HEAD_BYTES)), HostReason::HeadersTooLong),
        (format!("HTTP/1.1 200 OK\r\n{}\r\n", "a: b\r\n".repeat(MAX_HEADERS + 1)), HostReason::HeadersTooLong),
    ] {
        let reply = ask(Transport::Http, &answering(response.clone()).await, &get(100)).await;
        assert_eq!(reply, Err(reason.into()), "{response:.80}");
    }
}

#[tokio::test]
async fn a_service_that_speaks_first_is_not_http() {
    let (mut service, connection) = tokio::io::duplex(4_096);
    service.write_all(b"SSH-2.0-OpenSSH_9.2\r\n").await.unwrap();
    let (hop, _) = Hop::first(Transport::Http, &endpoint("a.example:80"), &get(9));
    let reply = crate::http1::exchange(Box::new(connection), &hop, &hop.request, "a").await;
    assert_eq!(reply, Err(HostReason::NotHttp));
}

#[tokio::test]
async fn a_response_without_end_is_stopped_before_the_deadline() {
    let chunked = |rest: &str| -> &'static str { format!("{CHUNKED}{rest}").leak() };
    for (first, rest) in [("HTTP/1.1 200 OK\r\n\r\n", "x"), (CHUNKED, "4\r\nxxxx\r\n")] {
        let reply = ask(Transport::Http, &endless(first, rest, Duration::ZERO).await, &get(20_000)).await.unwrap();
        assert_eq!((reply.body.len(), reply.truncated), (20_000, true));
    }

    for (first, rest) in [
        ("", "HTTP/1.1 100 Continue\r\n\r\n"),
        ("", "\r\n"),
        ("HTTP/1.1 200 OK\r\n", "a: b\r\n"),
        ("HTTP/1.1 200 OK\r\n", "no header\r\n"),
        (chunked("0\r\n"), "a: b\r\n"),
        (chunked("1;"), "a"),
        (chunked("1"), " "),
        (CHUNKED, "0"),
    ] {
        let reply = ask(Transport::Http, &endless(first, rest, Duration::ZERO).await, &get(100)).await;
        let reasons = [HostReason::NotHttp.into(), HostReason::HeadersTooLong.into()];
        assert!(reasons.contains(&reply.unwrap_err()), "{first}{rest}");
    }
}

#[tokio::test]
async fn a_service_that_hangs_or_drips_reaches_the_deadline_and_is_disconnected() {
    let (closed, mut closings) = mpsc::unbounded_channel();
    let hanging = serve(move |mut stream| {
        let closed = closed.clone();
        async move { closed.send(stream.read_to_end(&mut Vec::new()).await.is_err()) }
    });
    let pause = Duration::from_millis(20);
    let prober = Prober::new();
    let request = get(10_000);
    let dripping = [endless("HTTP/1.1 200 OK\r\na: ", "b", pause).await, endless(CHUNKED, "1\r\nx\r\n", pause).await];
    let endpoints = [[hanging.await].as_slice(), &dripping].concat();

    let exchanges = endpoints.iter().map(|endpoint| assert_timeout(&prober, Transport::Http, endpoint, &request));
    join_all(exchanges).await;
    assert_eq!(closings.recv().await, Some(true));
}

#[tokio::test]
async fn no_reply_is_unknown_or_above_the_limit() {
    let pieces = "HTTP/1.1 200 OK\r\n|HTTP/1.1 101 Up\r\n|HTTP/1.1 100 On\r\n\r\n|\r\n|\r\n|\n|content-length: 9\r\n|\
                  content-length: 18446744073709551615\r\n|transfer-encoding: chunked\r\n\r\n|upgrade: h2c\r\n|\
                  3\r\nabc\r\n|0\r\n|ffffffffffffffff\r\n|a: \u{0}\r\n|a: é\r\n| |0123456789";
    let pieces: Vec<&str> = pieces.split('|').collect();

    let mut replies = 0;
    let mut failures = 0;
    for seed in 0..400_u32 {
        let [length, flip, random @ ..] = kernel::Digest::of(&seed.to_le_bytes()).0;
        let chosen = random.iter().take(usize::from(length % 8)).map(|at| pieces[usize::from(*at) % pieces.len()]);
        let mut response = format!("{}{}\r\n", pieces[0], chosen.collect::<String>()).into_bytes();
        if let Some(byte) = response.get_mut(usize::from(flip)) {
            *byte ^= length;
        }

        match ask(Transport::Http, &answering(response).await, &get(8)).await {
            Ok(reply) => {
                assert!(reply.body.len() <= 8, "seed {seed}");
                replies += 1;
            }
            Err(verdict) => {
                let reasons = [HostReason::Closed, HostReason::NotHttp, HostReason::HeadersTooLong];
                assert!(reasons.map(Verdict::from).contains(&verdict), "seed {seed}");
                failures += 1;
            }
        }
    }

    assert!(replies > 40 && failures > 40, "{replies} replies, {failures} failures");
}
