//! Replies of the services that checks ask.

use std::time::Duration;

use kernel::model::checks::{Endpoint, Request, Transport};
use pingward_sdk::check::{Check, Outcome, Reply, Seed};
use pingward_sdk::testing::Trial;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

const SEED: [u8; 32] = [7; 32];
const NOW_SECONDS: u64 = 1_767_225_600;

fn bodies<C: Check>(config: &str, sample: &[u8]) {
    let (trial, now_us) = (Trial::<C>::new(config).unwrap(), NOW_SECONDS * 1_000_000);
    crate::check([sample], |body| {
        let (seed, body) = (Seed(SEED), body.to_vec());
        let reply = Reply { seed, status: 200, body, sent_us: now_us, received_us: now_us + 900, ..Reply::default() };
        let (outcome, reason, _) = trial.judge(&reply);
        assert!(!reason.is_empty());
        outcome == Outcome::Passed
    });
}

#[test]
fn fuzz_check_http() {
    bodies::<check_http::Http>(r#"{"number":"/a/1/b"}"#, br#"{"x":"\"\u00f6","a":[1.5e3,{"b":"0x1f"}],"y":null}"#);
    bodies::<check_http::Http>(r#"{"max_age":"6h"}"#, format!("{NOW_SECONDS}\n").as_bytes());
}

#[test]
fn fuzz_check_ntp() {
    let time = ((NOW_SECONDS + 2_208_988_800) << 32).to_be_bytes();
    bodies::<check_ntp::Ntp>("{}", &[&[0x24, 2][..], &[0; 14], &time, &SEED[..8], &time, &time].concat());
}

#[test]
fn fuzz_check_dns() {
    for (name, kind, data) in [
        ("SOA", 6, &b"\x02ns\xc0\x0c\x04root\xc0\x0c\xf0\0\0\x01................"[..]),
        ("A", 1, &[192, 0, 2, 1]),
        ("TXT", 16, b"\x02ab\x01c"),
    ] {
        let header = b"\x07\x07\x84\0\0\x01\0\x01\0\0\0\0\x07example\x03org\0";
        let record = [0xc0, 0x0c, 0, kind, 0, 1, 0, 0, 0, 60, 0, data.len() as u8];
        let config = format!(r#"{{"name":"example.org","type":"{name}"}}"#);
        bodies::<check_dns::Dns>(&config, &[&header[..], &[0, kind, 0, 1], &record, data].concat());
    }
}

#[test]
fn fuzz_http_responses() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let endpoint = Endpoint::parse(&listener.local_addr().unwrap().to_string(), "").unwrap();
    let request = Request { method: "GET".into(), path: "/".into(), reply_bytes: 16, ..Request::default() };
    let prober = runtime.block_on(async { probe::Prober::new() });
    let samples = [
        "HTTP/1.1 200 OK\r\ncontent-length: 5\r\nserver: test\r\n\r\nhello",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n5;a=b\r\nhello\r\nb\r\n, the world\r\n0\r\nend: 1\r\n\r\n",
        "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.0 404 Not Found\r\n\r\na body that ends with its connection",
    ];
    crate::check(samples, |response| {
        let serve = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            // The client may close the connection at any time.
            let _request = socket.read(&mut [0; 1_024]).await;
            let _written = socket.write_all(response).await;
        };
        // The server always closes the connection, so only a hang could reach this time limit.
        let ask = prober.exchange(Transport::Http, &endpoint, None, SEED, &request, Duration::from_secs(3_600));
        let (exchange, ()) = runtime.block_on(async { tokio::join!(ask, serve) });
        exchange.reply.inspect(|reply| assert!(reply.body.len() <= 16)).is_ok()
    });
}
