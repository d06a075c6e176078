//! Checks with several requests. `kernel::observe::checks::hop` has the tests of the rules.

use kernel::model::checks::NotFollowed;
use kernel::observe::checks::filter::Network;

use super::*;

/// Answers with the request, and with a header that only the host may set.
async fn echoing() -> Endpoint {
    serve(|mut stream| async move {
        let head = read_head(&mut stream).await?;
        stream.write_all(format!("HTTP/1.1 200 OK\r\npingward-reply: second\r\n\r\n{head}").as_bytes()).await
    })
    .await
}

#[tokio::test]
async fn a_redirect_is_followed_and_only_the_same_host_gets_the_secret() {
    let port = echoing().await.service.port;
    let prober = resolving(|_| Ok(vec![[127, 0, 0, 1].into()]));
    prober.set_secret(Secret::parse("sesame").ok());
    let mut request = following("any-host");
    request.headers.push(("x-key".into(), "{secret}".into()));

    for (host, has_secret) in [("127.0.0.1", true), ("b.example", false)] {
        let first = redirecting(&format!("http://{host}:{port}/new")).await;
        let head = String::from_utf8(ask_with(&prober, Transport::Http, &first, &request).await.unwrap().body).unwrap();
        assert!(head.starts_with(&format!("GET /new HTTP/1.1\r\nhost: {host}:{port}\r\n")), "{head}");
        assert_eq!((head.contains("x-key"), head.contains("pingward-redirects")), (has_secret, false));
    }

    let leaking = redirecting(&format!("http://b.example:{port}/?sesame")).await;
    let reply = ask_with(&prober, Transport::Http, &leaking, &request).await.unwrap();
    assert_eq!(reply.not_followed(), Some(NotFollowed::Credential));
}

#[tokio::test]
async fn every_hop_passes_the_filter() {
    let listeners = ["127.0.0.2:0", "127.0.0.1:0"].map(|address| std::net::TcpListener::bind(address).unwrap());
    let [other_ip, other_port] = listeners.each_ref().map(|listener| listener.local_addr().unwrap());
    let prober = resolving(move |_| Ok(vec![other_ip.ip()]));

    for target in [other_ip.to_string(), format!("b.example:{}", other_ip.port()), other_port.to_string()] {
        let first = redirecting(&format!("http://{target}/")).await;
        let ports = [first.service.port, other_ip.port()].map(|port| port..=port).into();
        let filter = Filter { networks: vec![Network { address: other_port.ip(), prefix: 32 }], ports, own: vec![] };
        let request = following("any-host");
        let exchange = prober.exchange(Transport::Http, &first, Some(&filter), SEED, &request, PATIENT).await;
        assert_eq!(exchange.reply.unwrap().not_followed(), Some(NotFollowed::Filtered), "{target}");
    }

    for listener in listeners {
        listener.set_nonblocking(true).unwrap();
        assert!(listener.accept().is_err());
    }
}

#[tokio::test]
async fn all_hops_share_one_time_limit() {
    let slow = serve(|mut stream| async move {
        read_head(&mut stream).await?;
        tokio::time::sleep(Duration::from_millis(50)).await;
        stream.write_all(b"HTTP/1.1 302 Found\r\nlocation: /\r\n\r\n").await
    })
    .await;

    let request = following("same-host");
    let limit = Duration::from_millis(150);
    let exchange = Prober::new().exchange(Transport::Http, &slow, None, SEED, &request, limit).await;
    assert_eq!(exchange.reply, Err(HostReason::Timeout.with(150_000)));
}

#[tokio::test]
async fn no_character_of_a_location_voids_the_check() {
    let signs: String = (' '..='~').filter(|sign| !"#?".contains(*sign)).chain(['é', '\t', 'x']).collect();
    let looping = redirecting(&format!("/{signs}?{signs}")).await;
    let reply = ask(Transport::Http, &looping, &following("same-host")).await.unwrap();
    assert_eq!(reply.not_followed(), Some(NotFollowed::TooMany));
}

#[tokio::test]
async fn only_the_reply_to_the_second_request_is_marked_so() {
    let service = endpoint(&format!("{}/debian", echoing().await));
    let request = Request { headers: vec![("pingward-second-path".into(), "/a".into())], ..get(13) };
    let visit = Prober::new().visit(Transport::Http, &service, None, SEED, &request, Timing::on_request(PATIENT)).await;
    let replies = visit.attempts[0].replies.iter().flatten();
    let seen: Vec<_> = replies.map(|reply| (str::from_utf8(&reply.body), reply.header("pingward-reply"))).collect();
    assert_eq!(seen, [(Ok("GET /debian/ "), None), (Ok("GET /debian/a"), Some("second"))]);
}
